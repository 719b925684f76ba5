//! The keys of the objects under a prefix.
//!
//! ```text
//! owners/<generation>
//! <store id>/manifests/<generation>-<number>-<time>-<deletions>-<changes>
//! <store id>/segments/<topic id>/<partition>/<base>-<end>-<generation>-<seen>-<epoch>-<attempt>
//! <store id>/segments/shared/<generation>/<seen>-<attempt>
//! <store id>/ends/<topic id>/<partition>/<base>-<end>-<generation>-<epoch>-<attempt>
//! <store id>/ends/<topic id>/<partition>/<generation>-<epoch>-<end>-<whole>
//! ```

use quipu_protocol::ids::{LeaderEpoch, LogId, Offset, TopicId};
use quipu_protocol::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::remote::segment::{AFTER_DELETION, SegmentId, SegmentName, SharedId};

/// The directory of the objects that say who owns the prefix.
pub const OWNERS: &str = "owners";

/// A cluster as the owner of a prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owner {
    /// A random id from the metadata. The cluster id would not do: a cluster that has lost all disks
    /// may be started with the same one, and would delete every object as unknown.
    pub id: TopicId,
    /// How often the prefix was taken over.
    pub generation: u32,
}

/// The id of a manifest. The greatest is the newest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ManifestId {
    /// The generation of the owner.
    pub generation: u32,
    /// The end of the committed metadata that it holds at least.
    pub number: Offset,
    /// The rest of its key. Manifests from before feature level 14 have none.
    pub stamp: Option<Stamp>,
}

/// What the key of a manifest says, so that a listing shows which ones to keep and to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Stamp {
    /// When it was made.
    pub at: Timestamp,
    /// How often the objects of a topic had been given up until then.
    pub deletions: u64,
    /// How often topics, configs, users or ACLs had changed until then.
    pub changes: u64,
}

/// What the key of a [note](crate::remote::ends::EndNote) says. The greatest has the most records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EndId {
    /// The generation of the manifest that it continues.
    pub generation: u32,
    /// The leader epoch of the log's last batch.
    pub epoch: LeaderEpoch,
    /// The offset after the last uploaded batch.
    pub end: Offset,
    /// Whether its replica was in sync, and could be read to its end.
    pub is_whole: bool,
}

/// What a key names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Named {
    /// Records of a partition.
    Segment(LogId, SegmentName),
    /// Records of several partitions.
    Shared(SharedId),
    /// The metadata of the cluster.
    Manifest(ManifestId),
    /// Records of a partition that were uploaded after the deletion of its topic.
    EndSegment(LogId, SegmentName),
    /// The note that names such segments.
    EndNote(LogId, EndId),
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
        let start = format!("{}/{:010}-{:020}", self.manifests(), id.generation, id.number.0);

        match id.stamp {
            Some(Stamp { at, deletions, changes }) => {
                format!("{start}-{}-{deletions}-{changes}", at.0)
            }
            None => start,
        }
    }

    /// Returns the directory of a topic's segments.
    pub fn segments_of_topic(&self, topic: TopicId) -> String {
        format!("{}/segments/{topic}", self.id)
    }

    /// Returns the directory of a partition's segments.
    pub fn segments(&self, log: LogId) -> String {
        format!("{}/{}", self.segments_of_topic(log.topic), log.partition)
    }

    /// Returns the key of a segment that has an object of its own.
    pub fn segment_key(&self, log: LogId, name: SegmentName) -> String {
        let SegmentId { base, generation, seen, epoch, attempt } = name.id;
        if seen == AFTER_DELETION {
            let directory = format!("{}/{}", self.ends(log.topic), log.partition);
            return format!("{directory}/{base}-{}-{generation}-{epoch}-{attempt}", name.end);
        }

        let start = self.segments_at(log, base);
        format!("{start}-{}-{generation}-{seen}-{epoch}-{attempt}", name.end)
    }

    /// Returns the directory with the ends of a deleted topic's logs.
    pub fn ends(&self, topic: TopicId) -> String {
        format!("{}/ends/{topic}", self.id)
    }

    /// Returns the key of the note on such an end.
    pub fn end_key(&self, log: LogId, id: EndId) -> String {
        let EndId { generation, epoch, end, is_whole } = id;

        format!("{}/{}/{generation}-{epoch}-{end}-{is_whole}", self.ends(log.topic), log.partition)
    }

    /// Returns what the keys of a partition's segments with this base offset begin with.
    pub fn segments_at(&self, log: LogId, base: Offset) -> String {
        format!("{}/{:020}", self.segments(log), base.0)
    }

    /// Returns the key of a shared object.
    pub fn shared_key(&self, id: SharedId) -> String {
        format!("{}/segments/shared/{}/{:020}-{}", self.id, id.generation, id.seen.0, id.attempt)
    }

    /// Returns the key of what a key names.
    pub fn key_of(&self, named: Named) -> String {
        match named {
            Named::Segment(log, name) | Named::EndSegment(log, name) => self.segment_key(log, name),
            Named::EndNote(log, id) => self.end_key(log, id),
            Named::Shared(id) => self.shared_key(id),
            Named::Manifest(id) => self.manifest_key(id),
        }
    }

    /// Parses a key. Returns `None` for any that this owner would not write.
    pub fn parse(&self, key: &str) -> Option<Named> {
        let path: Vec<&str> = key.split('/').collect();
        let numbers: Vec<&str> = path.last()?.split('-').collect();

        let named = match (&path[..], &numbers[..]) {
            ([_, "manifests", _], [generation, number, rest @ ..]) => Named::Manifest(ManifestId {
                generation: generation.parse().ok()?,
                number: Offset(number.parse().ok()?),
                stamp: parse_stamp(rest),
            }),
            ([_, "segments", "shared", generation, _], [seen, attempt]) => {
                Named::Shared(SharedId {
                    generation: generation.parse().ok()?,
                    seen: Offset(seen.parse().ok()?),
                    attempt: attempt.parse().ok()?,
                })
            }
            ([_, "segments", topic, partition, _], _) => {
                let topic = TopicId::parse(topic)?;
                let log = LogId { topic, partition: partition.parse().ok()? };

                Named::Segment(log, parse_segment(&numbers)?)
            }
            ([_, "ends", topic, partition, _], _) => {
                let topic = TopicId::parse(topic)?;

                parse_end(LogId { topic, partition: partition.parse().ok()? }, &numbers)?
            }
            _ => return None,
        };

        (self.key_of(named) == key).then_some(named)
    }
}

fn parse_stamp(numbers: &[&str]) -> Option<Stamp> {
    let [at, deletions, changes] = numbers else { return None };

    Some(Stamp {
        at: Timestamp(at.parse().ok()?),
        deletions: deletions.parse().ok()?,
        changes: changes.parse().ok()?,
    })
}

fn parse_end(log: LogId, numbers: &[&str]) -> Option<Named> {
    match *numbers {
        [base, end, generation, epoch, attempt] => {
            let seen = AFTER_DELETION.to_string();
            let name = parse_segment(&[base, end, generation, &seen, epoch, attempt])?;

            Some(Named::EndSegment(log, name))
        }
        [generation, epoch, end, is_whole] => {
            let id = EndId {
                generation: generation.parse().ok()?,
                epoch: LeaderEpoch(epoch.parse().ok()?),
                end: Offset(end.parse().ok()?),
                is_whole: is_whole.parse().ok()?,
            };
            Some(Named::EndNote(log, id))
        }
        _ => None,
    }
}

fn parse_segment(numbers: &[&str]) -> Option<SegmentName> {
    let [base, end, generation, seen, epoch, attempt] = numbers else { return None };
    let id = SegmentId {
        base: Offset(base.parse().ok()?),
        generation: generation.parse().ok()?,
        seen: Offset(seen.parse().ok()?),
        epoch: LeaderEpoch(epoch.parse().ok()?),
        attempt: attempt.parse().ok()?,
    };

    Some(SegmentName { id, end: Offset(end.parse().ok()?) })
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

    let manifest = ManifestId { generation: 2, number: Offset(9), stamp: None };
    let key = "AAAAAAAAAAAAAAAAAAAAAQ/manifests/0000000002-00000000000000000009";
    assert_eq!(owner.parse(key), Some(Named::Manifest(manifest)));
    assert_eq!(owner.key(), "owners/0000000002");

    let stamp = Some(Stamp { at: Timestamp(1_000), deletions: 3, changes: 8 });
    let stamped = Named::Manifest(ManifestId { stamp, ..manifest });
    assert_eq!(owner.parse(&format!("{key}-1000-3-8")), Some(stamped));
    assert_eq!(owner.parse(&format!("{key}-1000")), None);

    let key = "AAAAAAAAAAAAAAAAAAAAAQ/segments/shared/1/00000000000000000077-5";
    assert_eq!(owner.parse(key), Some(Named::Shared(id.shared())));

    let ends = "AAAAAAAAAAAAAAAAAAAAAQ/ends/AAAAAAAAAAAAAAAAAAAAAA/3";
    let name = SegmentName { id: SegmentId { seen: AFTER_DELETION, ..id }, ..name };
    let end = EndId { generation: 1, epoch: id.epoch, end: name.end, is_whole: true };
    assert_eq!(owner.parse(&format!("{ends}/10-25-1-4-5")), Some(Named::EndSegment(log, name)));
    assert_eq!(owner.parse(&format!("{ends}/1-4-25-true")), Some(Named::EndNote(log, end)));
}
