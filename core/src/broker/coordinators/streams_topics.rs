//! Creates the internal topics of a streams group, as if its member had sent CreateTopics: with its
//! ACLs and its quota.

use std::sync::Arc;

use crate::broker::Broker;
use crate::broker::interface::{Caller, Client, Effect, Request};
use crate::broker::step_context::StepContext;
use crate::broker::waiting::HeldRequest;
use crate::ids::ConnId;
use crate::wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use crate::wire::version_flags::VersionFlags;
use crate::wire::{ErrorCode, Response};

/// The connection id of these requests. No client has it.
const OF_STREAMS: ConnId = ConnId(u64::MAX - 2);
/// The most requests that wait. Other groups ask again.
const MAX_WAITING: usize = 100;

impl Broker {
    pub(super) fn create_streams_topics(
        &mut self,
        step: &mut StepContext,
        from: &Client,
        group: String,
        topics: Vec<CreatableTopic>,
    ) {
        let (waiting, last) = &mut self.coordinators.creations;
        if waiting.len() >= MAX_WAITING || waiting.values().any(|other| *other == group) {
            return;
        }
        *last += 1;
        waiting.insert(*last, group);
        let to = Caller { conn: OF_STREAMS, seq: *last };
        let version_flags = VersionFlags { refuses_mutations: true, ..VersionFlags::default() };
        let request = Request::Api(CreateTopicsRequest { topics, ..Default::default() }.into());
        self.route(step, HeldRequest { to, from: Arc::new(from.clone()), version_flags, request });
    }

    /// Takes the results out of this step's effects, and tells the groups why they have failed.
    /// `first` is the index of the step's first effect.
    pub(crate) fn take_creation_results(&mut self, step: &mut StepContext, first: usize) {
        if self.coordinators.creations.1 == 0 {
            return;
        }
        let is_own = |effect: &mut Effect| {
            matches!(
                effect,
                Effect::Reply { to: Caller { conn: OF_STREAMS, .. }, .. }
                    | Effect::Close { conn: OF_STREAMS, .. }
            )
        };
        for effect in step.out.extract_if(first.., is_own).collect::<Vec<_>>() {
            let Effect::Reply { to, response: Response::CreateTopics(created) } = effect else {
                self.coordinators.creations.0.clear();
                self.gone(step, OF_STREAMS);
                continue;
            };
            let Some(group) = self.coordinators.creations.0.remove(&to.seq) else { continue };
            let failed = created.topics.iter().find(|t| {
                ![ErrorCode::NONE, ErrorCode::TOPIC_ALREADY_EXISTS].contains(&t.error_code)
            });
            let why = failed.map(|t| {
                format!(
                    "{} cannot be created: {}",
                    t.name,
                    t.error_message.as_deref().unwrap_or(t.error_code.message())
                )
            });
            self.coordinators.groups.creation_ended(&group, why);
        }
    }
}
