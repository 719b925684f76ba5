//! The quota on partitions that a client creates and deletes (KIP-599). The active controller
//! counts for the whole cluster.

use std::sync::Arc;

use quipu_base::security::quotas::QuotaType;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::creation_limits::MAX_PARTITIONS;
use quipu_protocol::wire::{ErrorCode, Request as Api};
use quipu_step::authorization::refusals::refusal;
use quipu_step::authorization::request_parts;
use quipu_step::request_context::RequestContext;

use crate::ActiveController;

const EXCEEDED: &str = "controller_mutation_rate is used up; try again after the throttle time.";

impl ActiveController {
    /// Counts the mutations of a request. Once the quota is used up, further topics are taken out
    /// of it. Old clients do not know that error, and are only throttled.
    pub fn limit_mutations(
        &mut self,
        context: &mut RequestContext,
        metadata: &Metadata,
        api: &mut Api,
    ) {
        let quotas = &metadata.image().security().quotas;
        let counts =
            quotas.contains_key(&QuotaType::Mutation).then(|| mutation_counts(metadata, api));
        let Some(mut counts) = counts.flatten().map(Vec::into_iter) else { return };

        self.mutations.set(Arc::clone(quotas), metadata.config().security.mutation_window);
        let mut charge = |count: i64| {
            self.mutations.charge(
                context.step.now.mono,
                QuotaType::Mutation,
                context.client,
                count as f64,
            )
        };

        let mut throttle_ms = charge(0);
        let taken = request_parts::take(api, &mut |_| {
            // The handler refuses any other count.
            let count = counts
                .next()
                .filter(|count| (0..=MAX_PARTITIONS as i64).contains(count))
                .unwrap_or(0);
            let is_refused =
                throttle_ms > 0 && count > 0 && context.version_flags.refuses_mutations;
            throttle_ms = charge(if is_refused { 0 } else { count });
            is_refused
        });

        let amendment = context.step.replies().amendments.entry(context.to).or_default();
        let parts = taken.and_then(|taken| taken.parts);
        amendment.throttle_ms = if parts.is_some() || !context.version_flags.refuses_mutations {
            throttle_ms
        } else {
            0
        };
        amendment.refused.extend(
            parts.map(|parts| refusal(&parts, ErrorCode::THROTTLING_QUOTA_EXCEEDED, EXCEEDED)),
        );
    }
}

/// Returns how many partitions each topic of a request would gain or lose.
fn mutation_counts(metadata: &Metadata, api: &Api) -> Option<Vec<i64>> {
    let draft = metadata.draft();
    let size = |name: &str| draft.topic(name).map(|topic| topic.partitions.len() as i64);
    Some(match api {
        Api::CreateTopics(r) if !r.validate_only => {
            let counts = r.topics.iter().map(|t| {
                match (size(&t.name), t.assignments.len(), t.num_partitions) {
                    (Some(_), ..) => 0,
                    (None, 0, -1) => metadata.config().num_partitions.into(),
                    (None, 0, count) => count.into(),
                    (None, count, _) => count as i64,
                }
            });

            counts.collect()
        }
        Api::CreatePartitions(r) if !r.validate_only => r
            .topics
            .iter()
            .map(|t| size(&t.name).map_or(0, |now| i64::from(t.count) - now))
            .collect(),
        Api::DeleteTopics(r) => {
            let names = r
                .topics
                .iter()
                .map(|t| t.name.as_ref().or(draft.topic_by_id(t.topic_id).map(|t| &t.name)));
            names.map(|name| name.and_then(|name| size(name)).unwrap_or(0)).collect()
        }
        _ => return None,
    })
}
