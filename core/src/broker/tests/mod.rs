//! Tests of a single broker, on a disk in memory whose operations complete when the test says so.

mod admin;
mod audit_log;
mod bounds;
mod catch_up;
mod checkpoints;
mod client_metrics;
mod cluster_id;
mod compaction;
mod config_requests;
mod cut_off;
mod dead_letters;
mod default_replicas;
mod delayed_metadata;
mod deleting;
mod delivery;
mod describe_quorum;
mod disk_reads;
mod disk_trouble;
mod elsewhere;
mod epochs;
mod failures;
mod feature_levels;
mod fetch_plans;
mod fetch_sessions;
mod fetching;
mod finding;
mod forwarding;
mod found;
mod full_disks;
mod gaps;
mod groups;
mod healing;
mod history;
mod in_sync;
mod left_out_settings;
mod loggers;
mod losses;
mod metrics;
mod moving;
mod observers;
mod pauses;
mod peer_links;
mod producer_ids;
mod quorum;
mod reading;
mod refusals;
mod replicas;
mod retention;
mod rig_requests;
mod samples;
mod scrubbing;
mod security;
mod shares;
mod snapshots;
mod stalled_coordinators;
mod start;
mod state_topics;
mod throttle;
mod topic_ids;
mod topics;
mod transaction_failover;
mod transactions;
mod trio;
mod txn_requests;
mod unassigned_logs;
mod unread;
mod unregister_controller;
mod unsupported;
mod version_flags;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use found::recovered;
use quipu_base::caller::{Caller, Client};
use quipu_base::config::{BrokerConfig, Settings};
use quipu_protocol::ids::{
    BrokerId, ConnId, LaneId, LeaderEpoch, LoadId, LogId, LogRange, LookupId, Offset, WriteSequence,
};
use quipu_protocol::record::Batch;
use quipu_protocol::time::{Instant, Now, Timestamp};
use quipu_protocol::wire::by_id::newest_version;
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_protocol::wire::{self, Response};
use quipu_step::interface::{Effect, Input, Note, Request};
use quipu_step::peer::message::PeerMessage;
use quipu_storage::compaction::progress::CleanerOrder;
use quipu_storage::ops::{
    BothSlotsDamaged, Identity, LogFailure, Lookup, Recovered, RecoveredLog, StateFile, StoreOp,
    Stored,
};
use samples::{batch, idempotent, io_error};

use crate::broker::Broker;

/// A broker with a disk that completes operations when the test says so.
struct Rig {
    broker: Broker,
    now: Now,
    effects: Vec<Effect>,
    /// Operations that are sent and not completed yet.
    queued: Vec<(WriteSequence, StoreOp)>,
    /// The last operation that was completed.
    done: WriteSequence,
    disk: BTreeMap<LogId, Vec<Batch>>,
    /// The end of the metadata when each log was created, where the disk stores that.
    known: BTreeMap<LogId, (Offset, LeaderEpoch)>,
    /// The logs that were set aside.
    set_aside: Vec<LogId>,
    state_files: BTreeMap<StateFile, Bytes>,
    /// The stored election state.
    election: Option<Bytes>,
    /// The newest snapshot of the metadata.
    snapshot: Option<(Offset, LeaderEpoch, Bytes)>,
    /// The start offset of the metadata log.
    metadata_start: Offset,
    /// The start offsets of trimmed logs. `starts` has those that a checkpoint has stored.
    trimmed: BTreeMap<LogId, Offset>,
    starts: BTreeMap<LogId, Offset>,
    /// Complete operations as soon as they are sent.
    prompt: bool,
    /// Do not complete the broker's reads.
    hold_loads: bool,
    loads: Vec<(LoadId, LogRange)>,
    /// A log that the disk cannot read, and how often it was asked to.
    unreadable: Option<(LogId, usize)>,
    free_bytes: u64,
    next_seq: u64,
    replies: BTreeMap<Caller, Response>,
    closed: Vec<String>,
    stopped: bool,
    notes: Vec<Note>,
    /// The cluster id from the last `Effect::Cluster`.
    cluster: Option<String>,
    /// The addresses of the other brokers from the last `Effect::Peers`.
    addresses: BTreeMap<BrokerId, String>,
    /// Messages to other brokers that are not delivered yet.
    sent: Vec<(BrokerId, PeerMessage)>,
    /// Index lookups that are not answered yet.
    looks: Vec<(LookupId, Lookup)>,
    /// Orders to the cleaner.
    cleans: Vec<CleanerOrder>,
}

const CONN: ConnId = ConnId(1);

fn identity() -> Identity {
    Identity {
        format: 1,
        cluster_id: "AAAAAAAAAAAAAAAAAAAAAg".into(),
        node_id: 1,
        directory_id: [1; 16],
        metadata_directory_id: None,
    }
}

impl Rig {
    fn new(settings: &[(&str, &str)]) -> Rig {
        let mut rig = Rig::over(settings, Vec::new());
        rig.wake();
        assert!(rig.broker.status().ready);
        rig
    }

    fn over(settings: &[(&str, &str)], logs: Vec<RecoveredLog>) -> Rig {
        Rig::over_kept(settings, logs, (Ok(None), 42))
    }

    /// The same with the election state that the start finds, and the entropy of the run.
    fn over_kept(
        settings: &[(&str, &str)],
        logs: Vec<RecoveredLog>,
        kept: (Result<Option<Bytes>, BothSlotsDamaged>, u64),
    ) -> Rig {
        let id = settings.iter().find(|(name, _)| *name == "node.id").map_or("1", |(_, id)| id);
        Rig::in_directory(settings, logs, kept, [id.parse().unwrap(); 16], BTreeMap::new())
    }

    /// The same in a data directory with this id and these state files.
    fn in_directory(
        settings: &[(&str, &str)],
        logs: Vec<RecoveredLog>,
        (election, seed): (Result<Option<Bytes>, BothSlotsDamaged>, u64),
        directory_id: [u8; 16],
        state_files: BTreeMap<StateFile, Bytes>,
    ) -> Rig {
        let mut set = Settings::new();
        set.set("quipu.producer.ids.from.zero", "true").unwrap();
        settings.iter().for_each(|(name, value)| set.set(name, value).unwrap());
        let space = (1 << 40, 1 << 40);
        let mut identity = Identity { directory_id, ..identity() };
        if let Some((_, id)) = settings.iter().find(|(name, _)| *name == "node.id") {
            identity.node_id = id.parse().unwrap();
        }
        let found = Recovered {
            is_copy: false,
            set_aside: Default::default(),
            checkpointed_at: None,
            state_files: state_files.clone(),
            log_dirs: None,
            identity,
            run: 0,
            clean: true,
            lost_tail: false,
            crash: None,
            damaged_journal: None,
            lost_ends: BTreeMap::new(),
            unreadable: BTreeMap::new(),
            logs,
            election,
            marks: BTreeMap::new(),
            space,
        };
        Rig {
            broker: Broker::new(BrokerConfig::new(set), seed, found),
            now: Now { mono: Instant(1_000_000), wall: Timestamp(1_700_000_000_000) },
            effects: Vec::new(),
            queued: Vec::new(),
            done: WriteSequence(0),
            disk: BTreeMap::new(),
            known: BTreeMap::new(),
            set_aside: Vec::new(),
            state_files,
            election: None,
            snapshot: None,
            metadata_start: Offset(0),
            trimmed: BTreeMap::new(),
            starts: BTreeMap::new(),
            prompt: true,
            hold_loads: false,
            loads: Vec::new(),
            unreadable: None,
            free_bytes: 1 << 40,
            next_seq: 0,
            replies: BTreeMap::new(),
            closed: Vec::new(),
            stopped: false,
            notes: Vec::new(),
            cluster: None,
            addresses: BTreeMap::new(),
            sent: Vec::new(),
            looks: Vec::new(),
            cleans: Vec::new(),
        }
    }

    fn step(&mut self, input: Input) {
        let mut out = std::mem::take(&mut self.effects);
        self.broker.step(self.now, input, &mut out);
        for effect in out.drain(..) {
            self.effect(effect);
        }
        self.effects = out;
        if self.prompt && !self.queued.is_empty() {
            self.complete(&[]);
        }
    }

    fn effect(&mut self, effect: Effect) {
        match effect {
            Effect::Reply { to, response } => {
                assert!(self.replies.insert(to, response).is_none(), "{to:?} was answered twice");
            }
            Effect::Close { reason, .. } => self.closed.push(reason),
            Effect::StoreCopy { .. } | Effect::Placed { .. } => panic!("it has one log directory"),
            Effect::Store { mark, op, .. } => self.queued.push((mark, op)),
            Effect::Load { load, range } if self.hold_loads => self.loads.push((load, range)),
            Effect::Load { load, range } => self.load(load, range),
            Effect::Read { load, range } => self.read(load, range),
            Effect::BuildDeadLetters { load, order } => self.build_dead_letters(load, &order),
            Effect::Look { lookup, what, .. } => self.looks.push((lookup, what)),
            Effect::Remote { .. }
            | Effect::Sweep(_)
            | Effect::SaveEnds(_)
            | Effect::RemoteLook { .. } => {
                panic!("it has no remote storage")
            }
            Effect::Clean(order) => self.cleans.push(order),
            Effect::Send { to, message } => self.sent.push((to, message)),
            Effect::Cluster(id) => self.cluster = Some(id),
            Effect::Peers(addresses) => self.addresses = addresses,
            Effect::Rules(_)
            | Effect::Quotas(..)
            | Effect::ListenerStores(_)
            | Effect::AccessKeys(_)
            | Effect::LogLevels(_)
            | Effect::Identity { .. }
            | Effect::Voters(_)
            | Effect::OldestProtocol(_) => {}
            Effect::Stopped => {
                assert!(!self.stopped, "it says twice that it has stopped");
                self.stopped = true;
            }
            Effect::Note(note) => self.notes.push(note),
        }
    }

    /// Completes all operations. Those on the logs in `full` find the disk full.
    fn complete(&mut self, full: &[LogId]) {
        let round = std::mem::take(&mut self.queued);
        let Some((done, _)) = round.last() else { return };
        let done = *done;
        self.done = done;
        let mut failed: Vec<LogFailure> = Vec::new();
        for (_, op) in round {
            match op {
                StoreOp::Append { log, .. }
                | StoreOp::Snapshot { log, .. }
                | StoreOp::Restart { log, .. }
                | StoreOp::Truncate { log, .. }
                    if full.contains(&log) =>
                {
                    failed.push(LogFailure {
                        log,
                        full: true,
                        message: "No space left on device".into(),
                    });
                }
                StoreOp::Append { log, batches, .. } => {
                    self.disk.entry(log).or_default().extend(batches)
                }
                StoreOp::Truncate { log, to } => {
                    self.disk.entry(log).or_default().retain(|b| b.header().base_offset < to);
                }
                StoreOp::Restart { log, at, .. } => {
                    self.disk.insert(log, Vec::new());
                    if log == LogId::METADATA {
                        self.metadata_start = at;
                    }
                }
                StoreOp::Trim { log: LogId::METADATA, start } => self.metadata_start = start,
                StoreOp::Trim { log, start } => drop(self.trimmed.insert(log, start)),
                StoreOp::Checkpoint { .. } => self.starts = self.trimmed.clone(),
                StoreOp::Snapshot { at, epoch, bytes, .. } => {
                    self.snapshot = Some((at, epoch, bytes))
                }
                StoreOp::Remove { log } => drop(self.disk.remove(&log)),
                StoreOp::SetAside { log } => {
                    self.disk.remove(&log);
                    self.set_aside.push(log);
                }
                StoreOp::Remember(file, Some(bytes)) => drop(self.state_files.insert(file, bytes)),
                StoreOp::Remember(file, None) => drop(self.state_files.remove(&file)),
                StoreOp::Election { state } => self.election = Some(state),
                _ => {}
            }
        }
        let free_bytes = self.free_bytes;
        let total_bytes = 1 << 40;
        let replaced = Vec::new();
        self.step(Input::Stored {
            lane: LaneId(0),
            result: Ok(Stored {
                done,
                failed,
                kept: true,
                more: false,
                set_aside: None,
                lacks_placements: false,
                truncated: Vec::new(),
                replaced,
                free_bytes,
                total_bytes,
            }),
        });
    }

    /// Completes all operations, but reports a damaged log.
    fn fail(&mut self, log: LogId) {
        let done = self.queued.last().map_or(self.done, |(mark, _)| *mark);
        self.queued.clear();
        let failed =
            vec![LogFailure { log, full: false, message: "00.log is shorter than it was".into() }];
        let stored = Stored {
            done,
            failed,
            kept: true,
            more: false,
            set_aside: None,
            lacks_placements: false,
            truncated: Vec::new(),
            replaced: Vec::new(),
            free_bytes: 1 << 40,
            total_bytes: 1 << 40,
        };
        self.step(Input::Stored { lane: LaneId(0), result: Ok(stored) });
    }

    fn wake(&mut self) {
        self.step(Input::Wake);
    }

    /// Lets time pass, and wakes the broker whenever it asks for it.
    fn pass_ms(&mut self, ms: u64) {
        let until = Instant(self.now.mono.0 + ms * 1000);
        while let Some(at) = self.broker.next_wake().filter(|at| *at <= until) {
            self.now.wall.0 += (at.0.saturating_sub(self.now.mono.0) / 1000) as i64;
            self.now.mono = at.max(self.now.mono);
            self.wake();
        }
        self.now.wall.0 += (until.0.saturating_sub(self.now.mono.0) / 1000) as i64;
        self.now.mono = until;
    }

    fn send_as(
        &mut self,
        client_id: &str,
        request: Request,
        version_flags: VersionFlags,
    ) -> Caller {
        let from = Client {
            client_id: client_id.into(),
            host: "/127.0.0.1".into(),
            advertised: ("localhost".into(), 9092),
            ..Client::default()
        };
        self.send_from(from, request, version_flags)
    }

    fn send_from(&mut self, from: Client, request: Request, version_flags: VersionFlags) -> Caller {
        let to = Caller { conn: CONN, seq: self.next_seq };
        self.next_seq += 1;
        self.step(Input::Request { to, from: Arc::new(from), version_flags, request });
        to
    }

    /// Sends a request in the newest version that can carry it.
    fn send(&mut self, request: impl Into<wire::Request>) -> Caller {
        let request = request.into();
        let newest = newest_version(&request);
        self.send_in(newest, request)
    }

    /// Sends a request in this version.
    fn send_in(&mut self, version: i16, request: impl Into<wire::Request>) -> Caller {
        let request = request.into();
        let version_flags = VersionFlags::of(request.key(), version);
        self.send_as("test", Request::Api(request), version_flags)
    }

    fn answer(&mut self, to: Caller) -> Response {
        self.replies
            .remove(&to)
            .unwrap_or_else(|| panic!("{to:?} has no answer; closed: {:?}", self.closed))
    }

    fn ask(&mut self, request: impl Into<wire::Request>) -> Response {
        let to = self.send(request);
        self.answer(to)
    }

    fn ask_in(&mut self, version: i16, request: impl Into<wire::Request>) -> Response {
        let to = self.send_in(version, request);
        self.answer(to)
    }
}
