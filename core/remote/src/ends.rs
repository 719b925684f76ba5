//! The upload of the records that a deleted topic had beyond its copy. It runs beside the machine.
//!
//! The metadata has forgotten the topic, so the last manifest that has it says where the copy ends. A
//! note names the new segments, and tells a restore and the other replicas how far they reach.

use quipu_base::config::TopicConfig;
use quipu_protocol::ids::{LogId, TopicId};
use quipu_step::ends_order::{EndsOrder, LogEnd, SavedEnds};
use quipu_storage::remote::ends::EndNote;
use quipu_storage::remote::keys::EndId;
use quipu_storage::remote::segment::{AFTER_DELETION, SegmentId};
use quipu_storage::remote::store::{ObjectStore, RemoteError, RemoteResult};
use quipu_storage::remote::upload::{LocalLogs, Upload};

use crate::inventory::manifests::{self, ReadManifest};

/// Carries out an order. This blocks.
pub fn save(store: &dyn ObjectStore, local: &dyn LocalLogs, order: &EndsOrder) -> SavedEnds {
    let mut ends = SavedEnds::default();

    ends.error = save_all(store, local, order, &mut ends).err();
    ends
}

fn save_all(
    store: &dyn ObjectStore,
    local: &dyn LocalLogs,
    order: &EndsOrder,
    ends: &mut SavedEnds,
) -> RemoteResult<()> {
    let Some(topic) = order.logs.first().map(|first| first.log.topic) else { return Ok(()) };
    let Some(manifest) = last_manifest_with_copy(store, order, topic)? else {
        ends.uncopied.extend(order.logs.iter().map(|it| it.log));
        return Ok(());
    };

    let notes = manifests::end_notes(store, order.claim.owner, manifest.id.generation, topic)?;
    let saver = Saver { store, local, order, manifest: &manifest };

    for end in &order.logs {
        let own = saver.id_of(end);
        let has_as_much = |other: &EndId| *other >= own && other.is_whole >= own.is_whole;
        let mut others = notes.get(&end.log).into_iter().flatten().copied().filter(has_as_much);
        let is_saved =
            others.any(|id| EndNote::get(store, &order.claim.owner.end_key(end.log, id)).is_ok());

        match if is_saved { Ok(()) } else { saver.save(end) } {
            Ok(()) => ends.saved.push(end.log),
            Err(why @ RemoteError::Local(_)) => ends.unreadable.push((end.log, why)),
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Returns the manifest from which a restore would take a deleted topic, unless there is none or the
/// topic's configs forbid uploads.
fn last_manifest_with_copy(
    store: &dyn ObjectStore,
    order: &EndsOrder,
    topic: TopicId,
) -> RemoteResult<Option<ReadManifest>> {
    let owner = order.claim.owner;
    let Some(newest) = order.claim.check(store)? else {
        return Err(RemoteError::Missing(owner.manifests()));
    };
    let newest = ReadManifest::read(store, owner, newest)?;
    let catalog = newest.image.remote();
    let Some(deletion) = catalog.deletion_of(topic) else { return Ok(None) };

    let mut earlier = manifests::list(store, owner)?;
    earlier.retain(|id| !catalog.is_left_out(*id));
    earlier.retain(|id| id.stamp.is_some_and(|stamp| stamp.deletions < deletion));

    for id in earlier.into_iter().rev() {
        let manifest = match ReadManifest::read(store, owner, id) {
            Err(error) if error.is_of_object() => continue,
            manifest => manifest?,
        };

        let image = &manifest.image;
        let config = image.topic_by_id(topic).map(|it| &it.configs);
        let config = config.map(|own| TopicConfig::resolve(&image.restored_config(), own));
        return Ok(config.filter(|it| !it.tiering.is_copy_disabled).map(|_| manifest));
    }
    Ok(None)
}

struct Saver<'a> {
    store: &'a dyn ObjectStore,
    local: &'a dyn LocalLogs,
    order: &'a EndsOrder,
    manifest: &'a ReadManifest,
}

impl Saver<'_> {
    /// Returns the id of the note that a log has once it is uploaded to its end.
    fn id_of(&self, end: &LogEnd) -> EndId {
        let image = &self.manifest.image;
        let copy = image.remote().log(end.log);
        let is_in_sync = end.was_led || self.was_in_sync(end.log);

        EndId {
            generation: self.manifest.id.generation,
            epoch: end.epoch,
            end: end.offsets.end,
            is_whole: is_in_sync && copy.is_none_or(|copy| copy.end <= end.offsets.end),
        }
    }

    fn was_in_sync(&self, log: LogId) -> bool {
        let state = self.manifest.image.partition(log);

        state.is_some_and(|state| state.isr.contains(&self.order.broker))
    }

    /// Uploads what can be read of a log, and then the note.
    fn save(&self, end: &LogEnd) -> RemoteResult<()> {
        let EndsOrder { claim, object_bytes, attempt, now, .. } = *self.order;
        let copy = self.manifest.image.remote().log(end.log);
        let mut id = self.id_of(end);
        let mut note = EndNote { start: end.offsets.start, segments: Vec::new() };
        let mut base = copy.map_or(note.start, |copy| copy.end.max(note.start));
        let mut result = Ok(());

        while base < id.end {
            let EndId { generation, epoch, .. } = id;
            let upload = Upload {
                log: end.log,
                id: SegmentId { base, generation, seen: AFTER_DELETION, epoch, attempt },
                below: id.end,
                max_bytes: object_bytes,
                may_end_in_gap: false,
                now,
            };

            match upload.draft(self.local) {
                Ok(draft) => {
                    claim.check(self.store)?;
                    let segment = draft.put(self.store, claim.owner)?.segment;

                    base = segment.end;
                    note.segments.push(segment);
                }
                Err(unreadable) => {
                    id = EndId { end: base, is_whole: false, ..id };
                    result = Err(unreadable);
                }
            }
        }

        note.put(self.store, &claim.owner.end_key(end.log, id))?;
        result
    }
}
