//! M3: a voter votes at most once in an epoch, also after a restart, and its vote is on disk before
//! any other broker learns of it.
//!
//! A voter is a broker and its directory: a broker that comes back with an empty disk is another
//! voter. A broker that is no voter never asks for votes.

use std::collections::BTreeMap;

use bytes::Bytes;
use quipu_core::broker::Broker;
use quipu_metadata::quorum::ElectionState;
use quipu_metadata::quorum::messages::{Body, QuorumAnswer, QuorumRequest};
use quipu_protocol::ids::{BrokerId, LogId};
use quipu_step::interface::{Effect, Input};
use quipu_step::peer::message::PeerMessage;
use quipu_storage::ops::StoreOp;

use crate::claims::{Claim, Cluster, Verdict};
use crate::committed_metadata::CommittedMetadata;
use crate::disk::{Loss, SimDisk};
use crate::log_model::BrokerModel;
use crate::scene::Scene;

/// The file in which a broker stores its vote, and its length in bytes.
const FILE: (&str, usize) = ("quorum-state", 8192);

/// The claim.
pub struct OneVotePerEpoch {
    /// The candidate for whom each voter has voted, by epoch.
    votes: Votes,
    brokers: Vec<Voting>,
}

type Votes = BTreeMap<(usize, [u8; 16], i32), i32>;

/// The votes of one broker that are under way.
#[derive(Default)]
struct Voting {
    /// The candidates that have asked the broker for its vote, by sender and correlation id.
    asked: BTreeMap<(BrokerId, u64), i32>,
    /// The election states that the broker has ordered its disk to store.
    kept: Vec<(Bytes, ElectionState)>,
    /// True if its disk has lost something.
    mute: bool,
}

impl OneVotePerEpoch {
    /// Returns the claim for `servers` brokers.
    pub fn new(servers: usize) -> OneVotePerEpoch {
        OneVotePerEpoch {
            votes: Votes::new(),
            brokers: (0..servers).map(|_| Voting::default()).collect(),
        }
    }

    fn vote(
        &mut self,
        scene: &Scene<'_>,
        directory: [u8; 16],
        epoch: i32,
        candidate: i32,
    ) -> Verdict {
        once(&mut self.votes, (scene.server, directory, epoch), candidate)?;
        let kept = &self.brokers[scene.server].kept;
        let durable = durable(scene.disk);
        let knows = |(bytes, election): &(Bytes, ElectionState)| {
            is_of(election, epoch, candidate)
                && durable.windows(bytes.len()).any(|there| there == bytes)
        };
        if kept.iter().any(knows) {
            return Ok(());
        }
        Err(format!(
            "it votes for {candidate} in epoch {epoch}, but a power loss now could erase the vote"
        ))
    }
}

impl Claim for OneVotePerEpoch {
    fn id(&self) -> &'static str {
        "M3"
    }

    fn says(&self) -> &'static str {
        "a voter votes once per epoch, and never forgets its vote"
    }

    fn forgets(&mut self, server: usize) {
        self.brokers[server].mute = true;
    }

    fn is_older(&mut self, server: usize) {
        self.forgets(server);
    }

    fn asking(&mut self, server: usize, _: &Broker, input: &Input) {
        if let Input::Peer { from, message: PeerMessage::Quorum(message) } = input
            && let Body::Question(QuorumRequest::Vote(vote)) = &message.body
            && !vote.pre
        {
            self.brokers[server].asked.insert((*from, message.correlation), vote.candidate.id.0);
        }
    }

    fn told_among(&mut self, scene: &Scene<'_>, cluster: &Cluster<'_>, effect: &Effect) -> Verdict {
        stands(cluster.metadata, &cluster.models[scene.server], scene.server, effect)?;
        let own = &mut self.brokers[scene.server];
        let (to, message) = match effect {
            Effect::Store { op: StoreOp::Election { state }, .. } => {
                own.kept.push((
                    state.clone(),
                    ElectionState::decode(state).map_err(|error| error.to_string())?,
                ));
                return Ok(());
            }
            Effect::Send { to, message: PeerMessage::Quorum(message) } if !own.mute => {
                (to, message)
            }
            _ => return Ok(()),
        };
        let candidate = match &message.body {
            Body::Answer(QuorumAnswer::Vote { granted: true, .. }) => {
                own.asked.remove(&(*to, message.correlation))
            }
            Body::Question(QuorumRequest::Vote(vote)) if !vote.pre => Some(vote.candidate.id.0),
            _ => None,
        };
        let directory = cluster.metadata.directory(scene.server);
        candidate
            .map_or(Ok(()), |candidate| self.vote(scene, directory, message.epoch.0, candidate))
    }

    fn ended(&mut self, server: usize, _: bool) {
        self.brokers[server].asked.clear();
    }
}

/// Checks that only voters ask for votes. A new set of voters counts as soon as it is in the log.
fn stands(
    metadata: &CommittedMetadata,
    model: &BrokerModel,
    server: usize,
    effect: &Effect,
) -> Verdict {
    let is_new_voter =
        || model.logs.get(&LogId::METADATA).is_some_and(|log| metadata.is_voter_by(log, server));

    match effect {
        Effect::Send { message: PeerMessage::Quorum(message), .. }
            if matches!(message.body, Body::Question(QuorumRequest::Vote(_)))
                && !metadata.may_vote(server)
                && !is_new_voter() =>
        {
            Err(format!(
                "broker {} asks for votes in epoch {}, but is no voter",
                server + 1,
                message.epoch
            ))
        }
        _ => Ok(()),
    }
}

fn once(votes: &mut Votes, voter: (usize, [u8; 16], i32), candidate: i32) -> Verdict {
    let first = *votes.entry(voter).or_insert(candidate);
    if first == candidate {
        return Ok(());
    }
    Err(format!(
        "broker {} votes for {candidate} in epoch {}, but has voted for {first}",
        voter.0 + 1,
        voter.2
    ))
}

/// Returns true if a broker that has stored this state cannot vote for another candidate in the
/// epoch.
fn is_of(election: &ElectionState, epoch: i32, candidate: i32) -> bool {
    let voted = election.voted.map(|voter| voter.id.0);
    election.epoch.0 > epoch || election.epoch.0 == epoch && voted == Some(candidate)
}

fn durable(disk: &SimDisk) -> Vec<u8> {
    disk.bytes_after(Loss::Power, FILE.0, 0, FILE.1).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use quipu_log::replica::divergence::OffsetAndEpoch;
    use quipu_metadata::quorum::Voter;
    use quipu_metadata::quorum::messages::{Message, Vote};
    use quipu_protocol::ids::{LeaderEpoch, Offset};

    use super::*;

    #[test]
    fn second_vote_in_an_epoch_breaks_the_claim() {
        let mut votes = Votes::new();
        assert!(once(&mut votes, (0, [1; 16], 3), 2).is_ok());
        assert!(once(&mut votes, (0, [1; 16], 3), 3).is_err());
    }

    #[test]
    fn only_voters_may_ask_for_votes() {
        let log_end = OffsetAndEpoch { epoch: LeaderEpoch(1), end: Offset(1) };
        let vote = Vote {
            pre: true,
            candidate: Voter { id: BrokerId(4), directory: [0; 16] },
            tip: log_end,
        };
        let body = Body::Question(QuorumRequest::Vote(vote));
        let message = PeerMessage::Quorum(Message { correlation: 1, epoch: LeaderEpoch(1), body });
        let effect = Effect::Send { to: BrokerId(1), message };
        let mut model = BrokerModel::default();
        model.logs.entry(LogId::METADATA).or_default();

        assert!(stands(&CommittedMetadata::formed_among(4, 3), &model, 3, &effect).is_err());
        assert!(stands(&CommittedMetadata::formed_among(4, 3), &model, 2, &effect).is_ok());
        assert!(
            stands(&CommittedMetadata::new(4), &model, 3, &effect).is_ok(),
            "nobody knows yet who votes"
        );
    }

    #[test]
    fn vote_may_be_repeated() {
        let mut votes = Votes::new();
        assert!(
            once(&mut votes, (0, [1; 16], 3), 2).is_ok()
                && once(&mut votes, (0, [1; 16], 3), 2).is_ok()
        );
        assert!(once(&mut votes, (0, [1; 16], 4), 3).is_ok());
        assert!(once(&mut votes, (0, [9; 16], 3), 3).is_ok(), "it is another voter");
    }

    #[test]
    fn older_election_state_binds_no_vote() {
        let voted = |id| Some(Voter { id: BrokerId(id), directory: [0; 16] });
        let state = |epoch, voted| ElectionState { epoch: LeaderEpoch(epoch), voted, leader: None };
        assert!(!is_of(&state(2, voted(1)), 3, 1));
        assert!(!is_of(&state(3, None), 3, 1));
        assert!(!is_of(&state(3, voted(2)), 3, 1));
        assert!(is_of(&state(3, voted(1)), 3, 1));
        assert!(is_of(&state(4, None), 3, 1), "it never goes back to epoch 3");
    }
}
