//! The status of one broker: what only it can know.
//!
//! Kafka has no request for this. A broker answers a DescribeConfigs request that names [`STATUS`]
//! with several values of that config, which together are a format byte and postcard in Base64.

use std::collections::BTreeSet;

use base64ct::{Base64, Encoding};
use quipu_protocol::ids::TopicId;
use serde::{Deserialize, Serialize};

use crate::health::hidden_topics::HiddenTopics;
use crate::health::losses::Losses;
use crate::health::problem::Problem;

/// The name of that config.
pub const STATUS: &str = "quipu.status";

const FORMAT: u8 = 1;
/// The bytes in one value. A string of the protocol has at most 32,767 characters.
const VALUE_BYTES: usize = 24_000;

/// What a broker reports about itself. Other versions of Kafka report nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerStatus {
    /// The ids in its `--voters`, with the changes that operators have made since. Empty if it has
    /// `--join`.
    pub voters: BTreeSet<i32>,
    /// The voters of the metadata quorum, by its metadata.
    pub quorum_voters: BTreeSet<i32>,
    /// `offsets.topic.replication.factor`, if somebody has set it.
    pub offsets_factor: Option<usize>,
    /// The age of the cluster's restore point in milliseconds, if it makes copies and has one.
    pub restore_point_age_ms: Option<i64>,
    /// How many milliseconds ago it has last read all its replicas, if it ever has.
    #[serde(skip)]
    pub scrub_age_ms: Option<i64>,
    /// How many milliseconds deleted records stay in the bucket, if the cluster has one.
    #[serde(skip)]
    pub delete_delay_ms: Option<i64>,
    /// Whether it gets no new replicas.
    #[serde(skip)]
    pub is_cordoned: bool,
    /// The number of uncommitted tails that it keeps for a while.
    #[serde(skip)]
    pub kept_tails: usize,
    /// The topics that the user who has asked may not describe. Release 1.0.0 does not say.
    #[serde(skip)]
    pub hidden: Option<HiddenTopics>,
    /// The deleted topics that it has led, and whose ends the bucket lacks.
    #[serde(skip)]
    pub unsaved_topics: Vec<(String, TopicId)>,
    /// Its problems and notes.
    #[serde(skip)]
    pub problems: Vec<Problem>,
}

impl BrokerStatus {
    /// Returns the values of the config. Each problem has its own length, so that a tool can pass
    /// over those of a newer release. New fields go after the problems, where older tools ignore them.
    pub fn encode(&self) -> Vec<String> {
        let encoded = |problem| postcard::to_extend(problem, Vec::new());
        let problems: Result<Vec<Vec<u8>>, _> = self.problems.iter().map(encoded).collect();
        let bytes =
            problems.and_then(|problems| postcard::to_extend(&(self, problems), vec![FORMAT]));
        let since_1_0 = (self.scrub_age_ms, self.delete_delay_ms, self.is_cordoned);
        let since_1_1 = (self.kept_tails, &self.hidden, self.unsaved_topics.as_slice());
        let bytes = match (since_1_0, since_1_1) {
            ((None, None, false), (0, None, [])) => bytes,
            later => bytes.and_then(|bytes| postcard::to_extend(&later, bytes)),
        };

        let bytes = bytes.expect("a status has a postcard form");
        bytes.chunks(VALUE_BYTES).map(Base64::encode_string).collect()
    }

    /// Reads the values of the config. `None` if there are none, or they have another format.
    pub fn decode<'a>(values: impl Iterator<Item = &'a str>) -> Option<BrokerStatus> {
        let bytes = Base64::decode_vec(&values.collect::<String>()).ok()?;
        let ((status, problems), later): ((BrokerStatus, Vec<&[u8]>), _) =
            postcard::take_from_bytes(bytes.strip_prefix(&[FORMAT])?).ok()?;

        let decoded = |bytes| postcard::from_bytes(bytes).unwrap_or(Problem::Unknown);
        let ((scrub_age_ms, delete_delay_ms, is_cordoned), later) =
            postcard::take_from_bytes(later).unwrap_or_default();
        let (kept_tails, hidden, unsaved_topics) = postcard::from_bytes(later).unwrap_or_default();

        Some(BrokerStatus {
            scrub_age_ms,
            delete_delay_ms,
            is_cordoned,
            kept_tails,
            hidden,
            unsaved_topics,
            problems: problems.into_iter().map(decoded).collect(),
            ..status
        })
    }

    /// Returns whether the broker has a problem that meets a condition.
    pub fn has(&self, condition: impl Fn(&Problem) -> bool) -> bool {
        self.problems.iter().any(condition)
    }

    /// Returns the losses that no operator has acknowledged.
    pub fn losses(&self) -> Option<&Losses> {
        self.problems.iter().find_map(|problem| match problem {
            Problem::Losses(losses) => Some(losses),
            _ => None,
        })
    }

    /// Returns the partitions whose logs are damaged on this broker, in order.
    pub fn damaged(&self) -> &[(String, i32)] {
        let damaged = self.problems.iter().find(|it| matches!(it, Problem::LogDamaged { .. }));

        damaged.map_or(&[], Problem::partitions)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status() -> BrokerStatus {
        let problems = vec![
            Problem::DiskFull { free_bytes: 1, reserve_bytes: 2, directory: None, led: Vec::new() },
            Problem::LogFailing { partitions: vec![("t".into(), 3)] },
        ];
        BrokerStatus { voters: [1, 2].into(), problems, ..BrokerStatus::default() }
    }

    #[test]
    fn format_1_is_frozen() {
        assert_eq!(status().encode(), ["AQICBAAAAAIFBgECAAAFCQEBdAY="]);
    }

    #[test]
    fn long_status_is_read_from_several_values() {
        let partitions = (0..20_000).map(|index| ("orders".to_owned(), index)).collect();
        let status = BrokerStatus {
            problems: vec![Problem::LogDamaged { partitions }],
            scrub_age_ms: Some(9),
            delete_delay_ms: Some(0),
            is_cordoned: true,
            kept_tails: 3,
            unsaved_topics: vec![("orders".to_owned(), TopicId([1; 16]))],
            hidden: Some(HiddenTopics { partitions: 7, ..HiddenTopics::default() }),
            ..status()
        };
        let values = status.encode();

        assert!(values.len() > 1 && values.iter().all(|value| value.len() <= 32_767));
        assert_eq!(BrokerStatus::decode(values.iter().map(String::as_str)), Some(status));
    }

    #[test]
    fn problem_of_a_newer_release_hides_no_other() {
        let known = postcard::to_extend(&Problem::DiskStalled, Vec::new()).unwrap();
        let bytes =
            postcard::to_extend(&(status(), vec![vec![127, 1], known]), vec![FORMAT]).unwrap();

        let read = BrokerStatus::decode([&*Base64::encode_string(&bytes)].into_iter()).unwrap();
        assert_eq!(read.problems, [Problem::Unknown, Problem::DiskStalled]);
    }
}
