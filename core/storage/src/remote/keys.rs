//! The keys of the objects under a prefix.
//!
//! ```text
//! owners/<generation>
//! <store id>/manifests/<generation>-<number>
//! <store id>/segments/<topic id>/<partition>/<base>-<end>-<generation>-<seen>-<epoch>-<attempt>
//! ```

use quipu_protocol::ids::{LeaderEpoch, LogId, Offset, TopicId};
use serde::{Deserialize, Serialize};

use crate::remote::segment::{SegmentId, SegmentName};

/// The directory of the objects that say who owns the prefix.
pub const OWNERS: &str = "owners";

/// A cluster as the owner of a prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owner {
    /// A random id from the metadata. The cluster id would not do: a cluster that has lost all disks
    /// may be started with the same one, and would delete every object as unknown.
    pub id: TopicId,
    /// How often a restore has taken the prefix over.
    pub generation: u32,
}

/// The id of a manifest. The greatest is the newest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ManifestId {
    /// The generation of the owner.
    pub generation: u32,
    /// The end of the committed metadata that it holds. Metadata that has gone back in time adds as
    /// much as it has lost.
    pub number: Offset,
}

/// What a key names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Named {
    /// Records of a partition.
    Segment(LogId, SegmentName),
    /// The metadata of the cluster.
    Manifest(ManifestId),
}

impl Owner {
    /// Returns the key of the object that says that this generation has begun.
    pub fn key(&self) -> String {
        format!("{OWNERS}/{:010}", self.generation)
    }

    /// Returns the owner that a take-over makes.
    pub fn successor(&self) -> Owner {
        Owner { generation: self.generation.saturating_add(1), ..*self }
    }

    /// Returns the directory with all its segments and manifests.
    pub fn directory(&self) -> String {
        self.id.to_string()
    }

    /// Returns the directory of its manifests.
    pub fn manifests(&self) -> String {
        format!("{}/manifests", self.id)
    }

    /// Returns the key of a manifest.
    pub fn manifest_key(&self, id: ManifestId) -> String {
        format!("{}/{:010}-{:020}", self.manifests(), id.generation, id.number.0)
    }

    /// Returns the directory of a topic's segments.
    pub fn segments_of_topic(&self, topic: TopicId) -> String {
        format!("{}/segments/{topic}", self.id)
    }

    /// Returns the directory of a partition's segments.
    pub fn segments(&self, log: LogId) -> String {
        format!("{}/{}", self.segments_of_topic(log.topic), log.partition)
    }

    /// Returns what the keys of a partition's segments with this base offset begin with.
    pub fn segments_at(&self, log: LogId, base: Offset) -> String {
        format!("{}/{:020}", self.segments(log), base.0)
    }

    /// Returns the key of a segment.
    pub fn segment_key(&self, log: LogId, name: SegmentName) -> String {
        let SegmentId { base, generation, seen, epoch, attempt } = name.id;
        let start = self.segments_at(log, base);

        format!("{start}-{}-{generation}-{seen}-{epoch}-{attempt}", name.end)
    }

    /// Parses a key. Returns `None` for any that this owner would not write.
    pub fn parse(&self, key: &str) -> Option<Named> {
        let path: Vec<&str> = key.split('/').collect();
        let numbers: Vec<&str> = path.last()?.split('-').collect();

        match (&path[..], &numbers[..]) {
            ([_, "manifests", _], [generation, number]) => {
                let generation = generation.parse().ok()?;
                let id = ManifestId { generation, number: Offset(number.parse().ok()?) };

                (self.manifest_key(id) == key).then_some(Named::Manifest(id))
            }
            (
                [_, "segments", topic, partition, _],
                [base, end, generation, seen, epoch, attempt],
            ) => {
                let topic = TopicId::parse(topic)?;
                let log = LogId { topic, partition: partition.parse().ok()? };
                let id = SegmentId {
                    base: Offset(base.parse().ok()?),
                    generation: generation.parse().ok()?,
                    seen: Offset(seen.parse().ok()?),
                    epoch: LeaderEpoch(epoch.parse().ok()?),
                    attempt: attempt.parse().ok()?,
                };
                let name = SegmentName { id, end: Offset(end.parse().ok()?) };

                (self.segment_key(log, name) == key).then_some(Named::Segment(log, name))
            }
            _ => None,
        }
    }
}

#[test]
fn keys_are_frozen_and_foreign_ones_are_not_parsed() {
    let owner = Owner { id: TopicId::METADATA, generation: 2 };
    let log = LogId { topic: TopicId::ZERO, partition: 3 };
    let id = SegmentId {
        base: Offset(10),
        generation: 1,
        seen: Offset(77),
        epoch: LeaderEpoch(4),
        attempt: 5,
    };
    let name = SegmentName { id, end: Offset(25) };
    let key =
        "AAAAAAAAAAAAAAAAAAAAAQ/segments/AAAAAAAAAAAAAAAAAAAAAA/3/00000000000000000010-25-1-77-4-5";

    assert_eq!(owner.segment_key(log, name), key);
    assert_eq!(owner.parse(key), Some(Named::Segment(log, name)));
    assert_eq!(owner.parse(&format!("{key}.bak")), None);
    assert_eq!(Owner { id: TopicId::ZERO, ..owner }.parse(key), None);

    let manifest = ManifestId { generation: 2, number: Offset(9) };
    let key = "AAAAAAAAAAAAAAAAAAAAAQ/manifests/0000000002-00000000000000000009";
    assert_eq!(owner.parse(key), Some(Named::Manifest(manifest)));
    assert_eq!(owner.key(), "owners/0000000002");
}
