//! Changes of the committed metadata, and the order in which the parts follow them.

use quipu_base::config::remote::AccessKeys;
use quipu_metadata::cache::delta::MetadataDelta;
use quipu_metadata::cache::phase::Phase;
use quipu_metadata::cluster::producer_ids;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_metadata::quorum::Quorum;
use quipu_protocol::ids::Offset;
use quipu_protocol::wire::Response;
use quipu_step::interface::Effect;
use quipu_step::reply::reply;
use quipu_step::step_context::StepContext;

use crate::broker::api;
use crate::broker::router::Router;

impl Router {
    /// Applies the decisions below a high watermark, and answers the requests that have waited for them.
    pub(crate) fn metadata_committed(&mut self, step: &mut StepContext, high_watermark: Offset) {
        loop {
            let position = self.metadata.position().0;
            let Some(mut delta) = self.metadata.commit_next(high_watermark) else { break };

            for (kind, text) in delta.history.drain(..) {
                step.note_event(kind, Some(position), text);
            }
            self.apply(step, &delta);
        }
        self.replicas.metadata_applied(high_watermark);

        while let Some((to, mut response)) = self.membership.next_committed_answer(high_watermark) {
            if let Response::Metadata(response) = &mut response {
                api::metadata::add_created_topics(&self.metadata, &self.replicas, response);
            }
            reply(&self.metadata, step, to, response);
        }
    }

    /// Lets each part follow a change.
    ///
    /// The logs of deleted topics are closed before the coordinators look at the change, and new logs are
    /// opened afterwards: a coordinator must know its number of shards before it leads one.
    pub(crate) fn apply(&mut self, step: &mut StepContext, delta: &MetadataDelta) {
        if delta.has_new_configs {
            self.publish_configs(step, delta);
        }

        self.membership.apply(&self.metadata, step, delta);
        self.controller.apply(&mut self.metadata, step, delta);
        self.replicas.remove_topics(&self.metadata, step, delta);

        let directory = self.membership.lifecycle().identity().directory_id;
        self.replicas.note_forced_elections(
            &self.metadata,
            step,
            directory,
            &delta.forced_elections,
        );
        self.pass_events(step);

        if !self.metadata.is_ready() {
            return self.start_once_unfenced(step);
        }

        for record in delta.records.iter().flatten() {
            if let MetadataRecord::TopicCreated { name, .. } = record {
                step.audit().topic_created(name);
            }
        }

        self.coordinators.apply(&self.metadata, &mut self.replicas, step, delta);
        self.remote.apply(&self.metadata, &self.replicas, step.now.mono, delta);
        self.replicas.apply(&self.metadata, step, delta);
        self.pass_events(step);
    }

    /// Tells the shell of the configs that it uses itself.
    fn publish_configs(&self, step: &mut StepContext, delta: &MetadataDelta) {
        let Router { metadata, .. } = self;

        delta.ignored_configs.iter().for_each(|why| step.warn(why));

        step.emit(Effect::ListenerStores(metadata.store_configs(metadata.image())));
        if metadata.config().remote.has_store {
            step.emit(Effect::AccessKeys(AccessKeys::of(metadata.config().settings())));
        }
    }

    /// Applies the whole image when this broker is unfenced for the first time, and answers clients
    /// from then on (Kafka: `BrokerServer.startup` awaits `initialUnfenceFuture`). Before that, it
    /// has no cluster to tell clients about, and some clients permanently forget the brokers that a
    /// response does not name.
    fn start_once_unfenced(&mut self, step: &mut StepContext) {
        if *self.metadata.phase() != Phase::Starting || !self.metadata.takes_part() {
            return;
        }

        if !self.membership.fits_bucket(&mut self.metadata, step) {
            return;
        }

        self.metadata.enter(Phase::Ready);
        let delta = self.metadata.startup_delta();
        let epoch = self.membership.quorum().map(Quorum::epoch);
        let lowest_producer_id = epoch.map_or(0, |epoch| {
            producer_ids::lowest_free_id(self.metadata.config(), epoch, step.now.wall)
        });

        self.replicas.begin_opening(&self.metadata, step, lowest_producer_id);
        self.apply(step, &delta);
        self.replicas.finish_opening(&self.metadata, step);
        self.membership.started();
    }
}
