//! The topics that have had one name. A producer may create a deleted topic again at once, so a restore
//! never guesses which one is meant.

use std::collections::BTreeMap;

use quipu_base::text::{counted, duration};
use quipu_metadata::cluster::image::Topic;
use quipu_protocol::ids::{LogId, Offset, TopicId};
use quipu_protocol::time::Timestamp;
use quipu_storage::remote::keys::{EndId, ManifestId};

use crate::inventory::manifests::ReadManifest;
use crate::restore::error::RestoreError;
use crate::restore::options::RestoreOptions;

/// A topic, with the last manifest that has it.
pub(super) struct Namesake {
    pub(super) id: TopicId,
    pub(super) manifest: ManifestId,
    deleted_after: Option<Timestamp>,
    offsets: i64,
}

impl Namesake {
    /// A deleted topic has `end_notes`, for the records that were uploaded after that manifest.
    pub(super) fn of(
        manifest: &ReadManifest,
        topic: &Topic,
        end_notes: Option<&BTreeMap<LogId, Vec<EndId>>>,
    ) -> Namesake {
        let offsets_of = |partition| {
            let log = LogId { topic: topic.id, partition };
            let copy = manifest.image.remote().log(log);
            let copied = copy.map_or(Offset(0)..Offset(0), |copy| copy.start..copy.end);
            let noted = end_notes.and_then(|notes| notes.get(&log)?.iter().max());

            noted.map_or(copied.end, |id| id.end.max(copied.end)) - copied.start
        };

        Namesake {
            id: topic.id,
            manifest: manifest.id,
            deleted_after: end_notes.is_some().then_some(manifest.head.written_at),
            offsets: (0..topic.partitions.len() as i32)
                .map(offsets_of)
                .fold(0, i64::saturating_add),
        }
    }

    fn describe(&self, now: Timestamp) -> String {
        let state = self.deleted_after.map_or("exists".to_owned(), |at| {
            format!("was deleted about {} ago", duration(now.0.saturating_sub(at.0).max(0)))
        });

        format!("{} {state}, with at least {}", self.id, counted(self.offsets, "offset"))
    }
}

/// Returns the topic that the options mean among those of a name, if there is any.
pub(super) fn meant(
    name: &str,
    mut all: Vec<Namesake>,
    options: &RestoreOptions,
) -> Result<Option<Namesake>, RestoreError> {
    if let Some(place) = all.iter().position(|it| Some(it.id) == options.topic_id) {
        return Ok(Some(all.swap_remove(place)));
    }
    if all.len() > 1 {
        let topics = all.iter().map(|it| it.describe(options.now)).collect();
        return Err(RestoreError::SeveralTopics { name: name.to_owned(), topics });
    }
    Ok(all.pop())
}
