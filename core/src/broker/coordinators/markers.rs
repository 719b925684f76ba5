//! Markers: when a transaction has ended, its coordinator tells the leaders of its partitions how.

use std::collections::{BTreeMap, VecDeque};

use crate::broker::Broker;
use crate::broker::cluster::Cluster;
use crate::broker::coordinators::state_topics::StateTopic;
use crate::broker::membership::pending_requests::Purpose;
use crate::broker::step_context::StepContext;
use crate::ids::{BrokerId, LogId, Offset};
use crate::transaction::{Markers, Partitions, Verdict};
use crate::wire::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use crate::wire::{ErrorCode, Response};

/// The markers that wait until the decision about their transaction is committed, by the log that
/// stores it. Each has the end of the decision.
#[derive(Debug, Default)]
pub(crate) struct UndecidedMarkers(BTreeMap<LogId, VecDeque<(Offset, Markers)>>);

impl UndecidedMarkers {
    fn next_committed(&mut self, log: LogId, high: Offset) -> Option<Markers> {
        let waiting = self.0.get_mut(&log)?;
        let next = waiting.pop_front_if(|(end, _)| *end <= high);
        if waiting.is_empty() {
            self.0.remove(&log);
        }
        next.map(|(_, markers)| markers)
    }

    /// Forgets the markers of a shard that this broker no longer leads. The next coordinator sends
    /// them.
    pub(crate) fn forget(&mut self, log: LogId) {
        self.0.remove(&log);
    }
}

impl Cluster {
    /// Splits markers by the leaders of their partitions. Under `None` are the partitions without a
    /// leader. Deleted partitions are left out.
    fn by_leader(&self, markers: &Markers) -> BTreeMap<Option<BrokerId>, Partitions> {
        let mut parts: BTreeMap<Option<BrokerId>, Partitions> = BTreeMap::new();
        for (name, indexes) in &markers.partitions {
            let Some(topic) = self.image().topic(name) else { continue };
            for index in indexes {
                let state =
                    usize::try_from(*index).ok().and_then(|index| topic.partitions.get(index));
                if let Some(state) = state {
                    let part = parts.entry(state.leader).or_default();
                    part.entry(name.clone()).or_default().insert(*index);
                }
            }
        }
        parts
    }
}

impl Broker {
    /// Sends markers once the decision about their transaction, which has just been appended, is
    /// committed.
    pub(crate) fn send_markers_once_committed(&mut self, step: &mut StepContext, markers: Markers) {
        let Some(log) = self.cluster.shard_log(StateTopic::Transactions, markers.shard) else {
            return;
        };
        let Some(partition) = self.logs.partitions.get(&log) else { return };
        let end = partition.log.end();
        if partition.log.high_watermark() >= end {
            self.send_markers(step, log, &markers);
        } else {
            self.coordinators.undecided_markers.0.entry(log).or_default().push_back((end, markers));
        }
    }

    /// Sends the markers whose decisions are committed now.
    pub(crate) fn decisions_committed(&mut self, step: &mut StepContext, log: LogId, high: Offset) {
        // A broker that is stopping leaves the markers to the next coordinator.
        while self.logs.is_ready()
            && let Some(markers) = self.coordinators.undecided_markers.next_committed(log, high)
        {
            self.send_markers(step, log, &markers);
        }
    }

    fn send_markers(&mut self, step: &mut StepContext, log: LogId, markers: &Markers) {
        let coordinator_epoch = self.logs.partitions.get(&log).map_or(-1, |shard| shard.epoch.0);
        let parts = self.cluster.by_leader(markers);
        let mut existing = Partitions::new();
        for (topic, indexes) in parts.values().flatten() {
            existing.entry(topic.clone()).or_default().extend(indexes);
        }
        let deleted = without(&markers.partitions, &existing);
        if !deleted.is_empty() || markers.partitions.is_empty() {
            let part = Markers { partitions: deleted, ..markers.clone() };
            self.markers_written(step, &part, &Partitions::new());
        }
        for (leader, partitions) in parts {
            let part = Markers { partitions, ..markers.clone() };
            let request = request(&part, coordinator_epoch).into();
            let is_sent = leader.is_some_and(|leader| {
                self.cluster
                    .ask_broker(step, leader, &request, Purpose::Markers(part.clone()))
                    .is_ok()
            });
            if !is_sent {
                self.markers_written(step, &part, &part.partitions);
            }
        }
    }

    /// Handles a leader's response to markers. Without one, they are sent again.
    pub(crate) fn markers_answered(
        &mut self,
        step: &mut StepContext,
        sent: &Markers,
        response: Option<Response>,
    ) {
        let Some(Response::WriteTxnMarkers(response)) = response else {
            return self.markers_written(step, sent, &sent.partitions);
        };
        let mut written = Partitions::new();
        for topic in response.markers.into_iter().flat_map(|marker| marker.topics) {
            // A producer with a newer epoch has begun after the end of this transaction.
            let is_done =
                |code| matches!(code, ErrorCode::NONE | ErrorCode::INVALID_PRODUCER_EPOCH);
            let done = topic.partitions.iter().filter(|part| is_done(part.error_code));
            written.entry(topic.name).or_default().extend(done.map(|part| part.partition_index));
        }
        self.markers_written(step, sent, &without(&sent.partitions, &written));
    }

    fn markers_written(&mut self, step: &mut StepContext, sent: &Markers, failed: &Partitions) {
        let outcome = self.coordinators.transactions.markers_done(step.now, sent, failed);
        self.carry_out_transactions(step, outcome);
        self.answer_after_transaction(step, &sent.transactional_id);
    }
}

/// Returns the partitions that are only in the first set.
fn without(all: &Partitions, some: &Partitions) -> Partitions {
    let mut left = all.clone();
    for (topic, indexes) in some {
        if let Some(of_topic) = left.get_mut(topic) {
            of_topic.retain(|index| !indexes.contains(index));
        }
    }
    left.retain(|_, indexes| !indexes.is_empty());
    left
}

fn request(markers: &Markers, coordinator_epoch: i32) -> WriteTxnMarkersRequest {
    let topics = markers.partitions.iter().map(|(name, indexes)| WritableTxnMarkerTopic {
        name: name.clone(),
        partition_indexes: indexes.iter().copied().collect(),
    });
    let marker = WritableTxnMarker {
        producer_id: markers.producer.id.0,
        producer_epoch: markers.producer.epoch,
        transaction_result: markers.verdict == Verdict::Commit,
        topics: topics.collect(),
        coordinator_epoch,
        transaction_version: markers.transaction_version as i8,
    };
    WriteTxnMarkersRequest { markers: vec![marker] }
}
