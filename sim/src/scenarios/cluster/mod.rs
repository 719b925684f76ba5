//! Several brokers, whose network, disks and clocks the scenario controls.
//!
//! Everything that a line starts is completed before the next line: messages arrive, disks write
//! and sync, while all clocks stand still. To prevent something, a scenario says so before: a rule
//! holds messages back, or a disk stalls. The simulator's claims check every step. A scenario
//! therefore fails if something is wrong, and not only if its output has changed.

mod cluster_commands;
mod cluster_events;
mod committed_prefixes;
mod greetings;
mod network;
mod node;
mod operator;
mod peer_messages;
pub(super) mod solo;
mod status_table;

use std::collections::VecDeque;
use std::sync::Arc;

use cluster_events::ClusterEvents;
use greetings::Met;
use network::{Letter, Network};
use node::{Node, client};
use quipu_base::caller::{Caller, Client};
use quipu_core::exchange::records;
use quipu_membership::StartOptions;
use quipu_protocol::ids::{BrokerId, ConnId, LaneId, WriteSequence};
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_protocol::wire::{ApiKey, Response};
use quipu_step::interface::{Effect, Input, Note, Request};
use quipu_storage::ops::StoreOp;

use super::difference::Difference;
use super::printed;
use crate::response_records;
use crate::trace::Trace;
use crate::watch::Watch;

/// More steps than one line can ever cause.
const STEPS: usize = 100_000;
/// How long a producer must be silent before it may be forgotten, in milliseconds. No scenario
/// lasts so long.
const SILENT_MS: i64 = 86_400_000;

/// The brokers and the network between them.
pub(super) struct Cluster {
    nodes: Vec<Node>,
    network: Network,
    watch: Watch,
    events: ClusterEvents,
    /// The brokers that have greeted one another. `None`: brokers send no greetings.
    met: Option<Met>,
    configs: Vec<(String, String)>,
    told: Vec<String>,
    /// Whole responses to clients, for callers that need more than a printed line.
    heard: Option<Vec<Heard>>,
    asked: u64,
    /// The user who sends requests.
    user: Option<String>,
}

/// What a client receives.
enum Heard {
    Answer(Caller, Response),
    Closed(ConnId),
}

impl Cluster {
    /// Returns `brokers` machines with empty disks, on which nothing runs.
    pub(super) fn new(brokers: usize, configs: Vec<(String, String)>) -> Cluster {
        let nodes: Vec<Node> = (0..brokers).map(Node::new).collect();
        let disks = nodes.iter().map(|node| node.disk.clone()).collect();
        Cluster {
            watch: Watch::new(Trace::new(false), disks, SILENT_MS),
            events: ClusterEvents::new(brokers),
            network: Network::default(),
            met: None,
            nodes,
            configs,
            told: Vec::new(),
            heard: None,
            asked: 0,
            user: None,
        }
    }

    /// Starts a broker's process, with the options that an operator gives for this start.
    fn start(&mut self, at: usize, options: StartOptions) {
        let voters: Vec<String> =
            (1..=self.nodes.len()).map(|id| format!("{id}@broker-{id}:9192")).collect();
        let mut configs = self.configs.clone();
        configs.push(("node.id".into(), (at + 1).to_string()));
        // A single broker has no voters to name: it keeps its metadata in another way.
        if voters.len() > 1 && configs.iter().all(|(name, _)| name != "quipu.voters") {
            configs.push(("quipu.voters".into(), voters.join(",")));
        }
        let node = &mut self.nodes[at];
        configs.extend(node.own.clone());
        assert!(node.process.is_none(), "broker {} runs already", at + 1);
        self.watch.starting(at, &node.disk);
        match node.open(&configs) {
            Ok((store, found)) => {
                self.watch.started(at, &node.disk, &found);
                node.begin(&configs, options, (store, found));
                self.step(at, Input::Wake);
            }
            Err(why) => self.told.push(format!("{} | does not start: {why}", at + 1)),
        }
    }

    /// Ends a process. Orders that its disk has not carried out were never written.
    fn end(&mut self, at: usize, how: &str) {
        let node = &mut self.nodes[at];
        let in_order = node.process.take().is_some_and(|process| process.is_stopped);
        self.watch.ended(at, in_order);
        self.events.ended(at);
        self.told.push(format!("{} | {how}", at + 1));
    }

    fn client(&self, at: usize) -> Arc<Client> {
        Arc::new(Client { user: self.user.clone(), ..Arc::unwrap_or_clone(client(at)) })
    }

    /// Sends a client's request to a broker.
    fn ask(&mut self, at: usize, request: Request, (key, version): (ApiKey, i16)) {
        self.asked += 1;
        let to = Caller { conn: ConnId(1), seq: self.asked };
        let version_flags = VersionFlags::of(key, version);
        self.step(at, Input::Request { to, from: self.client(at), version_flags, request });
    }

    /// Runs everything that takes no time and that nothing holds back.
    fn settle(&mut self) {
        for _ in 0..STEPS {
            if let Some(letter) = self.network.next() {
                self.deliver(&letter);
            } else if let Some(at) = self.nodes.iter().position(has_work) {
                self.round(at, usize::MAX);
            } else if let Some(at) = self.nodes.iter().position(|node| node.due_in() == Some(0)) {
                self.step(at, Input::Wake);
            } else {
                return;
            }
        }
        panic!("the brokers exchange messages without end");
    }

    fn deliver(&mut self, letter: &Letter) {
        self.greet(letter);
        if self.nodes[letter.to].process.is_some() {
            let from = BrokerId(letter.from as i32 + 1);
            self.events.hears(letter);
            self.step(letter.to, Input::Peer { from, message: letter.message.clone() });
        }
    }

    /// Makes a disk carry out its orders, at most `most` of them, and sync them.
    fn round(&mut self, at: usize, most: usize) {
        let node = &mut self.nodes[at];
        let Some(process) = &mut node.process else { return };
        let first = process.queue.len().min(most);
        let mut round: Vec<(WriteSequence, StoreOp)> = process.queue.drain(..first).collect();
        let result = process.store.run(&mut round);
        if node.is_stalled || result.as_ref().map_or(true, |stored| !stored.failed.is_empty()) {
            self.told.push(format!("{} | {}", at + 1, printed::round(&result)));
        }
        self.step(at, Input::Stored { lane: LaneId(0), result });
    }

    /// Lets time pass on the clocks of these machines, and wakes each broker when it wants to be
    /// woken.
    fn pass(&mut self, ms: u64, on: &[usize]) {
        let mut left = ms * 1000;
        for _ in 0..STEPS {
            self.settle();
            let next = on.iter().filter_map(|at| self.nodes[*at].due_in()).min();
            let step = next.unwrap_or(left).min(left);
            on.iter().for_each(|at| self.nodes[*at].us += step);
            left -= step;
            if left == 0 {
                return self.settle();
            }
        }
        panic!("time does not pass");
    }

    /// Gives an input to a broker, carries out the effects, and checks all claims.
    fn step(&mut self, at: usize, input: Input) {
        let mut inputs = VecDeque::from([input]);
        while let Some(input) = inputs.pop_front() {
            let node = &mut self.nodes[at];
            let now = node.now();
            node.disk.set_clock(now.wall);
            let Some(process) = &mut node.process else { return };
            self.watch.asking(at, &process.broker, &input);
            let mut effects = Vec::new();
            process.broker.step(now, input, &mut effects);
            node.turn += 1;
            let scene = node.scene(self.watch.damaged_anywhere[at]).expect("it runs");
            self.watch.stepped(&scene, &effects);
            self.told.extend(self.events.stepped(at, scene.broker, &effects));
            self.dies_of_something(&effects);
            for effect in effects {
                inputs.extend(self.carry_out(at, effect));
            }
        }
        self.judge();
    }

    /// Carries out an effect of a broker. Returns the input that the broker gets for it at once, if
    /// any.
    fn carry_out(&mut self, at: usize, effect: Effect) -> Option<Input> {
        let node = &mut self.nodes[at];
        let process = node.process.as_mut()?;
        let reader = process.store.reader();
        match effect {
            Effect::Store { mark, op, .. } => {
                if node.is_stalled {
                    let order = printed::ordered(&process.broker, &op);
                    self.told.push(format!("{} | {order} (waits)", at + 1));
                }
                process.queue.push((mark, op));
            }
            Effect::Load { load, range } => {
                return Some(Input::Loaded { load, result: reader.batches(range) });
            }
            Effect::Read { load, range } => {
                return Some(Input::Read { load, result: reader.read(range) });
            }
            Effect::BuildDeadLetters { load, order } => {
                let result = order.build(|range| reader.read(range));
                return Some(Input::DeadLettersBuilt { load, result });
            }
            Effect::Look { lookup, log, what, below } => {
                return Some(Input::Looked { lookup, result: reader.look(log, what, below) });
            }
            Effect::Remote { .. }
            | Effect::Sweep(_)
            | Effect::SaveEnds(_)
            | Effect::RemoteLook { .. } => {
                panic!("it has no remote storage")
            }
            Effect::Clean(order) => {
                return Some(Input::Cleaned { result: process.cleaner.run(order) });
            }
            Effect::Reply { to, response } => return self.reply(at, to, response),
            Effect::Close { reason, conn } => {
                self.heard.iter_mut().for_each(|heard| heard.push(Heard::Closed(conn)));
                self.told.push(format!("{} | the connection is closed: {reason}", at + 1));
            }
            Effect::Send { to, message } => {
                self.told.extend(self.network.post(at, to.0 as usize - 1, &message));
            }
            Effect::Stopped => {
                process.is_stopped = true;
                self.told.push(format!("{} | has stopped", at + 1));
            }
            Effect::Cluster(cluster) => process.cluster = Some(cluster),
            Effect::Identity { .. } => node.face += 1,
            Effect::Rules(_)
            | Effect::Quotas(..)
            | Effect::ListenerStores(_)
            | Effect::AccessKeys(_)
            | Effect::LogLevels(_)
            | Effect::OldestProtocol(_)
            | Effect::Note(_) => {}
            // The configs say where the brokers are.
            Effect::Peers(_) | Effect::Voters(_) => {}
            Effect::StoreCopy { .. } | Effect::Placed { .. } => {
                unreachable!("there is one directory")
            }
        }
        None
    }

    /// Checks that a broker gives up its disk only after damage, to this disk or to that of another
    /// broker that it follows. Disks do not fail in scenarios.
    fn dies_of_something(&mut self, effects: &[Effect]) {
        let dead = effects.iter().find_map(|effect| match effect {
            Effect::Note(Note::DiskDead(why)) => Some(why.clone()),
            Effect::Note(Note::QuorumConflict(conflict)) => Some(conflict.to_string()),
            _ => None,
        });
        if let Some(why) = dead.filter(|_| !self.watch.damaged.contains(&true)) {
            self.watch.breaks("P3", "a broker starts again after any crash", why);
        }
    }

    fn reply(&mut self, at: usize, to: Caller, mut response: Response) -> Option<Input> {
        let node = &self.nodes[at];
        let mut met = Vec::new();
        if let Some(process) = &node.process
            && records::is_on_disk(&response)
        {
            met = response_records::fill(&mut response, |range| process.store.reader().read(range));
        }
        let scene = node.scene(self.watch.damaged_anywhere[at]).expect("it runs");
        self.watch.sending(&scene, &response);
        match &mut self.heard {
            Some(heard) => heard.push(Heard::Answer(to, response)),
            None => self.told.push(format!(
                "{} | answer {}: {}",
                at + 1,
                to.seq,
                printed::answer(&response)
            )),
        }
        met.pop()
    }

    /// Ends the scenario if a claim is broken.
    fn judge(&self) {
        let broke = |claim: &str, story: String| {
            Difference::Broke { claim: claim.to_string(), story }.raise()
        };
        if let Some(broken) = &self.watch.broken {
            broke(&format!("claim {}, {},", broken.claim, broken.says), broken.story.clone());
        }
        if let Err(story) = committed_prefixes::agree(&self.watch) {
            broke("that what is committed is the same everywhere", story);
        }
        if let Err(story) = committed_prefixes::are_whole(&self.watch, self.events.partitions()) {
            broke("that who is in sync or eligible lacks nothing", story);
        }
    }
}

fn has_work(node: &Node) -> bool {
    !node.is_stalled && node.process.as_ref().is_some_and(|process| !process.queue.is_empty())
}
