//! The rule for elections after a crash, for the metadata log and for partitions alike.
//!
//! A disk may lose synced records, even without a trace. So a log is a witness only for what it can prove,
//! and the best log of those that are back leads only if:
//!
//! - no replica that may have more is missing; or
//! - the others were awaited for a while, and more than one disk would have to hide a loss.
//!
//! Where anything shows that the best log lacks committed records, no timeout gives them up.
//! [`log_comparison`](crate::cluster::log_comparison) gathers the evidence for a partition, and each
//! crashed voter gathers it for the [`quorum`](crate::quorum).

use quipu_protocol::ids::BrokerId;

/// What is known about the logs of one partition, or about the metadata logs of the voters.
#[derive(Debug)]
pub(crate) struct Evidence {
    /// The replica that would lead.
    pub(crate) best: BrokerId,
    /// The replicas that were not compared, and may have records that the best one lacks.
    pub(crate) awaited: Vec<BrokerId>,
    /// The compared logs that once had every committed record. No other log confirms anything: a disk
    /// that forgets all since another replica has left makes the two look equal.
    pub(crate) witnesses: Vec<Witness>,
    /// Whether records beyond the best log are known to have been committed, or may be salvaged.
    pub(crate) shows_loss: bool,
}

/// What one log proves about the committed records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Witness {
    /// It shows no sign of a loss.
    Whole,
    /// Recovery has truncated bytes that may have been acknowledged records.
    Truncated,
    /// It has lost synced records that the best log lacks too.
    Damaged,
    /// An operator has accepted it by recovering the quorum.
    Accepted,
    /// It may lack anything without a sign, as a copy does.
    Unreliable,
}

/// Whether the best replica may lead.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// This replica has every committed record that any replica can have.
    Elect(BrokerId),
    /// This replica leads once the listed ones were awaited for a while. They are unlikely to have more.
    Likely(BrokerId, Vec<BrokerId>),
    /// This replica is the best so far, but leads only with the listed ones, or by an operator's word.
    Doubtful(BrokerId, Vec<BrokerId>),
    /// No replica that has reported can lead.
    Nobody,
}

/// Judges the evidence.
pub(crate) fn verdict(evidence: Evidence) -> Verdict {
    let Evidence { best, awaited, witnesses, shows_loss } = evidence;
    if awaited.is_empty() {
        return Verdict::Elect(best);
    }

    let count = |kind: Witness| witnesses.iter().filter(|witness| **witness == kind).count();
    let reliable = witnesses.len() - count(Witness::Unreliable);

    // A damaged log has lost its records for certain, so two others must show that they were not committed.
    let whole_needed = if count(Witness::Damaged) > 0 { 2 } else { 1 };
    let is_confirmed = reliable >= 2 && count(Witness::Whole) >= whole_needed;

    if !shows_loss && (is_confirmed || count(Witness::Accepted) > 0) {
        Verdict::Likely(best, awaited)
    } else {
        Verdict::Doubtful(best, awaited)
    }
}
