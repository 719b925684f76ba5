//! Proposals for remote logs and for the state of the store. They are sent until the committed
//! metadata shows their fate.

use std::mem::discriminant;

use quipu_metadata::Metadata;
use quipu_metadata::cluster::remote::changes::RemoteProposal;
use quipu_metadata::cluster::remote::remote_log::RemoteChange;
use quipu_metadata::cluster::remote::store_state::StoreChange;
use quipu_protocol::ids::LogId;
use quipu_step::peer::message::ToController;
use quipu_step::step_context::StepContext;

use crate::{Proposals, Remote};

/// The milliseconds after which a proposal is sent again.
const RETRY_MS: i64 = 1_000;

impl Proposals {
    /// Adds a proposal, unless it is outdated already.
    pub(crate) fn add(&mut self, metadata: &Metadata, proposal: RemoteProposal) {
        if !metadata.image().accepts(&proposal) {
            return;
        }

        let is_start = matches!(proposal.change, RemoteChange::RaiseStart(..));
        let pending = if is_start { &mut self.starts } else { &mut self.others };
        pending.insert(proposal.log, proposal);
        self.unsent.push(proposal);
    }

    /// Does the same for the store. It replaces an earlier proposal of its kind.
    pub(crate) fn add_for_store(&mut self, metadata: &Metadata, change: StoreChange) {
        if self.of_store.contains(&change) {
            return;
        }

        self.of_store.retain(|earlier| discriminant(earlier) != discriminant(&change));
        if is_open(metadata, &change) {
            self.of_store.push(change.clone());
            self.unsent_of_store.push(change);
        }
    }

    /// Forgets the proposals of a partition that are committed or outdated.
    pub(crate) fn settle(&mut self, metadata: &Metadata, log: LogId) {
        for pending in [&mut self.starts, &mut self.others] {
            if pending.get(&log).is_some_and(|it| !metadata.image().accepts(it)) {
                pending.remove(&log);
            }
        }
    }

    /// Does the same for the store and for a sweep, whose next proposals then follow.
    pub(crate) fn settle_upkeep(&mut self, metadata: &Metadata) {
        self.of_store.retain(|change| is_open(metadata, change));

        // They are decided in order, so only the last one is looked at until all are.
        while self.replacing.pop_if(|last| !metadata.image().accepts(last)).is_some() {}

        while self.replacing.is_empty() && !self.replacements.is_empty() {
            let count = self.replacements.len().min(metadata.bounds().reports_at_once);
            let next: Vec<RemoteProposal> = self.replacements.drain(..count).collect();

            if next.iter().any(|proposal| metadata.image().accepts(proposal)) {
                self.unsent.extend(&next);
                self.replacing = next;
            }
        }
    }

    pub(crate) fn has_replacements(&self) -> bool {
        !self.replacing.is_empty() || !self.replacements.is_empty()
    }

    /// Returns whether a manifest or a take-over waits for a decision.
    pub(crate) fn has_step_of_manifest(&self) -> bool {
        self.of_store.iter().any(|change| {
            matches!(
                change,
                StoreChange::Announce { .. }
                    | StoreChange::Stored(_)
                    | StoreChange::TakeOver(_)
                    | StoreChange::TookOver { .. }
            )
        })
    }

    /// Queues all pending proposals again, and returns the partitions of those of leaders.
    pub(crate) fn repeat(&mut self) -> impl Iterator<Item = LogId> + '_ {
        let of_leaders = || self.starts.values().chain(self.others.values());

        self.unsent = of_leaders().chain(&self.replacing).copied().collect();
        self.unsent_of_store.clone_from(&self.of_store);
        self.starts.keys().chain(self.others.keys()).copied()
    }

    fn is_empty(&self) -> bool {
        self.starts.is_empty()
            && self.others.is_empty()
            && self.replacing.is_empty()
            && self.of_store.is_empty()
    }
}

/// Sends the queued proposals. `lacks_owner` sends a message even without any.
pub(crate) fn send(
    metadata: &Metadata,
    remote: &mut Remote,
    step: &mut StepContext,
    lacks_owner: bool,
) {
    let proposals = &mut remote.proposals;
    if lacks_owner || !proposals.is_empty() {
        proposals.retry_at.get_or_insert(step.now.mono.after_ms(RETRY_MS));
    }

    let unsent = std::mem::take(&mut proposals.unsent);
    let none = (lacks_owner && unsent.is_empty()).then_some(&[][..]);
    for some in unsent.chunks(metadata.bounds().reports_at_once).chain(none) {
        remote.to_controller.push_back(ToController::Remote(some.to_vec()));
    }

    for change in std::mem::take(&mut proposals.unsent_of_store) {
        remote.to_controller.push_back(ToController::Store(change.into()));
    }
}

fn is_open(metadata: &Metadata, change: &StoreChange) -> bool {
    metadata.image().accepts_for_store(metadata.position().0, change)
}
