//! The state of a leader: how far the other nodes are, and whether it still has a majority.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quipu_log::log::Log;
use quipu_protocol::ids::{BrokerId, Offset};
use quipu_protocol::time::Instant;

use crate::quorum::config::QuorumTimeouts;
use crate::quorum::messages::Fetch;
use crate::quorum::voter_set::{Voter, Voters};

/// An observer that has not fetched for this long is forgotten (Kafka:
/// `LeaderState.OBSERVER_SESSION_TIMEOUT_MS`).
const OBSERVER_SESSION: Duration = Duration::from_secs(300);
/// How often such observers are looked for.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// The state of a leader.
#[derive(Clone, Debug)]
pub(super) struct LeaderState {
    /// The offset where this epoch begins.
    pub(super) start: Offset,
    /// When it was elected.
    pub(super) since: Instant,
    pub(super) progress: BTreeMap<BrokerId, NodeProgress>,
    /// The high watermark, once this epoch has raised it.
    pub(super) high: Offset,
    /// When to send `Begin` again to voters that have not fetched yet.
    pub(super) next_begin: Instant,
    /// When each parked fetch times out.
    parked: BTreeSet<(Instant, BrokerId)>,
    /// The nodes that have fetched since the parked fetches were last checked.
    newly_parked: BTreeSet<BrokerId>,
    /// The log end offset, the flushed offset and the high watermark at that check.
    checked_at: (Offset, Offset, Offset),
    /// When to look for observers that are gone.
    next_sweep: Instant,
}

/// The progress of another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeProgress {
    /// The id of its data directory.
    pub directory: [u8; 16],
    /// Its log end offset.
    pub end: Offset,
    /// The offset up to which its log is flushed.
    pub flushed: Offset,
    /// The time of its last fetch.
    pub fetched: Instant,
    /// When it last had all records (Kafka: `lastCaughtUpTimestamp`).
    pub caught_up: Option<Instant>,
    /// The leader's log end offset at its last fetch.
    pub(super) leader_end: Offset,
    /// The high watermark that it was last sent.
    pub(super) sent_high_watermark: Option<Offset>,
    /// Its fetch that is parked until there is news.
    pub(super) parked: Option<ParkedFetch>,
}

impl NodeProgress {
    /// Returns the high watermark that a node was last sent, for its request with this number. If
    /// another request is still parked, the node has given it up and may not know that the leader
    /// is alive. Then this returns `None`, so the new request is answered at once.
    pub(super) fn known_high_watermark(&self, correlation: u64) -> Option<Offset> {
        let is_retry = self.parked.is_some_and(|parked| parked.correlation != correlation);
        self.sent_high_watermark.filter(|_| !is_retry)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ParkedFetch {
    pub(super) correlation: u64,
    pub(super) until: Instant,
}

impl LeaderState {
    pub(super) fn new(start: Offset, now: Instant) -> LeaderState {
        LeaderState {
            start,
            since: now,
            progress: BTreeMap::new(),
            high: Offset(0),
            next_begin: now,
            parked: BTreeSet::new(),
            newly_parked: BTreeSet::new(),
            checked_at: Default::default(),
            next_sweep: now,
        }
    }

    /// Returns when something is due next. Nothing is sent before the election state is durable.
    pub(super) fn next_deadline(
        &self,
        voters: &Voters,
        me: Voter,
        times: QuorumTimeouts,
        kept: bool,
    ) -> Option<Instant> {
        let parked = self.parked.first().map(|(until, _)| *until).into_iter();
        let begin = self.unheard(voters, me).next().map(|_| self.next_begin);
        parked.chain(begin).filter(|_| kept).chain(self.loses_majority(voters, me, times)).min()
    }

    /// Returns the voters that have not fetched in this epoch.
    pub(super) fn unheard<'a>(
        &'a self,
        voters: &'a Voters,
        me: Voter,
    ) -> impl Iterator<Item = BrokerId> + 'a {
        voters.nodes().filter(move |id| *id != me.id && !self.progress.contains_key(id))
    }

    /// Notes that a node fetches a snapshot: it is alive and follows this leader. Its log is not
    /// known to agree with the leader's, so none of its records count.
    pub(super) fn listens(&mut self, id: BrokerId, directory: [u8; 16], now: Instant) {
        let caught_up =
            self.progress.get(&id).filter(|p| p.directory == directory).and_then(|p| p.caught_up);
        let progress = NodeProgress {
            directory,
            end: Offset(0),
            flushed: Offset(0),
            fetched: now,
            caught_up,
            // Its next fetch does not prove that it had all records that exist now.
            leader_end: Offset(i64::MAX),
            sent_high_watermark: None,
            parked: None,
        };

        self.set_progress(id, progress);
    }

    /// Replaces the progress of a node, with its parked fetch.
    pub(super) fn set_progress(&mut self, id: BrokerId, progress: NodeProgress) {
        if let Some(parked) = self.progress.insert(id, progress).and_then(|before| before.parked) {
            self.parked.remove(&(parked.until, id));
        }
        if let Some(parked) = progress.parked {
            self.parked.insert((parked.until, id));
            self.newly_parked.insert(id);
        }
    }

    /// Returns the nodes whose parked fetches may have to be answered. Those are all of them only if the
    /// log has changed, so that a fetch costs the same in a cluster of any size.
    pub(super) fn fetches_to_check(
        &mut self,
        now: Instant,
        log: &Log,
        high: Offset,
    ) -> BTreeSet<BrokerId> {
        let offsets = (log.end(), log.flushed(), high);
        let has_changed = std::mem::replace(&mut self.checked_at, offsets) != offsets;
        let due = self.parked.iter().take_while(|(until, _)| has_changed || *until <= now);

        let mut nodes = std::mem::take(&mut self.newly_parked);
        nodes.extend(due.map(|(_, id)| *id));
        nodes
    }

    /// Forgets the observers that have not fetched for long.
    pub(super) fn sweep_observers(&mut self, now: Instant, voters: &Voters) {
        if now < self.next_sweep {
            return;
        }
        self.next_sweep = now + SWEEP_INTERVAL;

        let voters = voters.ids();
        self.progress
            .retain(|id, p| voters.contains(id) || now.since(p.fetched) <= OBSERVER_SESSION);
        self.parked.retain(|(_, id)| self.progress.contains_key(id));
    }

    /// Returns when this leader loses its majority, if no node fetches until then. Returns `None`
    /// if it needs no other node.
    pub(super) fn loses_majority(
        &self,
        voters: &Voters,
        me: Voter,
        times: QuorumTimeouts,
    ) -> Option<Instant> {
        // A single broker asks this after every step.
        if voters.are_majority(1) && voters.holds(me) {
            return None;
        }

        // A voter that has returned with an empty disk has no vote, so its fetches do not count.
        // Nor do those of a voter that helps with no commit.
        let heard = |id: &BrokerId| {
            let votes = |p: &&NodeProgress| {
                voters.holds(Voter { id: *id, directory: p.directory })
                    && p.flushed != Fetch::NOT_COUNTED
            };
            self.progress.get(id).filter(votes).map_or(self.since, |p| p.fetched.max(self.since))
        };
        let mut last: Vec<Instant> = voters.others(me.id).iter().map(heard).collect();

        last.sort_unstable_by(|a, b| b.cmp(a));
        let own = usize::from(voters.holds(me));
        let others =
            (1..=last.len() + 1).find(|count| voters.are_majority(*count))?.checked_sub(own)?;
        Some(*last.get(others.checked_sub(1)?)? + times.fetch * 3 / 2)
    }
}
