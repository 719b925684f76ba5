//! Creates the internal topics of a streams group, as if its member had sent CreateTopics: with its
//! ACLs and its quota.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crate::broker::interface::Request;
use crate::broker::waiting::held_request::HeldRequest;
use crate::caller::{Client, ReplyTo};
use crate::wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use crate::wire::version_flags::VersionFlags;

/// The most requests that wait. Other groups ask again.
const MAX_WAITING: usize = 100;

/// The CreateTopics requests that the group coordinator has made.
#[derive(Debug, Default)]
pub(crate) struct TopicCreations {
    last_number: u64,
    /// The groups whose topics are being created, by the number of the request.
    groups: BTreeMap<u64, String>,
    /// The requests to route before the step ends.
    unrouted: VecDeque<HeldRequest>,
}

impl TopicCreations {
    /// Requests the topics of a group on behalf of its member, unless that is under way.
    pub(crate) fn request(
        &mut self,
        from: &Arc<Client>,
        group: String,
        topics: Vec<CreatableTopic>,
    ) {
        if self.groups.len() >= MAX_WAITING || self.groups.values().any(|other| *other == group) {
            return;
        }

        self.last_number += 1;
        self.groups.insert(self.last_number, group);
        self.unrouted.push_back(HeldRequest {
            to: ReplyTo::Internal(self.last_number),
            from: Arc::clone(from),
            version_flags: VersionFlags { refuses_mutations: true, ..VersionFlags::default() },
            request: Request::Api(CreateTopicsRequest { topics, ..Default::default() }.into()),
        });
    }

    /// Takes the next request to route.
    #[inline]
    pub(crate) fn next_request(&mut self) -> Option<HeldRequest> {
        self.unrouted.pop_front()
    }

    /// Ends a request, and returns its group.
    pub(crate) fn end(&mut self, number: u64) -> Option<String> {
        self.groups.remove(&number)
    }
}
