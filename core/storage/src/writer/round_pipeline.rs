//! The rounds of a lane that are under way. They are written in order, synced in any order, and
//! finished in order.
//!
//! Small rounds each have a file of the append journal, so their syncs overlap: a record need not
//! wait for the running sync before its own begins. Rounds that sync their segments take turns, and
//! those that wait share the next sync.

use std::collections::VecDeque;
use std::mem;

use quipu_protocol::ids::WriteSequence;

use crate::disk::Disk;
use crate::lanes::round_length;
use crate::ops::StoreOp;
use crate::writer::store::Store;
use crate::writer::written_round::{Synced, Written};

/// Appends with so many bytes are synced by another thread, while the next ones are written. For
/// smaller ones, waking it would cost more than it saves, unless syncs are slow.
const LARGE_BYTES: usize = 512 << 10;

/// The rounds that are written, and whose results the machine has not got yet.
pub struct RoundPipeline<D: Disk> {
    rounds: VecDeque<RoundUnderWay<D>>,
    /// The number of rounds before these.
    finished: u64,
    /// Set while a result is on its way to the machine.
    is_reporting: bool,
}

struct RoundUnderWay<D: Disk> {
    bytes: usize,
    is_journaled: bool,
    stage: Stage<D>,
}

enum Stage<D: Disk> {
    Written(Written<D>),
    Syncing,
    Synced(Synced<D>),
}

/// Identifies a round while it is synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RoundNumber(u64);

/// A round to pass to [`WrittenRound::sync_files`](crate::written_round::WrittenRound::sync_files).
pub struct RoundSync<D: Disk> {
    /// The argument for [`RoundPipeline::end_sync`].
    pub number: RoundNumber,
    /// Whether the append journal has its appends.
    pub is_journaled: bool,
    /// The round.
    pub written: Written<D>,
}

/// What a lane does with the first operations of its queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NextRound {
    /// Passes so many to [`Store::run`]. No other round is under way.
    Run(usize),
    /// Passes so many to [`Store::write`], and the result to [`RoundPipeline::push`].
    Write(usize),
    /// Waits until a round under way has moved on, or more is queued.
    Wait,
}

impl<D: Disk> Default for RoundPipeline<D> {
    fn default() -> Self {
        RoundPipeline { rounds: VecDeque::new(), finished: 0, is_reporting: false }
    }
}

impl<D: Disk> RoundPipeline<D> {
    /// Returns whether no round is under way.
    pub fn is_empty(&self) -> bool {
        self.rounds.is_empty() && !self.is_reporting
    }

    /// Returns the weight of the operations under way.
    pub fn bytes(&self) -> usize {
        self.rounds.iter().map(|round| round.bytes).sum()
    }

    /// Returns whether some appends could be written now. `depth` is the most small rounds at a time.
    pub fn has_room(&self, depth: usize) -> bool {
        self.rounds.len() < depth || self.rounds.iter().any(|round| !round.is_journaled)
    }

    /// Decides how to go on with the operations of the queue.
    pub fn next_round(
        &self,
        store: &Store<D>,
        queue: &[(WriteSequence, StoreOp)],
        round_bytes: usize,
        depth: usize,
    ) -> NextRound {
        let depth = depth.min(store.most_syncs());

        // What is written during a sync shares the next one, so it counts as one round.
        let waiting = self.rounds.iter().filter(|round| matches!(round.stage, Stage::Written(_)));
        let room = round_bytes.saturating_sub(waiting.map(|round| round.bytes).sum());
        if queue.is_empty() || room == 0 || !self.has_room(depth) {
            return NextRound::Wait;
        }

        let length = round_length(queue, room);
        let appends = &queue[..store.overlapping(&queue[..length])];
        let bytes: usize = appends.iter().map(|(_, op)| op.weight()).sum();

        let overlaps = if self.is_empty() {
            // Other operations would wait for these appends, and sync again.
            depth > 1 && appends.len() == length
                || bytes >= LARGE_BYTES && !store.suits_journal(appends)
        } else {
            let is_at_depth = depth == 1 || self.rounds.len() >= depth;
            !(appends.is_empty() || is_at_depth && store.suits_journal(appends))
        };

        match overlaps {
            true => NextRound::Write(appends.len()),
            false if self.is_empty() => NextRound::Run(length),
            false => NextRound::Wait,
        }
    }

    /// Adds the round that was written last, with the weight of its operations.
    pub fn push(&mut self, mut written: Written<D>, mut bytes: usize) {
        let is_journaled = written.as_ref().is_ok_and(|round| round.is_journaled);
        let waits_too = |last: &mut RoundUnderWay<D>| {
            !is_journaled && !last.is_journaled && matches!(last.stage, Stage::Written(_))
        };

        if let Some(last) = self.rounds.pop_back_if(waits_too)
            && let Stage::Written(earlier) = last.stage
        {
            // After an error, no later round counts.
            written = earlier.and_then(|mut both| {
                both.join(written?);
                Ok(both)
            });
            bytes += last.bytes;
        }

        self.rounds.push_back(RoundUnderWay {
            bytes,
            is_journaled,
            stage: Stage::Written(written),
        });
    }

    /// Returns whether [`RoundPipeline::begin_sync`] or [`RoundPipeline::begin_report`] would
    /// return something.
    pub fn has_work(&self) -> bool {
        self.next_to_sync().is_some() || self.can_report()
    }

    fn next_to_sync(&self) -> Option<usize> {
        let are_segments_syncing =
            self.rounds.iter().any(|it| !it.is_journaled && matches!(it.stage, Stage::Syncing));

        self.rounds.iter().position(|round| {
            matches!(round.stage, Stage::Written(_))
                && (round.is_journaled || !are_segments_syncing)
        })
    }

    /// Takes a round whose sync may begin.
    pub fn begin_sync(&mut self) -> Option<RoundSync<D>> {
        let at = self.next_to_sync()?;
        let round = &mut self.rounds[at];
        let Stage::Written(written) = mem::replace(&mut round.stage, Stage::Syncing) else {
            unreachable!("only a written round is synced")
        };

        let number = RoundNumber(self.finished + at as u64);
        Some(RoundSync { number, is_journaled: round.is_journaled, written })
    }

    /// Notes the result of a sync.
    pub fn end_sync(&mut self, number: RoundNumber, synced: Synced<D>) {
        let round = &mut self.rounds[(number.0 - self.finished) as usize];
        assert!(matches!(round.stage, Stage::Syncing), "{number:?} is synced twice");

        round.stage = Stage::Synced(synced);
    }

    fn can_report(&self) -> bool {
        let first = self.rounds.front();

        !self.is_reporting && first.is_some_and(|round| matches!(round.stage, Stage::Synced(_)))
    }

    /// Takes the rounds that are durable, as one, with the weight of their operations. The caller
    /// finishes it, passes the result to the machine, and calls [`RoundPipeline::end_report`].
    pub fn begin_report(&mut self) -> Option<(Synced<D>, usize)> {
        if !self.can_report() {
            return None;
        }
        self.is_reporting = true;

        let (mut all, mut bytes) = self.take_synced()?;
        while let Some((next, more)) = self.take_synced() {
            all = all.and_then(|mut all| {
                all.join(next?);
                Ok(all)
            });
            bytes += more;
        }

        if let Ok(all) = &mut all {
            all.release_frames();
        }
        Some((all, bytes))
    }

    fn take_synced(&mut self) -> Option<(Synced<D>, usize)> {
        let round = self.rounds.pop_front_if(|round| matches!(round.stage, Stage::Synced(_)))?;
        let Stage::Synced(synced) = round.stage else { return None };

        self.finished += 1;
        Some((synced, round.bytes))
    }

    /// Notes that the machine has got the last result.
    pub fn end_report(&mut self) {
        assert!(mem::take(&mut self.is_reporting), "no result was on its way");
    }
}
