//! One broker on a simulated disk. The scenario controls the rounds of the disk, the clock and the
//! requests.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use quipu_base::caller::{Caller, Client};
use quipu_base::config::{BrokerConfig, Settings};
use quipu_core::broker::Broker;
use quipu_core::exchange::records;
use quipu_protocol::ids::{ConnId, LaneId, WriteSequence};
use quipu_protocol::time::{Instant, Now, Timestamp};
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_protocol::wire::{self, ApiKey, Response};
use quipu_step::interface::{Effect, Input, Request};
use quipu_storage::compaction::cleaner::Cleaner;
use quipu_storage::ops::StoreOp;
use quipu_storage::{FreshIdentity, Store, StoreOptions};

use crate::disk::SimDisk;
use crate::scenarios::{SHORT_PRODUCER_IDS, printed, printed_groups};

/// The wall clock at the beginning of a scenario, in milliseconds since 1970.
const BEGAN_MS: i64 = 1_800_000_000_000;

/// A broker, its disk and its clock.
pub(super) struct Stage {
    pub(super) disk: SimDisk,
    pub(super) ms: i64,
    pub(super) process: Option<Process>,
    pub(super) told: Vec<String>,
    /// The member ids from JoinGroup responses, by the number of the response. Commands refer to
    /// them as `@2`.
    members: BTreeMap<u64, String>,
    /// Whether the disk works by itself, and only answers are printed.
    pub(super) is_quiet: bool,
    asked: u64,
    lives: u64,
}

/// The broker's process.
pub(super) struct Process {
    pub(super) broker: Broker,
    store: Store<SimDisk>,
    cleaner: Cleaner<SimDisk>,
    queue: Vec<(WriteSequence, StoreOp)>,
    inputs: VecDeque<Input>,
}

impl Default for Stage {
    fn default() -> Stage {
        Stage {
            disk: SimDisk::new(1),
            ms: 0,
            process: None,
            told: Vec::new(),
            members: BTreeMap::new(),
            is_quiet: false,
            asked: 0,
            lives: 0,
        }
    }
}

impl Stage {
    fn now(&self) -> Now {
        let mono = Instant(1_000_000 + self.ms as u64 * 1000);
        Now { mono, wall: Timestamp(BEGAN_MS + self.ms) }
    }

    /// Starts the broker's process with these configs.
    pub(super) fn start(&mut self, configs: &[(&str, &str)]) {
        let fresh = FreshIdentity {
            cluster_id: None,
            new_cluster_id: "c2NlbmFyaW8tY2x1c3Rlcg".into(),
            node_id: 1,
            directory_id: [1; 16],
        };
        self.disk.set_clock(self.now().wall);
        let (store, found) = match Store::open(
            self.disk.clone(),
            // A start would restore from the journal what a scenario has damaged.
            StoreOptions { ahead_bytes: 0, ..StoreOptions::default() },
            &fresh,
            self.now().wall,
        ) {
            Ok(opened) => opened,
            Err(why) => return self.told.push(format!("it does not start: {why}")),
        };
        found.logs.iter().for_each(|log| self.told.push(printed::found(log)));
        let mut settings = Settings::new();
        let usual = [("offsets.topic.num.partitions", "1"), SHORT_PRODUCER_IDS];
        for (name, value) in usual.iter().chain(configs) {
            settings.set(name, value).expect("a config");
        }
        self.lives += 1;
        let broker = Broker::new(BrokerConfig::new(settings), self.lives, found);
        self.process = Some(Process {
            broker,
            cleaner: store.cleaner(),
            store,
            queue: Vec::new(),
            inputs: VecDeque::new(),
        });
        self.step(Input::Wake);
    }

    /// Sends a request in a version of its API.
    pub(super) fn ask(&mut self, request: Request, key: ApiKey, version: i16) {
        self.asked += 1;
        let to = Caller { conn: ConnId(1), seq: self.asked };
        let from = Client {
            client_id: "scenario".into(),
            host: "/10.0.0.9".into(),
            advertised: ("broker-1".into(), 9092),
            ..Client::default()
        };
        let version_flags = VersionFlags::of(key, version);
        self.step(Input::Request { to, from: Arc::new(from), version_flags, request });
    }

    /// Sends a request that is no produce request, in its newest version.
    pub(super) fn call(&mut self, request: impl Into<wire::Request>) {
        let request = request.into();
        let key = request.key();
        self.ask(Request::Api(request), key, *key.advertised().end());
    }

    /// Returns a member id: the word itself, or for `@n` the member id from response `n`.
    pub(super) fn member(&self, word: &str) -> String {
        match word.strip_prefix('@').and_then(|n| n.parse().ok()) {
            Some(answer) => {
                self.members.get(&answer).expect("an answer that told a member id").clone()
            }
            None => word.to_string(),
        }
    }

    /// Makes the disk carry out all its orders.
    pub(super) fn round(&mut self) {
        let now = self.now();
        let Some(process) = &mut self.process else { return };
        if process.queue.is_empty() {
            return self.told.push("nothing is to be written".into());
        }
        self.disk.set_clock(now.wall);
        let result = process.store.run(&mut process.queue);
        self.told.push(printed::round(&result));
        if !self.disk.is_down() {
            self.step(Input::Stored { lane: LaneId(0), result });
        }
    }

    /// In a quiet scenario, lets the disk finish, and drops all lines but the answers.
    pub(super) fn settle(&mut self) {
        while self.is_quiet
            && self.process.as_ref().is_some_and(|process| !process.queue.is_empty())
        {
            self.round();
        }
        self.told.retain(|line| !self.is_quiet || line.starts_with("answer"));
    }

    /// Lets time pass, and wakes the broker when it wants to be woken.
    pub(super) fn pass(&mut self, ms: i64) {
        let until = self.ms + ms;
        while let Some(at) = self.process.as_ref().and_then(|p| p.broker.next_wake()) {
            let wake_ms = (at.0.saturating_sub(1_000_000)).div_ceil(1000) as i64;
            if wake_ms > until {
                break;
            }
            self.ms = self.ms.max(wake_ms);
            self.step(Input::Wake);
        }
        self.ms = until;
    }

    /// Gives an input to the broker, and prints its effects.
    pub(super) fn step(&mut self, input: Input) {
        let now = self.now();
        let Some(process) = &mut self.process else { return };
        process.inputs.push_back(input);
        while let Some(input) = process.inputs.pop_front() {
            let mut effects = Vec::new();
            process.broker.step(now, input, &mut effects);
            for effect in effects {
                if let Effect::Reply { to, response: Response::JoinGroup(r) } = &effect {
                    self.members.insert(to.seq, r.member_id.clone());
                }
                process.carry_out(effect, &mut self.told);
            }
        }
    }
}

impl Process {
    fn carry_out(&mut self, effect: Effect, told: &mut Vec<String>) {
        let reader = self.store.reader();
        match effect {
            Effect::Store { mark, op, .. } => {
                told.push(printed::ordered(&self.broker, &op));
                self.queue.push((mark, op));
            }
            Effect::Load { load, range } => {
                let result = reader.batches(range);
                self.inputs.push_back(Input::Loaded { load, result });
            }
            Effect::Read { load, range } => {
                self.inputs.push_back(Input::Read { load, result: reader.read(range) })
            }
            Effect::BuildDeadLetters { load, order } => {
                let result = order.build(|range| reader.read(range));
                self.inputs.push_back(Input::DeadLettersBuilt { load, result });
            }
            Effect::Look { lookup, log, what, below } => {
                let result = reader.look(log, what, below);
                self.inputs.push_back(Input::Looked { lookup, result });
            }
            Effect::Remote { .. }
            | Effect::Sweep(_)
            | Effect::SaveEnds(_)
            | Effect::RemoteLook { .. } => {
                panic!("it has no remote storage")
            }
            Effect::Clean(order) => {
                let result = self.cleaner.run(order);
                self.inputs.push_back(Input::Cleaned { result });
            }
            Effect::Reply { to, mut response } => {
                if records::is_on_disk(&response) {
                    records::fill(&mut response, |range| reader.read(range));
                }
                told.push(format!("answer {}: {}", to.seq, answer(&response)));
            }
            Effect::Close { reason, .. } => {
                told.push(format!("the connection is closed: {reason}"))
            }
            Effect::Note(note) => told.extend(printed::note(&self.broker, &note)),
            Effect::Rules(_)
            | Effect::Quotas(..)
            | Effect::ListenerStores(_)
            | Effect::AccessKeys(_)
            | Effect::LogLevels(_)
            | Effect::Send { .. }
            | Effect::Cluster(_)
            | Effect::Peers(_)
            | Effect::Voters(_)
            | Effect::Identity { .. }
            | Effect::OldestProtocol(_) => {}
            Effect::StoreCopy { .. } | Effect::Placed { .. } => {
                unreachable!("there is one directory")
            }
            Effect::Stopped => told.push("it has stopped".into()),
        }
    }
}

fn answer(response: &Response) -> String {
    printed_groups::answer(response).unwrap_or_else(|| printed::answer(response))
}
