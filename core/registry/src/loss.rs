//! What a running instance still has after its topic was deleted, emptied or restored from a copy.
//! It may be the only copy, so it is kept until the topic has it again.

use quipu_protocol::ids::{LeaderEpoch, Offset, ProducerId, TopicId};
use quipu_protocol::record::batch::BatchHeader;
use quipu_protocol::time::Timestamp;

use crate::records::NewRecord;
use crate::schemas::{Schemas, Version};

/// The state from before the topic was read anew.
pub(crate) struct Earlier {
    pub(crate) schemas: Schemas,
    /// The id of the topic then, and the offsets that were read.
    pub(crate) topic: Option<TopicId>,
    pub(crate) start: i64,
    pub(crate) end: i64,
    pub(crate) last_batch: Option<LastBatch>,
    /// Whether records are known to be gone. Otherwise, a missing version was deleted by a user.
    pub(crate) is_cut: bool,
    /// Whether the topic ends earlier now. A deposed leader may say so for a while.
    pub(crate) is_shorter: bool,
    /// Whether records were removed that it has not read.
    pub(crate) has_missed_records: bool,
}

/// What identifies the last batch that was read. Compaction changes none of it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct LastBatch {
    last_offset: Offset,
    leader_epoch: LeaderEpoch,
    producer: (ProducerId, i16),
    max_timestamp: Timestamp,
}

/// A version that the topic no longer has.
pub(crate) struct LostVersion<'a> {
    pub(crate) subject: &'a str,
    pub(crate) number: i32,
    pub(crate) version: Version,
    /// Whether another schema has got its id or its number since.
    pub(crate) is_taken: bool,
}

impl LastBatch {
    pub(crate) fn of(header: &BatchHeader) -> LastBatch {
        LastBatch {
            last_offset: header.last_offset(),
            leader_epoch: header.leader_epoch,
            producer: (header.producer_id, header.producer_epoch),
            max_timestamp: header.max_timestamp,
        }
    }

    /// Returns whether another batch has its last offset.
    pub(crate) fn is_replaced_by(self, header: &BatchHeader) -> bool {
        (header.base_offset..header.next_offset()).contains(&self.last_offset)
            && LastBatch::of(header) != self
    }
}

impl Earlier {
    /// Returns whether the topic, which has this state `now`, has lost something.
    pub(crate) fn has_more_than(&self, now: &Schemas) -> bool {
        let lacks_records =
            || self.versions(now).next().is_some() || self.settings(now).next().is_some();

        now.has_forgotten_ids_of(&self.schemas)
            || (self.is_cut || self.is_shorter) && lacks_records()
    }

    /// Returns the versions that are missing `now`.
    pub(crate) fn versions<'a>(
        &'a self,
        now: &'a Schemas,
    ) -> impl Iterator<Item = LostVersion<'a>> {
        let all = self.schemas.subjects("").flat_map(|(subject, versions)| {
            versions.iter().map(move |(number, version)| (subject, *number, *version))
        });

        all.filter_map(|(subject, number, version)| {
            let schema = &self.schemas.of(version).schema;
            let in_its_place = now.version(subject, number);
            let is_taken = in_its_place.is_some_and(|it| it.id != version.id)
                || now.get(version.id).is_some_and(|it| it.schema != *schema);

            (is_taken || in_its_place.is_none()).then_some(LostVersion {
                subject,
                number,
                version,
                is_taken,
            })
        })
    }

    /// Returns the records of the configs and modes that are missing `now`.
    pub(crate) fn settings<'a>(&'a self, now: &'a Schemas) -> impl Iterator<Item = NewRecord> {
        let missing = self.schemas.settings().filter(|(key, _)| now.setting(key).is_none());

        missing.map(|(key, fields)| key.with(fields))
    }
}
