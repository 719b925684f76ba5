//! S8: log start <= last stable offset <= high watermark <= log end, flushed <= log end, and the
//! high watermark covers only flushed records.

use crate::claims::{Claim, Verdict};
use crate::log_model::BrokerModel;
use crate::scene::Scene;

/// The claim.
pub struct LogOffsetsInOrder {
    /// True if there are several brokers: a follower's high watermark may then be above its own
    /// flushed offset.
    several: bool,
}

impl LogOffsetsInOrder {
    /// Returns the claim for `servers` brokers.
    pub fn new(servers: usize) -> LogOffsetsInOrder {
        LogOffsetsInOrder { several: servers > 1 }
    }
}

/// The offsets of a log.
#[derive(Clone, Copy, Debug)]
struct Marks {
    start: i64,
    stable: i64,
    high: i64,
    flushed: i64,
    end: i64,
}

impl Claim for LogOffsetsInOrder {
    fn id(&self) -> &'static str {
        "S8"
    }

    fn says(&self) -> &'static str {
        "start <= stable <= high <= flushed <= end"
    }

    fn stepped(&mut self, scene: &Scene<'_>, _: &BrokerModel) -> Verdict {
        scene.logs().try_for_each(|(log, topic, _)| {
            let marks = Marks {
                start: log.start().0,
                stable: log.last_stable_offset().0,
                high: log.high_watermark().0,
                flushed: log.flushed().0,
                end: log.end().0,
            };
            let follows = self.several && marks.flushed <= marks.end && marks.high <= marks.end;
            let marks = if follows { Marks { flushed: marks.end, ..marks } } else { marks };
            in_order(topic, log.id().partition, marks)
        })
    }
}

fn in_order(topic: &str, partition: i32, m: Marks) -> Verdict {
    // A log that was just restarted does not have to flush anything below its start.
    let durable = m.high <= m.flushed.max(m.start);
    let fine = m.start <= m.stable && m.stable <= m.high && durable && m.flushed <= m.end;
    if fine { Ok(()) } else { Err(format!("{topic}-{partition}: {m:?}")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_of_a_log_must_be_in_order() {
        let fine = Marks { start: 1, stable: 2, high: 2, flushed: 3, end: 3 };
        assert!(in_order("t", 0, fine).is_ok());
        assert!(in_order("t", 0, Marks { start: 3, ..fine }).is_err());
        assert!(in_order("t", 0, Marks { high: 4, flushed: 5, end: 3, ..fine }).is_err());
        assert!(
            in_order("t", 0, Marks { high: 3, flushed: 2, ..fine }).is_err(),
            "high before flushed"
        );
        let anew = Marks { start: 3, stable: 3, high: 3, flushed: 0, end: 3 };
        assert!(in_order("t", 0, anew).is_ok(), "nothing is in it");
        assert!(
            in_order("t", 0, Marks { high: 4, end: 4, ..anew }).is_err(),
            "something of it counts"
        );
    }
}
