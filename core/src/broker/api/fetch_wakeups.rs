//! Wakes parked fetches when a partition advances, with work in proportion to that change.
//!
//! The first change plans the whole response, which is enough for most fetches. One that waits on
//! for `min_bytes` then keeps the bytes of each partition, and is planned again only once their sum
//! may be enough.

use crate::broker::api::fetch::Reader;
use crate::broker::api::fetch_topics::FetchTopics;
use crate::broker::cluster::Cluster;
use crate::broker::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::DelayedRequests;
use crate::broker::waiting::delayed_fetches::{Available, FetchId};
use crate::ids::LogId;

impl DelayedRequests {
    /// Answers the fetches parked at a log that has advanced, if they have enough bytes now.
    pub(crate) fn wake_fetches(
        &mut self,
        cluster: &Cluster,
        logs: &mut Logs,
        step: &mut StepContext,
        log: LogId,
    ) {
        let Some(partition) = logs.partitions.get(&log) else { return };
        let ids: Vec<FetchId> = partition.parked.iter().copied().collect();

        for id in ids {
            if !self.may_have_enough(cluster, logs, id, log) {
                continue;
            }

            let Some(parked) = self.fetches.get(id) else { continue };
            let topics = FetchTopics::of(cluster, step, &parked.from, parked.version_flags);
            let plan = self.plan(&topics, logs, &parked.request, parked.session);

            if plan.is_enough(&parked.request) {
                self.answer_fetch(logs, step, id, plan);
            } else if parked.available.is_none() {
                self.count_available(cluster, logs, id);
            }
        }
    }

    /// Counts the bytes of one partition of a parked fetch again. Returns false if the fetch must
    /// wait on.
    fn may_have_enough(&mut self, cluster: &Cluster, logs: &Logs, id: FetchId, log: LogId) -> bool {
        let Some(parked) = self.fetches.get_mut(id) else { return false };
        let Some(available) = &mut parked.available else { return true };
        let reader = Reader::of(&parked.request, parked.version_flags);

        available.count(log, |asked| logs.available_bytes(cluster, asked, log, reader));
        available.bytes() >= parked.request.min_bytes.max(0) as u64
    }

    fn count_available(&mut self, cluster: &Cluster, logs: &Logs, id: FetchId) {
        let Some(parked) = self.fetches.get(id) else { return };
        let reader = Reader::of(&parked.request, parked.version_flags);
        let mut available = Available::default();

        // A fetch is parked only if all of its partitions were found, so both lists have the same
        // order.
        for (log, asked) in parked.logs.iter().zip(self.asked(&parked.request, parked.session)) {
            available.add(
                *log,
                asked.partition,
                logs.available_bytes(cluster, asked.partition, *log, reader),
            );
        }

        if let Some(parked) = self.fetches.get_mut(id) {
            parked.available = Some(available);
        }
    }
}
