//! Deciding the changes of remote logs that leaders propose ([`crate::cluster::remote::changes`]).

use std::collections::BTreeSet;

use crate::broker::controller::decide::decide_some;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::cluster::features::FeatureLevel;
use crate::cluster::records::MetadataRecord;
use crate::cluster::remote::changes::RemoteProposal;
use crate::cluster::remote::remote_log::RemoteRecord;
use crate::ids::{LogId, Offset, TopicId};
use crate::storage::remote::keys::Owner;

/// Decides proposals as the active controller, or as a standalone broker.
pub(crate) fn decide_changes(
    metadata: &mut Metadata,
    logs: &mut Logs,
    step: &mut StepContext,
    proposals: &[RemoteProposal],
) {
    if !metadata.draft_has_feature(FeatureLevel::REMOTE_STORAGE) {
        return;
    }

    let mut records = Vec::new();
    if metadata.draft().remote().owner.is_none() {
        let owner = Owner { id: TopicId(step.draw_bytes()), generation: 0 };
        records.push(MetadataRecord::Remote(RemoteRecord::Identified(owner)));
    }

    // A second change of a partition is judged by the state after the first.
    let mut changed = BTreeSet::new();
    for proposal in proposals {
        if !changed.insert(proposal.log) {
            decide_some(metadata, logs, step, std::mem::take(&mut records));
            changed = BTreeSet::from([proposal.log]);
        }

        if metadata.draft().accepts(proposal) {
            let RemoteProposal { log, change, .. } = *proposal;
            let at = logs.partitions[&LogId::METADATA].log.end();
            records.push(MetadataRecord::Remote(RemoteRecord::Changed { log, at, change }));
        }
    }

    decide_some(metadata, logs, step, records);
}

/// Lets the numbers of manifests go on above one that a broker has found, unless that broker only lags.
pub(crate) fn overtake_manifest(
    metadata: &mut Metadata,
    logs: &mut Logs,
    step: &mut StepContext,
    number: Offset,
) {
    let at = logs.partitions[&LogId::METADATA].log.end();
    let catalog = metadata.draft().remote();

    if catalog.owner.is_some() && number > catalog.manifests.at(at) {
        let record = MetadataRecord::Remote(RemoteRecord::ManifestOvertaken { at, number });
        decide_some(metadata, logs, step, vec![record]);
    }
}
