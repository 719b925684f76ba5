//! Checks one request against the table, and takes out what its client may not do.

use quipu_base::caller::Client;
use quipu_base::security::acl::{Operation, ResourceType};
use quipu_base::security::authorizer::Access;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::image::Topic;
use quipu_protocol::ids::TopicId;
use quipu_protocol::quoted::quoted;
use quipu_protocol::record::check::{Refused, RefusedKind};
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_protocol::wire::{ErrorCode, Request as Api, Response};

use crate::authorization::refusals::refusal;
use crate::authorization::request_parts;
use crate::authorization::request_parts::{Part, Taken};
use crate::authorization::required_acls::Need;
use crate::interface::Produce;

/// The most denials of one request that the audit log names.
const MAX_DENIALS: usize = 100;

/// Why the remaining conditions are not checked.
pub(crate) enum Stop {
    /// They do not apply.
    Waived,
    /// Nothing is left for a handler. This is the response, without the parts that were refused
    /// before.
    Answered(Box<Response>),
    /// The table has no valid entry for this API.
    Unlisted,
}

/// The check of one request.
pub(crate) struct Check<'a> {
    metadata: &'a Metadata,
    client: &'a Client,
    access: Access<'a>,
    pub(crate) version_flags: VersionFlags,
    /// What was denied, for the audit log.
    pub(crate) denials: Vec<String>,
    /// The results of the parts that were taken out.
    pub(crate) refused: Vec<Response>,
    /// Whether the response must be reduced to what the client may see.
    pub(crate) is_reduced: bool,
}

impl<'a> Check<'a> {
    pub(crate) fn new(
        metadata: &'a Metadata,
        client: &'a Client,
        version_flags: VersionFlags,
    ) -> Check<'a> {
        let access = metadata.access(client);
        Check {
            metadata,
            client,
            access,
            version_flags,
            denials: Vec::new(),
            refused: Vec::new(),
            is_reduced: false,
        }
    }

    /// Checks a condition of a produce request. Denied batches stay in it as refused ones.
    pub(crate) fn produce(&mut self, need: Need, produce: &mut Produce) -> Result<(), Stop> {
        let (Need::Whole(operation, resource) | Need::Each(operation, resource)) = need else {
            return Err(Stop::Unlisted);
        };

        let is_whole = resource == ResourceType::TransactionalId;
        if is_whole
            && produce.transactional_id.take_if(|id| self.denies(operation, resource, id)).is_none()
        {
            return Ok(());
        }

        let kind = if is_whole { RefusedKind::Transactional } else { RefusedKind::Denied };
        for topic in &mut produce.topics {
            let part = (resource, topic.name.as_str(), topic.id.unwrap_or_default());
            let names_no_topic = topic.id.is_some_and(|id| id.is_zero());

            if is_whole || !names_no_topic && self.denies_part(operation, part) {
                let refused = Refused::batch(kind, advice(operation, resource));
                topic.partitions.iter_mut().for_each(|(_, batch)| *batch = Err(refused.clone()));
            }
        }

        if is_whole { Err(Stop::Waived) } else { Ok(()) }
    }

    /// Checks a condition of any other request.
    pub(crate) fn api(&mut self, need: Need, api: &mut Api) -> Result<(), Stop> {
        match (need, &*api) {
            (Need::Whole(operation, resource), _) => self.whole(api, operation, resource)?,
            (Need::Each(operation, resource), _) => self.each(api, operation, resource)?,
            (Need::UnlessCluster(operation), _) if self.access.allows_on_cluster(operation) => {
                return Err(Stop::Waived);
            }
            (Need::Idempotence, Api::InitProducerId(r))
                if r.transactional_id.is_none()
                    && !self.access.allows_on_some(Operation::Write, ResourceType::Topic) =>
            {
                self.whole(api, Operation::IdempotentWrite, ResourceType::Cluster)?;
            }
            (Need::AutoCreation, Api::Metadata(r))
                if r.allow_auto_topic_creation && self.metadata.config().auto_create_topics =>
            {
                self.each(api, Operation::Create, ResourceType::Topic)?;
            }
            (Need::BrokersVersions, _) if self.version_flags.txn_from_broker => {
                return self
                    .whole(api, Operation::ClusterAction, ResourceType::Cluster)
                    .and(Err(Stop::Waived));
            }
            (Need::Subscription, _) => self.subscription(api)?,
            (Need::Visible, _) => self.is_reduced = true,
            (
                Need::UnlessCluster(_)
                | Need::Idempotence
                | Need::AutoCreation
                | Need::BrokersVersions
                | Need::ByHandler,
                _,
            ) => {}
        }

        Ok(())
    }

    fn whole(
        &mut self,
        api: &Api,
        operation: Operation,
        resource: ResourceType,
    ) -> Result<(), Stop> {
        match request_parts::subject(api, resource, self.client).map_err(|()| Stop::Unlisted)? {
            Some(name) if self.denies(operation, resource, &name) => {
                Err(Stop::Answered(self.refusal(api, operation, resource).into()))
            }
            _ => Ok(()),
        }
    }

    fn subscription(&mut self, api: &Api) -> Result<(), Stop> {
        let is_denied = |name: &String| self.denies(Operation::Describe, ResourceType::Topic, name);
        let is_any_denied = match api {
            Api::ConsumerGroupHeartbeat(r) => {
                r.subscribed_topic_names.iter().flatten().any(is_denied)
            }
            Api::ShareGroupHeartbeat(r) => r.subscribed_topic_names.iter().flatten().any(is_denied),
            Api::StreamsGroupHeartbeat(r) => r.topics().any(is_denied),
            _ => return Err(Stop::Unlisted),
        };

        match is_any_denied {
            true => Err(Stop::Answered(
                self.refusal(api, Operation::Describe, ResourceType::Topic).into(),
            )),
            false => Ok(()),
        }
    }

    fn each(
        &mut self,
        api: &mut Api,
        operation: Operation,
        resource: ResourceType,
    ) -> Result<(), Stop> {
        if operation == Operation::Delete && matches!(api, Api::DeleteTopics(_)) {
            self.take_missing(api);
        }

        let is_metadata = matches!(api, Api::Metadata(_));
        let image = self.metadata.image();
        let mut is_denied = |part @ (kind, name, id): Part<'_>| {
            // The handler refuses ids in old versions, and creates only topics that are missing.
            let is_harmless = match operation {
                Operation::Create => !id.is_zero() || image.topic(name).is_some(),
                _ => !self.version_flags.metadata_topic_ids && (!id.is_zero() || name.is_empty()),
            };
            kind == resource && !(is_metadata && is_harmless) && self.denies_part(operation, part)
        };

        let Taken { parts, is_all } =
            request_parts::take(api, &mut is_denied).ok_or(Stop::Unlisted)?;
        self.refused.extend(parts.map(|parts| self.refusal(&parts, operation, resource)));

        let has_refused = !self.refused.is_empty();
        self.version_flags.metadata_empty_means_all &= !has_refused;
        let is_answered = match api {
            Api::AddPartitionsToTxn(_) => has_refused,
            // A request without topics asks for all of them, or about its group.
            Api::DescribeTopicPartitions(_) => is_all && has_refused,
            Api::OffsetDelete(_)
            | Api::AlterShareGroupOffsets(_)
            | Api::DeleteShareGroupOffsets(_) => false,
            _ => is_all,
        };

        if is_answered {
            Err(Stop::Answered(refusal(api, ErrorCode::OPERATION_NOT_ATTEMPTED, "").into()))
        } else {
            Ok(())
        }
    }

    /// Answers for topics that do not exist, unless the client may delete them: then the controller
    /// knows better.
    fn take_missing(&mut self, api: &mut Api) {
        for (by_id, code) in
            [(true, ErrorCode::UNKNOWN_TOPIC_ID), (false, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)]
        {
            let mut is_missing = |(resource, name, id): Part<'_>| match id.is_zero() {
                false => by_id && self.topic(id).is_none(),
                true => {
                    !by_id
                        && self.metadata.image().topic(name).is_none()
                        && !self.access.allows(Operation::Delete, resource, name)
                }
            };

            let parts = request_parts::take(api, &mut is_missing).and_then(|taken| taken.parts);
            self.refused.extend(parts.map(|parts| refusal(&parts, code, code.message())));
        }
    }

    /// Handlers look ids up in the committed metadata or in the draft.
    fn topic(&self, id: TopicId) -> Option<&'a Topic> {
        self.metadata.image().topic_by_id(id).or_else(|| self.metadata.draft().topic_by_id(id))
    }

    /// An unknown id is not denied: the handler says that it is unknown.
    fn denies_part(&mut self, operation: Operation, part: Part<'_>) -> bool {
        let (resource, name, id) = part;
        let name =
            if id.is_zero() { Some(name) } else { self.topic(id).map(|topic| topic.name.as_str()) };
        name.is_some_and(|name| self.denies(operation, resource, name))
    }

    fn denies(&mut self, operation: Operation, resource: ResourceType, name: &str) -> bool {
        let is_denied = !self.access.allows(operation, resource, name);
        if is_denied && self.denials.len() < MAX_DENIALS {
            self.denials.push(denial(operation, resource, name));
        }
        is_denied
    }

    fn refusal(&self, api: &Api, operation: Operation, resource: ResourceType) -> Response {
        let code = match resource {
            ResourceType::Topic => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
            ResourceType::Group => ErrorCode::GROUP_AUTHORIZATION_FAILED,
            ResourceType::Cluster => ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
            ResourceType::TransactionalId => ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
            ResourceType::DelegationToken | ResourceType::User => {
                ErrorCode::DELEGATION_TOKEN_AUTHORIZATION_FAILED
            }
        };

        let mut response = refusal(api, code, &advice(operation, resource));
        if let Response::OffsetFetch(r) = &mut response
            && resource == ResourceType::Group
            && self.version_flags.fetch_offsets_tells_group_error
        {
            r.groups.iter_mut().for_each(|group| group.topics.clear());
        }

        response
    }
}

/// Returns the words of the audit log.
pub fn denial(operation: Operation, resource: ResourceType, name: &str) -> String {
    format!("{operation:?} on {resource:?} '{}' denied", quoted(name))
}

/// Returns the message for the client. It names no resource: the client may know only its id.
fn advice(operation: Operation, resource: ResourceType) -> String {
    format!(
        "Authorization failed: this needs an ACL that allows {operation:?} on the {resource:?}."
    )
}
