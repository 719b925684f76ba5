//! The runs of a broker that the cluster may know, as the broker's directory stores them.
//!
//! Each run is stored beside the election state before it registers. A long run also marks its
//! directory from time to time, and marks are stored like runs. A directory that lacks the newest
//! one that the cluster knows is an older copy. Marks count up from their run, so that every
//! controller can tell a late report of a mark from a new one.

use bytes::Bytes;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::registered_broker::MAX_RUNS;
use quipu_metadata::quorum::{ElectionState, Quorum};
use quipu_protocol::time::Instant;
use quipu_replicas::MetadataStore;
use quipu_step::step_context::StepContext;
use quipu_storage::ops::BothSlotsDamaged;

use crate::Membership;
use crate::metadata_log::driver::drive_quorum;

/// Handles the end of a write of the election state: a run that waited for it registers, and a
/// new mark is reported.
pub(crate) fn runs_kept(metadata: &Metadata, membership: &mut Membership, step: &mut StepContext) {
    if !membership.quorum().is_some_and(Quorum::is_kept) {
        return;
    }

    if let Some(mark) = membership.lifecycle.marks.next.take() {
        membership.lifecycle.marks.newest = mark;
    }

    if membership.lifecycle.runs.contains(&metadata.run().0) && !metadata.is_registered() {
        membership.lifecycle.beat_at(step.now.mono);
    }
}

/// Returns whether this run may register: it must be stored on disk first.
pub(crate) fn may_register(
    metadata: &mut Metadata,
    replicas: &mut dyn MetadataStore,
    membership: &mut Membership,
    step: &mut StepContext,
) -> bool {
    let run = metadata.run().0;
    if !membership.lifecycle.runs.contains(&run) {
        keep_run(metadata, replicas, membership, step, run);
    }
    membership.quorum().is_some_and(Quorum::is_kept)
}

/// Marks the data directory if a mark is due.
pub(crate) fn mark_directory(
    metadata: &mut Metadata,
    replicas: &mut dyn MetadataStore,
    membership: &mut Membership,
    step: &mut StepContext,
) {
    let now = step.now.mono;
    let next = now.after_ms(metadata.config().cluster.mark_ms);
    let due = *membership.lifecycle.marks.due.get_or_insert(next);

    if now < due || !metadata.is_registered() || membership.lifecycle.marks.next.is_some() {
        return;
    }

    let mark = membership.lifecycle.marks.newest.wrapping_add(1);
    (membership.lifecycle.marks.next, membership.lifecycle.marks.due) = (Some(mark), Some(next));
    keep_run(metadata, replicas, membership, step, mark);
}

fn keep_run(
    metadata: &mut Metadata,
    replicas: &mut dyn MetadataStore,
    membership: &mut Membership,
    step: &mut StepContext,
    run: u64,
) {
    membership.lifecycle.runs.push(run);
    let more = membership.lifecycle.runs.len().saturating_sub(MAX_RUNS);
    membership.lifecycle.runs.drain(..more);
    drive_quorum(metadata, replicas, membership, step, |quorum, _, _, out| quorum.keep_again(out));
}

/// The marks of the current run.
#[derive(Debug)]
pub(crate) struct Marks {
    /// The newest mark on disk. At first this is the run itself.
    pub(crate) newest: u64,
    /// A mark that is not on disk yet.
    pub(crate) next: Option<u64>,
    /// When the next mark is due. `None` before the first check.
    pub(crate) due: Option<Instant>,
}

impl Marks {
    /// Returns the marks of a run that has just begun.
    pub(crate) fn new(run: u64) -> Marks {
        Marks { newest: run, next: None, due: None }
    }
}

/// Encodes the election state and the runs, which are stored together.
pub(crate) fn encode(election: &ElectionState, runs: &[u64]) -> Bytes {
    postcard::to_extend(runs, election.encode()).expect("plain values always encode").into()
}

/// Decodes the stored runs. The first release stored none.
pub(crate) fn decode(kept: &Result<Option<Bytes>, BothSlotsDamaged>) -> Vec<u64> {
    let Ok(Some(bytes)) = kept else { return Vec::new() };
    let election =
        ElectionState::decode(bytes).map(|election| election.encode().len()).unwrap_or_default();
    let runs = bytes.get(election..).filter(|rest| !rest.is_empty());
    runs.and_then(|rest| postcard::from_bytes(rest).ok()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quipu_protocol::ids::LeaderEpoch;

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
