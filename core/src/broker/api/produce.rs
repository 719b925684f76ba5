//! Produce: records are appended, and acknowledged once they are durable.

use quipu_coordinators::Coordinators;
use quipu_metadata::Metadata;
use quipu_replicas::{Refusals, Replicas};
use quipu_step::interface::Produce;
use quipu_step::request_context::RequestContext;

/// Handles Produce. Records of a transaction may first have to be confirmed by its coordinator.
#[inline]
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    mut produce: Produce,
) {
    for topic in &mut produce.topics {
        if let Some(id) = topic.id {
            topic.name =
                metadata.image().topic_by_id(id).map(|it| it.name.clone()).unwrap_or_default();
        }
    }

    if produce.transactional_id.is_some() {
        return coordinators.produce_in_transaction(context, metadata, replicas, produce);
    }

    replicas.append_records(context, metadata, produce, &Refusals::new());
}
