//! Creates the internal topics of a streams group, as if its member had sent CreateTopics: with its
//! ACLs and its quota.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_base::caller::{Client, ReplyTo};
use quipu_protocol::wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_step::interface::{HeldRequest, Request};

/// The most requests that wait. Other groups ask again.
const MAX_WAITING: usize = 100;

/// The CreateTopics requests that the group coordinator has made.
#[derive(Debug, Default)]
pub(crate) struct TopicCreations {
    last_number: u64,
    /// The groups whose topics are being created, by the number of the request.
    groups: BTreeMap<u64, String>,
}

impl TopicCreations {
    /// Returns the request for the topics of a group on behalf of its member, unless that is under way.
    pub(crate) fn request(
        &mut self,
        from: &Arc<Client>,
        group: String,
        topics: Vec<CreatableTopic>,
    ) -> Option<HeldRequest> {
        if self.groups.len() >= MAX_WAITING || self.groups.values().any(|other| *other == group) {
            return None;
        }

        self.last_number += 1;
        self.groups.insert(self.last_number, group);
        Some(HeldRequest {
            to: ReplyTo::Internal(self.last_number),
            from: Arc::clone(from),
            version_flags: VersionFlags { refuses_mutations: true, ..VersionFlags::default() },
            request: Request::Api(CreateTopicsRequest { topics, ..Default::default() }.into()),
        })
    }

    /// Ends a request, and returns its group.
    pub(crate) fn end(&mut self, number: u64) -> Option<String> {
        self.groups.remove(&number)
    }
}
