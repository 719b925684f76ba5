//! The runs and marks of a data directory, as they are stored beside the election state.

use bytes::Bytes;

use crate::quorum::ElectionState;
use crate::storage::ops::BothSlotsDamaged;
use crate::time::Instant;

/// The most runs that are stored. The cluster soon knows a registered run, and only the newest of
/// those counts. The others are runs that ended before they knew whether they were registered.
pub(crate) const MAX_RUNS: usize = 200;

/// The marks of the current run.
#[derive(Debug)]
pub(crate) struct Marks {
    /// The newest mark on disk. At first this is the run itself.
    pub(super) newest: u64,
    /// A mark that is not on disk yet.
    pub(super) next: Option<u64>,
    /// When the next mark is due. `None` before the first check.
    pub(super) due: Option<Instant>,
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
