//! The losses of acknowledged records that a broker reports until an operator acknowledges them.

use serde::{Deserialize, Serialize};

use crate::text::counted;

/// The config of a broker that acknowledges its losses. Its value is [`Losses::newest`], and it is
/// never stored.
pub const ACKNOWLEDGE: &str = "quipu.losses.acknowledge";

/// The most partitions that a report lists.
pub const PARTITIONS_LISTED: usize = 1_000;
/// The most losses that a report describes.
pub const LOSSES_DESCRIBED: usize = 5;

/// The losses of one broker. The lists are bounded, and the counts are complete.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Losses {
    /// The number of the newest loss. An acknowledgement names it, so that it ends no later one.
    pub newest: u64,
    /// The number of losses.
    pub count: u64,
    /// The number of offsets in the losses whose extent is known.
    pub offsets: u64,
    /// The number of losses whose extent is not known.
    pub of_unknown_extent: u64,
    /// The number of partitions with losses.
    pub partition_count: u64,
    /// The first of them, in order.
    pub partitions: Vec<(String, i32)>,
    /// The descriptions of the first losses, each with its topic if it concerns only one.
    pub descriptions: Vec<(Option<String>, String)>,
}

impl Losses {
    /// Says what a broker has lost.
    pub fn describe(&self, broker: i32) -> String {
        let place = match self.partition_count {
            0 => String::new(),
            count => format!(" in {}", counted(count, "partition")),
        };
        let extent = match (self.offsets, self.of_unknown_extent) {
            (0, _) => "their number is not known".to_owned(),
            (offsets, 0) => counted(offsets, "offset"),
            (offsets, _) => format!("{}, and an unknown number more", counted(offsets, "offset")),
        };

        let mut sentences =
            vec![format!("broker {broker} may have lost acknowledged records{place}: {extent}")];
        sentences.extend(self.descriptions.iter().map(|(_, text)| text.clone()));

        match self.count.saturating_sub(self.descriptions.len() as u64) {
            0 => {}
            1 => sentences.push("The broker's log describes 1 more loss".to_owned()),
            more => sentences.push(format!("The broker's log describes {more} more losses")),
        }
        sentences.join(". ")
    }
}

#[test]
fn report_counts_what_it_does_not_describe() {
    let losses = Losses {
        count: 400,
        offsets: 798,
        of_unknown_extent: 1,
        partition_count: 399,
        descriptions: vec![(None, "t-0 is too short".into())],
        ..Losses::default()
    };

    assert_eq!(
        losses.describe(2),
        "broker 2 may have lost acknowledged records in 399 partitions: 798 offsets, and an unknown \
         number more. t-0 is too short. The broker's log describes 399 more losses"
    );
}
