//! Three real [`Quorum`]s as a value that can be copied and compared, for [`super::exhaustive`].
//!
//! Writes are durable at once, and only a crash loses one. Clocks stand still, except that a timeout lets
//! all timers of one node expire.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::rc::Rc;
use std::time::Duration;

use quipu_log::log::tail::TailSpace;
use quipu_log::log::{AppendContext, Log};
use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId, Offset};
use quipu_protocol::record::{Batch, BatchBuilder};
use quipu_protocol::time::{Instant, Timestamp};

use crate::quorum::messages::{Body, Message, QuorumAnswer};
use crate::quorum::role::QuorumRole;
use crate::quorum::tests::node::ROLL_PARAMS;
use crate::quorum::{Config, ElectionState, Output, Quorum, QuorumTimeouts, Voter, Voters};

pub(super) const NODES: [usize; 3] = [0, 1, 2];
const DIRECTORY: [u8; 16] = [1; 16];
const TIMEOUT: Duration = Duration::from_secs(1);
/// A wait that does not end within a search.
pub(super) const LONG: Duration = Duration::from_secs(3_600);

/// A record of the metadata log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Record {
    pub(super) epoch: LeaderEpoch,
    /// The voter that it removes.
    pub(super) removes: Option<usize>,
}

/// The real logs with their batches, by the epochs of their records and their high watermarks.
#[derive(Default)]
pub(super) struct Logs(RefCell<BTreeMap<LogKey, Rc<RealLog>>>);

type LogKey = (Vec<LeaderEpoch>, usize);
type RealLog = (Log, Vec<Batch>);

impl Logs {
    fn of(&self, node: &Node) -> Rc<RealLog> {
        let key = (node.records.iter().map(|record| record.epoch).collect(), node.high);

        Rc::clone(self.0.borrow_mut().entry(key).or_insert_with_key(|(epochs, high)| {
            let mut log = Log::empty(LogId::METADATA);
            let mut space = TailSpace::new(1 << 20);
            let append = |epoch: &LeaderEpoch| {
                let mut batch = BatchBuilder::plain(Timestamp(0), &[(None, None)]);
                let context = AppendContext { epoch: *epoch, shape: ROLL_PARAMS, at: Timestamp(0) };
                log.append(&mut batch, &context, &mut space);
                batch
            };

            let batches = epochs.iter().map(append).collect();
            log.flushed_to(log.end());
            log.raise_high(Offset(*high as i64));
            Rc::new((log, batches))
        }))
    }
}

#[derive(Clone)]
pub(super) struct Node {
    pub(super) quorum: Quorum,
    pub(super) records: Vec<Record>,
    pub(super) high: usize,
    now: Instant,
}

impl Node {
    fn start(id: usize, seed: u64, records: Vec<Record>, election: ElectionState) -> Node {
        let config = Config {
            me: Voter { id: broker(id), directory: DIRECTORY },
            times: QuorumTimeouts { election: TIMEOUT, fetch: TIMEOUT, request: TIMEOUT },
            seed,
            listed: NODES.map(broker).into(),
            leads_after: Duration::ZERO,
        };
        let now = Instant(0);

        Node { quorum: Quorum::new(config, voters(&records), election, now), records, high: 0, now }
    }

    pub(super) fn log_end(&self) -> OffsetAndEpoch {
        let epoch = self.records.last().map_or(LeaderEpoch(-1), |record| record.epoch);
        OffsetAndEpoch { epoch, end: Offset(self.records.len() as i64) }
    }

    /// Returns the offset of the record that takes this node's vote.
    fn removal(&self, id: usize) -> Option<usize> {
        self.records.iter().position(|record| record.removes == Some(id))
    }
}

/// A message on its way, with the records that its batches stand for.
#[derive(Clone)]
pub(super) struct Packet {
    from: usize,
    to: usize,
    message: Message,
    records: Vec<Record>,
}

#[derive(Clone)]
pub(super) struct Model {
    pub(super) nodes: [Rc<Node>; 3],
    pub(super) network: VecDeque<Rc<Packet>>,
    /// The node whose messages are all lost.
    pub(super) cut_off: Option<usize>,
    /// The committed records, each with the epoch in which it was first committed.
    committed: Vec<(Record, LeaderEpoch)>,
    leaders: BTreeMap<LeaderEpoch, usize>,
}

/// The guarantee that is broken.
pub(super) type Checked = Result<(), String>;

impl Model {
    pub(super) fn new() -> Model {
        Model {
            nodes: NODES
                .map(|id| Rc::new(Node::start(id, 0, Vec::new(), ElectionState::default()))),
            network: VecDeque::new(),
            cut_off: None,
            committed: Vec::new(),
            leaders: BTreeMap::new(),
        }
    }

    /// Delivers the message at a place in the network.
    pub(super) fn deliver(&mut self, logs: &Logs, place: usize) -> Checked {
        let packet = self.network.remove(place).expect("a message is there");

        self.drive(logs, packet.to, &packet.records, |quorum, now, log, out| {
            quorum.receive(now, broker(packet.from), packet.message.clone(), log, out)
        })
    }

    /// Lets a leader step down, and any other node stand for election.
    pub(super) fn time_out(&mut self, logs: &Logs, id: usize) -> Checked {
        let ticks =
            if matches!(self.nodes[id].quorum.role, QuorumRole::Following(_)) { 2 } else { 1 };

        (0..ticks).try_for_each(|_| {
            let node = Rc::make_mut(&mut self.nodes[id]);
            node.now = node.now + 10 * TIMEOUT;
            self.drive(logs, id, &[], Quorum::tick)
        })
    }

    pub(super) fn append(&mut self, logs: &Logs, id: usize, removes: Option<usize>) -> Checked {
        let node = Rc::make_mut(&mut self.nodes[id]);
        node.records.push(Record { epoch: node.quorum.epoch(), removes });

        self.drive(logs, id, &[], |_, _, _, _| {})
    }

    /// Starts a node again without its last `lost` records. `distrust` tells it what its recovery has found.
    pub(super) fn restart(
        &mut self,
        logs: &Logs,
        id: usize,
        lost: usize,
        distrust: impl Fn(&mut Quorum),
    ) -> Checked {
        let before = &self.nodes[id];
        let records = before.records[..before.records.len() - lost].to_vec();

        let mut node = Node::start(id, 1 << 32, records, before.quorum.election);
        distrust(&mut node.quorum);
        self.nodes[id] = Rc::new(node);
        self.drive(logs, id, &[], |_, _, _, _| {})
    }

    /// Starts a node again as it was in an `earlier` state. `distrust` tells it that it is a copy.
    pub(super) fn restore(
        &mut self,
        logs: &Logs,
        id: usize,
        earlier: &Node,
        distrust: impl Fn(&mut Quorum),
    ) -> Checked {
        self.nodes[id] = Rc::new(earlier.clone());
        self.restart(logs, id, 0, distrust)
    }

    /// Tells a node something, and carries out its outputs as a broker does.
    fn drive(
        &mut self,
        logs: &Logs,
        id: usize,
        fetched: &[Record],
        tell: impl FnOnce(&mut Quorum, Instant, &Log, &mut Vec<Output>),
    ) -> Checked {
        let mut out = Vec::new();
        let node = Rc::make_mut(&mut self.nodes[id]);
        let log = logs.of(node);
        tell(&mut node.quorum, node.now, &log.0, &mut out);

        loop {
            let mut written = None;
            for output in std::mem::take(&mut out) {
                match output {
                    Output::Keep(write, _) => written = Some(write),
                    other => self.carry_out(logs, id, fetched, other)?,
                }
            }

            let node = Rc::make_mut(&mut self.nodes[id]);
            let log = logs.of(node);
            let removal = node.removal(id);
            node.quorum.set_voters(voters(&node.records));
            node.quorum.set_leaving(removal.is_some_and(|at| at >= node.high));

            if removal.is_some_and(|at| at < node.high) {
                node.quorum.resign(node.now, &mut out);
            }
            node.quorum.settle(node.now, &log.0, &mut out);
            if let Some(write) = written {
                node.quorum.kept(node.now, write, &log.0, &mut out);
            }
            if out.is_empty() {
                return Ok(());
            }
        }
    }

    fn carry_out(&mut self, logs: &Logs, id: usize, fetched: &[Record], output: Output) -> Checked {
        let node = Rc::make_mut(&mut self.nodes[id]);

        match output {
            Output::Send(to, message) => {
                self.send(Packet { from: id, to: to.0 as usize, message, records: Vec::new() })
            }
            Output::Serve(serving) => {
                let from = serving.from.0 as usize;
                let body = Body::Answer(QuorumAnswer::Records {
                    batches: logs.of(node).1[from..].to_vec(),
                    high: serving.high,
                });
                let message =
                    Message { correlation: serving.correlation, epoch: serving.epoch, body };
                let records = node.records[from..].to_vec();
                self.send(Packet { from: id, to: serving.to.0 as usize, message, records });
            }
            Output::Take(_) => node.records.extend(fetched),
            Output::Cut(to) => node.records.truncate(to.0 as usize),
            Output::Commit(high) => return self.commit(id, high.0 as usize),
            Output::Lead { epoch, .. } => return self.lead(id, epoch),
            Output::Leader(..) => {}
            other => return Err(format!("node {id} has the output {other:?}")),
        }
        Ok(())
    }

    fn send(&mut self, packet: Packet) {
        if self.cut_off != Some(packet.from) && self.cut_off != Some(packet.to) {
            self.network.push_back(Rc::new(packet));
        }
    }

    fn lead(&mut self, id: usize, epoch: LeaderEpoch) -> Checked {
        let records = &mut Rc::make_mut(&mut self.nodes[id]).records;
        if let Some(other) = self.leaders.insert(epoch, id) {
            return Err(format!("{other} and {id} lead epoch {epoch}"));
        }

        let mut earlier =
            self.committed.iter().enumerate().filter(|(_, (_, since))| *since < epoch);
        if let Some((at, _)) = earlier.find(|(at, (record, _))| records.get(*at) != Some(record)) {
            return Err(format!("{id} leads epoch {epoch} without the committed record {at}"));
        }

        records.push(Record { epoch, removes: None });
        Ok(())
    }

    fn commit(&mut self, id: usize, high: usize) -> Checked {
        let node = Rc::make_mut(&mut self.nodes[id]);
        node.high = node.high.max(high);

        for (at, record) in node.records[..high].iter().enumerate() {
            match self.committed.get(at) {
                None => self.committed.push((*record, node.quorum.epoch())),
                Some((first, _)) if first == record => {}
                Some(_) => return Err(format!("{id} commits another record at offset {at}")),
            }
        }
        Ok(())
    }

    /// Feeds all that decides the future into a hash. Requests are numbered in the order in which they
    /// appear, since only the equality of their numbers matters.
    pub(super) fn fingerprint(&self, hash: &mut DefaultHasher) {
        let mut numbers = BTreeMap::new();
        let mut renumber = |asker: usize, correlation: u64| {
            let next = numbers.len();
            *numbers.entry((asker, correlation)).or_insert(next)
        };
        (self.cut_off, &self.committed, &self.leaders).hash(hash);

        for (id, node) in self.nodes.iter().enumerate() {
            let Quorum { election, role, distrusted, forgotten, .. } = &node.quorum;
            (&node.records, node.high, election.epoch, election.voted, election.leader).hash(hash);
            std::mem::discriminant(role).hash(hash);
            forgotten.as_ref().map(|it| &it.answered).hash(hash);
            distrusted
                .iter()
                .flat_map(|it| &it.log_ends)
                .for_each(|(voter, it)| (voter, it.epoch, it.end).hash(hash));

            match role {
                QuorumRole::Unattached { named, .. } => named.hash(hash),
                QuorumRole::Canvassing(it) => {
                    (it.pre, it.granted.keys().collect::<Vec<_>>()).hash(hash);
                    it.asked.values().for_each(|number| renumber(id, *number).hash(hash));
                }
                QuorumRole::Following(it) => {
                    (it.agrees, it.reported_flushed, it.older.map(|older| older.end)).hash(hash);
                    it.under_way.map(|(number, _)| renumber(id, number)).hash(hash);
                }
                QuorumRole::Leading(it) => {
                    for (other, progress) in &it.progress {
                        (other, progress.end, progress.flushed, progress.sent_high_watermark)
                            .hash(hash);
                        progress
                            .parked
                            .map(|it| renumber(other.0 as usize, it.correlation))
                            .hash(hash);
                    }
                }
            }
        }

        for Packet { from, to, message, records } in self.network.iter().map(Rc::as_ref) {
            let asker = if matches!(message.body, Body::Answer(_)) { to } else { from };
            (from, to, message.epoch, renumber(*asker, message.correlation), records).hash(hash);
            hash.write(&postcard::to_allocvec(&message.body).expect("it has a form"));
        }
    }
}

fn broker(id: usize) -> BrokerId {
    BrokerId(id as i32)
}

fn voters(records: &[Record]) -> Voters {
    let removed: BTreeSet<usize> = records.iter().filter_map(|record| record.removes).collect();
    let left = NODES.into_iter().filter(|id| !removed.contains(id));

    Voters::Formed(left.map(|id| (broker(id), DIRECTORY)).collect())
}
