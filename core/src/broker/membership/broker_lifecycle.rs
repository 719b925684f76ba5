//! The broker as a member of its cluster: it registers, sends heartbeats, and hands over leadership
//! before it stops.

use std::collections::{BTreeMap, BTreeSet};

use crate::broker::Broker;
use crate::broker::cluster::Cluster;
use crate::broker::membership::clock_check::Judged;
use crate::broker::membership::incarnations::Marks;
use crate::broker::step_context::StepContext;
use crate::cluster::features::FeatureLevel;
use crate::cluster::heartbeats::{BrokerControlState, Heartbeat};
use crate::cluster::membership::RegistrationRequest;
use crate::cluster::registration::{DirectoryId, Endpoint, PeerAddress, incarnation};
use crate::config::BrokerConfig;
use crate::ids::BrokerId;
use crate::mix::mix;
use crate::peer::message::{FromController, Report, ToController};
use crate::quorum::Quorum;
use crate::replica::messages::Incarnation;
use crate::time::{Instant, Timestamp};

/// The first version of the brokers' protocol whose heartbeats contain reports.
const REPORTS: u16 = 3;
/// How long a shutdown waits until other brokers lead the partitions that this one led, in
/// milliseconds. Docker kills a container after 10 s, and the disk needs some of that time.
const HANDOVER_MS: i64 = 7_000;

/// The state of this broker's membership in its cluster.
#[derive(Debug)]
pub(crate) struct Member {
    /// The incarnation of the current run.
    pub(crate) run: Incarnation,
    /// The runs in this directory that the cluster may know.
    pub(crate) runs: Vec<u64>,
    /// The marks of the data directory.
    pub(crate) marks: Marks,
    /// How often the election state was written to this directory. It is the number of the next
    /// run.
    pub(crate) writes: u32,
    endpoints: Vec<Endpoint>,
    peer: PeerAddress,
    /// The addresses of the other brokers, as they were last passed to the peer links.
    pub(crate) others: BTreeMap<BrokerId, String>,
    pub(super) next_beat: Option<Instant>,
    /// The deadline of the hand-over before a shutdown.
    leaves_by: Option<Instant>,
    /// The run that was unregistered while it was running.
    taken_out: Option<Incarnation>,
    /// The last logged reason why this broker could not register.
    pub(crate) refused: String,
    /// The brokers whose addresses refuse connections and that have sent nothing since.
    pub(crate) absent: BTreeSet<BrokerId>,
    /// The last leader of the metadata quorum other than this broker, and when its last message
    /// arrived.
    pub(crate) led_by: Option<(BrokerId, Instant)>,
    /// When the active controller last changed, or sent a message.
    pub(crate) controller_heard: Option<Instant>,
    /// True if the controller has said that this broker is fenced, while its disk takes no writes.
    pub(crate) has_withdrawn: bool,
    /// The earliest time for the next request that other replicas lead.
    pub(crate) next_hand_over: Instant,
    /// The broker has all ACLs that were committed before this time. A single broker needs no
    /// lease.
    pub(crate) lease: Option<Instant>,
    /// The latest verdict on this broker's wall clock.
    pub(crate) clock: Option<Judged>,
    /// The new id of the data directory, while it is being written: the directory is an older copy
    /// of another one.
    pub(crate) next_directory: Option<DirectoryId>,
}

impl Member {
    /// Creates a member that the cluster does not know yet.
    pub(crate) fn new((run, seed): (u32, u64), runs: Vec<u64>, config: &BrokerConfig) -> Member {
        let own = config.peer_address.as_deref().and_then(|address| address.rsplit_once(':'));
        let (host, port) = own.unwrap_or(("localhost", "0"));
        let peer = PeerAddress { host: host.to_string(), port: port.parse().unwrap_or(0) };
        let own = |(id, address): (&BrokerId, &String)| (*id, address.clone());
        let client = Endpoint { listener: "PLAINTEXT".into(), host: peer.host.clone(), port: 9092 };
        // The same as `Cluster::draw` with a count of 0, which it never uses.
        let own_run = Incarnation(incarnation(run, mix(seed ^ mix(0))));
        Member {
            run: own_run,
            runs,
            marks: Marks::new(own_run.0),
            writes: run,
            endpoints: if config.cluster.is_controller_only { Vec::new() } else { vec![client] },
            peer,
            others: config
                .voters
                .iter()
                .filter(|(id, _)| **id != config.node_id)
                .map(own)
                .collect(),
            next_beat: None,
            leaves_by: None,
            taken_out: None,
            refused: String::new(),
            absent: BTreeSet::new(),
            led_by: None,
            controller_heard: None,
            has_withdrawn: false,
            next_hand_over: Instant::default(),
            lease: None,
            clock: None,
            next_directory: None,
        }
    }

    /// Returns whether the broker is waiting for others to take over its partitions, so that it can
    /// stop.
    pub(crate) fn is_leaving(&self) -> bool {
        self.leaves_by.is_some()
    }

    /// Schedules a heartbeat at once.
    pub(crate) fn beat_at(&mut self, now: Instant) {
        self.next_beat = Some(now);
    }

    /// Returns when the next heartbeat or the hand-over deadline is due.
    pub(crate) fn next(&self) -> Option<Instant> {
        [self.next_beat, self.leaves_by].into_iter().flatten().min()
    }

    /// Returns the endpoints for clients.
    pub(crate) fn endpoints(&self) -> &[Endpoint] {
        &self.endpoints
    }
}

impl Cluster {
    /// Returns whether this run of the broker is registered in the committed metadata.
    pub(crate) fn is_registered(&self) -> bool {
        let known = self.controller.image().brokers().get(&self.me);
        known.is_some_and(|r| r.incarnation == self.member.run.0)
    }

    /// Returns whether this run of the broker is registered and not fenced, as far as it knows.
    pub(crate) fn takes_part(&self) -> bool {
        let known = self.controller.image().brokers().get(&self.me);
        known.is_some_and(|r| r.incarnation == self.member.run.0 && !r.fenced)
    }

    /// Returns whether the addresses of so many voters refuse connections that no majority is left,
    /// as when a whole cluster is stopped. The last brokers would wait for the others in vain, and
    /// longer than many supervisors allow.
    fn is_left_alone(&self) -> bool {
        let Some(voters) = self.quorum.as_ref().map(Quorum::voters) else { return false };
        let there = voters.nodes().filter(|id| !self.member.absent.contains(id)).count();
        !voters.are_majority(there)
    }

    /// Returns a heartbeat, with a report if the active controller supports it.
    fn heartbeat_with_report(&self, clock: Timestamp, wants_fence: bool) -> ToController {
        let beat = Heartbeat {
            broker: self.me,
            incarnation: self.member.run.0,
            applied: self.controller.position().0,
            wants_fence,
            wants_stop: self.member.is_leaving(),
        };
        let reads = |id| id == self.me || self.greetings.reads(id, REPORTS);
        if self.supports < FeatureLevel::RUNS || !self.known_controller().is_some_and(reads) {
            return ToController::Heartbeat(beat);
        }
        let voters = self.config.voters.keys().copied().collect();
        let mark = self.member.marks.newest();
        ToController::Report(beat, Report { supports: self.supports, voters, clock, mark })
    }

    /// Handles the removal of this run from the cluster. It does not register again: an operator
    /// who unregisters a running broker does not want it back before somebody restarts it (Kafka:
    /// `BrokerLifecycleManager` registers once).
    pub(crate) fn was_unregistered(&mut self, step: &mut StepContext) {
        step.warn("this broker was unregistered: it leaves the cluster until it is started again");
        self.member.taken_out = Some(self.member.run);
    }

    pub(crate) fn registration(&self) -> RegistrationRequest {
        RegistrationRequest {
            cluster_id: self
                .config
                .cluster
                .id
                .as_ref()
                .unwrap_or(&self.identity.cluster_id)
                .clone(),
            broker: self.me,
            incarnation: self.member.run.0,
            directory: self.identity.directory_id,
            endpoints: self.member.endpoints.clone(),
            peer: self.member.peer.clone(),
            rack: self.config.cluster.rack.clone(),
            lost_tail: self.lost_tail,
        }
    }

    /// Stops sending heartbeats.
    pub(crate) fn leave(&mut self) {
        (self.member.next_beat, self.member.leaves_by) = (None, None);
    }
}

impl Broker {
    /// Sets the endpoints that the broker registers for clients. Without them, clients are told
    /// port 9092 of the host that the other brokers connect to. A dedicated controller registers
    /// none.
    #[must_use]
    pub fn reached_at(mut self, endpoints: Vec<Endpoint>) -> Broker {
        if !self.cluster.config.cluster.is_controller_only {
            self.cluster.member.endpoints = endpoints;
        }
        self
    }

    /// Handles the member's deadlines: the next heartbeat and the end of the hand-over.
    pub(crate) fn wake_member(&mut self, step: &mut StepContext) {
        let now = step.now.mono;
        if self.cluster.member.leaves_by.is_some_and(|at| at <= now) {
            step.warn(
                "the other brokers have not taken over all partitions that this broker leads; it \
                 stops nevertheless",
            );
            return self.stop_at_once(step);
        }
        if self.cluster.member.is_leaving() && self.cluster.is_left_alone() {
            step.info(
                "too few other brokers run to take over the partitions of this broker: it stops \
                 at once",
            );
            return self.stop_at_once(step);
        }
        if self.cluster.member.next_beat.is_some_and(|at| at <= now) {
            self.beat(step);
        }
    }

    fn beat(&mut self, step: &mut StepContext) {
        self.cluster.member.next_beat =
            Some(step.now.mono.after_ms(self.cluster.config.cluster.heartbeat_ms));
        self.cluster.end_wait_for_voters(step.now.mono);
        if self.cluster.member.taken_out == Some(self.cluster.member.run) {
            return;
        }

        self.cluster.check_votes(&self.logs, step);
        if self.cluster.cluster_id().is_none() {
            // The metadata does not name the cluster yet.
            return;
        }
        self.cluster.renew_lease(step);
        self.mark_directory(step);
        if self.logs.cannot_write() {
            let heartbeat = self.cluster.heartbeat_with_report(step.now.wall, true);
            return self.cluster.tell_voters(step, &heartbeat);
        }
        let message = if self.cluster.is_registered() {
            self.cluster.report_static_cordon(step);
            self.cluster.heartbeat_with_report(step.now.wall, self.cluster.is_deaf(step.now.mono))
        } else if self.may_register(step) {
            ToController::Register(self.cluster.registration())
        } else {
            return;
        };
        self.cluster.tell_controller(step, message);
        if !self.cluster.is_registered() {
            self.cluster.report_static_cordon(step);
        }
        self.cluster.ask_to_be_replaced(&self.logs, step);
        self.cluster.report_logs(&self.logs, step);
        self.cluster.ask_for_hand_over(&self.logs, step);
        self.cluster.report_no_room(&self.logs, step);
        if self.coordinators.producer_ids.is_asked() {
            self.cluster.tell_controller(step, ToController::ProducerIds(self.cluster.member.run));
        }
        self.cluster.send_forwards(step);
    }

    /// Handles an answer of the active controller.
    pub(crate) fn controller_answered(&mut self, step: &mut StepContext, message: FromController) {
        match message {
            FromController::NotRegistered(why) => {
                if self.cluster.member.refused != why {
                    step.warn(format!(
                        "the cluster has refused to register this broker; it tries again: {why}"
                    ));
                    self.cluster.member.refused = why;
                }
            }
            FromController::Standing(run, Some(BrokerControlState::MayStop))
                if run == self.cluster.member.run && self.cluster.member.is_leaving() =>
            {
                self.stop_at_once(step);
            }
            FromController::Standing(run, standing) if run == self.cluster.member.run => {
                self.standing_told(step, standing);
            }
            FromController::Standing(..) => {}
            FromController::NotChanged(run, refused) if run == self.cluster.member.run => {
                self.logs.isr_refused(&self.cluster, step, &refused);
            }
            FromController::NotChanged(..) => {}
            FromController::Clock(run, verdict, clock) if run == self.cluster.member.run => {
                self.cluster.clock_judged(step, verdict, clock)
            }
            FromController::Clock(..) => {}
        }
    }

    /// Asks other brokers to take over before this one stops. Returns whether that is needed and
    /// was not requested before.
    pub(crate) fn hands_over(&mut self, step: &mut StepContext) -> bool {
        let first = !self.cluster.member.is_leaving();
        if self.cluster.is_alone()
            || !self.logs.is_ready()
            || !first
            || !self.cluster.is_registered()
        {
            return false;
        }
        self.cluster.member.leaves_by = Some(step.now.mono.after_ms(HANDOVER_MS));
        self.beat(step);
        true
    }

    /// Starts a new run after this broker has lost records that followers may have, in an epoch in
    /// which it still leads. The active controller gives the new run new leader epochs, so that an
    /// offset never holds two different records in one epoch.
    pub(crate) fn begin_new_run(&mut self, step: &mut StepContext) {
        if self.cluster.controller.draft().level() >= FeatureLevel::RUNS {
            // Writing the election state again gives the new run a number of its own.
            self.drive_quorum(step, |quorum, _, _, out| quorum.keep_again(out));
        }
        self.cluster.member.run =
            Incarnation(incarnation(self.cluster.member.writes, self.cluster.draw()));
        self.cluster.member.marks = Marks::new(self.cluster.member.run.0);
        self.cluster.tell_identity(step);
        self.replication.new_run(self.cluster.member.run);
        self.beat(step);
    }
}
