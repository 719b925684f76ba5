//! A restored cluster gets the replicas and voters of its original back, as brokers join it.

use std::collections::BTreeSet;

use quipu_metadata::Metadata;
use quipu_metadata::cluster::image::MetadataImage;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::ids::BrokerId;
use quipu_step::step_context::StepContext;

use crate::ActiveController;
use crate::decide::decide;

/// Lets the brokers that have joined vote. Their heartbeats then add them, one at a time.
pub(crate) fn allow_voters(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    step: &mut StepContext,
) {
    let image = metadata.draft();
    let wanted = image.safeguards().regrowth.voters;
    if wanted == 0 {
        return;
    }

    let votes = |id: &BrokerId| image.voters().contains_key(id) || image.is_added_voter(*id);
    let listed = metadata.config().voters.keys();
    let voting: BTreeSet<&BrokerId> =
        image.brokers().keys().filter(|id| votes(id)).chain(listed).collect();
    let others: Vec<BrokerId> = candidates(image).filter(|id| !voting.contains(id)).collect();

    // An even number of voters fails as soon as one fewer would.
    let possible = wanted.min(voting.len() + others.len());
    let count = if possible < wanted && possible.is_multiple_of(2) {
        possible.saturating_sub(1)
    } else {
        possible
    };

    let new = others.into_iter().take(count.saturating_sub(voting.len()));
    let mut records: Vec<_> = new.map(|broker| MetadataRecord::VoterAllowed { broker }).collect();
    records.extend((count == wanted).then_some(MetadataRecord::Regrown(None)));
    decide(metadata, controller, step, records);
}

fn candidates(image: &MetadataImage) -> impl Iterator<Item = BrokerId> + '_ {
    image
        .brokers()
        .keys()
        .copied()
        .filter(|id| image.is_active(*id) && !image.is_removed_voter(*id))
}
