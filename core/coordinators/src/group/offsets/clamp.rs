//! Lowers the committed offsets of a restored cluster to the ends of its logs. A group that is ahead
//! of a log would skip the records that are written there next.

use std::collections::BTreeMap;

use bytes::Bytes;
use quipu_protocol::ids::{Offset, ProducerId};
use quipu_protocol::record::Batch;
use quipu_protocol::record::control::{Marker, Outcome};
use quipu_protocol::record::iter::{Record, Records};

use crate::coordinator::CoordinatorRecord;
use crate::group::offsets::records::{Committed, offset_committed, read_committed};
use crate::group::records::{Key, read_key};

/// The newest records of one partition of `__consumer_offsets`.
#[derive(Debug, Default)]
pub struct OffsetClamp {
    /// The offset and the value of each key's newest record.
    newest: BTreeMap<Bytes, (Offset, Option<Bytes>)>,
    /// The records of open transactions.
    pending: BTreeMap<ProducerId, Vec<Record>>,
}

impl OffsetClamp {
    /// Takes the next batch of the log. The coordinator skips unreadable records too.
    pub fn read(&mut self, batch: &Batch) {
        let header = batch.header();

        let records = match Marker::read(batch) {
            Some(marker) => {
                let pending = self.pending.remove(&marker.producer_id);
                pending.filter(|_| marker.outcome == Outcome::Commit).unwrap_or_default()
            }
            None => Records::read_all(batch, usize::MAX).unwrap_or_default(),
        };
        if header.is_transactional() && !header.is_control() {
            return self.pending.entry(header.producer_id).or_default().extend(records);
        }

        // Copies, because a slice would keep its whole object in memory.
        let copy = |bytes: &Bytes| Bytes::copy_from_slice(bytes);
        for Record { offset, key, value, .. } in records {
            let Some(key) = key else { continue };

            if self.newest.get(&key).is_none_or(|(newest, _)| *newest < offset) {
                self.newest.insert(copy(&key), (offset, value.as_ref().map(copy)));
            }
        }
    }

    /// Returns the records that lower every offset beyond the end of its partition. `end_of` gets a
    /// topic and an index.
    pub fn corrections(
        &self,
        end_of: impl Fn(&str, i32) -> Option<Offset>,
    ) -> Vec<CoordinatorRecord> {
        let correction = |key: &Bytes, value: &Bytes| {
            let Key::Offset { group, topic, partition } = read_key(key).ok()? else { return None };
            let old = read_committed(value).ok()?;
            let end = end_of(&topic, partition).filter(|end| end.0 < old.offset)?;

            let lowered = Committed { offset: end.0, leader_epoch: -1, ..old };
            Some(offset_committed(&group, &topic, partition, &lowered))
        };

        self.newest
            .iter()
            .filter_map(|(key, (_, value))| correction(key, value.as_ref()?))
            .collect()
    }
}
