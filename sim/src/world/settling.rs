//! The end of a run: once the faults are healed, the clients finish (claim L), and the final reader
//! reads everything.

use quipu_client::TopicPartition;

use super::client_process::User;
use super::clock::Clock;
use super::event::Event;
use super::event_queue::Moment;
use super::healed_cluster::HealedCluster;
use super::quorum_convergence::{QuorumConvergence, describe_views};
use super::replica_convergence::{ReplicaConvergence, throttled_for};
use super::server::Server;
use super::tiering::{self, BucketChecks};
use super::{LOOK, Phase, World, tombstone_retention};
use crate::claims::history::well_behaved_clients::first_unanswered;
use crate::claims::of_runs::CLIENTS_FINISH;
use crate::plan::Deeds;
use crate::workload::final_reader::FinalReader;

/// How many microseconds the cluster may take to settle after the healing: many times the longest
/// timeout.
pub(super) const PATIENCE: Moment = 300_000_000;
/// How long clients may take if a partition has lost its last intact replica. They may wait for it
/// for ever.
const PATIENCE_WITH_LOSSES: Moment = 20_000_000;

impl World {
    /// Checks whether the cluster and its clients have settled, and begins the next phase if so.
    pub(super) fn look(&mut self) {
        self.excuse_what_is_lost();
        self.give_up_on_retired_replicas();
        self.bring_back_decommissioned_broker();
        self.help_quorum();
        super::bucket_operator::follow_advice(self);
        self.elect_instead_of_offline_replicas();
        self.acknowledge_losses();
        self.look_at_progress();
        if self.faults_last() {
            return self.queue.plan_in(LOOK, Event::Look);
        }

        let are_up = self.servers.iter().all(|server| server.is_up() || server.is_retired);
        let are_done = self.restless().next().is_none();
        let at_rest = are_up
            && (are_done || self.gives_up_clients())
            && self.have_moves_ended()
            && self.has_converged()
            && self.is_bucket_in_order();
        let is_hopeless = self.history.lost_metadata
            && self.queue.now() > self.since + PATIENCE_WITH_LOSSES
            && self.is_bucket_in_order();

        let may_go_on = (at_rest || is_hopeless) && !self.is_recovering();

        match self.phase {
            Phase::Rest if may_go_on => self.drain(),
            Phase::Drain if may_go_on => {
                if let Some(reader) = self.users.last_mut() {
                    reader.workload.hand_in(&mut self.history);
                }

                self.mark_unreadable_logs();

                let now = self.queue.now();
                tombstone_retention::record(
                    &mut self.history,
                    &self.plan,
                    &self.servers,
                    self.since,
                    now,
                );
                self.watch.check_last_copies();
                super::sequels::run(self);
                self.rehearse_restore();
                self.phase = Phase::Over;
            }
            Phase::Rest | Phase::Drain if self.queue.now() > self.since + self.patience() => {
                let up: Vec<bool> = self.servers.iter().map(Server::is_up).collect();
                let story =
                    format!("{:?}, brokers up: {up:?}; {}", self.phase, self.waiting().join("; "));
                let (claim, says) = CLIENTS_FINISH;
                self.watch.breaks(claim, says, story);
            }
            _ => {}
        }
        self.queue.plan_in(LOOK, Event::Look);
    }

    /// Restores the cluster from its bucket, if it has one, and checks the result.
    pub(super) fn rehearse_restore(&mut self) {
        if self.plan.bucket.is_some() {
            self.excuse_what_is_lost();
            self.bucket_checks().rehearse_restore();
        }
    }

    /// Clients may write until the final reader begins.
    fn is_bucket_in_order(&mut self) -> bool {
        let since = self.since.max(self.last_start);

        self.phase != Phase::Drain || self.bucket_checks().is_in_order(since)
    }

    fn bucket_checks(&mut self) -> BucketChecks<'_> {
        BucketChecks {
            now: self.queue.now(),
            plan: &self.plan,
            servers: &self.servers,
            history: &self.history,
            watch: &mut self.watch,
            rehearsed: &mut self.bucket_operator.rehearsed,
        }
    }

    /// Returns whether the quorum and all replicas have been stable for long enough. Checks claims
    /// L3 to L5, and R6 to R8.
    fn has_converged(&mut self) -> bool {
        let mut cluster = HealedCluster {
            now: self.queue.now(),
            healed_at: self.since,
            last_start: self.last_start,
            plan: &self.plan,
            servers: &self.servers,
            history: &self.history,
            watch: &mut self.watch,
        };

        if let Some(balancer) = &self.balancer {
            if !balancer.has_rested(&mut cluster) {
                return false;
            }
            cluster.healed_at = cluster.healed_at.max(balancer.moved_at());
        }

        self.quorum_convergence.check(&mut cluster) && self.replica_convergence.check(&mut cluster)
    }

    /// Marks partitions as unreadable if their leader does not know what is committed. That happens
    /// if a damaged disk has left fewer replicas in sync than required. The final reader could not
    /// read such partitions to their end.
    fn mark_unreadable_logs(&mut self) {
        if !self.history.has_losses() {
            return;
        }

        for broker in self.servers.brokers() {
            for (log, topic, _) in broker
                .logs()
                .filter(|(log, ..)| broker.leads(log.id()) && !broker.knows_end(log.id()))
            {
                let of = TopicPartition::new(topic, log.id().partition);
                if let Some(read) = self.history.logs.get_mut(&of) {
                    read.unreadable =
                        Some("its leader does not know the high watermark".to_owned());
                }
            }
        }
    }

    /// Returns whether the clients of the load have had their time, and may be waiting for an
    /// impaired partition. Producers of other partitions get the time for their delivery timeout,
    /// and the final reader must still read those partitions.
    fn gives_up_clients(&self) -> bool {
        // A broker may stay down for longer than that after the healing.
        let is_late = self.queue.now() > self.since.max(self.last_start) + PATIENCE_WITH_LOSSES;

        let may_wait = |user: &User| {
            let does = self.plan.users.get(user.id).map(|plan| &plan.does);

            self.history
                .impaired
                .iter()
                .any(|it| does.is_none_or(|does| does.depends_on(&it.topic)))
        };

        self.phase == Phase::Rest
            && is_late
            && self.restless().all(may_wait)
            && self.history.has_losses()
            && first_unanswered(&self.history).is_none()
    }

    /// Describes what the cluster still waits for.
    pub(super) fn waiting(&self) -> Vec<String> {
        let of = |u: &User| {
            format!("user {} ({}) waits for {}", u.id, u.workload.kind(), u.workload.waits_for())
        };
        let quorum = (self.servers.len() > 1).then(|| describe_views(&self.servers));

        self.restless().map(of).chain(quorum).collect()
    }

    /// Returns how long the cluster may take to settle, in microseconds.
    fn patience(&self) -> Moment {
        let sessions = self.plan.users.iter().filter_map(|user| match &user.does {
            Deeds::Join(member) => Some(member.session_ms as Moment),
            _ => None,
        });
        // A consumer whose position was deleted looks for another one, while its next fetch waits
        // without that partition. Only the fetch after that shows whether the new position still
        // exists. Retention may have moved on by then, again and again.
        let waits = self.plan.users.iter().filter_map(|user| match &user.does {
            Deeds::Read(reader) => Some(reader.wait_ms as Moment),
            Deeds::Join(member) => Some(member.wait_ms as Moment),
            _ => None,
        });
        let more = sessions.max().unwrap_or(0) * 10_000 + waits.max().unwrap_or(0) * 8_000;
        PATIENCE + more + throttled_for(&self.plan) + tiering::patience(&self.plan, &self.watch)
    }

    /// Returns whether clients may still be started.
    pub(super) fn is_resting_or_loading(&self) -> bool {
        matches!(self.phase, Phase::Load | Phase::Rest)
    }

    /// Returns the clients that wait for something, or are to be started again. In the last phase,
    /// only the final reader counts.
    pub(super) fn restless(&self) -> impl Iterator<Item = &User> {
        let draining = self.phase == Phase::Drain;
        self.users
            .iter()
            .filter(move |u| if u.is_up() { !u.workload.is_at_rest() } else { !draining })
    }

    /// Ends all clients, and starts the final reader.
    pub(super) fn drain(&mut self) {
        // The cluster has to converge again after the power loss.
        self.quorum_convergence = QuorumConvergence::default();
        self.replica_convergence = ReplicaConvergence::default();

        for user in 0..self.users.len() {
            self.with_user(user, |user, outside| user.end(outside));
        }
        if self.plan.salvages {
            self.salvage_impaired_partitions();
        }
        if self.plan.power_loss_at_end {
            for server in 0..self.servers.len() {
                self.kill(server, true, 100);
            }
        }

        self.phase = Phase::Drain;
        self.since = self.queue.now();
        if self.plan.users.is_empty() {
            return;
        }

        let partitions =
            self.plan.partitions().into_iter().map(|(t, p)| TopicPartition::new(t, p)).collect();
        let clock = Clock { started_at: 0, drift_ppm: 0, off_ms: 0 };
        let last = self.users.len();
        let age = self.plan.metadata_max_age_ms;
        let reader = Box::new(FinalReader::new(partitions));

        self.users.push(User::new(last, self.rng.bits(), clock, reader, age));
        self.with_user(last, |user, outside| user.start(outside));
    }
}
