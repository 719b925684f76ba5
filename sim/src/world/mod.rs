//! A simulated world: machines, clocks, a network and all events, in one thread and in one order.

pub(crate) mod address;
mod armed_faults;
mod balancing;
mod broker_restarts;
mod bucket_operator;
pub mod client_process;
pub mod clock;
mod cluster_faults;
mod decommissioned_brokers;
pub mod disk_speed;
mod drills;
pub mod event;
pub mod event_queue;
mod fault_budget;
mod faults;
mod healed_cluster;
mod health;
mod lane;
pub(crate) mod large_world;
mod lasting_faults;
mod link_costs;
pub(crate) mod load_checks;
pub(crate) mod log_directory;
pub(crate) mod logins;
mod lost_tails;
pub(crate) mod meter;
pub mod network;
mod offline_replicas;
mod operator_mistakes;
mod outside;
mod peer_streams;
mod picture;
mod process;
pub mod progress;
mod quorum_convergence;
mod replica_convergence;
mod sequels;
pub mod server;
mod servers;
mod settling;
mod shards;
mod tiering;
mod tombstone_retention;
mod volume_faults;
mod volumes;

use std::collections::BTreeMap;

use quipu_client::TopicPartition;

use crate::history::{Fate, History, Trim};
use crate::plan::brokers::BALANCED_FROM;
use crate::plan::empty_history::history_of;
use crate::plan::{Deeds, Plan};
use crate::rng::Rng;
use crate::trace::Trace;
use crate::watch::{Broken, Watch};
use address::{LinkId, Place, Way};
use armed_faults::ArmedFaults;
use balancing::BalancerChecks;
use bucket_operator::BucketOperator;
use client_process::User;
use clock::Clock;
use decommissioned_brokers::Decommissioned;
use event::{Event, ServerEvent};
use event_queue::{EventQueue, Moment};
use load_checks::{LoadChecks, ReplicaSums};
use network::{Arrival, Network, Packet};
use outside::Outside;
use quorum_convergence::QuorumConvergence;
use replica_convergence::ReplicaConvergence;
use server::{Around, Server};
use servers::Servers;

/// The interval at which the world checks whether the cluster has settled.
const LOOK: Moment = 250_000;

/// The number of events after which a load ends, unless it is a heavy one or the cluster is
/// large. A seed thus takes seconds, not minutes.
const PLENTY: u64 = 60_000;

/// The phase of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// Clients work, and faults strike.
    Load,
    /// All faults are healed, and clients finish what they have begun.
    Rest,
    /// The final reader reads everything.
    Drain,
    /// The run is over.
    Over,
}

/// A simulated cluster with its clients and its network.
pub struct World {
    plan: Plan,
    queue: EventQueue<Event>,
    network: Network,
    servers: Servers,
    users: Vec<User>,
    /// The actions and observations of clients.
    pub history: History,
    /// The state claims and their models.
    pub watch: Watch,
    /// How often each kind of fault struck.
    pub struck: BTreeMap<&'static str, u64>,
    /// When each fault has struck, with its index in the plan.
    pub(crate) strikes: Vec<(Moment, usize)>,
    /// The faults that wait for a trigger.
    pub(crate) armed: ArmedFaults,
    /// Whether any machine has lost power.
    pub lost_power: bool,
    /// The claims about progress and health.
    pub progress: progress::Progress,
    /// The claims about heavy load, while such a load lasts.
    load_checks: Option<LoadChecks>,
    /// The claims about the balancer, if the cluster has one.
    balancer: Option<BalancerChecks>,
    bucket_operator: BucketOperator,
    quorum_convergence: QuorumConvergence,
    replica_convergence: ReplicaConvergence,
    phase: Phase,
    /// The moment at which the phase began, or the lasting faults were healed.
    since: Moment,
    /// If a machine stops during an operation: whether it loses power, and how many milliseconds it
    /// is down.
    crashes: Vec<Option<(bool, u64)>>,
    /// How often each broker's disk has failed without a fault that planned it.
    deaths: Vec<u32>,
    /// For each broker, whether a fault has damaged a file that it needs to start.
    has_vital_damage: Vec<bool>,
    /// The first offset that a fault has damaged in each segment of a single broker, by its path.
    first_damage: BTreeMap<String, i64>,
    decommissioned: Decommissioned,
    /// Whether an operator has restarted all brokers, so that they form a cluster.
    has_begun_anew: bool,
    /// The committed offsets at the time when the image of each broker's disk was saved.
    images: Vec<Vec<(TopicPartition, i64)>>,
    rng: Rng,
    events: u64,
    /// The factor by which clients wait longer between their actions than planned.
    ease: u64,
    /// The moment at which a broker was last started.
    last_start: Moment,
    /// How often a broker was started.
    starts: usize,
}

impl World {
    /// Creates the world of a plan.
    pub fn new(plan: Plan, aloud: bool) -> World {
        let mut rng = Rng::new(plan.seed);
        let mut clock =
            |drift_ppm, off_ms| Clock { started_at: rng.below(1 << 40), drift_ppm, off_ms };
        let clocks: (Vec<Clock>, Vec<Clock>) = (
            plan.servers.iter().map(|p| clock(p.drift_ppm, p.off_ms)).collect(),
            plan.users.iter().map(|p| clock(p.drift_ppm, p.off_ms)).collect(),
        );

        let servers = plan.servers.iter().zip(clocks.0).enumerate();
        let mut servers: Vec<Server> = servers
            .map(|(id, (p, clock))| Server::new(id, rng.bits(), clock, p, plan.echoes_per_mille))
            .collect();
        servers.iter_mut().for_each(|server| server.costs.clone_from(&plan.costs));

        let disks = servers.iter().map(|server| server.disk.clone()).collect();
        let silent_ms = plan.config("producer.id.expiration.ms", 86_400_000);
        let watch = Watch::new(Trace::new(aloud), disks, silent_ms);
        let users = client_process::users(&plan, clocks.1, &mut rng);

        let mut network = Network::new(rng.bits());
        network.set_weather(plan.weather.clone());
        network.set_costs(plan.costs.as_ref());

        World {
            queue: EventQueue::default(),
            network,
            crashes: vec![None; servers.len()],
            deaths: vec![0; servers.len()],
            has_vital_damage: vec![false; servers.len()],
            first_damage: BTreeMap::new(),
            decommissioned: Decommissioned::default(),
            has_begun_anew: false,
            images: vec![Vec::new(); servers.len()],
            watch,
            servers: Servers::new(servers),
            users,
            history: history_of(&plan),
            struck: BTreeMap::new(),
            strikes: Vec::new(),
            armed: ArmedFaults::default(),
            lost_power: false,
            progress: progress::Progress::default(),
            load_checks: None,
            balancer: BalancerChecks::of(&plan),
            bucket_operator: BucketOperator::default(),
            quorum_convergence: QuorumConvergence::default(),
            replica_convergence: ReplicaConvergence::default(),
            phase: Phase::Load,
            since: 0,
            rng,
            events: 0,
            ease: 1,
            last_start: 0,
            starts: 0,
            plan,
        }
    }

    /// Runs the plan to its end. Returns the first broken claim, if any.
    pub fn run(&mut self) -> Option<Broken> {
        self.run_until(Moment::MAX);
        self.watch.broken.clone()
    }

    /// Runs the plan up to the first event at or after a moment, unless it ends or a claim breaks
    /// before.
    pub fn run_until(&mut self, moment: Moment) {
        if self.events == 0 {
            self.begin();
        }

        while self.phase != Phase::Over && self.watch.broken.is_none() && self.queue.now() < moment
        {
            let event = self.queue.pop().expect("somebody always looks again");
            self.events += 1;
            self.happen(event);
            if let Some(balancer) = &mut self.balancer {
                balancer.follow(self.queue.now(), &self.servers, &mut self.watch);
            }

            if self.phase == Phase::Load
                && let Some(checks) = &mut self.load_checks
            {
                checks.sample(self.queue.now(), &self.plan, &self.servers, &mut self.watch);
            }

            if self.events == PLENTY
                && self.phase == Phase::Load
                && self.plan.expectations.is_none()
                && self.servers.len() < BALANCED_FROM
            {
                self.heal();
            }
        }
    }

    /// Returns the most bytes that wait for the disk of one broker.
    pub fn largest_backlog_bytes(&self) -> usize {
        self.servers.largest_backlog_bytes()
    }

    /// Returns the true time that has passed, in seconds.
    pub fn seconds(&self) -> f64 {
        self.queue.now() as f64 / 1e6
    }

    /// Returns the number of events so far.
    pub fn events(&self) -> u64 {
        self.events
    }

    /// Returns how often a broker was started again.
    pub fn restarts(&self) -> usize {
        self.starts.saturating_sub(self.servers.len())
    }

    /// Returns the plan of the run.
    pub fn plan(&self) -> &Plan {
        &self.plan
    }

    /// Returns sums over the partitions of the topic under heavy load.
    pub(crate) fn replica_sums(&self) -> ReplicaSums {
        ReplicaSums::of(&self.servers)
    }

    /// Returns whether the cleaner of any broker has completed a segment.
    pub(crate) fn has_compacted(&self) -> bool {
        self.servers.iter().any(|server| server.compacted_at > 0)
    }

    /// Returns whether a broker whose disk was never damaged has compacted a log.
    pub(crate) fn has_compacted_undamaged(&self) -> bool {
        self.servers.iter().any(|server| server.compacted_at > 0 && !self.watch.damaged[server.id])
    }

    fn begin(&mut self) {
        self.watch.last_copies.topics =
            self.plan.topics().map(|topic| topic.name.clone()).collect();
        self.load_checks = LoadChecks::begin(&self.plan, &mut self.servers, &mut self.watch);
        tiering::begin(&self.plan, &mut self.servers, &mut self.watch, &mut self.queue);

        for user in &self.plan.users {
            if let Deeds::ChangeDisks(plan) = &user.does {
                self.servers[plan.broker as usize - 1].volumes.leaves_out_last = plan.is_new;
            }
        }
        for server in 0..self.servers.len() {
            let at_ms = self.plan.servers[server].starts_at_ms;
            self.queue.plan(at_ms * 1000, Event::ServerStarts { server, after: 0 });
        }
        for user in 0..self.users.len() {
            self.with_user(user, |user, outside| user.start(outside));
        }
        for (index, fault) in self.plan.faults.iter().enumerate() {
            self.queue.plan(fault.at_ms * 1000, Event::Fault(index));
        }
        for (index, tide) in self.plan.tides.iter().enumerate() {
            self.queue.plan(tide.at_ms * 1000, Event::Tide(index));
        }
        self.queue.plan(self.plan.load_ms * 1000, Event::Heal);
    }

    fn happen(&mut self, event: Event) {
        match event {
            Event::Packet { link, way } => self.packet(link, way),
            Event::Lost { at: Place::User(user), link, conn, why } => {
                self.with_user(user, |user, outside| user.lost(outside, link, conn, why));
            }
            Event::Lost { at: Place::Server(server), link, conn, .. } => {
                self.with_server(server, |server, around| server.lost(around, link, conn));
            }
            Event::ServerStarts { server, after }
                if self.servers[server].life == after && !self.servers[server].is_retired =>
            {
                self.start_server(server);
            }
            Event::Server { server, life, what } if self.servers[server].life == life => {
                self.server_event(server, life, what);
            }
            Event::User { user, life, what } if self.users[user].life == life => {
                self.with_user(user, |user, outside| user.happen(outside, what));
            }
            Event::ServerStarts { .. } | Event::Server { .. } | Event::User { .. } => {}
            // A broker that has lost metadata relies on fresh log ends, as TCP gives them: no
            // connection repeats what an earlier process has read.
            Event::Echo { server, only_in, from, frame }
                if self.phase == Phase::Load
                    && !self.watch.metadata.forgot[server]
                    && self.servers[server].is_up()
                    && only_in.is_none_or(|life| life == self.servers[server].life) =>
            {
                self.with_server(server, |server, around| server.told_by(around, from, frame));
            }
            Event::Echo { .. } => {}
            Event::ReplaceDisk { server, down_ms } => self.replace_disk(server, down_ms),
            Event::Repair { server, life } if self.servers[server].life == life => {
                self.repair(server)
            }
            Event::Repair { .. } => {}
            Event::Retire { server } => self.retire(server),
            Event::Restart(restart) => self.restart(restart),
            Event::Flap { fault, stands, until } => self.flap(fault, stands, until),
            Event::Fault(index) if self.phase == Phase::Load => self.strike(index),
            Event::FaultEnds(index) if self.is_kept(index) => {}
            Event::FaultEnds(index) => self.relieve(index),
            Event::Tide(index) if self.phase == Phase::Load => {
                self.flow(self.plan.tides[index].ease)
            }
            Event::Fault(_) | Event::Tide(_) => {}
            Event::Heal if self.phase == Phase::Load => self.heal(),
            Event::Heal => {}
            Event::Restore => {
                bucket_operator::follow_advice(self);
                self.rehearse_restore()
            }
            Event::Bucket(index) => bucket_operator::do_deed(self, index),
            Event::Look => self.look(),
        }
    }

    fn packet(&mut self, link: LinkId, way: Way) {
        if let Some(until) = self.held_until(link, way) {
            return self.queue.plan(until, Event::Packet { link, way });
        }
        if let Some(arrival) = self.network.arrive(link, way) {
            self.arrived(arrival);
        }
    }

    /// Returns until when a packet waits because its broker is paused. A single broker does not
    /// wait, since its plans are older than this rule.
    fn held_until(&self, link: LinkId, way: Way) -> Option<Moment> {
        let Some(Place::Server(server)) = self.network.destination(link, way) else { return None };
        let until = self.servers[server].paused_until;
        let now = self.queue.now();

        // Healing may end the wait earlier.
        (self.servers.len() > 1 && until > now).then(|| until.min(now + LOOK))
    }

    fn server_event(&mut self, server: usize, life: u64, what: ServerEvent) {
        let until = self.servers[server].waits_until(&what);
        if until > self.queue.now() {
            // Healing may end the wait earlier.
            let again = until.min(self.queue.now() + LOOK);
            return self.queue.plan(again, Event::Server { server, life, what });
        }
        self.with_server(server, |server, around| server.happen(around, what));
    }

    /// Changes the density of the load. If it gets denser, clients that were to wait for a long
    /// time act soon.
    fn flow(&mut self, ease: u64) {
        let rouses = ease < self.ease;
        self.ease = ease;
        for user in 0..self.users.len() {
            if rouses && self.users[user].is_up() {
                self.with_user(user, |user, outside| user.rouse(outside));
            }
        }
    }

    fn arrived(&mut self, arrival: Arrival) {
        let Arrival { from, to, conn, link, packet } = arrival;
        match to {
            Place::User(user) => {
                let conn = conn.expect("the side that connects has a name for it");
                self.with_user(user, |user, outside| user.receive(outside, link, conn, packet));
            }
            Place::Server(server) => match from {
                Place::User(user) if matches!(packet, Packet::Open) => {
                    let listener = self.users[user].listener();
                    self.with_server(server, |server, around| {
                        server.accept(around, link, listener)
                    });
                }
                Place::User(_) => self.with_server(server, |server, around| {
                    server.receive(around, link, conn, packet)
                }),
                Place::Server(from) => self.with_server(server, |server, around| {
                    server.hear(around, (link, from), packet)
                }),
            },
        }
    }

    fn with_user<R>(
        &mut self,
        user: usize,
        deed: impl FnOnce(&mut User, &mut Outside<'_>) -> R,
    ) -> R {
        let mut outside = Outside {
            queue: &mut self.queue,
            network: &mut self.network,
            history: &mut self.history,
            trace: &mut self.watch.trace,
            loading: self.phase == Phase::Load,
            ease: self.ease,
            servers: self.servers.len(),
        };
        let done = deed(&mut self.users[user], &mut outside);

        for restart in self.history.restarts.drain(..) {
            self.queue.plan_in(0, Event::Restart(restart));
        }
        done
    }

    fn with_server<R>(
        &mut self,
        server: usize,
        deed: impl FnOnce(&mut Server, &mut Around<'_>) -> R,
    ) -> R {
        let mut around =
            Around { queue: &mut self.queue, network: &mut self.network, watch: &mut self.watch };
        let done = deed(&mut self.servers[server], &mut around);

        let at = self.queue.now();
        let given_up = self.watch.catalog.iter_mut().flat_map(|it| it.given_up.drain(..));
        let observed = self.watch.removed.drain(..).map(|it| (it, false));
        for ((partition, offset), is_asked) in observed.chain(given_up.map(|it| (it, true))) {
            let fate = Fate::Unknown;
            self.history.trims.push(Trim { partition, offset, at, done_at: at, fate, is_asked });
        }
        if std::mem::take(&mut self.watch.deposed_told) {
            self.history.deposed_told.push(at);
        }
        if std::mem::take(&mut self.watch.deposed_listed) {
            self.history.deposed_listed.push(at);
        }
        if std::mem::take(&mut self.watch.schemas_outdated) {
            self.history.schemas_outdated.push(at);
        }

        self.look_for_betrayal(server);
        self.check_voter_list(server);

        self.after(server);
        done
    }

    /// Heals everything that can be repaired. From now on, clients only finish what they have
    /// begun.
    fn heal(&mut self) {
        let now = self.queue.now();
        self.watch.trace.say(now, || "all faults are healed".to_string());

        if let Some(checks) = self.load_checks.take() {
            checks.end(&self.plan, &mut self.servers, &self.history, &mut self.watch);
        }

        self.phase = Phase::Rest;
        self.since = now;
        self.flow(1);
        self.network.heal(&mut self.queue);
        self.network.set_weather(network::Weather::FAIR);

        for server in self.servers.iter_mut() {
            server.disk.set_room(None);
            server.disk.calm();
            server.bucket.heal();
            server.disk_speed = disk_speed::DiskSpeed::FAIR;
            server.paused_until = 0;
            server.stalled_until = 0;
            server.crash_in_checkpoint = None;
            server.crash_in_load = server::crash_in_load::CrashInLoad::No;
        }
        for server in 0..self.servers.len() {
            self.relieve_volumes(server);
            self.repair(server);
        }
        self.crashes.iter_mut().for_each(|c| *c = None);
        self.finish_upgrade();

        self.begin_trials();
        self.queue.plan_in(LOOK, Event::Look);
    }
}
