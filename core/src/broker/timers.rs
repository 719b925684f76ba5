//! Deadlines and closed connections. Both reach every part through [`Part`], so that a new part
//! does not compile until it handles them.

use crate::broker::api::list_transactions;
use crate::broker::client_metrics::state::ClientMetrics;
use crate::broker::controller::balancer;
use crate::broker::controller::fencing;
use crate::broker::controller::state::ActiveController;
use crate::broker::coordinators::state::Coordinators;
use crate::broker::coordinators::{groups, shard_loading, transactions, verify_transaction};
use crate::broker::lifecycle::phase::Phase;
use crate::broker::lifecycle::shutdown;
use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::metadata_log::driver::{drive_quorum, next_quorum_deadline};
use crate::broker::metadata_log::replay;
use crate::broker::metadata_log::state::MetadataLog;
use crate::broker::partitions::disk_stall::DiskStall;
use crate::broker::partitions::log_loads::Loads;
use crate::broker::partitions::logs::Logs;
use crate::broker::partitions::task_schedule::PeriodicTasks;
use crate::broker::partitions::write_completions;
use crate::broker::partitions::{disk_errors, disk_timing};
use crate::broker::partitions::{scrubber, truncate_retry};
use crate::broker::parts::Parts;
use crate::broker::peers::forwards::Forwards;
use crate::broker::peers::pending_requests::BrokerRequests;
use crate::broker::peers::{broker_responses, forwarding};
use crate::broker::remote::state::Remote;
use crate::broker::remote::tasks;
use crate::broker::replication::state::Replication;
use crate::broker::shares::partitions::wake_shares;
use crate::broker::shares::state::Shares;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::state::DelayedRequests;
use crate::broker::waiting::unverified_writes::UnverifiedWrites;
use crate::broker::waiting::{delayed_fetches, timeouts};
use crate::broker::{periodic_tasks, settle};
use crate::ids::ConnId;
use crate::time::Instant;

/// A part of the broker that may wait for a time, or hold requests of a connection.
trait Part {
    /// Returns when the part must be woken next.
    fn next_deadline(&self, parts: &Parts) -> Option<Instant>;

    /// Handles what is due. Every part is woken at each deadline, also at those of the others.
    fn wake(parts: &mut Parts, step: &mut StepContext);

    /// Drops the requests and sessions of a closed connection.
    fn connection_closed(parts: &mut Parts, conn: ConnId);
}

/// Generates the three calls to all parts from one list, in the order in which they are woken.
macro_rules! all_parts {
    ($($part:ident: $field:ident $(. $inner:ident)?,)*) => {
        /// Returns the earliest deadline of any part.
        pub(crate) fn next_deadline(parts: &Parts) -> Option<Instant> {
            let next = None;
            $(let next = earlier(next, Part::next_deadline(&parts.$field$(.$inner)?, parts));)*
            next
        }

        fn wake_all(parts: &mut Parts, step: &mut StepContext) {
            $(<$part as Part>::wake(parts, step);)*
        }

        fn close_in_all(parts: &mut Parts, conn: ConnId) {
            $(<$part as Part>::connection_closed(parts, conn);)*
        }

        // The pattern has no `..`, so a field of `Parts` that is missing from the list is an error.
        all_parts!(@complete [] $($field $(. $inner)?,)*);
    };
    (@complete [$($seen:ident)*] $field:ident . $inner:ident, $($rest:tt)*) => {
        all_parts!(@complete [$($seen)*] $($rest)*);
    };
    (@complete [$($seen:ident)*] $field:ident, $($rest:tt)*) => {
        all_parts!(@complete [$($seen)* $field] $($rest)*);
    };
    (@complete [$($seen:ident)*]) => {
        const _: fn(&Parts) = |Parts { metadata: _, $($seen: _),* }| {};
    };
}

all_parts! {
    DiskStall: logs.stall,
    MetadataLog: metadata_log,
    Lifecycle: lifecycle,
    ActiveController: controller,
    Forwards: forwards,
    Logs: logs,
    Loads: loads,
    DelayedRequests: waiting,
    Shares: shares,
    PeriodicTasks: logs.tasks,
    Coordinators: coordinators,
    BrokerRequests: broker_requests,
    UnverifiedWrites: waiting.unverified,
    Replication: replication,
    ClientMetrics: client_metrics,
    Remote: remote,
}

/// Handles everything that is due. The first wake begins the start.
pub(crate) fn wake(parts: &mut Parts, step: &mut StepContext) {
    if matches!(parts.logs.phase, Phase::Found { .. }) {
        return replay::begin(parts, step);
    }

    parts.lifecycle.end_grace(step.now.mono);
    wake_all(parts, step);
}

/// Drops all that a closed connection has left.
pub(crate) fn connection_closed(parts: &mut Parts, step: &mut StepContext, conn: ConnId) {
    close_in_all(parts, conn);

    step.replies().gone(conn);
    step.audit().gone(conn);
}

fn earlier(one: Option<Instant>, other: Option<Instant>) -> Option<Instant> {
    match (one, other) {
        (Some(one), Some(other)) => Some(one.min(other)),
        _ => one.or(other),
    }
}

fn earliest<const N: usize>(deadlines: [Option<Instant>; N]) -> Option<Instant> {
    deadlines.into_iter().fold(None, earlier)
}

impl Part for DiskStall {
    fn next_deadline(&self, parts: &Parts) -> Option<Instant> {
        disk_timing::disk_stalls_at(&parts.metadata, &parts.logs, &parts.loads)
    }

    fn wake(parts: &mut Parts, step: &mut StepContext) {
        disk_errors::time_disk(parts, step);
    }

    fn connection_closed(_: &mut Parts, _: ConnId) {}
}

impl Part for MetadataLog {
    fn next_deadline(&self, parts: &Parts) -> Option<Instant> {
        next_quorum_deadline(&parts.metadata, self, &parts.lifecycle)
    }

    fn wake(parts: &mut Parts, step: &mut StepContext) {
        if parts.metadata_log.next_deadline(parts).is_some_and(|at| at <= step.now.mono) {
            drive_quorum(parts, step, |quorum, now, log, out| quorum.tick(now, log, out));
        }
    }

    fn connection_closed(_: &mut Parts, _: ConnId) {}
}

impl Part for Lifecycle {
    fn next_deadline(&self, _: &Parts) -> Option<Instant> {
        self.next_timer()
    }

    fn wake(parts: &mut Parts, step: &mut StepContext) {
        shutdown::wake_member(parts, step);
    }

    fn connection_closed(parts: &mut Parts, conn: ConnId) {
        parts.lifecycle.gone(conn);
    }
}

impl Part for ActiveController {
    fn next_deadline(&self, parts: &Parts) -> Option<Instant> {
        let expiry = fencing::next_expiry(&parts.metadata, self, &parts.lifecycle);
        earlier(expiry, balancer::tick::next_deadline(&parts.metadata, self, &parts.logs))
    }

    fn wake(parts: &mut Parts, step: &mut StepContext) {
        // This broker's own heartbeat or registration counts before silent brokers are fenced.
        settle::settle_queues(parts, step);

        let Parts { metadata, controller, lifecycle, logs, .. } = parts;
        fencing::fence_expired_brokers(metadata, controller, lifecycle, logs, step);
        balancer::tick::wake(metadata, controller, logs, step);
    }

    fn connection_closed(_: &mut Parts, _: ConnId) {}
}

impl Part for Forwards {
    fn next_deadline(&self, _: &Parts) -> Option<Instant> {
        self.first_deadline()
    }

    fn wake(parts: &mut Parts, step: &mut StepContext) {
        forwarding::wake_forwards(&mut parts.forwards, step);
    }

    fn connection_closed(parts: &mut Parts, conn: ConnId) {
        parts.forwards.gone(conn);
    }
}

impl Part for Logs {
    fn next_deadline(&self, _: &Parts) -> Option<Instant> {
        earliest([
            self.truncate_retries.next(),
            self.compactions.next(),
            self.dirs.next(),
            self.moves.next(),
            self.lanes.placements.next(),
            self.failing.next(),
            self.scrubber.next(),
        ])
    }

    fn wake(parts: &mut Parts, step: &mut StepContext) {
        truncate_retry::retry_truncations(&mut parts.logs, step);
        write_completions::check_dirs(parts, step);
        parts.logs.measure_space(step);
        parts.logs.failing.forget_old(step.now.mono);
        parts.logs.resume_compaction(step);
        scrubber::wake(parts, step);
    }

    fn connection_closed(_: &mut Parts, _: ConnId) {}
}

impl Part for Loads {
    fn next_deadline(&self, _: &Parts) -> Option<Instant> {
        self.next_retry()
    }

    fn wake(parts: &mut Parts, step: &mut StepContext) {
        shard_loading::retry_shard_loads(parts, step);
    }

    fn connection_closed(_: &mut Parts, _: ConnId) {}
}

impl Part for DelayedRequests {
    fn next_deadline(&self, _: &Parts) -> Option<Instant> {
        earliest([
            self.answers.next_deadline(),
            self.fetches.next_deadline(),
            self.metadata.next_deadline(),
        ])
    }

    fn wake(parts: &mut Parts, step: &mut StepContext) {
        timeouts::answer_overdue(&parts.metadata, &mut parts.logs, &mut parts.waiting, step);
    }

    fn connection_closed(parts: &mut Parts, conn: ConnId) {
        let DelayedRequests { answers, fetches, lookups, held, metadata, unverified: _ } =
            &mut parts.waiting;
        answers.gone(conn);
        lookups.gone(conn);
        held.retain(|held| !held.to.is_on(conn));
        metadata.gone(conn);

        fetches.sessions.gone(conn);
        for parked in fetches.gone(conn) {
            delayed_fetches::unpark(&mut parts.logs, &mut parts.waiting, parked);
        }
    }
}

impl Part for Shares {
    fn next_deadline(&self, _: &Parts) -> Option<Instant> {
        self.alarms.next()
    }

    fn wake(parts: &mut Parts, step: &mut StepContext) {
        wake_shares(parts, step);
    }

    fn connection_closed(parts: &mut Parts, conn: ConnId) {
        parts.shares.gone(&parts.metadata, conn);
    }
}

impl Part for PeriodicTasks {
    fn next_deadline(&self, _: &Parts) -> Option<Instant> {
        self.next()
    }

    fn wake(parts: &mut Parts, step: &mut StepContext) {
        periodic_tasks::run_due(parts, step);
    }

    fn connection_closed(_: &mut Parts, _: ConnId) {}
}

impl Part for Coordinators {
    fn next_deadline(&self, parts: &Parts) -> Option<Instant> {
        if !parts.logs.is_ready() {
            return None;
        }

        earliest([
            self.groups.next_deadline(),
            self.transactions.next_deadline(),
            self.concurrent_transactions.next_deadline(),
            self.listings.next_deadline(),
        ])
    }

    fn wake(parts: &mut Parts, step: &mut StepContext) {
        if parts.logs.is_ready() {
            groups::wake_groups(parts, step);
            transactions::wake_transactions(parts, step);
            list_transactions::wake(parts, step);
        }
    }

    fn connection_closed(parts: &mut Parts, conn: ConnId) {
        let Coordinators { groups, transactions, concurrent_transactions, producer_ids, .. } =
            &mut parts.coordinators;

        groups.gone(conn);
        transactions.gone(conn);
        concurrent_transactions.gone(conn);
        producer_ids.gone(conn);
        parts.coordinators.listings.gone(conn);
    }
}

impl Part for BrokerRequests {
    fn next_deadline(&self, parts: &Parts) -> Option<Instant> {
        self.first_deadline().filter(|_| parts.logs.is_ready())
    }

    fn wake(parts: &mut Parts, step: &mut StepContext) {
        if parts.logs.is_ready() {
            broker_responses::wake_broker_requests(parts, step);
        }
    }

    fn connection_closed(_: &mut Parts, _: ConnId) {}
}

impl Part for UnverifiedWrites {
    fn next_deadline(&self, parts: &Parts) -> Option<Instant> {
        self.next_retry().filter(|_| parts.logs.is_ready())
    }

    fn wake(parts: &mut Parts, step: &mut StepContext) {
        if parts.logs.is_ready() {
            verify_transaction::wake_unverified_writes(parts, step);
        }
    }

    fn connection_closed(parts: &mut Parts, conn: ConnId) {
        parts.waiting.unverified.gone(conn);
    }
}

impl Part for Replication {
    fn next_deadline(&self, parts: &Parts) -> Option<Instant> {
        self.next_timer().filter(|_| parts.logs.is_ready())
    }

    fn wake(_: &mut Parts, _: &mut StepContext) {
        // The end of every step serves the followers and fetches from the leaders that are due.
    }

    fn connection_closed(_: &mut Parts, _: ConnId) {}
}

impl Part for ClientMetrics {
    fn next_deadline(&self, _: &Parts) -> Option<Instant> {
        self.pushes.next_expiry()
    }

    fn wake(parts: &mut Parts, step: &mut StepContext) {
        parts.client_metrics.pushes.expire(step.now.mono);
    }

    fn connection_closed(_: &mut Parts, _: ConnId) {}
}

impl Part for Remote {
    fn next_deadline(&self, parts: &Parts) -> Option<Instant> {
        self.next_due().filter(|_| parts.logs.is_ready())
    }

    fn wake(parts: &mut Parts, step: &mut StepContext) {
        tasks::wake(parts, step);
    }

    fn connection_closed(_: &mut Parts, _: ConnId) {}
}
