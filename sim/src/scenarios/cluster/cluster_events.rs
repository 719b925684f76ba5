//! Chooses which events of several brokers a transcript prints: elections, votes, changes of the
//! metadata, truncations.

use std::collections::BTreeMap;

use quipu_core::broker::Broker;
use quipu_core::broker::view::QuorumView;
use quipu_metadata::cluster::partition::PartitionState;
use quipu_metadata::quorum::messages::{Body, Message, QuorumAnswer, QuorumRequest, Vote};
use quipu_protocol::ids::{BrokerId, LogId, Offset};
use quipu_step::interface::{Effect, Note};
use quipu_step::peer::message::PeerMessage;
use quipu_storage::ops::StoreOp;

use super::network::Letter;
use crate::committed_partitions::partition_state;
use crate::scenarios::printed;

/// The state of the brokers, as far as it was printed.
pub(super) struct ClusterEvents {
    views: Vec<Option<QuorumView>>,
    /// Requests for votes, by the broker that was asked, the broker that asks, and the correlation
    /// id.
    asked: BTreeMap<(usize, BrokerId, u64), Vote>,
    known: Known,
}

/// The newest committed metadata that any broker has.
#[derive(Default)]
struct Known {
    position: Offset,
    /// The incarnation of each broker, and whether it is fenced, is stopping or takes part.
    brokers: BTreeMap<BrokerId, (u64, &'static str)>,
    partitions: BTreeMap<LogId, (String, PartitionState)>,
}

impl ClusterEvents {
    /// Returns the state of `brokers` brokers of which nothing was printed yet.
    pub(super) fn new(brokers: usize) -> ClusterEvents {
        ClusterEvents {
            views: vec![None; brokers],
            asked: BTreeMap::new(),
            known: Known::default(),
        }
    }

    /// Forgets what was printed of the quorum at a broker whose process has ended.
    pub(super) fn ended(&mut self, at: usize) {
        self.views[at] = None;
    }

    /// Returns the state of each partition, by the newest committed metadata.
    pub(super) fn partitions(&self) -> impl Iterator<Item = (&LogId, &PartitionState)> {
        self.known.partitions.iter().map(|(log, (_, state))| (log, state))
    }

    /// Takes note of a message that a broker is about to receive.
    pub(super) fn hears(&mut self, letter: &Letter) {
        if let PeerMessage::Quorum(Message {
            correlation,
            body: Body::Question(QuorumRequest::Vote(vote)),
            ..
        }) = &letter.message
        {
            self.asked.insert((letter.to, BrokerId(letter.from as i32 + 1), *correlation), *vote);
        }
    }

    /// Returns what to print of a broker's step.
    pub(super) fn stepped(
        &mut self,
        at: usize,
        broker: &Broker,
        effects: &[Effect],
    ) -> Vec<String> {
        let mut told: Vec<String> = Vec::new();
        for effect in effects {
            let line = self.effect(at, broker, effect);
            told.extend(line.filter(|line| !told.contains(line)));
        }
        told.extend(self.view(at, broker));
        let mut told: Vec<String> =
            told.into_iter().map(|line| format!("{} | {line}", at + 1)).collect();
        if broker.metadata_position() > self.known.position {
            self.known.position = broker.metadata_position();
            told.extend(self.known.look(broker));
        }
        told
    }

    fn view(&mut self, at: usize, broker: &Broker) -> Option<String> {
        let now = broker.quorum();
        let before = std::mem::replace(&mut self.views[at], now);
        let now = now.filter(|_| before != now)?;
        let epoch = now.epoch;
        match now.leader {
            Some(_) if now.leads => Some(format!("leads the quorum in epoch {epoch}")),
            Some(leader) => Some(format!("follows {leader} in epoch {epoch}")),
            // It had no leader before either.
            None if before.is_some_and(|before| before.leader.is_none()) || epoch.0 == 0 => None,
            None => Some(format!("has no leader in epoch {epoch}")),
        }
    }

    fn effect(&self, at: usize, broker: &Broker, effect: &Effect) -> Option<String> {
        match effect {
            Effect::Send { to, message: PeerMessage::Quorum(message) } => {
                self.said(at, *to, message)
            }
            Effect::Store { op, .. } => {
                // A truncation also has a note, which says more.
                let told = match op {
                    StoreOp::Create { log, .. } => *log != LogId::METADATA,
                    StoreOp::Remove { .. } | StoreOp::Restart { .. } | StoreOp::Snapshot { .. } => {
                        true
                    }
                    StoreOp::BeginCopy { .. }
                    | StoreOp::FinishCopy { .. }
                    | StoreOp::AbandonCopy { .. } => true,
                    _ => false,
                };
                told.then(|| printed::ordered(broker, op))
            }
            Effect::Note(Note::Committed { log, .. })
                if *log == LogId::METADATA || !broker.leads(*log) =>
            {
                None
            }
            Effect::Note(note) => printed::note(broker, note),
            _ => None,
        }
    }

    fn said(&self, at: usize, to: BrokerId, message: &Message) -> Option<String> {
        let epoch = message.epoch;
        match &message.body {
            Body::Question(QuorumRequest::Vote(vote)) if vote.pre => {
                Some(format!("asks for pre-votes after epoch {epoch}"))
            }
            Body::Question(QuorumRequest::Vote(_)) => {
                Some(format!("stands for election in epoch {epoch}"))
            }
            Body::Question(QuorumRequest::End { .. }) => {
                Some(format!("resigns as quorum leader in epoch {epoch}"))
            }
            Body::Answer(QuorumAnswer::Vote { granted, .. }) => {
                let vote = self.asked.get(&(at, to, message.correlation))?;
                let (not, would) = (if *granted { "" } else { " not" }, vote.pre);
                Some(match would {
                    true => format!("would{not} vote for {to}"),
                    false if *granted => format!("votes for {to} in epoch {epoch}"),
                    false => format!("does not vote for {to} in epoch {epoch}"),
                })
            }
            _ => None,
        }
    }
}

impl Known {
    /// Returns what is new in a broker's committed metadata.
    fn look(&mut self, broker: &Broker) -> Vec<String> {
        let image = broker.image();
        let mut told = Vec::new();
        for (id, registration) in image.brokers() {
            let standing = match (registration.fenced, registration.stopping) {
                (true, _) => "is fenced",
                (false, true) => "is stopping",
                (false, false) => "takes part",
            };
            let run = registration.incarnation;
            match self.brokers.insert(*id, (run, standing)) {
                Some(before) if before == (run, standing) => {}
                Some((before, _)) if before == run => {
                    told.push(format!("  committed: broker {id} {standing}"))
                }
                _ => told.push(format!("  committed: broker {id} registers")),
            }
        }
        let gone = |log: &LogId| image.partition(*log).is_none();
        for (_, (name, _)) in self.partitions.extract_if(.., |log, _| gone(log)) {
            told.push(format!("  committed: {name} is deleted"));
        }
        for (topic, partition, state) in image.partitions() {
            let name = format!("{}-{partition}", topic.name);
            let log = LogId { topic: topic.id, partition };
            let now = (name, state.clone());
            if self.partitions.get(&log) != Some(&now) {
                told.push(format!("  committed: {}: {}", now.0, partition_state(&now.1)));
                self.partitions.insert(log, now);
            }
        }
        told
    }
}
