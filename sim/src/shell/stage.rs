//! The state that the tasks of a run share: the machines, the history, the trace, and whether the
//! load continues.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use quipu_client::{Address, ClientSettings, Command, Event};
use quipu_protocol::time::Timestamp;
use tokio::sync::{Notify, mpsc};
use tokio::time::Instant;

use super::reach::Reach;
use crate::bucket::SimBucket;
use crate::disk::SimDisk;
use crate::history::History;
use crate::plan::{LoginPlan, Plan, ServerPlan};
use crate::rng::Rng;
use crate::trace::Trace;
use crate::watch::Broken;
use crate::workload::{Env, Workload};

/// The port that clients connect to.
pub(super) const PORT: u16 = 9092;
/// The same for clients that log in.
pub(super) const SASL_PORT: u16 = 9093;

/// How long a client waits for a response.
const REQUEST_TIMEOUT_MS: i64 = 5_000;

/// The state that all tasks share.
pub(super) struct Stage {
    pub(super) plan: Plan,
    pub(super) machines: Vec<Machine>,
    pub(super) bucket: Option<SimBucket>,
    begun: Instant,
    told: Mutex<Told>,
}

/// A broker's machine.
pub(super) struct Machine {
    pub(super) disk: SimDisk,
    /// Sends requests to the task that restarts the broker.
    pub(super) restarts: mpsc::UnboundedSender<Down>,
    /// Notified when the broker is to stop in order.
    pub(super) stops: Notify,
    /// The number of restarts so far.
    pub(super) life: AtomicU64,
    /// Whether the broker was running and ready when its status was last read.
    pub(super) is_up: AtomicBool,
    /// The last status of the broker, for error messages.
    pub(super) status: Mutex<String>,
    /// How the machine ends when its disk fails as planned: with or without a power loss, and for
    /// how many milliseconds.
    pub(super) crash: Mutex<Option<(bool, u64)>>,
}

/// A request to end a broker's process, or the notice that it has ended.
#[derive(Clone, Copy, Debug)]
pub(super) struct Down {
    /// The life of the process. Requests for an earlier life are ignored.
    pub(super) life: u64,
    /// Whether the machine also loses power.
    pub(super) power: bool,
    /// How long the broker stays down, in milliseconds.
    pub(super) down_ms: u64,
}

/// The recorded results of a run.
pub(super) struct Told {
    pub(super) history: History,
    pub(super) trace: Trace,
    pub(super) clients: Vec<ClientState>,
    pub(super) is_loading: bool,
    /// The first claim that broke during the run.
    pub(super) wrong: Option<Broken>,
    pub(super) reach: Reach,
}

/// The user of a client. It outlives the client's process.
pub(super) struct ClientState {
    pub(super) workload: Box<dyn Workload>,
    pub(super) rng: Rng,
    pub(super) life: u64,
    pub(super) is_up: bool,
}

/// The requests of a workload to its client.
pub(super) struct Turn {
    pub(super) commands: Vec<Command>,
    pub(super) frames: Vec<Vec<Bytes>>,
    pub(super) tick_in: Option<Duration>,
}

impl Machine {
    pub(super) fn new(seed: u64, restarts: mpsc::UnboundedSender<Down>) -> Machine {
        Machine {
            disk: SimDisk::new(seed),
            restarts,
            stops: Notify::new(),
            life: AtomicU64::new(0),
            is_up: AtomicBool::new(false),
            status: Mutex::default(),
            crash: Mutex::new(None),
        }
    }

    /// Ends the process that runs now.
    pub(super) fn end(&self, power: bool, down_ms: u64) {
        let life = self.life.load(Relaxed);
        // This cannot fail: the receiving task lives as long as the run.
        let _ = self.restarts.send(Down { life, power, down_ms });
    }
}

impl Stage {
    pub(super) fn new(plan: Plan, machines: Vec<Machine>, aloud: bool) -> Stage {
        let mut rng = Rng::new(plan.seed ^ 0x0070_6c61_7965_7273);
        let client =
            |workload| ClientState { workload, rng: Rng::new(rng.bits()), life: 0, is_up: false };
        let clients = plan.users.iter().map(|user| user.does.workload()).map(client).collect();
        let several = plan.servers.len() > 1;
        let hangs_up_after_us = Some(REQUEST_TIMEOUT_MS as u64 * 1_000);
        let history =
            History { offsets_kept_us: u64::MAX, several, hangs_up_after_us, ..History::default() };
        let told = Told {
            history,
            trace: Trace::new(aloud),
            clients,
            is_loading: true,
            wrong: None,
            reach: Reach::default(),
        };
        let bucket = plan.bucket.as_ref().map(|it| SimBucket::new(plan.seed, it.faults.clone()));

        Stage { plan, machines, bucket, begun: Instant::now(), told: Mutex::new(told) }
    }

    pub(super) fn told(&self) -> MutexGuard<'_, Told> {
        self.told.lock().expect("a panic under this lock has ended the run")
    }

    /// Returns the time since the start of the run, in microseconds.
    pub(super) fn now(&self) -> u64 {
        self.begun.elapsed().as_micros() as u64
    }

    /// Adds a message to the trace.
    pub(super) fn say(&self, words: impl FnOnce() -> String) {
        let now = self.now();
        self.told().trace.say(now, words);
    }

    /// Returns how a client logs in, if it does. The final reader does not.
    pub(super) fn login(&self, id: usize) -> Option<&LoginPlan> {
        self.plan.users.get(id)?.login.as_ref()
    }

    /// Returns the settings for the next process of a client.
    pub(super) fn settings(&self, id: usize) -> ClientSettings {
        let port = if self.login(id).is_some() { SASL_PORT } else { PORT };
        let brokers = (1..).zip(&self.plan.servers).filter(|(_, server)| serves_clients(server));
        let bootstrap = brokers.map(|(id, _)| Address { host: host(id), port }).collect();
        let mut told = self.told();
        let ClientState { workload, rng, life, is_up } = &mut told.clients[id];
        let mut settings = ClientSettings {
            client_id: format!("user-{id}"),
            seed: rng.bits(),
            request_timeout_ms: REQUEST_TIMEOUT_MS,
            connect_timeout_ms: 2_000,
            metadata_max_age_ms: self.plan.metadata_max_age_ms,
            auto_create_topics: false,
            ..ClientSettings::new(bootstrap)
        };
        workload.settings(&mut settings);
        *is_up = true;
        let life = *life;
        told.history.lives.insert(id, life);
        settings
    }

    /// Records a broken claim. Only the first one is kept.
    pub(super) fn wrong(&self, claim: &'static str, says: &'static str, story: String) {
        self.told().wrong.get_or_insert(Broken { claim, says, story });
    }

    /// Passes an event of the client to its workload.
    pub(super) fn tell(&self, id: usize, event: Event) -> Turn {
        if let Event::Astray { addr, why } = &event {
            let says = "each answer is to the request whose turn it is, and can be read";
            self.wrong("P8", says, format!("{addr}, as user {id} sees it: {why}"));
        }
        self.act(id, |workload, env| workload.told(env, event))
    }

    /// Calls a workload, and returns what it requests.
    pub(super) fn act(
        &self,
        id: usize,
        deed: impl FnOnce(&mut dyn Workload, &mut Env<'_>),
    ) -> Turn {
        let now = self.now();
        let mut told = self.told();
        let Told { history, trace, clients, is_loading, .. } = &mut *told;
        let ClientState { workload, rng, life, .. } = &mut clients[id];
        let mut env = Env {
            now,
            user: id,
            life: *life,
            loading: *is_loading,
            ease: 1,
            wall: wall(),
            rng,
            history,
            trace,
            commands: Vec::new(),
            frames: Vec::new(),
            tick_in: None,
        };
        deed(&mut **workload, &mut env);
        let Env { commands, frames, tick_in, .. } = env;
        Turn { commands, frames, tick_in: tick_in.map(Duration::from_micros) }
    }

    /// Records that the process of a client is gone.
    pub(super) fn ended(&self, id: usize) {
        let now = self.now();
        let mut told = self.told();
        told.history.ended(id, now);
        let client = &mut told.clients[id];
        (client.life, client.is_up) = (client.life + 1, false);
        client.workload.ended();
    }

    /// Describes the brokers and clients that still wait for something. Returns nothing once all
    /// have finished.
    pub(super) fn restless(&self) -> Vec<String> {
        let down =
            self.machines.iter().enumerate().filter(|(_, machine)| !machine.is_up.load(Relaxed));
        let mut waiting: Vec<String> =
            down.map(|(id, _)| format!("broker {} is not ready", id + 1)).collect();
        let told = self.told();
        // Once the final reader runs, the other clients do not come back.
        let others_count = told.clients.len() == self.plan.users.len();
        let waits =
            |p: &&ClientState| if p.is_up { !p.workload.is_at_rest() } else { others_count };
        let clients = told.clients.iter().enumerate().filter(|(_, p)| waits(p));
        waiting.extend(clients.map(|(id, p)| {
            format!("user {id} ({}) waits for {}", p.workload.kind(), p.workload.waits_for())
        }));
        waiting
    }
}

impl Stage {
    /// Returns the last statuses of the brokers.
    pub(super) fn statuses(&self) -> String {
        let each = self
            .machines
            .iter()
            .map(|m| m.status.lock().expect("nobody panics under this lock").clone());
        each.collect::<Vec<_>>().join("\n           ")
    }
}

/// A dedicated controller has no listener for clients, so it cannot tell them which port to use.
fn serves_clients(server: &ServerPlan) -> bool {
    !server.configs.iter().any(|(name, value)| name == "process.roles" && value == "controller")
}

/// Returns the host name of a broker's machine.
pub(super) fn host(id: usize) -> String {
    format!("broker-{id}")
}

/// Returns the time of the wall clock, which all machines share.
pub(super) fn wall() -> Timestamp {
    Timestamp(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as i64)
}
