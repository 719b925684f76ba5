//! Proposals for remote logs. They are sent until the committed metadata shows their fate.

use crate::broker::controller::remote_logs;
use crate::broker::metadata::state::Metadata;
use crate::broker::parts::Parts;
use crate::broker::peers::to_controller;
use crate::broker::remote::state::Proposals;
use crate::broker::step_context::StepContext;
use crate::cluster::remote::changes::RemoteProposal;
use crate::cluster::remote::remote_log::RemoteChange;
use crate::ids::LogId;
use crate::peer::message::ToController;

/// The milliseconds after which a proposal is sent again.
const RETRY_MS: i64 = 1_000;

impl Proposals {
    /// Adds a proposal, unless it is outdated already.
    pub(super) fn add(&mut self, metadata: &Metadata, proposal: RemoteProposal) {
        if !metadata.image().accepts(&proposal) {
            return;
        }

        let is_start = matches!(proposal.change, RemoteChange::RaiseStart(..));
        let pending = if is_start { &mut self.starts } else { &mut self.others };
        pending.insert(proposal.log, proposal);
        self.unsent.push(proposal);
    }

    /// Forgets the proposals of a partition that are committed or outdated.
    pub(super) fn settle(&mut self, metadata: &Metadata, log: LogId) {
        for pending in [&mut self.starts, &mut self.others] {
            if pending.get(&log).is_some_and(|it| !metadata.image().accepts(it)) {
                pending.remove(&log);
            }
        }
    }

    /// Queues all pending proposals again, and returns their partitions.
    pub(super) fn repeat(&mut self) -> impl Iterator<Item = LogId> + '_ {
        self.unsent = self.starts.values().chain(self.others.values()).copied().collect();
        self.unsent.iter().map(|proposal| proposal.log)
    }
}

/// Sends the queued proposals. `lacks_owner` sends a message even without any.
pub(super) fn send(parts: &mut Parts, step: &mut StepContext, lacks_owner: bool) {
    let Parts { metadata, metadata_log, controller, logs, remote, .. } = parts;

    let proposals = &mut remote.proposals;
    let mut unsent = std::mem::take(&mut proposals.unsent);
    unsent.retain(|proposal| metadata.image().accepts(proposal));

    if lacks_owner || !proposals.starts.is_empty() || !proposals.others.is_empty() {
        proposals.retry_at.get_or_insert(step.now.mono.after_ms(RETRY_MS));
    }

    match proposals.manifest_ahead.take() {
        Some(number) if controller.decides_here(metadata) => {
            remote_logs::overtake_manifest(metadata, logs, step, number)
        }
        Some(number) => {
            to_controller::send(metadata_log, step, ToController::ManifestAhead(number))
        }
        None => {}
    }

    let none = (lacks_owner && unsent.is_empty()).then_some(&[][..]);
    for some in unsent.chunks(metadata.bounds().reports_at_once).chain(none) {
        if controller.decides_here(metadata) {
            remote_logs::decide_changes(metadata, logs, step, some);
        } else {
            to_controller::send(metadata_log, step, ToController::Remote(some.to_vec()));
        }
    }
}
