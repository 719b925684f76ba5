//! Decisions of the active controller: it appends them to the metadata log, and answers once they
//! are committed.

use quipu_metadata::Metadata;
use quipu_metadata::cluster::liveness::Liveness;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_metadata::cluster::view::ControllerView;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::record::build::BatchBuilder;
use quipu_protocol::wire::Response;
use quipu_step::reply::reply;
use quipu_step::request_context::RequestContext;
use quipu_step::step_context::StepContext;

use crate::{Active, ActiveController, Event};

impl ActiveController {
    /// Returns whether this broker decides the metadata: as the active controller, or standalone.
    pub fn decides_here(&self, metadata: &Metadata) -> bool {
        self.active.is_some() || metadata.is_alone()
    }

    /// Returns the state that decisions are based on. A standalone broker uses its own configs.
    pub(crate) fn view<'a>(&'a self, metadata: &'a Metadata) -> ControllerView<'a> {
        let config = self.active.as_ref().map_or(metadata.config(), |active| &active.config);
        ControllerView { image: metadata.draft(), config }
    }

    /// Returns that state with the sessions of the brokers, if this is the active controller.
    pub(crate) fn view_with_liveness<'a>(
        &'a mut self,
        metadata: &'a Metadata,
    ) -> Option<(ControllerView<'a>, &'a mut Liveness)> {
        let Active { liveness, config, .. } = self.active.as_mut()?;
        Some((ControllerView { image: metadata.draft(), config }, liveness))
    }

    /// Decides records, and answers once they are committed.
    ///
    /// An answer without new records reports earlier decisions, and a controller must know that
    /// they still hold: see `confirm_office`. A standalone broker only waits until all
    /// earlier decisions are committed (Kafka: `QuorumController`, whose answers wait for the
    /// highest pending offset). Metadata and FindCoordinator do not wait: they report only
    /// committed metadata, and are most needed when nothing can be committed.
    pub fn decide_and_answer(
        &mut self,
        context: RequestContext,
        metadata: &mut Metadata,
        mut records: Vec<MetadataRecord>,
        response: Response,
    ) {
        let RequestContext { step, to, .. } = context;

        let of_committed = matches!(response, Response::Metadata(_) | Response::FindCoordinator(_));
        if records.is_empty() && !of_committed {
            records.extend(confirm_office(metadata, self));
        }

        let is_pending = metadata.position().0 < metadata.log_end();
        let waits = self.decides_here(metadata) && is_pending && !of_committed;
        if records.is_empty() && !waits {
            return reply(metadata, step, to, response);
        }

        decide(metadata, self, step, records);

        let end = metadata.log_end();
        self.events.push_back(Event::Answered { to, response: Box::new(response), end });
    }
}

/// Appends records to the metadata log, if there are any. The next decision takes the records into
/// account at once, all other brokers do once they are committed.
pub(crate) fn decide(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    step: &mut StepContext,
    records: Vec<MetadataRecord>,
) {
    if records.is_empty() {
        return;
    }

    let values: Vec<Vec<u8>> = records.iter().map(MetadataRecord::encode).collect();
    let entries: Vec<_> = values.into_iter().map(|v| (None, Some(v.into()))).collect();
    let batch = BatchBuilder::plain(step.now.wall, &entries);

    let end = metadata.log_end() + records.len() as i64;
    assert!(metadata.position().0 < end, "a decision is applied before it is appended");

    let epoch = controller.epoch;
    metadata.append(records, end, epoch);
    controller.events.push_back(Event::Decided { batch, epoch });
}

/// Returns what the active controller of a cluster appends if it has nothing to decide: its own
/// election once more.
///
/// Another controller may have been elected without this one knowing it, and may have made
/// decisions that make "there is nothing to do" untrue. Once this record is committed, there
/// was no other controller when the request arrived. An earlier decision that is still pending
/// does not prove that: a majority may have had it before.
pub(crate) fn confirm_office(
    metadata: &Metadata,
    controller: &ActiveController,
) -> Option<MetadataRecord> {
    let epoch = controller.epoch;
    let leads = controller.is_active();
    leads.then_some(MetadataRecord::LeaderElected { leader: metadata.me(), epoch })
}

/// Returns whether this run of a broker is registered and not fenced, by the latest decisions.
pub(crate) fn is_unfenced_run(metadata: &Metadata, broker: BrokerId, incarnation: u64) -> bool {
    let registration = metadata.draft().brokers().get(&broker);
    registration.is_some_and(|known| known.incarnation == incarnation && !known.fenced)
}

/// Returns whether this run of a broker is registered, by the latest decisions.
pub(crate) fn is_registered_run(metadata: &Metadata, broker: BrokerId, incarnation: u64) -> bool {
    metadata.draft().brokers().get(&broker).is_some_and(|known| known.incarnation == incarnation)
}
