//! Samples a cluster under heavy load, and checks its queues (B1), its catching up (B2), its
//! stability (B3) and its throughput (B4).

use std::collections::BTreeSet;

use super::event_queue::Moment;
use super::servers::Servers;
use crate::claims::balancing::ALL_ARE_HEALED;
use crate::claims::load::metadata_does_not_wait::MetadataDoesNotWait;
use crate::claims::load::work_per_step::WorkAccount;
use crate::claims::load::{Named, bounded_backlog};
use crate::claims::of_runs::{CATCHES_UP, GIVES_THROUGHPUT, STAYS_STABLE};
use crate::history::{Fate, History};
use crate::plan::Plan;
use crate::plan::costs::Expectations;
use crate::plan::heavy_load::{STARTS_AT_MS, TOPIC};
use crate::watch::Watch;

/// The interval between samples, in microseconds.
const SAMPLE_US: Moment = 10_000;

/// Sums over all partitions of the loaded topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ReplicaSums {
    pub(crate) outside_isr: u64,
    pub(crate) epochs: u64,
}

impl ReplicaSums {
    /// Returns the sums in the newest metadata.
    pub(super) fn of(servers: &Servers) -> ReplicaSums {
        let topic = servers.newest().and_then(|broker| broker.image().topic(TOPIC));
        let mut sums = ReplicaSums::default();

        for partition in topic.iter().flat_map(|topic| topic.partitions.iter()) {
            sums.outside_isr += (partition.replicas.len() - partition.isr.len()) as u64;
            sums.epochs += partition.leader_epoch.0 as u64;
        }
        sums
    }
}

/// The checks of a plan with a heavy load.
pub(super) struct LoadChecks {
    expected: Expectations,
    next_sample_at: Moment,
    /// The first sample with all replicas in sync, and the epoch of the quorum then.
    first_sample: Option<(ReplicaSums, u64)>,
    /// How long after the start of the load that sample was taken, in milliseconds.
    late_ms: u64,
}

impl LoadChecks {
    /// Begins the checks and adds the claims about single brokers, if the plan has a heavy load.
    pub(super) fn begin(plan: &Plan, servers: &mut Servers, watch: &mut Watch) -> Option<Self> {
        let expected = plan.expectations?;

        if let Some(costs) = &plan.costs {
            let partitions = plan.partitions().len() as u64;

            watch.add_claim(Box::new(MetadataDoesNotWait::new(costs, partitions)));
            servers.iter_mut().for_each(|server| server.work = Some(WorkAccount::new(partitions)));
            watch.applied.extend(["B1", "B5", "B6", "B7"]);
        }

        let next_sample_at = STARTS_AT_MS * 1_000;
        Some(LoadChecks { expected, next_sample_at, first_sample: None, late_ms: 0 })
    }

    /// Takes a sample, if one is due.
    pub(super) fn sample(
        &mut self,
        now: Moment,
        plan: &Plan,
        servers: &Servers,
        watch: &mut Watch,
    ) {
        if now < self.next_sample_at {
            return;
        }
        self.next_sample_at = now + SAMPLE_US;

        let bounds = &plan.servers[0].limits.bounds;
        let backlog = bounded_backlog::check(bounds, servers.largest_backlog_bytes());
        watch.check(bounded_backlog::CLAIM, backlog);

        let sums = ReplicaSums::of(servers);
        if let Some(due_ms) = self.expected.in_sync_at_ms.filter(|due_ms| now >= due_ms * 1_000) {
            expect(watch, CATCHES_UP, sums.outside_isr == 0, || {
                format!("{} replicas are not in sync at {due_ms} ms", sums.outside_isr)
            });
        }

        if let Some(due_ms) = self.expected.healed_at_ms.take_if(|due_ms| now >= *due_ms * 1_000) {
            expect(watch, ALL_ARE_HEALED, sums.outside_isr == 0, || {
                format!("{} replicas are still missing at {due_ms} ms", sums.outside_isr)
            });
        }

        let sample = (sums, watch.elections());
        match self.first_sample {
            Some(first) => expect(watch, STAYS_STABLE, sample == first, || {
                format!(
                    "the partitions and the number of controller elections were {first:?}, and \
                     are {sample:?}"
                )
            }),
            // Split votes may delay the first election, and with it the topic, past the start.
            None if self.expected.is_stable && sums.outside_isr == 0 && has_topic(servers) => {
                self.first_sample = Some(sample);
                self.late_ms = now / 1_000 - STARTS_AT_MS;
            }
            None => {}
        }
    }

    /// Checks the throughput at the end of the load.
    pub(super) fn end(
        self,
        plan: &Plan,
        servers: &mut Servers,
        history: &History,
        watch: &mut Watch,
    ) {
        // The final reader's requests name all partitions, which the accounts do not see.
        servers.iter_mut().for_each(|server| server.work = None);

        let Some(planned) = self.expected.least_records else { return };

        // The throughput is that of a cluster that has formed, but for half of the time at least.
        let load_ms = plan.load_ms - STARTS_AT_MS;
        let formed_ms = load_ms - self.late_ms.min(load_ms / 2);
        let least = for_actual_leaders(planned, plan, servers) * formed_ms / load_ms;
        let done = history.sends.iter().filter(|sent| matches!(sent.fate, Fate::Done(_))).count();

        expect(watch, GIVES_THROUGHPUT, done as u64 >= least, || {
            format!("{done} records were acknowledged, and {least} had to be")
        });
    }
}

/// Returns whether the loaded topic has been created.
fn has_topic(servers: &Servers) -> bool {
    servers.newest().is_some_and(|broker| broker.image().topic(TOPIC).is_some())
}

/// Returns the records that can be expected of the links that are used. Plans count on a leader at
/// each broker, but a topic that is created while brokers are still fenced has none there, as in
/// Kafka.
fn for_actual_leaders(records: u64, plan: &Plan, servers: &Servers) -> u64 {
    let brokers = servers.len() as u64;
    let is_link_bound = plan.costs.as_ref().is_some_and(|costs| {
        costs.disk_bytes_per_s.iter().all(|disk| brokers * costs.link_bytes_per_s < *disk)
    });

    let topic = servers.newest().and_then(|broker| broker.image().topic(TOPIC));
    let Some(topic) = topic.filter(|_| is_link_bound) else { return records };

    let preferred: BTreeSet<_> =
        topic.partitions.iter().map(|partition| partition.replicas[0]).collect();
    records * preferred.len() as u64 / brokers
}

/// Records that a claim has applied, and whether it holds.
fn expect(watch: &mut Watch, claim: Named, holds: bool, story: impl FnOnce() -> String) {
    watch.applied.insert(claim.0);
    watch.check(claim, if holds { Ok(()) } else { Err(story()) });
}
