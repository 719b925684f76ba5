//! A client's process on its machine: the client's state machine, and a workload that uses it.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use quipu_client::{
    Address, Client, ClientEffect, ClientInput, ClientSettings, Event as Told, Failure,
};
use quipu_protocol::ids::ConnId;

use super::address::{LinkId, PORT, Place, Way};
use super::clock::Clock;
use super::event::{Event, UserEvent};
use super::event_queue::{EventQueue, Moment};
use super::logins::{LoginTime, Logins};
use super::network::Packet;
pub use super::outside::Outside;
use super::server::Listener;
use crate::plan::Plan;
use crate::rng::Rng;
use crate::workload::{Env, Workload};

/// A machine that a client runs on.
pub struct User {
    /// Its index.
    pub id: usize,
    /// How often its process has ended.
    pub life: u64,
    /// Its clocks.
    pub clock: Clock,
    /// The workload that uses the client.
    pub workload: Box<dyn Workload>,
    client: Option<Client>,
    links: BTreeMap<ConnId, LinkId>,
    logins: Option<Logins>,
    wakes_at: Option<Moment>,
    /// The moment of the workload's next tick. Ticks that were planned for other moments are
    /// ignored.
    ticks_at: Option<Moment>,
    /// How long the client uses cached metadata, in milliseconds.
    metadata_max_age_ms: i64,
    /// The number of connections that bypassed the client.
    intrusions: u64,
    rng: Rng,
}

impl User {
    /// Creates a client's machine. Its process starts later.
    pub fn new(
        id: usize,
        seed: u64,
        clock: Clock,
        workload: Box<dyn Workload>,
        metadata_max_age_ms: i64,
    ) -> User {
        let rng = Rng::new(seed);
        User {
            id,
            life: 0,
            clock,
            workload,
            client: None,
            links: BTreeMap::new(),
            logins: None,
            wakes_at: None,
            ticks_at: None,
            metadata_max_age_ms,
            intrusions: 0,
            rng,
        }
    }

    /// Starts the process.
    pub fn start(&mut self, outside: &mut Outside<'_>) {
        let bootstrap = (1..=outside.servers).map(address).collect();
        let mut settings = ClientSettings {
            client_id: format!("user-{}", self.id),
            seed: self.rng.bits(),
            request_timeout_ms: 5_000,
            connect_timeout_ms: 2_000,
            metadata_max_age_ms: self.metadata_max_age_ms,
            auto_create_topics: false,
            ..ClientSettings::new(bootstrap)
        };
        self.workload.settings(&mut settings);
        self.client = Some(Client::new(settings));
        outside.history.lives.insert(self.id, self.life);
        self.act(outside, |workload, env| workload.started(env));
    }

    /// Returns whether its process runs.
    pub fn is_up(&self) -> bool {
        self.client.is_some()
    }

    /// Returns the listener of a broker that it connects to.
    pub fn listener(&self) -> Listener {
        if self.logins.is_some() { Listener::Sasl } else { Listener::Open }
    }

    /// Ends the process at once. Its machine closes the open connections.
    pub fn end(&mut self, outside: &mut Outside<'_>) {
        self.life += 1;
        self.client = None;
        (self.wakes_at, self.ticks_at) = (None, None);
        for (_, link) in std::mem::take(&mut self.links) {
            outside.network.close(outside.queue, link, Place::User(self.id));
        }
        outside.history.ended(self.id, outside.queue.now());
        self.workload.ended();
    }

    /// Handles an event in the process.
    pub fn happen(&mut self, outside: &mut Outside<'_>, what: UserEvent) {
        match what {
            UserEvent::Tick if self.ticks_at == Some(outside.queue.now()) => {
                self.ticks_at = None;
                self.act(outside, |workload, env| workload.tick(env));
            }
            UserEvent::Tick => {}
            // If an earlier alarm has replaced this one, it is ignored.
            UserEvent::Wake if self.wakes_at.is_none_or(|at| at > outside.queue.now()) => {}
            UserEvent::Wake => {
                self.wakes_at = None;
                let now = self.clock.at(outside.queue.now()).mono;
                if self.client.as_ref().and_then(Client::next_wake).is_some_and(|at| at <= now) {
                    self.step(outside, ClientInput::Wake);
                } else {
                    self.set_alarm(outside.queue);
                }
            }
        }
    }

    /// Calls the workload soon, because a quiet stretch is over.
    pub fn rouse(&mut self, outside: &mut Outside<'_>) {
        if self.ticks_at.is_some() {
            let wait = self.rng.below(100_000);
            self.tick_in(outside.queue, wait);
        }
    }

    fn tick_in(&mut self, queue: &mut EventQueue<Event>, wait: u64) {
        self.ticks_at = Some(queue.now() + wait);
        queue.plan_in(wait, Event::User { user: self.id, life: self.life, what: UserEvent::Tick });
    }

    /// Handles a packet for the process.
    pub fn receive(
        &mut self,
        outside: &mut Outside<'_>,
        link: LinkId,
        conn: ConnId,
        packet: Packet,
    ) {
        if self.links.get(&conn) != Some(&link) {
            return;
        }
        match packet {
            Packet::Opened => self.step(outside, ClientInput::Connected { conn }),
            Packet::Frame(frame) => match &mut self.logins {
                Some(logins) if Logins::expects(&frame) => {
                    send_frames(outside, link, logins.response(conn, &frame))
                }
                _ => self.step(outside, ClientInput::Received { conn, frame }),
            },
            Packet::Closed(why) => self.lost(outside, link, conn, why),
            Packet::Open | Packet::Greeting(_) | Packet::Part(_) => {}
        }
    }

    /// Handles the loss of a connection.
    pub fn lost(&mut self, outside: &mut Outside<'_>, link: LinkId, conn: ConnId, why: &str) {
        if self.links.get(&conn) == Some(&link) {
            self.links.remove(&conn);
            self.step(outside, ClientInput::Disconnected { conn, why: Failure::local(why) });
        }
    }

    fn step(&mut self, outside: &mut Outside<'_>, input: ClientInput) {
        let events = self.drive(outside, input);
        if !events.is_empty() {
            self.act(outside, |workload, env| {
                events.into_iter().for_each(|event| workload.told(env, event))
            });
        }
    }

    /// Steps the client and carries out its effects. Returns its events for the workload.
    fn drive(&mut self, outside: &mut Outside<'_>, input: ClientInput) -> Vec<Told> {
        let Some(client) = &mut self.client else { return Vec::new() };
        let mut effects = Vec::new();
        client.step(self.clock.at(outside.queue.now()), input, &mut effects);
        let mut events = Vec::new();
        for effect in effects {
            match effect {
                ClientEffect::Connect { conn, addr } => self.connect(outside, conn, &addr),
                ClientEffect::Send { conn, chunks } => self.send(outside, conn, &chunks),
                ClientEffect::Close { conn } => {
                    if let Some(link) = self.links.remove(&conn) {
                        outside.history.hangups.push((self.id, outside.queue.now()));
                        outside.network.close(outside.queue, link, Place::User(self.id));
                    }
                }
                ClientEffect::Event(event) => events.push(event),
            }
        }
        self.set_alarm(outside.queue);
        events
    }

    fn connect(&mut self, outside: &mut Outside<'_>, conn: ConnId, addr: &Address) {
        let server =
            addr.host.strip_prefix("broker-").and_then(|n| n.parse::<usize>().ok()).unwrap_or(0);
        let from = Place::User(self.id);
        let to = Place::Server(server.saturating_sub(1));
        assert!(
            (1..=outside.servers).contains(&server),
            "a broker told of {addr}, which does not exist"
        );
        let link = outside.network.connect(outside.queue, from, to, conn);
        self.links.insert(conn, link);

        // A new process uses the same ids for its connections.
        if let Some(logins) = &mut self.logins {
            logins.forget(conn);
        }
    }

    fn send(&mut self, outside: &mut Outside<'_>, conn: ConnId, chunks: &[Bytes]) {
        let Some(link) = self.links.get(&conn) else { return };
        let mut stream = Bytes::from(chunks.concat());
        while stream.len() >= 4 {
            let length = u32::from_be_bytes([stream[0], stream[1], stream[2], stream[3]]) as usize;
            let frame = stream.slice(4..4 + length);
            stream = stream.slice(4 + length..);
            let frames = match &mut self.logins {
                Some(logins) => {
                    let time = LoginTime { now: outside.queue.now(), is_loading: outside.loading };
                    logins.request(time, conn, frame)
                }
                None => vec![frame],
            };
            send_frames(outside, *link, frames);
        }
        if !outside.network.has(*link) {
            // The other side is gone without a message. A client finds that out by writing.
            let at = Place::User(self.id);
            let why = "the connection was reset";
            outside.queue.plan_in(100, Event::Lost { at, link: *link, conn, why });
        }
    }

    /// Calls the workload, and then passes on the events that result from its commands, until there
    /// are no more.
    fn act(
        &mut self,
        outside: &mut Outside<'_>,
        deed: impl FnOnce(&mut dyn Workload, &mut Env<'_>),
    ) {
        let mut todo = VecDeque::from(self.turn(outside, deed));
        while let Some(events) = todo.pop_front() {
            todo.extend(self.turn(outside, |workload, env| {
                events.into_iter().for_each(|event| workload.told(env, event));
            }));
        }
    }

    fn turn(
        &mut self,
        outside: &mut Outside<'_>,
        deed: impl FnOnce(&mut dyn Workload, &mut Env<'_>),
    ) -> Vec<Vec<Told>> {
        let mut env = Env {
            now: outside.queue.now(),
            user: self.id,
            life: self.life,
            loading: outside.loading,
            ease: outside.ease,
            wall: self.clock.at(outside.queue.now()).wall,
            rng: &mut self.rng,
            history: outside.history,
            trace: outside.trace,
            commands: Vec::new(),
            frames: Vec::new(),
            tick_in: None,
        };
        deed(&mut *self.workload, &mut env);
        let Env { commands, frames, tick_in, .. } = env;
        frames.into_iter().for_each(|frames| self.intrude(outside, frames));
        if let Some(wait) = tick_in {
            self.tick_in(outside.queue, wait);
        }
        let told =
            commands.into_iter().map(|command| self.drive(outside, ClientInput::Command(command)));
        told.filter(|events| !events.is_empty()).collect()
    }

    /// Opens a connection that bypasses the client, and sends frames over it. The responses are
    /// never read.
    fn intrude(&mut self, outside: &mut Outside<'_>, frames: Vec<Bytes>) {
        self.intrusions += 1;

        let from = Place::User(self.id);
        let to = Place::Server(self.rng.below(outside.servers as u64) as usize);
        let link =
            outside.network.connect(outside.queue, from, to, ConnId(u64::MAX - self.intrusions));
        send_frames(outside, link, frames);
        if self.rng.percent(50) {
            outside.network.close(outside.queue, link, from);
        }
    }

    fn set_alarm(&mut self, queue: &mut EventQueue<Event>) {
        let Some(wanted) = self.client.as_ref().and_then(Client::next_wake) else { return };
        let at = self.clock.when(wanted).max(queue.now() + 1);
        if self.wakes_at.is_none_or(|set| at < set || set <= queue.now()) {
            self.wakes_at = Some(at);
            queue.plan(at, Event::User { user: self.id, life: self.life, what: UserEvent::Wake });
        }
    }
}

/// Creates the clients of a plan.
pub(super) fn users(plan: &Plan, clocks: Vec<Clock>, rng: &mut Rng) -> Vec<User> {
    let age = plan.metadata_max_age_ms;
    let users = plan.users.iter().zip(clocks).enumerate();
    users
        .map(|(id, (p, clock))| User {
            logins: p.login.clone().map(Logins::new),
            ..User::new(id, rng.bits(), clock, p.does.workload(), age)
        })
        .collect()
}

fn send_frames(outside: &mut Outside<'_>, link: LinkId, frames: Vec<Bytes>) {
    for frame in frames {
        outside.network.send(outside.queue, link, Way::Up, Packet::Frame(frame));
    }
}

fn address(server: usize) -> Address {
    Address { host: format!("broker-{server}"), port: PORT }
}
