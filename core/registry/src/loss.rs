//! What a running instance still has after its topic was deleted, emptied or restored from a copy.
//! It may be the only copy, so it is kept until the topic has it again.

use quipu_protocol::ids::TopicId;

use crate::records::NewRecord;
use crate::schemas::{Schemas, Version};

/// The state from before the topic was read anew.
pub(crate) struct Earlier {
    pub(crate) schemas: Schemas,
    /// The id of the topic then, and the offsets that were read.
    pub(crate) topic: Option<TopicId>,
    pub(crate) start: i64,
    pub(crate) end: i64,
    /// Whether records are known to be gone. Otherwise, a missing version was deleted by a user.
    pub(crate) is_cut: bool,
    /// Whether records were removed that it has not read.
    pub(crate) has_missed_records: bool,
}

/// A version that the topic no longer has.
pub(crate) struct LostVersion<'a> {
    pub(crate) subject: &'a str,
    pub(crate) number: i32,
    pub(crate) version: Version,
    /// Whether another schema has got its id or its number since.
    pub(crate) is_taken: bool,
}

impl Earlier {
    /// Returns whether the topic, which has this state `now`, has lost something.
    pub(crate) fn has_more_than(&self, now: &Schemas) -> bool {
        let lacks_records =
            || self.versions(now).next().is_some() || self.settings(now).next().is_some();

        now.has_forgotten_ids_of(&self.schemas) || self.is_cut && lacks_records()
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
