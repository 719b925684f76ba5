//! Counts the rare situations that each broker reaches, and the operations that a fault interrupts.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use quipu_base::caller::Caller;
use quipu_base::topic_names::GROUP_OFFSETS;
use quipu_protocol::ids::{LaneId, LogId, LookupId, Offset, WriteSequence};
use quipu_protocol::wire::messages::fetch::FetchResponse;
use quipu_protocol::wire::messages::produce::ProduceResponse;
use quipu_protocol::wire::{ApiKey, ErrorCode, Response};
use quipu_step::interface::{Effect, Input, Note, Request};
use quipu_storage::compaction::progress::CleanerOrder;
use quipu_storage::error::LogDirFailure;
use quipu_storage::ops::{Recovered, StoreOp, Stored, TIDIED_AT_ONCE};

use crate::coverage::{crossed, sometimes};
use crate::log_model::BrokerModel;
use crate::scene::Scene;

/// The number of steps between two checks for rebalancing groups.
const EVERY: u64 = 32;

/// The operations in progress on one broker.
#[derive(Default)]
struct UnderWay {
    ready: bool,
    requests: BTreeMap<Caller, ApiKey>,
    orders: VecDeque<(LaneId, WriteSequence, &'static str)>,
    replays: usize,
    lookups: BTreeSet<LookupId>,
    rebalances: bool,
    /// The number of partitions delayed by a throttle: as leader, and as follower.
    throttled: (usize, usize),
    /// The log end offsets found at startup, and below them the last offset acknowledged in each
    /// log since then.
    found: BTreeMap<LogId, i64>,
    answered: BTreeMap<LogId, i64>,
}

/// The operations in progress on all brokers.
pub struct BrokerCoverage {
    brokers: Vec<UnderWay>,
    steps: u64,
}

impl BrokerCoverage {
    /// Creates the counters for this many brokers.
    pub fn new(servers: usize) -> BrokerCoverage {
        BrokerCoverage { brokers: (0..servers).map(|_| UnderWay::default()).collect(), steps: 0 }
    }

    /// Counts a fault together with every operation that it interrupts.
    pub fn struck(&self, fault: &'static str) {
        let all: BTreeSet<&'static str> = self.brokers.iter().flat_map(UnderWay::names).collect();
        all.into_iter().for_each(|under_way| crossed(fault, under_way));
    }

    /// Counts the situations found when a process opens its log directory.
    pub fn started(&mut self, server: usize, before: &BrokerModel, found: &Recovered) {
        if found.clean {
            sometimes("start: after a clean stop");
        }
        for log in &found.logs {
            let model = before.logs.get(&log.log);
            let when = |is: bool, name| {
                if is {
                    sometimes(name)
                }
            };
            when(model.is_some_and(|g| g.end() > log.end.0), "start: a torn tail cut off");
            when(
                model.is_some_and(|g| g.committed < log.end.0),
                "start: records that nobody acknowledged",
            );
            when(log.damage.is_some(), "start: a log offline");
            when(!log.producers.is_empty(), "start: with producers");
            if let Some((at, ..)) = &log.snapshot {
                let alone = *at >= log.end;
                when(alone, "start: from a snapshot alone");
                when(!alone, "start: from a snapshot and records after it");
                when(*at > log.end, "start: from a snapshot beyond the log");
            }
        }
        let found = found.logs.iter().map(|l| (l.log, l.end.0)).collect();
        self.brokers[server] = UnderWay { found, ..UnderWay::default() };
    }

    /// Counts the operations that were interrupted when a process ended. An orderly stop counts
    /// nothing.
    pub fn ended(&mut self, server: usize, in_order: bool) {
        let was = std::mem::take(&mut self.brokers[server]);
        if in_order {
            return;
        }
        let ordered = |name| was.orders.iter().any(|(.., kind)| *kind == name);
        let crashed = [
            (!was.ready, "crash: before it was ready"),
            (ordered("append"), "crash: between append and sync"),
            (ordered("checkpoint"), "crash: during a checkpoint"),
            (was.rebalances, "crash: in a rebalance"),
            (was.ready && was.replays > 0, "crash: with a group's log being replayed"),
            (!was.lookups.is_empty(), "crash: with a lookup under way"),
            (ordered("snapshot"), "crash: with a snapshot under way"),
            (ordered("election state"), "crash: with an election state under way"),
            (ordered("replacement"), "crash: with a compacted segment on its way"),
            (ordered("placement"), "crash: with a placement under way"),
            (ordered("move"), "crash: with a move between disks under way"),
            (ordered("trim"), "crash: with a trim under way"),
            (!was.requests.is_empty(), "crash: with answers waiting"),
        ];
        crashed.into_iter().filter(|(is, _)| *is).for_each(|(_, name)| sometimes(name));
    }

    /// Records an input just before a broker takes it.
    pub fn asking(&mut self, server: usize, input: &Input) {
        let now = &mut self.brokers[server];
        match input {
            Input::Request { to, request, .. } => now.request(*to, request),
            Input::Stored { lane, result } => now.stored(*lane, result),
            Input::Loaded { .. } => now.replays = now.replays.saturating_sub(1),
            Input::Read { .. } | Input::DeadLettersBuilt { .. } => {}
            Input::Looked { lookup, .. } => drop(now.lookups.remove(lookup)),
            Input::Gone { conn } => {
                let open = now.requests.len();
                now.requests.retain(|to, _| to.conn != *conn);
                if now.requests.len() < open {
                    sometimes("gone: a connection with requests open");
                }
            }
            Input::Stop if !now.ready => sometimes("stop: before it was ready"),
            Input::Stop if now.names().contains("append") => {
                sometimes("stop: with appends under way")
            }
            Input::Cleaned { result: Err(_) } => sometimes("compaction: given up"),
            Input::Damaged { .. } => sometimes("damage: met by a fetch"),
            Input::Cleaned { .. }
            | Input::RemoteDone { .. }
            | Input::Swept(_)
            | Input::EndsSaved(_)
            | Input::Downloaded { .. }
            | Input::Unreadable { .. }
            | Input::Wake
            | Input::Stop
            | Input::Greeted { .. }
            | Input::Peer { .. }
            | Input::Absent { .. }
            | Input::TooOld { .. }
            | Input::Unlinked { .. }
            | Input::Arriving { .. } => {}
        }
    }

    /// Records the effects of a broker's step.
    pub fn stepped(&mut self, scene: &Scene<'_>, model: &BrokerModel, effects: &[Effect]) {
        let now = &mut self.brokers[scene.server];
        effects.iter().for_each(|effect| now.effect(scene, model, effect));
        let cut = |e: &Effect| matches!(e, Effect::Store { op: StoreOp::Truncate { .. }, .. });
        if effects.iter().any(cut) && effects.iter().any(|e| matches!(e, Effect::Reply { .. })) {
            sometimes("log: cut back with waiters");
        }
        let (at_leaders, followed) = scene.broker.throttled();
        if at_leaders > std::mem::replace(&mut now.throttled.0, at_leaders) {
            sometimes("throttle: records wait at a leader");
        }
        if followed > std::mem::replace(&mut now.throttled.1, followed) {
            sometimes("throttle: a follower waits before it asks");
        }
        self.steps += 1;
        if self.steps.is_multiple_of(EVERY) {
            now.rebalances = scene.broker.groups().iter().any(|g| g.state.ends_with("Rebalance"));
        }
    }
}

impl UnderWay {
    fn names(&self) -> BTreeSet<&'static str> {
        let mut all: BTreeSet<&'static str> = self.orders.iter().map(|(.., kind)| *kind).collect();
        all.extend(self.requests.values().map(|key| key.name()));
        let others = [
            (!self.ready, "start"),
            (self.replays > 0, "replay"),
            (!self.lookups.is_empty(), "lookup"),
            (self.rebalances, "rebalance"),
        ];
        all.extend(others.into_iter().filter(|(is, _)| *is).map(|(_, name)| name));
        if all.is_empty() {
            all.insert("nothing");
        }
        all
    }

    fn request(&mut self, to: Caller, request: &Request) {
        let key = match request {
            Request::Produce(produce) if produce.acks == 0 => return,
            other => other.key(),
        };
        self.requests.insert(to, key);
        match key {
            _ if !self.ready => sometimes("request: before it was ready"),
            ApiKey::Heartbeat if self.replays > 0 => {
                sometimes("request: heartbeat during a replay")
            }
            ApiKey::JoinGroup if self.replays > 0 => sometimes("request: join during a replay"),
            _ => {}
        }
    }

    fn stored(&mut self, lane: LaneId, result: &Result<Stored, LogDirFailure>) {
        let Ok(stored) = result else { return sometimes("disk: a round failed") };
        self.orders.retain(|(of, mark, _)| *of != lane || *mark > stored.done);
        if !stored.kept {
            sometimes("disk: a checkpoint without room");
        }
        for failure in &stored.failed {
            sometimes(if failure.full {
                "disk: a log out of room"
            } else {
                "disk: a log found damaged at work"
            });
        }
    }

    fn effect(&mut self, scene: &Scene<'_>, model: &BrokerModel, effect: &Effect) {
        match effect {
            Effect::Reply { to, response } => {
                self.requests.remove(to);
                self.answer(scene, response);
            }
            Effect::Store { lane, mark, op } => {
                let kind = self.order(scene, model, op);
                self.orders.push_back((*lane, *mark, kind));
            }
            Effect::StoreCopy { lane, mark, op } => {
                if matches!(op, StoreOp::Vacate { .. }) {
                    sometimes("disks: a log has left a directory");
                }
                self.orders.push_back((*lane, *mark, "move"));
            }
            Effect::Load { .. } => self.replays += 1,
            Effect::Read { .. } | Effect::BuildDeadLetters { .. } => {}
            Effect::Look { lookup, .. } | Effect::RemoteLook { lookup, .. } => {
                self.lookups.extend([*lookup])
            }
            Effect::Note(Note::Ready) => self.ready = true,
            Effect::Identity { .. } => {
                sometimes("broker: greets as another run, or with another directory")
            }
            Effect::Clean(CleanerOrder::Begin(_)) => sometimes("compaction: begun"),
            Effect::Clean(CleanerOrder::Continue)
            | Effect::Remote { .. }
            | Effect::Sweep(_)
            | Effect::SaveEnds(_)
            | Effect::Note(_)
            | Effect::Placed { .. }
            | Effect::Close { .. }
            | Effect::Rules(_)
            | Effect::Quotas(..)
            | Effect::ListenerStores(_)
            | Effect::AccessKeys(_)
            | Effect::LogLevels(_)
            | Effect::Send { .. }
            | Effect::Cluster(_)
            | Effect::Peers(_)
            | Effect::Voters(_)
            | Effect::OldestProtocol(_)
            | Effect::Stopped => {}
        }
    }

    fn order(&mut self, scene: &Scene<'_>, model: &BrokerModel, op: &StoreOp) -> &'static str {
        match op {
            StoreOp::Append { roll, .. } => {
                self.appended(*roll);
                "append"
            }
            StoreOp::Truncate { log, to } => {
                truncated(scene, *log, *to);
                "truncation"
            }
            StoreOp::Restart { .. } => noted("log: begun anew", "restart"),
            StoreOp::Directory { .. } => {
                noted("directory: an older copy gets another id", "directory id")
            }
            StoreOp::KeepTail { .. } | StoreOp::KeepOutdatedTail { .. } => {
                noted("log: a diverged tail is kept", "diverged tail")
            }
            StoreOp::ListKept | StoreOp::ExpireTail { .. } => "kept records",
            StoreOp::Remember(..) => "state file",
            StoreOp::ForgetCrash => "crash file",
            StoreOp::Trim { log, start } => {
                trimmed(scene, *log, *start);
                "trim"
            }
            StoreOp::Remove { log } => {
                removed(scene, model, *log);
                "removal"
            }
            StoreOp::Replace { .. } => noted("compaction: segments replaced", "replacement"),
            StoreOp::Compacted { .. } => {
                noted("compaction: a log compacted", "end of a compaction")
            }
            StoreOp::BeginCopy { .. } => noted("log: outdated, and copied anew", "begin of a copy"),
            StoreOp::FinishCopy { .. } => noted("log: replaced by its copy", "end of a copy"),
            StoreOp::AbandonCopy { .. } => "end of a copy",
            StoreOp::Snapshot { .. } => noted("snapshot: of the metadata", "snapshot"),
            StoreOp::SetAside { log } => {
                removed(scene, model, *log);
                noted("log: set aside", "set aside")
            }
            StoreOp::Vacate { .. } => "end of a move",
            StoreOp::Place(_) => "placement",
            StoreOp::Checkpoint { .. } => "checkpoint",
            StoreOp::Tidy { logs } => tidied(logs),
            StoreOp::Election { .. } => "election state",
            StoreOp::Create { .. } | StoreOp::Producers { .. } | StoreOp::HighWatermarks { .. } => {
                "other order"
            }
        }
    }

    fn appended(&self, roll: bool) {
        if roll {
            sometimes("log: a segment begun");
        }
        if roll && !self.lookups.is_empty() {
            sometimes("log: a segment begun during a lookup");
        }
    }

    fn answer(&mut self, scene: &Scene<'_>, response: &Response) {
        match response {
            Response::Produce(r) => self.produced(scene, r),
            Response::Fetch(r) => {
                of_session(r);
                let codes = r.responses.iter().flat_map(|t| &t.partitions).map(|p| p.error_code);
                if codes.into_iter().any(|code| code == ErrorCode::OFFSET_OUT_OF_RANGE) {
                    sometimes("answer: fetch out of range");
                }
                sends_elsewhere(r);
            }
            Response::JoinGroup(r) => match r.error_code {
                ErrorCode::NONE => {}
                ErrorCode::FENCED_INSTANCE_ID => sometimes("answer: a fenced static member"),
                _ => sometimes("answer: a join refused"),
            },
            Response::SyncGroup(r) if r.error_code == ErrorCode::REBALANCE_IN_PROGRESS => {
                sometimes("answer: a sync during the next rebalance");
            }
            Response::OffsetCommit(r) => {
                match r.topics.first().and_then(|t| t.partitions.first()).map(|p| p.error_code) {
                    Some(ErrorCode::ILLEGAL_GENERATION) => {
                        sometimes("answer: commit of an old generation")
                    }
                    Some(ErrorCode::UNKNOWN_MEMBER_ID) => {
                        sometimes("answer: commit of an unknown member")
                    }
                    Some(ErrorCode::REBALANCE_IN_PROGRESS) => {
                        sometimes("answer: commit while a rebalance completes");
                    }
                    Some(ErrorCode::NOT_COORDINATOR | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS) => {
                        sometimes("answer: commit without a coordinator");
                    }
                    _ => {}
                }
            }
            _ => {}
        }
    }

    fn produced(&mut self, scene: &Scene<'_>, answer: &ProduceResponse) {
        for topic in &answer.responses {
            let named = scene.broker.image().topic(&topic.name);
            for part in &topic.partition_responses {
                match (part.error_code, named) {
                    (ErrorCode::NONE, Some(named)) => {
                        self.acknowledged(
                            LogId { topic: named.id, partition: part.index },
                            part.base_offset,
                        );
                    }
                    (ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER, _) => {
                        sometimes("answer: a gap in a producer's sequences");
                    }
                    (ErrorCode::INVALID_PRODUCER_EPOCH, _) => {
                        sometimes("answer: a fenced producer epoch")
                    }
                    (ErrorCode::REQUEST_TIMED_OUT, _) => {
                        sometimes("answer: a produce after its time-out")
                    }
                    (ErrorCode::KAFKA_STORAGE_ERROR, _) => sometimes("answer: storage error"),
                    _ => {}
                }
            }
        }
    }

    /// Recognises a duplicate by its offset: the offsets of a log are acknowledged in order the
    /// first time.
    fn acknowledged(&mut self, log: LogId, base: i64) {
        if base < self.found.get(&log).copied().unwrap_or(0) {
            sometimes("answer: a duplicate of an earlier life");
        } else if base <= self.answered.get(&log).copied().unwrap_or(-1) {
            sometimes("answer: a duplicate");
        }
        self.answered.entry(log).and_modify(|last| *last = base.max(*last)).or_insert(base);
    }
}

/// Returns whether the log is truncated to the start of a segment that contains records.
fn cuts_whole_segment(scene: &Scene<'_>, log: LogId, to: Offset) -> bool {
    let dir = format!("-{}-{}", log.partition, log.topic);
    scene.disk.length_in(&dir, &format!("{:020}.log", to.0)).is_some_and(|len| len > 0)
}

fn removed(scene: &Scene<'_>, model: &BrokerModel, log: LogId) {
    if model.logs.get(&log).is_some_and(|g| g.end() > g.start) {
        sometimes("log: removed with records in it");
    }
    if scene.broker.log(log).is_some() {
        sometimes("damage: a log copied anew");
    }
}

fn cut_back(scene: &Scene<'_>, log: LogId) -> &'static str {
    match scene.broker.image().topic_by_id(log.topic) {
        _ if log == LogId::METADATA => "log: the metadata's cut back",
        Some(topic) if topic.name == GROUP_OFFSETS => "log: the group's cut back",
        _ => "log: cut back",
    }
}

fn noted(probe: &'static str, order: &'static str) -> &'static str {
    sometimes(probe);
    order
}

fn tidied(logs: &[LogId]) -> &'static str {
    if logs.len() == TIDIED_AT_ONCE {
        sometimes("disk: a checkpoint in several steps");
    }
    "tidying"
}

fn of_session(response: &FetchResponse) {
    match response.error_code {
        ErrorCode::FETCH_SESSION_ID_NOT_FOUND | ErrorCode::INVALID_FETCH_SESSION_EPOCH => {
            sometimes("answer: a fetch session is not known");
        }
        _ if response.session_id > 0 => sometimes("answer: a fetch goes on with a session"),
        _ => {}
    }
}

/// Counts a fetch response that sends a consumer to a follower.
fn sends_elsewhere(response: &FetchResponse) {
    let mut all = response.responses.iter().flat_map(|topic| &topic.partitions);
    if all.any(|partition| partition.preferred_read_replica >= 0) {
        sometimes("answer: read from a follower");
    }
}

fn trimmed(scene: &Scene<'_>, log: LogId, start: Offset) {
    if scene.broker.log(log).is_some_and(|l| l.end() == start) {
        sometimes("log: trimmed to its end");
    }
}

fn truncated(scene: &Scene<'_>, log: LogId, to: Offset) {
    sometimes(cut_back(scene, log));
    if cuts_whole_segment(scene, log, to) {
        sometimes("log: cut back to the beginning of a segment with records in it");
    }
}
