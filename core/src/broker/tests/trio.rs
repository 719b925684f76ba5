//! A simulated cluster, usually of three brokers. All messages between them are encoded as frames.

use std::collections::BTreeSet;
use std::sync::Arc;

use quipu_base::caller::ReplyTo;
use quipu_base::health::problem::Problem;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::ids::{BrokerId, LogId};
use quipu_protocol::time::Instant;
use quipu_protocol::wire::messages::create_topics::{
    CreatableReplicaAssignment, CreatableTopic, CreateTopicsRequest,
};
use quipu_protocol::wire::messages::metadata::MetadataResponse;
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_step::interface::Input;
use quipu_step::peer::frame;
use quipu_step::peer::message::PeerMessage;
use quipu_step::request_context::RequestContext;
use quipu_step::step_context::StepContext;
use quipu_storage::ops::RecoveredLog;

use super::{Rig, recovered};
use crate::broker::own_status;
use crate::broker::router::Router;

/// Runs with lower numbers are the first ones of their brokers.
const FIRST_RESTART: u64 = 1_000;

/// A few brokers and the network between them. All messages are encoded as frames.
pub(super) struct Trio {
    pub(super) rigs: Vec<Rig>,
    /// The number of brokers that vote: the first ones.
    voters: usize,
    /// Pairs of brokers of which the second has sent a message to the first since that started. The
    /// first can answer, even if it knows no address.
    greeted: BTreeSet<(usize, usize)>,
    pub(super) down: BTreeSet<usize>,
    /// Brokers that run, but whose messages are not delivered in either direction.
    pub(super) cut_off: BTreeSet<usize>,
    /// A sender and a receiver between which no message about the metadata log is delivered.
    pub(super) uninformed: Option<(usize, usize)>,
    /// A sender and a receiver between which no message is delivered.
    pub(super) unheard: Option<(usize, usize)>,
    /// Lose Kafka requests that brokers send each other.
    pub(super) loses_requests: bool,
    /// Those that were lost.
    pub(super) lost_requests: Vec<PeerMessage>,
    pub(super) now: Instant,
    runs: u64,
    settings: Vec<(&'static str, &'static str)>,
}

/// Returns the address at which the others reach a broker.
pub(super) fn address(id: usize) -> String {
    format!("host-{id}:9192")
}

fn start(
    at: usize,
    (voters, more): (usize, &[(&'static str, &'static str)]),
    before: Option<Rig>,
    run: u64,
) -> Rig {
    let id = (at + 1).to_string();
    let own = address(at + 1);
    let all: Vec<String> = (1..=voters).map(|id| format!("{id}@{}", address(id))).collect();
    // An empty disk gets a new directory id.
    let new = if run < FIRST_RESTART { [at as u8 + 1; 16] } else { u128::from(run).to_le_bytes() };
    let directory = before
        .as_ref()
        .map_or(new, |rig| rig.broker.router.membership.lifecycle().identity().directory_id);
    let starts = before.as_ref().map_or_else(Default::default, |rig| rig.starts.clone());
    let files = before.as_ref().map_or_else(Default::default, |rig| rig.state_files.clone());
    let (disk, election, snapshot, metadata_start) = before.map_or_else(Default::default, |rig| {
        (rig.disk, rig.election, rig.snapshot, rig.metadata_start)
    });
    let mut logs: Vec<RecoveredLog> = disk.iter().map(|(log, all)| recovered(*log, all)).collect();
    for log in &mut logs {
        log.start = log.start.max(starts.get(&log.log).copied().unwrap_or_default());
    }
    for log in logs.iter_mut().filter(|log| log.log == LogId::METADATA) {
        let left =
            disk[&LogId::METADATA].iter().filter(|b| b.header().base_offset >= metadata_start);
        *log = recovered(LogId::METADATA, &left.cloned().collect::<Vec<_>>());
        (log.start, log.end) = (metadata_start, log.end.max(metadata_start));
        log.segments[0].base = metadata_start;
        log.snapshot = snapshot.clone();
    }
    let all = all.join(",");
    let more: Vec<(&str, String)> =
        more.iter().map(|(name, value)| (*name, value.replace("{id}", &id))).collect();
    let mut settings =
        vec![("node.id", id.as_str()), ("quipu.voters", &all), ("quipu.peer.listen", &own)];
    settings.extend(more.iter().map(|(name, value)| (*name, value.as_str())));
    let mut rig = Rig::in_directory(&settings, logs, (Ok(election.clone()), run), directory, files);
    rig.addresses = (1..=voters).map(|id| (BrokerId(id as i32), address(id))).collect();
    (rig.disk, rig.election) = (disk, election);
    (rig.trimmed, rig.starts) = (starts.clone(), starts);
    (rig.snapshot, rig.metadata_start) = (snapshot, metadata_start);
    rig
}

/// Encodes and decodes a message, as the network does.
fn over_the_wire(message: PeerMessage) -> PeerMessage {
    let whole = frame::encode(message).expect("it has a frame").concat();
    frame::decode(bytes::Bytes::from(whole).slice(frame::PREFIX_BYTES..)).expect("it reads back")
}

impl Trio {
    pub(super) fn new() -> Trio {
        Trio::with(&[])
    }

    /// Three brokers with the same settings. `{id}` in a value stands for the id of each broker.
    pub(super) fn with(settings: &[(&'static str, &'static str)]) -> Trio {
        let mut trio = Trio { settings: settings.to_vec(), ..Trio::of(3) };
        (0..3).for_each(|at| trio.add(at));
        trio.run(8_000);
        trio
    }

    /// A cluster without brokers yet. The first `voters` brokers that join it vote.
    pub(super) fn of(voters: usize) -> Trio {
        Trio {
            settings: Vec::new(),
            rigs: Vec::new(),
            voters,
            greeted: BTreeSet::new(),
            down: BTreeSet::new(),
            cut_off: BTreeSet::new(),
            uninformed: None,
            unheard: None,
            loses_requests: false,
            lost_requests: Vec::new(),
            now: Instant(1_000_000),
            runs: 0,
        }
    }

    /// Replaces the settings of the brokers that start from now on.
    pub(super) fn start_with(&mut self, settings: &[(&'static str, &'static str)]) {
        self.settings = settings.to_vec();
    }

    /// Returns the problems and notes that a broker reports.
    pub(super) fn problems(&self, at: usize) -> Vec<Problem> {
        own_status::status(&self.rigs[at].broker.router, self.rigs[at].now).problems
    }

    /// Adds the next broker, with an empty disk.
    pub(super) fn add(&mut self, at: usize) {
        assert_eq!(at, self.rigs.len(), "one after the other");
        self.rigs.push(start(at, (self.voters, &self.settings), None, 42 + at as u64));
        self.rigs[at].now.mono = self.now;
        self.rigs[at].wake();
    }

    /// Creates a topic with one partition on these brokers.
    pub(super) fn create_on(&mut self, name: &str, brokers: &[i32]) {
        let assignments =
            vec![CreatableReplicaAssignment { partition_index: 0, broker_ids: brokers.to_vec() }];
        let topic = CreatableTopic {
            name: name.into(),
            num_partitions: -1,
            replication_factor: -1,
            assignments,
            configs: Vec::new(),
        };
        self.rigs[0].send(CreateTopicsRequest { topics: vec![topic], ..Default::default() });
        self.run(1_000);
    }

    /// Lets time pass, in milliseconds.
    pub(super) fn run(&mut self, ms: i64) {
        let until = self.now.after_ms(ms);
        for _ in 0..100_000 {
            if self.deliver() {
                continue;
            }
            let due = |at: &usize| self.rigs[*at].broker.next_wake();
            let next = self.up().iter().filter_map(due).min().filter(|at| *at <= until);
            let Some(next) = next else {
                self.now = until;
                return;
            };
            self.now = self.now.max(next);
            for at in self.up() {
                self.rigs[at].now.mono = self.now;
                if self.rigs[at].broker.next_wake().is_some_and(|due| due <= self.now) {
                    self.rigs[at].wake();
                }
            }
        }
        panic!("it goes in circles");
    }

    /// Delivers the pending messages. Returns whether there were any.
    fn deliver(&mut self) -> bool {
        let mut any = false;
        for at in 0..self.rigs.len() {
            for (to, message) in std::mem::take(&mut self.rigs[at].sent) {
                any = true;
                let silent = |id: &usize| self.down.contains(id) || self.cut_off.contains(id);
                let knows = self.rigs[at].addresses.get(&to) == Some(&address(to.0 as usize));
                let to = to.0 as usize - 1;
                let is_lost_request = self.loses_requests
                    && matches!(
                        message,
                        PeerMessage::Request { .. } | PeerMessage::DetailedRequest { .. }
                    );
                let is_lost = self.unheard == Some((at, to))
                    || self.uninformed == Some((at, to))
                        && matches!(message, PeerMessage::Quorum(_))
                    || is_lost_request;
                if is_lost_request {
                    self.lost_requests.push(message.clone());
                }
                let reaches = knows || self.greeted.contains(&(at, to));
                if reaches && to < self.rigs.len() && !silent(&to) && !silent(&at) && !is_lost {
                    self.greeted.insert((to, at));
                    let from = BrokerId(at as i32 + 1);
                    self.rigs[to].now.mono = self.now;
                    self.rigs[to].step(Input::Peer { from, message: over_the_wire(message) });
                }
            }
        }
        any
    }

    pub(super) fn up(&self) -> Vec<usize> {
        (0..self.rigs.len()).filter(|at| !self.down.contains(at)).collect()
    }

    pub(super) fn leader(&self) -> usize {
        let leads = |at: &usize| {
            self.rigs[*at].broker.router.membership.quorum().is_some_and(|q| q.is_leader())
        };
        let leaders: Vec<usize> = self.up().into_iter().filter(leads).collect();
        assert_eq!(leaders.len(), 1, "one of them leads");
        leaders[0]
    }

    pub(super) fn others(&self) -> Vec<usize> {
        let leader = self.leader();
        (0..self.rigs.len()).filter(|at| *at != leader).collect()
    }

    /// Lets the leader decide that all producer ids below this one are given out.
    pub(super) fn decide(&mut self, next: i64) {
        self.decide_records(vec![MetadataRecord::ProducerIdsAllocated { next }]);
    }

    /// Lets the leader decide any records.
    pub(super) fn decide_records(&mut self, records: Vec<MetadataRecord>) {
        self.act(self.leader(), |router, step| {
            let context = RequestContext {
                step,
                to: ReplyTo::Internal(0),
                client: &Arc::default(),
                version_flags: VersionFlags::default(),
            };
            router.controller.decide_and_answer(
                context,
                &mut router.metadata,
                records,
                MetadataResponse::default().into(),
            );
        });
    }

    /// Lets a broker store a snapshot of its metadata.
    pub(super) fn keep_snapshot(&mut self, at: usize) {
        self.act(at, |router, step| {
            router.membership.store_snapshot(&router.metadata, &mut router.replicas, step)
        });
    }

    pub(super) fn act(&mut self, at: usize, act: impl FnOnce(&mut Router, &mut StepContext)) {
        let rig = &mut self.rigs[at];
        let mut out = Vec::new();
        let router = &mut rig.broker.router;
        let step = &mut StepContext::new(rig.now, &mut rig.broker.outbox, &mut out);
        act(router, step);
        router.settle(step);
        out.into_iter().for_each(|effect| rig.effect(effect));
        if rig.prompt {
            rig.complete(&[]);
        }
    }

    pub(super) fn known(&self) -> Vec<i64> {
        self.rigs.iter().map(|rig| rig.broker.router.metadata.image().next_producer_id()).collect()
    }

    pub(super) fn crash(&mut self, at: usize) {
        self.down.insert(at);
        self.rigs[at].sent.clear();
    }

    pub(super) fn restart(&mut self, at: usize) {
        let before = std::mem::replace(&mut self.rigs[at], start(at, (self.voters, &[]), None, 0));
        self.restart_over(at, Some(before));
    }

    /// Starts a broker on the data of an earlier run, or on an empty disk.
    pub(super) fn restart_over(&mut self, at: usize, before: Option<Rig>) {
        self.down.remove(&at);
        self.runs += 1;
        let run = FIRST_RESTART * self.runs + at as u64;
        self.greeted.retain(|(to, _)| *to != at);
        self.rigs[at] = start(at, (self.voters, &self.settings), before, run);
        self.rigs[at].now.mono = self.now;
        self.rigs[at].wake();
    }
}
