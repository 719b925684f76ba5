//! A broker's process on its machine: the broker's state machine, its storage and its connections,
//! driven by events.

mod answers;
mod backpressure;
pub(super) mod cleaner;
pub mod crash_in_load;
mod disk_rounds;
mod peers;
mod reads;
mod remote_storage;
mod requests;
mod start;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;

use quipu_base::sasl;
use quipu_core::broker::Broker;
use quipu_protocol::ids::ConnId;
use quipu_step::interface::{Effect, Input, Note};
use quipu_step::peer::handshake::PeerIdentity;

use self::cleaner::CleanerDelays;
use self::crash_in_load::CrashInLoad;
use super::address::{LinkId, Place};
pub use super::address::{PORT, peer_address};
use super::clock::Clock;
use super::disk_speed::DiskSpeed;
use super::event::{Event, Read, RemoteEvent, ServerEvent};
use super::event_queue::{EventQueue, Moment};
use super::meter::Meter;
use super::network::{Network, Packet};
use super::process::Process;
use super::volumes::Volumes;
use crate::accounts::SimRealm;
use crate::bucket::{BucketFaults, SimBucket};
use crate::claims::connections::Traffic;
use crate::claims::load::work_per_step::{self, WorkAccount};
use crate::disk::SimDisk;
use crate::plan::costs::Costs;
use crate::plan::limits::Limits;
use crate::plan::{ServerPlan, StrictLimits};
use crate::rng::Rng;
use crate::scene::Scene;
use crate::watch::Watch;

/// The listeners of a broker for clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Listener {
    /// PLAINTEXT.
    Open,
    /// SASL_PLAINTEXT.
    Sasl,
}

/// A machine that a broker runs on.
pub struct Server {
    /// Its index.
    pub id: usize,
    /// Its disk.
    pub disk: SimDisk,
    /// The remote storage of its cluster.
    pub(super) bucket: SimBucket,
    /// Its clocks.
    pub clock: Clock,
    /// How often its process has ended.
    pub life: u64,
    /// The configs with which it is started.
    pub configs: Vec<(String, String)>,
    batches_at_once: usize,
    limits: Limits,
    /// Whether it acknowledges records only once they are on disk.
    pub is_synced: bool,
    /// Whether it starts with `--rescan`.
    pub rescans: bool,
    /// Whether it was ever started on a copy that it can notice.
    pub(super) was_copied: bool,
    /// The reason why the cluster has just refused to register it.
    pub(super) not_registered: Option<String>,
    /// Its other flags.
    pub(super) flags: start::Flags,
    /// The time until which its process is of the previous release.
    pub(super) upgraded_at_ms: u64,
    strict_limits: Option<StrictLimits>,
    /// `connections.max.reauth.ms` of its listener with SASL.
    reauth_ms: u64,
    /// The voter that its next start leaves out of the list.
    pub leaves_out: Option<usize>,
    /// The names of the configs that its starts lack from now on.
    pub left_out_configs: Vec<String>,
    /// The marks that its directory had when an operator copied it.
    pub copied_marks: Vec<u64>,
    /// Whether it was removed permanently.
    pub is_retired: bool,
    /// The speed of its disk.
    pub disk_speed: DiskSpeed,
    /// What the bytes and syncs of its disk cost, besides that.
    pub(super) costs: Option<Costs>,
    /// The work of its steps, during a heavy load.
    pub(super) work: Option<WorkAccount>,
    /// The work of its processes so far.
    pub(super) meter: Meter,
    /// The additional time that its log cleaner takes.
    pub(super) cleaner_delays: CleanerDelays,
    /// The moment until which the process is paused.
    pub paused_until: Moment,
    /// The moment until which the disk is stalled.
    pub stalled_until: Moment,
    /// The moment at which its cleaner last completed a segment.
    pub compacted_at: Moment,
    /// When its cleaner first left out a record of the compacted topic, by partition and offset.
    pub(super) cleaned_at: BTreeMap<(i32, i64), Moment>,
    /// The number of operations in the next checkpoint after which the machine stops. If the flag
    /// is set, it counts syncs.
    pub crash_in_checkpoint: Option<(u64, bool)>,
    /// Whether its machine stops when a coordinator next loads its log.
    pub crash_in_load: CrashInLoad,
    /// The reason why the last start was refused.
    pub refused: Option<String>,
    /// How often it came back with an empty disk. Its data directory gets a new id each time.
    pub wipes: u8,
    /// How many of a thousand messages from other brokers arrive a second time, late.
    echoes_per_mille: u64,
    process: Option<Process>,
    /// The number of steps that its brokers have taken.
    turn: u64,
    rng: Rng,
    echo_rng: Rng,
    overlap_rng: Rng,
    /// The state of its further volumes.
    pub(super) volumes: Volumes,
}

/// The part of the world that a server acts upon.
pub struct Around<'a> {
    /// The planned events.
    pub queue: &'a mut EventQueue<Event>,
    /// The network.
    pub network: &'a mut Network,
    /// The state claims and their models.
    pub watch: &'a mut Watch,
}

/// The result of a start.
pub enum Started {
    /// The process runs.
    Up,
    /// The machine stopped during the start, in a planned crash.
    Crashed,
    /// The broker refused to start, for this reason.
    Refused(String),
}

impl Server {
    /// Creates a machine with an empty disk.
    pub fn new(
        id: usize,
        seed: u64,
        clock: Clock,
        plan: &ServerPlan,
        echoes_per_mille: u64,
    ) -> Server {
        let mut rng = Rng::new(seed);
        let disk = SimDisk::new(rng.bits());
        disk.renew_identities();

        if plan.reported_disk_bytes > 0 {
            disk.report_size(plan.reported_disk_bytes);
        }

        Server {
            id,
            disk,
            bucket: SimBucket::new(seed, BucketFaults::default()),
            clock,
            life: 0,
            configs: plan.configs.clone(),
            batches_at_once: plan.batches_at_once,
            limits: plan.limits,
            is_synced: true,
            rescans: false,
            was_copied: false,
            not_registered: None,
            flags: start::Flags::default(),
            upgraded_at_ms: plan.upgraded_at_ms,
            strict_limits: plan.strict_limits.clone(),
            reauth_ms: plan.reauth_ms,
            leaves_out: None,
            left_out_configs: Vec::new(),
            copied_marks: Vec::new(),
            is_retired: false,
            disk_speed: DiskSpeed::FAIR,
            costs: None,
            work: None,
            meter: Meter::default(),
            cleaner_delays: CleanerDelays::default(),
            paused_until: 0,
            stalled_until: 0,
            compacted_at: 0,
            cleaned_at: BTreeMap::new(),
            crash_in_checkpoint: None,
            crash_in_load: CrashInLoad::No,
            refused: None,
            wipes: 0,
            echoes_per_mille,
            process: None,
            turn: 0,
            rng,
            echo_rng: Rng::new(!seed),
            overlap_rng: Rng::new(seed.rotate_left(32)),
            volumes: Volumes::new(seed),
        }
    }

    /// Returns whether its process runs.
    pub fn is_up(&self) -> bool {
        self.process.is_some()
    }

    /// Returns the moment before which this event cannot happen in the process.
    pub fn waits_until(&self, what: &ServerEvent) -> Moment {
        match what {
            ServerEvent::Wake
            | ServerEvent::Dial(..)
            | ServerEvent::Resume(_)
            | ServerEvent::PauseEnded(_)
            | ServerEvent::Remote(_) => self.paused_until,
            ServerEvent::RoundDone(lane) | ServerEvent::SyncDone(lane, _)
                if self
                    .broker()
                    .is_some_and(|broker| self.volumes.hangs(broker.lanes().dir_of(*lane))) =>
            {
                Moment::MAX
            }
            ServerEvent::RoundDone(_)
            | ServerEvent::SyncDone(..)
            | ServerEvent::Read(_)
            | ServerEvent::Cleaned => self.paused_until.max(self.stalled_until),
        }
    }

    /// Returns the broker's state machine, if the process runs.
    pub fn broker(&self) -> Option<&Broker> {
        self.process.as_ref().map(|p| &p.broker)
    }

    /// Returns whether its process runs with a log directory that is offline.
    pub fn has_offline_dir(&self) -> bool {
        self.broker().is_some_and(Broker::has_offline_dir)
    }

    /// Ends the process at once. The disk shows whether a write was interrupted.
    pub fn end(&mut self, watch: &mut Watch) {
        self.life += 1;
        if let Some(process) = &self.process {
            watch.ended(self.id, process.stopped);
        }
        self.process = None;
        self.paused_until = 0;
        self.crash_in_checkpoint = None;
        self.crash_in_load = CrashInLoad::No;
    }

    /// Asks the process to stop in order.
    pub fn stop(&mut self, around: &mut Around<'_>) {
        self.process.iter_mut().for_each(|p| p.stopping = true);
        self.step(around, [Input::Stop]);
    }

    /// Returns whether the process was asked to stop, and still runs.
    pub fn is_stopping(&self) -> bool {
        self.process.as_ref().is_some_and(|p| p.stopping)
    }

    /// Returns whether the process has stopped in order, and may be ended.
    pub fn has_stopped(&self) -> bool {
        self.process.as_ref().is_some_and(|p| p.stopped)
    }

    /// Handles an event in the process.
    pub fn happen(&mut self, around: &mut Around<'_>, what: ServerEvent) {
        match what {
            ServerEvent::Wake => self.wake(around),
            ServerEvent::RoundDone(lane) => self.round_done(around, lane),
            ServerEvent::SyncDone(lane, round) => self.sync_done(around, lane, round),
            ServerEvent::PauseEnded(lane) => self.pause_ended(around.queue, lane),
            ServerEvent::Read(read) => self.read(around, read),
            ServerEvent::Cleaned => self.cleaned(around),
            ServerEvent::Dial(to, channel) => self.dial(around, to, channel),
            ServerEvent::Resume(conn) => self.resume(around, conn),
            ServerEvent::Remote(event) => self.remote(around, event),
        }
    }

    /// Handles a client's request to open a connection.
    pub fn accept(&mut self, around: &mut Around<'_>, link: LinkId, listener: Listener) {
        let Some(process) = &mut self.process else {
            return around.network.reset(around.queue, link, (true, false));
        };

        let reauth_ms = self.reauth_ms;
        let sasl = (listener == Listener::Sasl)
            .then(|| sasl::Session::new(Arc::new(SimRealm::new(reauth_ms))));
        let conn = process.accept(self.id, link, sasl);
        around.network.accept(around.queue, link, conn);

        if listener == Listener::Sasl {
            let now = self.clock.at(around.queue.now()).mono;
            process.observe(around.watch, now, conn, &Traffic::Secured { reauth_ms });
        }
    }

    /// Handles any other packet from a client.
    pub fn receive(
        &mut self,
        around: &mut Around<'_>,
        link: LinkId,
        conn: Option<ConnId>,
        packet: Packet,
    ) {
        let Some(process) = &mut self.process else {
            return around.network.reset(around.queue, link, (true, false));
        };
        match (packet, conn) {
            (Packet::Frame(frame), Some(conn)) if process.has(conn, link) => {
                self.frame_arrived(around, conn, frame)
            }
            (Packet::Closed(_), Some(conn)) => self.lost(around, link, conn),
            (
                Packet::Open
                | Packet::Opened
                | Packet::Greeting(_)
                | Packet::Part(_)
                | Packet::Frame(_)
                | Packet::Closed(_),
                _,
            ) => {}
        }
    }

    /// Handles the loss of a connection.
    pub fn lost(&mut self, around: &mut Around<'_>, link: LinkId, conn: ConnId) {
        let Some(process) = self.process.as_mut().filter(|p| p.has(conn, link)) else {
            return self.stream_lost(around, link);
        };
        if let Some(mut session) = process.sessions.remove(&conn) {
            session.replies.close();
            self.step(around, [Input::Gone { conn }]);
        }
    }

    /// Closes a client's connection.
    fn cut(&mut self, around: &mut Around<'_>, conn: ConnId) {
        let Some(process) = &mut self.process else { return };
        if let Some(session) = process.sessions.remove(&conn) {
            around.network.close(around.queue, session.link, Place::Server(self.id));
            self.step(around, [Input::Gone { conn }]);
        }
    }

    fn wake(&mut self, around: &mut Around<'_>) {
        let Some(process) = &mut self.process else { return };
        // If an earlier alarm has replaced this one, it is ignored. If it set another alarm, it
        // would come back for ever.
        if process.wakes_at.take_if(|at| *at <= around.queue.now()).is_none() {
            return;
        }
        let now = self.clock.at(around.queue.now());
        if process.broker.next_wake().is_some_and(|at| at <= now.mono) {
            self.step(around, [Input::Wake]);
        } else {
            self.set_alarm(around.queue);
        }
    }

    /// Steps the state machine and carries out its effects.
    fn step(&mut self, around: &mut Around<'_>, inputs: impl IntoIterator<Item = Input>) {
        let now = self.clock.at(around.queue.now());
        let Some(process) = &mut self.process else { return };
        let mut effects = std::mem::take(&mut process.effects);
        for input in inputs {
            around.watch.asking(self.id, &process.broker, &input);
            let told = effects.len();
            let size = work_per_step::size_of_input(&input);
            let visits = process.broker.replica_visits();
            process.broker.step(now, input, &mut effects);

            let visits = process.broker.replica_visits() - visits;
            self.meter.steps += 1;
            self.meter.visits += visits;
            if let Some(work) = &mut self.work {
                let verdict = work.charge(around.queue.now(), visits, size, &effects[told..]);
                around.watch.check(work_per_step::CLAIM, verdict);
            }

            self.turn += 1;
            let scene = Scene {
                server: self.id,
                broker: &process.broker,
                disk: &self.disk,
                now,
                turn: self.turn,
                damaged: around.watch.damaged_anywhere[self.id],
                written: &[],
            };
            around.watch.stepped(&scene, &effects[told..]);
        }
        let (mut touched, mut cut) = (Vec::new(), Vec::new());
        for effect in effects.drain(..) {
            self.carry_out(around, effect, &mut touched, &mut cut);
        }
        if let Some(process) = &mut self.process {
            process.effects = effects;
        }
        touched.into_iter().for_each(|conn| self.flush(around, conn));
        cut.into_iter().for_each(|conn| self.cut(around, conn));
        self.begin_rounds(around.queue);
        self.set_alarm(around.queue);
    }

    fn carry_out(
        &mut self,
        around: &mut Around<'_>,
        effect: Effect,
        touched: &mut Vec<ConnId>,
        cut: &mut Vec<ConnId>,
    ) {
        let Some(process) = &mut self.process else { return };
        match effect {
            Effect::Reply { to, response } => {
                if let Some(session) = process.sessions.get_mut(&to.conn)
                    && session.replies.complete(to.seq, response)
                {
                    touched.push(to.conn);
                }
            }
            Effect::Close { conn, .. } => cut.push(conn),
            Effect::Store { lane, mark, op } | Effect::StoreCopy { lane, mark, op } => {
                process.lanes.get_mut(&lane).expect("a lane that is online").queue.push((mark, op))
            }
            Effect::Placed { log, dir } => process.reader.place(log, dir),
            Effect::Load { load, range } => {
                self.crash_in_load.note_load(&process.broker, range.log);
                self.plan_read(around.queue, Read::Load(load, range));
            }
            Effect::Read { load, range } => self.plan_read(around.queue, Read::Share(load, range)),
            Effect::BuildDeadLetters { load, order } => {
                self.plan_read(around.queue, Read::DeadLetters(load, order))
            }
            Effect::Look { lookup, log, what, below } => {
                self.plan_read(around.queue, Read::Look(lookup, log, what, below));
            }
            Effect::RemoteLook { lookup, search } => {
                self.plan_remote(around.queue, RemoteEvent::Searches(lookup, search))
            }
            Effect::Remote { job, order } => {
                self.plan_remote(around.queue, RemoteEvent::Runs(job, order))
            }
            Effect::Sweep(order) => self.plan_remote(around.queue, RemoteEvent::Sweeps(order)),
            Effect::SaveEnds(order) => self.plan_remote(around.queue, RemoteEvent::Saves(order)),
            Effect::Clean(order) => self.plan_cleaning(around.queue, order),
            Effect::Rules(rules) => process.rules = rules,
            Effect::Quotas(quotas, window) => process.meter.set(quotas, window),
            Effect::ListenerStores(_)
            | Effect::AccessKeys(_)
            | Effect::LogLevels(_)
            | Effect::OldestProtocol(_)
            | Effect::Voters(_) => {}
            Effect::Send { to, message } => self.say(around, to, message),
            // Its links carry messages whatever the cluster's id is.
            Effect::Cluster(cluster) => process.greeting.cluster = Some(cluster),
            Effect::Identity { directory, incarnation, runs } => {
                process.greeting =
                    PeerIdentity { directory, incarnation, runs, ..process.greeting.clone() };
                process.streams.links().for_each(|link| {
                    around.network.reset(around.queue, link, (true, true));
                });
            }
            Effect::Peers(addresses) => process.addresses = addresses,
            Effect::Note(Note::Ready) => self.resume_logins(around.queue),
            Effect::Note(note) => self.note(around, &note),
            Effect::Stopped => process.stopped = true,
        }
    }

    fn note(&self, around: &mut Around<'_>, note: &Note) {
        let text: &dyn Display = match note {
            Note::Warn(text) | Note::LeaderLacksCommitted(text) => text,
            Note::Info(text) | Note::ClusterChanged(text) | Note::Audit(text) => text,
            Note::DiskDead(text) | Note::Refused(text) => text,
            Note::QuorumConflict(conflict) => conflict,
            Note::Ready | Note::Committed { .. } => return,
        };
        let now = around.queue.now();
        around.watch.trace.say(now, || format!("broker {}: {text}", self.id + 1));
    }

    fn plan(&self, queue: &mut EventQueue<Event>, wait: u64, what: ServerEvent) {
        queue.plan_in(wait, Event::Server { server: self.id, life: self.life, what });
    }

    fn set_alarm(&mut self, queue: &mut EventQueue<Event>) {
        let Some(process) = &mut self.process else { return };
        let Some(wanted) = process.broker.next_wake() else { return };
        let at = self.clock.when(wanted).max(queue.now() + 1);
        if process.wakes_at.is_none_or(|set| at < set || set <= queue.now()) {
            process.wakes_at = Some(at);
            queue.plan(
                at,
                Event::Server { server: self.id, life: self.life, what: ServerEvent::Wake },
            );
        }
    }
}
