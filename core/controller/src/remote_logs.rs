//! Deciding the changes of remote logs and of the store's state ([`quipu_metadata::cluster::remote::changes`]).

use std::collections::BTreeSet;

use quipu_metadata::Metadata;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_metadata::cluster::remote::catalog::RemoteRecord;
use quipu_metadata::cluster::remote::changes::RemoteProposal;
use quipu_metadata::cluster::remote::store_state::StoreChange;
use quipu_protocol::ids::TopicId;
use quipu_step::step_context::StepContext;
use quipu_storage::remote::keys::Owner;
use quipu_storage::remote::owner::TakeOver;

use crate::ActiveController;
use crate::decide::decide;

/// Decides proposals as the active controller, or as a standalone broker.
pub(crate) fn decide_changes(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    step: &mut StepContext,
    proposals: &[RemoteProposal],
) {
    let mut records = Vec::new();
    if metadata.draft().remote().owner.is_none() {
        let owner = Owner { id: TopicId(step.draw_bytes()), generation: 0 };
        records.push(MetadataRecord::Remote(RemoteRecord::Identified(owner)));

        let at = metadata.log_end();
        records.push(MetadataRecord::RemoteStore { at, change: StoreChange::New.into() });
    }

    // A second change of a partition is judged by the state after the first.
    let mut changed = BTreeSet::new();
    for proposal in proposals {
        if !changed.insert(proposal.log) {
            decide(metadata, controller, step, std::mem::take(&mut records));
            changed = BTreeSet::from([proposal.log]);
        }

        if metadata.draft().accepts(proposal) {
            let RemoteProposal { log, change, .. } = *proposal;
            let at = metadata.log_end();
            records.push(MetadataRecord::Remote(RemoteRecord::Changed { log, at, change }));
        }
    }

    decide(metadata, controller, step, records);
}

/// Decides a change of the store's state, if the metadata allows it.
pub(crate) fn decide_for_store(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    step: &mut StepContext,
    change: StoreChange,
) {
    let records = Vec::from_iter(record_for_store(metadata, change));
    decide(metadata, controller, step, records);
}

/// Lets the cluster only read its store until an operator orders a take-over.
pub(crate) fn await_take_over(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    step: &mut StepContext,
) {
    let catalog = metadata.draft().remote();
    if catalog.owner.is_none() || catalog.store.read_only.is_some() {
        return;
    }

    let change = StoreChange::TakeOver(TakeOver { token: step.draw(), is_ordered: false });
    let record = MetadataRecord::RemoteStore { at: metadata.log_end(), change: change.into() };
    decide(metadata, controller, step, vec![record]);
}

/// Returns the record for such a change, which must be decided next.
pub(crate) fn record_for_store(metadata: &Metadata, change: StoreChange) -> Option<MetadataRecord> {
    let at = metadata.log_end();
    let is_allowed = metadata.draft().accepts_for_store(at, &change);

    is_allowed.then(|| MetadataRecord::RemoteStore { at, change: change.into() })
}
