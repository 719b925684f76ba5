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
    /// The subject and the number under which it can be written back.
    pub(crate) place: (String, i32),
    /// Whether another schema has got its id since.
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

        self.has_higher_id_than(now)
            || self.versions(now).any(|lost| lost.is_taken)
            || (self.is_cut || self.is_shorter) && lacks_records()
    }

    /// Returns whether an id that was given out is free `now`.
    pub(crate) fn has_higher_id_than(&self, now: &Schemas) -> bool {
        now.highest_id() < self.schemas.highest_id()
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
            let place = self.place(now, subject, number, version);
            let is_taken = self.is_taken(now, version);

            let is_missing = now.version(&place.0, place.1).is_none();
            is_missing.then_some(LostVersion { subject, number, version, place, is_taken })
        })
    }

    /// Returns the subject and the number under which the topic has a version, or can take it. One whose
    /// number or id another schema has got goes to the subject `lost-SUBJECT`, numbered by its id.
    pub(crate) fn place(
        &self,
        now: &Schemas,
        subject: &str,
        number: i32,
        version: Version,
    ) -> (String, i32) {
        let guid = self.schemas.of(version).guid;
        let own = now.version(subject, number);
        if own.is_none_or(|own| own.id == version.id) && !self.is_taken(now, version) {
            return (subject.into(), number);
        }

        let mut refuge = format!("lost-{subject}");
        while now.version(&refuge, version.id).is_some_and(|other| now.of(other).guid != guid) {
            refuge.insert_str(0, "lost-");
        }
        (refuge, version.id)
    }

    /// GUIDs are compared, since a schema that was written back may have other references.
    fn is_taken(&self, now: &Schemas, version: Version) -> bool {
        now.get(version.id).is_some_and(|it| it.guid != self.schemas.of(version).guid)
    }

    /// Returns the records of the configs and modes that are missing `now`.
    pub(crate) fn settings<'a>(&'a self, now: &'a Schemas) -> impl Iterator<Item = NewRecord> {
        let missing = self.schemas.settings().filter(|(key, _)| now.setting(key).is_none());

        missing.map(|(key, fields)| key.with(fields))
    }
}
