//! The runs of a broker that the cluster may know, as the broker's directory stores them.
//!
//! Each run is stored beside the election state before it registers. A long run also marks its
//! directory from time to time, and marks are stored like runs. A directory that lacks the newest
//! one that the cluster knows is an older copy. Marks count up from their run, so that every
//! controller can tell a late report of a mark from a new one.

use bytes::Bytes;

use crate::broker::Broker;
use crate::broker::cluster::Cluster;
use crate::broker::step_context::StepContext;
use crate::cluster::features::FeatureLevel;
use crate::quorum::{ElectionState, Quorum};
use crate::time::Instant;

/// The most runs that are stored. The cluster soon knows a registered run, and only the newest of
/// those counts. The others are runs that ended before they knew whether they were registered.
const MAX_RUNS: usize = 200;

/// The marks of the current run.
#[derive(Debug)]
pub(crate) struct Marks {
    /// The newest mark on disk. At first this is the run itself.
    newest: u64,
    /// A mark that is not on disk yet.
    next: Option<u64>,
    /// When the next mark is due. `None` before the first check.
    due: Option<Instant>,
}

impl Marks {
    /// Returns the marks of a run that has just begun.
    pub(crate) fn new(run: u64) -> Marks {
        Marks { newest: run, next: None, due: None }
    }

    /// Returns the newest mark on disk.
    pub(crate) fn newest(&self) -> u64 {
        self.newest
    }
}

/// Encodes the election state and the runs, which are stored together.
pub(crate) fn encode(election: &ElectionState, runs: &[u64]) -> Bytes {
    postcard::to_extend(runs, election.encode()).expect("plain values always encode").into()
}

/// Decodes the stored runs. There are none before feature level 2.
pub(crate) fn decode(kept: &Result<Option<Bytes>, String>) -> Vec<u64> {
    let Ok(Some(bytes)) = kept else { return Vec::new() };
    let election =
        ElectionState::decode(bytes).map(|election| election.encode().len()).unwrap_or_default();
    let runs = bytes.get(election..).filter(|rest| !rest.is_empty());
    runs.and_then(|rest| postcard::from_bytes(rest).ok()).unwrap_or_default()
}

impl Cluster {
    /// Handles the end of a write of the election state: a run that waited for it registers, and a
    /// new mark is reported.
    pub(crate) fn runs_kept(&mut self, step: &mut StepContext) {
        if self.quorum.as_ref().is_some_and(Quorum::is_kept)
            && let Some(mark) = self.member.marks.next.take()
        {
            self.member.marks.newest = mark;
        }
        let waits = self.member.runs.contains(&self.member.run.0) && !self.is_registered();
        if !self.is_alone() && waits && self.quorum.as_ref().is_some_and(Quorum::is_kept) {
            self.member.beat_at(step.now.mono);
        }
    }
}

impl Broker {
    /// Returns whether this run may register: it must be stored on disk first.
    pub(crate) fn may_register(&mut self, step: &mut StepContext) -> bool {
        let run = self.cluster.member.run.0;
        if !self.cluster.member.runs.contains(&run) {
            self.keep_run(step, run);
        }
        self.cluster.quorum.as_ref().is_some_and(Quorum::is_kept)
    }

    fn keep_run(&mut self, step: &mut StepContext, run: u64) {
        self.cluster.member.runs.push(run);
        let more = self.cluster.member.runs.len().saturating_sub(MAX_RUNS);
        self.cluster.member.runs.drain(..more);
        self.drive_quorum(step, |quorum, _, _, out| quorum.keep_again(out));
    }

    /// Marks the data directory if a mark is due.
    pub(crate) fn mark_directory(&mut self, step: &mut StepContext) {
        let now = step.now.mono;
        let next = now.after_ms(self.cluster.config.cluster.mark_ms);
        let due = *self.cluster.member.marks.due.get_or_insert(next);
        let level = self.cluster.controller.draft().level();
        if now < due
            || level < FeatureLevel::RUNS
            || !self.cluster.is_registered()
            || self.cluster.member.marks.next.is_some()
        {
            return;
        }
        let mark = self.cluster.member.marks.newest.wrapping_add(1);
        (self.cluster.member.marks.next, self.cluster.member.marks.due) = (Some(mark), Some(next));
        self.keep_run(step, mark);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::LeaderEpoch;

    #[test]
    fn older_election_file_has_no_runs() {
        let election = ElectionState { epoch: LeaderEpoch(300), ..ElectionState::default() };
        let kept = encode(&election, &[7, u64::MAX]);
        assert_eq!(ElectionState::decode(&kept), Ok(election));
        assert_eq!(decode(&Ok(Some(kept))), [7, u64::MAX]);
        assert_eq!(decode(&Ok(Some(election.encode().into()))), []);
        assert_eq!(decode(&Ok(None)), []);
    }

    #[test]
    fn stored_runs_fit_into_a_greeting() {
        let kept = encode(&ElectionState::default(), &[u64::MAX; MAX_RUNS]);
        assert!(kept.len() < 2_500, "{} bytes", kept.len());
    }
}
