//! The context for handling one input in a shard, and the timers of transactional ids.

use std::collections::BTreeMap;

use quipu_base::caller::ReplyTo;
use quipu_protocol::ids::ProducerId;
use quipu_protocol::quoted::quoted;
use quipu_protocol::time::Now;
use quipu_protocol::wire::Response;

use super::config::TransactionConfig;
use super::records::{Id, stored};
use super::shard::{Alarm, Begins, Ending, Markers};
use super::state::{EndedBy, Producer, Transaction, Verdict};
use crate::coordinator::timers::Alarms;
use crate::coordinator::{Answer, Decision};

/// The result of one input to the transaction coordinator.
#[derive(Debug, Default)]
pub struct Outcome {
    /// The records to append and apply at once, and the answers to send once they are committed.
    pub decision: Decision,
    /// The markers to write once the log of their shard is committed up to its current end,
    /// including the records of this decision.
    pub markers: Vec<Markers>,
}

impl Outcome {
    /// Adds an answer. It is sent once the records of these shards are committed.
    pub(crate) fn answer(
        &mut self,
        to: ReplyTo,
        response: impl Into<Response>,
        after: impl IntoIterator<Item = i32>,
    ) {
        let after = after.into_iter().collect();
        self.decision.replies.push(Answer { to, response: response.into(), after });
    }
}

/// The context for handling one input in one shard.
pub(crate) struct ShardContext<'a> {
    pub now: Now,
    pub config: &'a TransactionConfig,
    pub shard: i32,
    pub transactions: &'a BTreeMap<Id, Transaction>,
    pub alarms: &'a mut Alarms<Alarm>,
    pub endings: &'a mut BTreeMap<Id, Ending>,
    pub begins: &'a mut BTreeMap<Id, Begins>,
    /// The number of the last transaction that ended here.
    pub ended: &'a mut u64,
    pub out: &'a mut Outcome,
}

impl ShardContext<'_> {
    /// Stores the next state of an id, sets its timer, and sends its markers if it has just ended.
    pub(crate) fn store(&mut self, id: &Id, next: &Transaction) {
        self.out.decision.records.push((self.shard, stored(id, next)));
        self.endings.remove(id);
        self.follow_up(id, next);
    }

    /// Logs that the state of an id does not allow a request, such as "a commit".
    pub(crate) fn log_refusal(&mut self, id: &str, sender: Producer, request: &str) {
        let known = &self.transactions[id];

        self.out.decision.warnings.push(format!(
            "transactional id \"{}\": refused {request} from {sender}. The transaction is {} since \
             {} ms, with {}, {} partitions and transaction version {}",
            quoted(id),
            known.status.name(),
            self.now.wall.0.saturating_sub(known.updated.0),
            known.producer,
            known.partitions.values().map(|indexes| indexes.len()).sum::<usize>(),
            known.version
        ));
    }

    /// Ends a transaction, and returns its new state.
    pub(crate) fn end(
        &mut self,
        id: &Id,
        verdict: Verdict,
        by: EndedBy,
        next_id: Option<ProducerId>,
    ) -> Transaction {
        let mut next = self.transactions[id].ended(verdict, by, next_id, self.now.wall);

        if let Some(begins) = self.begins.remove(id) {
            let of =
                |(topic, index): (&str, i32)| Some(begins.get(&(topic.to_owned(), index))?.end);
            next.begins = next.each_partition().map(of).collect();

            // The partitions were accepted by the size of their record without the offsets.
            if stored(id, &next).bytes() > self.config.max_record_bytes() {
                next.begins.clear();
            }
        }

        self.store(id, &next);
        next
    }
}
