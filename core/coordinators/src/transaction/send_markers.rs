//! Markers: each partition of a transaction is told how it has ended. The transaction is complete
//! when all have written their marker.

use super::context::ShardContext;
use super::records::Id;
use super::shard::{Alarm, Ending, Markers};
use super::state::{Partitions, Status, Transaction};

impl ShardContext<'_> {
    /// Sends the markers to all partitions of a transaction that ends.
    pub(crate) fn begin_markers(&mut self, id: &Id, known: &Transaction) {
        self.alarms.cancel(&Alarm::Id(id.clone()));
        *self.ended += 1;
        let number = *self.ended;
        let unwritten = known.partitions.clone();
        let failed = Partitions::new();
        self.endings.insert(id.clone(), Ending { number, unwritten, failed });
        self.send_markers(id, known, number, known.partitions.clone());
    }

    /// Sends the markers again that could not be written.
    pub(crate) fn retry_markers(&mut self, id: &Id) {
        let transactions = self.transactions;
        if let (Some(known), Some(ending)) = (transactions.get(id), self.endings.get_mut(id)) {
            let number = ending.number;
            let failed = std::mem::take(&mut ending.failed);
            self.send_markers(id, known, number, failed);
        }
    }

    fn send_markers(&mut self, id: &Id, known: &Transaction, number: u64, partitions: Partitions) {
        let Status::Prepared(verdict) = known.status else {
            panic!("{id} needs no markers: {known:?}")
        };

        self.out.markers.push(Markers {
            shard: self.shard,
            transactional_id: id.clone(),
            number,
            producer: known.producer,
            verdict,
            transaction_version: known.version,
            partitions,
        });
    }

    /// Takes the results of markers. The partitions that have not `failed` have written theirs.
    pub(crate) fn markers_done(&mut self, sent: &Markers, failed: &Partitions) {
        let id = &sent.transactional_id;
        let Some(ending) = self.endings.get_mut(id).filter(|ending| ending.number == sent.number)
        else {
            return;
        };

        for (topic, indexes) in &sent.partitions {
            let of_topic = failed.get(topic);
            for index in indexes {
                if !of_topic.is_some_and(|failed| failed.contains(index)) {
                    remove(&mut ending.unwritten, topic, *index);
                } else if ending.unwritten.get(topic).is_some_and(|left| left.contains(index)) {
                    ending.failed.entry(topic.clone()).or_default().insert(*index);
                }
            }
        }

        if ending.unwritten.is_empty() {
            let next = self.transactions[id].completed(self.now.wall);
            self.store(id, &next);
        } else if !ending.failed.is_empty() {
            let again = self.now.mono.after_ms(self.config.marker_retry_ms.max(1));
            self.alarms.set(Alarm::Id(id.clone()), again);
        }
    }
}

fn remove(partitions: &mut Partitions, topic: &str, index: i32) {
    if let Some(indexes) = partitions.get_mut(topic) {
        indexes.remove(&index);
        if indexes.is_empty() {
            partitions.remove(topic);
        }
    }
}
