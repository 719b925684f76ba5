//! Finds and authorizes the topics of a fetch. This happens whenever it is answered: its session
//! outlives ACLs.

use quipu_base::caller::Client;
use quipu_base::security::acl::{Operation, ResourceType};
use quipu_base::security::authorizer::Access;
use quipu_metadata::Metadata;
use quipu_protocol::ids::TopicId;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::version_flags::VersionFlags;

use crate::step_context::StepContext;

/// The topics, as one client may read them now.
pub struct FetchTopics<'a> {
    pub(crate) metadata: &'a Metadata,
    /// What the version of the fetch means.
    pub version_flags: VersionFlags,
    access: Access<'a>,
    is_stale: bool,
}

impl<'a> FetchTopics<'a> {
    /// Returns the topics as a client may fetch them.
    pub fn of(
        metadata: &'a Metadata,
        step: &StepContext,
        from: &'a Client,
        version_flags: VersionFlags,
    ) -> FetchTopics<'a> {
        let access = metadata.access(from);
        let is_stale = access.is_restricted() && metadata.has_stale_acls(step.now.mono);

        FetchTopics { metadata, version_flags, access, is_stale }
    }

    /// Returns the id of a topic, which requests name by name or, from version 13 on, by id; and an
    /// error code if it cannot be read.
    pub fn find(&self, name: &str, id: TopicId) -> (TopicId, Option<ErrorCode>) {
        let image = self.metadata.image();
        let by_id = self.version_flags.fetch_topic_ids;
        let found = if by_id { image.topic_by_id(id) } else { image.topic(name) };
        let name = found.map_or(name, |topic| &topic.name);
        let code = match found {
            None if by_id => ErrorCode::UNKNOWN_TOPIC_ID,
            _ if self.is_stale => ErrorCode::REPLICA_NOT_AVAILABLE,
            _ if !self.access.allows(Operation::Read, ResourceType::Topic, name) => {
                ErrorCode::TOPIC_AUTHORIZATION_FAILED
            }
            None => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            Some(topic) => return (topic.id, None),
        };

        (id, Some(code))
    }
}
