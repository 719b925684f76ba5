//! Samples a cluster under heavy load, and checks its queues (B1), its catching up (B2), its
//! stability (B3) and its throughput (B4).

use std::collections::BTreeSet;

use super::World;
use super::event_queue::Moment;
use crate::claims::load::metadata_does_not_wait::MetadataDoesNotWait;
use crate::claims::load::work_per_step::WorkAccount;
use crate::claims::load::{Named, bounded_backlog};
use crate::history::Fate;
use crate::plan::heavy_load::{STARTS_AT_MS, TOPIC};

const CATCHES_UP: Named =
    ("B2", "a broker that returns is in sync in the time that its missing bytes take");
const STAYS_STABLE: Named =
    ("B3", "without a fault, no leader changes and no replica leaves the ISR");
const GIVES_THROUGHPUT: Named = ("B4", "overload gives a good part of what disks and links allow");

/// The interval between samples, in microseconds.
const SAMPLE_US: Moment = 10_000;

/// Sums over all partitions of the loaded topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ReplicaSums {
    pub(crate) outside_isr: u64,
    pub(crate) epochs: u64,
}

/// What earlier samples have found.
#[derive(Default)]
pub(super) struct LoadSamples {
    next_at: Moment,
    /// The first sample with all replicas in sync, and the epoch of the quorum then.
    first: Option<(ReplicaSums, u64)>,
}

impl World {
    /// Adds the claims about single brokers, if the plan has a heavy load.
    pub(super) fn begin_load_checks(&mut self) {
        let Some(costs) = self.plan.costs.as_ref().filter(|_| self.plan.expectations.is_some())
        else {
            return;
        };
        let partitions = self.plan.partitions().len() as u64;

        self.watch.add_claim(Box::new(MetadataDoesNotWait::new(costs, partitions)));
        self.servers.iter_mut().for_each(|server| server.work = Some(WorkAccount::new(partitions)));
        self.progress.applied.extend(["B1", "B5", "B6", "B7"]);
    }

    /// Takes a sample, if one is due.
    pub(super) fn sample_load(&mut self) {
        let Some(expected) = self.plan.expectations else { return };
        let now = self.queue.now();
        if now < self.samples.next_at.max(STARTS_AT_MS * 1_000) {
            return;
        }
        self.samples.next_at = now + SAMPLE_US;

        let backlog = bounded_backlog::check(
            &self.plan.servers[0].limits.bounds,
            self.largest_backlog_bytes(),
        );
        self.watch.check(bounded_backlog::CLAIM, backlog);

        let sums = self.replica_sums();
        if let Some(due_ms) = expected.in_sync_at_ms.filter(|due_ms| now >= due_ms * 1_000) {
            self.expect(CATCHES_UP, sums.outside_isr == 0, || {
                format!("{} replicas are not in sync at {due_ms} ms", sums.outside_isr)
            });
        }

        let sample = (sums, self.watch.elections());
        match self.samples.first {
            Some(first) => self.expect(STAYS_STABLE, sample == first, || {
                format!(
                    "the partitions and the number of controller elections were {first:?}, and \
                     are {sample:?}"
                )
            }),
            None if expected.is_stable && sums.outside_isr == 0 => {
                self.samples.first = Some(sample)
            }
            None => {}
        }
    }

    /// Checks the throughput at the end of the load.
    pub(super) fn end_load_checks(&mut self) {
        let Some(expected) = self.plan.expectations else { return };

        // The final reader's requests name all partitions, which the accounts do not see.
        self.servers.iter_mut().for_each(|server| server.work = None);

        if let Some(least) = expected.least_records.map(|least| self.for_actual_leaders(least)) {
            let done =
                self.history.sends.iter().filter(|sent| matches!(sent.fate, Fate::Done(_))).count()
                    as u64;
            self.expect(GIVES_THROUGHPUT, done >= least, || {
                format!("{done} records were acknowledged, and {least} had to be")
            });
        }
    }

    /// Returns the records that can be expected of the links that are used. Plans count on a leader
    /// at each broker, but a topic that is created while brokers are still fenced has none there,
    /// as in Kafka.
    fn for_actual_leaders(&self, records: u64) -> u64 {
        let brokers = self.servers.len() as u64;
        let is_link_bound = self.plan.costs.as_ref().is_some_and(|costs| {
            costs.disk_bytes_per_s.iter().all(|disk| brokers * costs.link_bytes_per_s < *disk)
        });

        let topic =
            self.newest().and_then(|broker| broker.image().topic(TOPIC)).filter(|_| is_link_bound);
        let Some(topic) = topic else { return records };

        let preferred: BTreeSet<_> =
            topic.partitions.iter().map(|partition| partition.replicas[0]).collect();
        records * preferred.len() as u64 / brokers
    }

    pub(crate) fn replica_sums(&self) -> ReplicaSums {
        let topic = self.newest().and_then(|broker| broker.image().topic(TOPIC));
        let mut sums = ReplicaSums::default();

        for partition in topic.iter().flat_map(|topic| topic.partitions.iter()) {
            sums.outside_isr += (partition.replicas.len() - partition.isr.len()) as u64;
            sums.epochs += partition.leader_epoch.0 as u64;
        }
        sums
    }

    fn expect(&mut self, claim: Named, holds: bool, story: impl FnOnce() -> String) {
        self.progress.applied.insert(claim.0);
        self.watch.check(claim, if holds { Ok(()) } else { Err(story()) });
    }
}
