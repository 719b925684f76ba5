//! The transaction coordinators: their configs, requests and timers.

use crate::broker::Broker;
use crate::broker::coordinators::concurrent_transactions::Asked;
use crate::broker::coordinators::state_topics::{StateTopic, Topics};
use crate::broker::step_context::StepContext;
use crate::cluster::topic_names;
use crate::config::BrokerConfig;
use crate::ids::ProducerId;
use crate::transaction::{Outcome, TransactionConfig};
use crate::wire::Request;

/// Returns the configs of the transaction coordinators.
pub(crate) fn config(broker: &BrokerConfig) -> TransactionConfig {
    let t = &broker.transactions;
    TransactionConfig {
        max_timeout_ms: t.max_timeout_ms,
        abort_interval_ms: t.abort_interval_ms,
        id_expiration_ms: t.id_expiration_ms,
        expiry_interval_ms: t.expiry_interval_ms,
        ..TransactionConfig::default()
    }
}

impl Broker {
    /// Decides a request for the transaction coordinator. The caller carries out the outcome.
    pub(super) fn decide_transaction_request(
        &mut self,
        step: &StepContext,
        asked: Asked,
    ) -> Outcome {
        let Asked { to, version_flags, request } = asked;
        if let Some(topic) = self.cluster.image().topic(topic_names::TRANSACTION_STATE) {
            let limit = self.cluster.topic_config(topic.id).max_message_bytes;
            self.coordinators.transactions.limit_records(limit as usize);
        }
        let transactions = &mut self.coordinators.transactions;
        let topics = Topics(self.cluster.image());
        match request {
            Request::InitProducerId(r) => {
                transactions.init_producer_id(step.now, to, version_flags, r)
            }
            Request::AddPartitionsToTxn(r) => {
                transactions.add_partitions_to_txn(step.now, to, version_flags, r, &topics)
            }
            Request::AddOffsetsToTxn(r) => {
                let shard = self.coordinators.groups.shard_of(&r.group_id);
                let stored_in = (topic_names::GROUP_OFFSETS, shard);
                transactions.add_offsets_to_txn(step.now, to, version_flags, &r, stored_in)
            }
            Request::EndTxn(r) => transactions.end_txn(step.now, to, version_flags, r),
            Request::DescribeTransactions(r) => transactions.describe(to, r),
            Request::ListTransactions(r) => transactions.list(step.now, to, &r),
            other => panic!("{} is not for the transaction coordinator", other.key().name()),
        }
    }

    /// Appends and applies the records of an outcome. Its answers and markers wait until the
    /// records are committed.
    pub(crate) fn carry_out_transactions(&mut self, step: &mut StepContext, outcome: Outcome) {
        self.carry_out(step, StateTopic::Transactions, outcome.decision);
        outcome
            .markers
            .into_iter()
            .for_each(|markers| self.send_markers_once_committed(step, markers));
    }

    /// Gives new producer ids to the transactional ids that wait for one.
    pub(crate) fn give_producer_ids(&mut self, step: &mut StepContext) {
        while self.coordinators.transactions.wants_producer_id() {
            let Some(id) = self.coordinators.producer_ids.take() else {
                return self.ask_for_producer_ids(step);
            };
            let outcome =
                self.coordinators.transactions.producer_id_given(step.now, ProducerId(id));
            self.carry_out_transactions(step, outcome);
        }
    }

    /// Handles transactions that have timed out, markers to send again, and ids that have expired.
    pub(crate) fn wake_transactions(&mut self, step: &mut StepContext) {
        if self.coordinators.transactions.next_deadline().is_some_and(|at| at <= step.now.mono) {
            self.coordinators.transactions.trust_clock(self.cluster.clock_is_trusted(step.now));
            let outcome = self.coordinators.transactions.on_wake(step.now);
            self.carry_out_transactions(step, outcome);
        }
        self.wake_concurrent_transactions(step);
    }
}
