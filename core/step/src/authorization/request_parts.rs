//! Finds the resources that a request names, takes parts out of it, and puts their results into the
//! response.

use quipu_base::caller::Client;
use quipu_base::security::acl::ResourceType::{Cluster, Group, Topic, TransactionalId, User};
use quipu_base::security::acl::{CLUSTER, ResourceType};
use quipu_protocol::ids::TopicId;
use quipu_protocol::wire::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchResponse,
};
use quipu_protocol::wire::{Request as Api, Response, resource_type};

/// The resource of one part: its type, its name, and the id of a topic if the request names it so.
pub(crate) type Part<'a> = (ResourceType, &'a str, TopicId);

/// Says whether a part is taken.
pub(crate) type Takes<'a> = &'a mut dyn FnMut(Part<'_>) -> bool;

/// Generates [`take`] and [`merge`] from the list in each request, the list in its response, and
/// the resource of an item.
macro_rules! lists {
    ($($api:ident: $list:ident => $results:ident, |$request:pat_param, $item:ident| $part:expr;)*) => {
        /// Takes parts out of a request. Returns `None` if this API has no parts.
        pub fn take(api: &mut Api, takes: Takes<'_>) -> Option<Taken> {
            match api {
                $(Api::$api(request) => {
                    let mut kept = std::mem::take(&mut request.$list);
                    let $request = &*request;
                    let taken: Vec<_> = kept.extract_if(.., |$item| takes($part)).collect();
                    let mut parts = (!taken.is_empty()).then(|| request.clone());
                    if let Some(parts) = &mut parts {
                        parts.$list = taken;
                    }
                    request.$list = kept;
                    Some(Taken { parts: parts.map(Api::$api), is_all: request.$list.is_empty() })
                })*
                Api::Metadata(request) => Some(take_metadata(request, takes)),
                Api::OffsetFetch(request) => Some(take_offsets(request, takes)),
                _ => None,
            }
        }

        /// Adds the results of parts that were taken out of the request.
        pub(crate) fn merge(response: &mut Response, more: Response) {
            match (response, more) {
                (Response::OffsetDelete(failed), _) if failed.error_code.is_err() => {}
                $((Response::$api(response), Response::$api(more)) => response.$results.extend(more.$results),)*
                (Response::Metadata(response), Response::Metadata(more)) => response.topics.extend(more.topics),
                (Response::OffsetFetch(response), Response::OffsetFetch(more)) => merge_offsets(response, more),
                (_, more) => unreachable!("{} has no parts", more.key()),
            }
        }
    };
}

/// The parts that were taken out of a request.
pub struct Taken {
    /// The same request with only these parts, if there are any.
    pub parts: Option<Api>,
    /// Whether the request has no part left.
    pub(crate) is_all: bool,
}

lists! {
    ListOffsets: topics => topics, |_, t| topic(&t.name);
    OffsetCommit: topics => topics, |_, t| (Topic, &t.name, t.topic_id);
    FindCoordinator: coordinator_keys => coordinators, |r, key| coordinated(r.key_type, key);
    DescribeGroups: groups => groups, |_, id| named(Group, id);
    ConsumerGroupDescribe: group_ids => groups, |_, id| named(Group, id);
    ShareGroupDescribe: group_ids => groups, |_, id| named(Group, id);
    StreamsGroupDescribe: group_ids => groups, |_, id| named(Group, id);
    DescribeShareGroupOffsets: groups => groups, |_, g| named(Group, &g.group_id);
    AlterShareGroupOffsets: topics => responses, |_, t| topic(&t.topic_name);
    DeleteShareGroupOffsets: topics => responses, |_, t| topic(&t.topic_name);
    CreateTopics: topics => topics, |_, t| topic(&t.name);
    DeleteTopics: topics => responses, |_, t| (Topic, t.name.as_deref().unwrap_or_default(), t.topic_id);
    DeleteRecords: topics => topics, |_, t| topic(&t.name);
    OffsetForLeaderEpoch: topics => topics, |_, t| topic(&t.topic);
    AddPartitionsToTxn: v3_and_below_topics => results_by_topic_v3_and_below, |_, t| topic(&t.name);
    TxnOffsetCommit: topics => topics, |_, t| (Topic, &t.name, t.topic_id);
    DescribeConfigs: resources => results, |_, c| configured(c.resource_type, &c.resource_name);
    AlterConfigs: resources => responses, |_, c| configured(c.resource_type, &c.resource_name);
    IncrementalAlterConfigs: resources => responses, |_, c| configured(c.resource_type, &c.resource_name);
    CreatePartitions: topics => results, |_, t| topic(&t.name);
    DeleteGroups: groups_names => results, |_, id| named(Group, id);
    OffsetDelete: topics => topics, |_, t| topic(&t.name);
    DescribeProducers: topics => topics, |_, t| topic(&t.name);
    DescribeTransactions: transactional_ids => transaction_states, |_, id| named(TransactionalId, id);
    DescribeTopicPartitions: topics => topics, |_, t| topic(&t.name);
}

/// Returns whether a request names a topic, by its name or by its id.
pub fn names_topic(api: &Api, name: &str, id: TopicId) -> bool {
    let is_it = |named: &str, named_id: TopicId| named == name || named_id == id;

    match api {
        Api::Produce(r) => r.topic_data.iter().any(|t| is_it(&t.name, t.topic_id)),
        Api::Fetch(r) => r.topics.iter().any(|t| is_it(&t.topic, t.topic_id)),
        _ => {
            let mut takes = |part: Part<'_>| part.0 == Topic && is_it(part.1, part.2);
            take(&mut api.clone(), &mut takes).is_some_and(|taken| taken.parts.is_some())
        }
    }
}

/// Returns the one resource of a type that a request of `user` is about, or `None` if it needs
/// none.
///
/// # Errors
/// Fails if this API has no such resource.
pub(crate) fn subject(
    api: &Api,
    resource: ResourceType,
    client: &Client,
) -> Result<Option<String>, ()> {
    let name = match (resource, api) {
        (Cluster, _) => CLUSTER,
        (Group, Api::JoinGroup(r)) => &r.group_id,
        (Group, Api::SyncGroup(r)) => &r.group_id,
        (Group, Api::Heartbeat(r)) => &r.group_id,
        (Group, Api::ConsumerGroupHeartbeat(r)) => &r.group_id,
        (Group, Api::ShareGroupHeartbeat(r)) => &r.group_id,
        (Group, Api::StreamsGroupHeartbeat(r)) => &r.group_id,
        (Group, Api::StreamsGroupTopologyDescriptionUpdate(r)) => &r.group_id,
        (Group, Api::AlterShareGroupOffsets(r)) => &r.group_id,
        (Group, Api::DeleteShareGroupOffsets(r)) => &r.group_id,
        (Group, Api::ShareFetch(r)) => r.group_id.as_deref().unwrap_or_default(),
        (Group, Api::ShareAcknowledge(r)) => r.group_id.as_deref().unwrap_or_default(),
        (Group, Api::LeaveGroup(r)) => &r.group_id,
        (Group, Api::OffsetCommit(r)) => &r.group_id,
        (Group, Api::OffsetDelete(r)) => &r.group_id,
        (Group, Api::AddOffsetsToTxn(r)) => &r.group_id,
        (Group, Api::TxnOffsetCommit(r)) => &r.group_id,
        (TransactionalId, Api::AddPartitionsToTxn(r)) => &r.v3_and_below_transactional_id,
        (TransactionalId, Api::AddOffsetsToTxn(r)) => &r.transactional_id,
        (TransactionalId, Api::EndTxn(r)) => &r.transactional_id,
        (TransactionalId, Api::TxnOffsetCommit(r)) => &r.transactional_id,
        (TransactionalId, Api::InitProducerId(r)) => return Ok(r.transactional_id.clone()),
        (User, Api::CreateDelegationToken(r)) => {
            let other = r
                .owner_principal_name
                .as_deref()
                .filter(|owner| !owner.is_empty() && !client.is_user(owner));
            return Ok(other.map(|owner| format!("User:{owner}")));
        }
        _ => return Err(()),
    };

    Ok(Some(name.to_owned()))
}

fn named(resource: ResourceType, name: &str) -> Part<'_> {
    (resource, name, TopicId::ZERO)
}

fn topic(name: &str) -> Part<'_> {
    named(Topic, name)
}

fn coordinated(key_type: i8, key: &str) -> Part<'_> {
    match key_type {
        0 => named(Group, key),
        1 => named(TransactionalId, key),
        _ => named(Cluster, CLUSTER),
    }
}

fn configured(kind: i8, name: &str) -> Part<'_> {
    match kind {
        resource_type::TOPIC => topic(name),
        resource_type::GROUP => named(Group, name),
        _ => named(Cluster, CLUSTER),
    }
}

/// Something is always left: the list of brokers.
fn take_metadata(
    request: &mut quipu_protocol::wire::messages::metadata::MetadataRequest,
    takes: Takes<'_>,
) -> Taken {
    let Some(mut kept) = request.topics.take() else { return Taken { parts: None, is_all: false } };
    let mut parts = request.clone();
    let taken =
        kept.extract_if(.., |t| takes((Topic, t.name.as_deref().unwrap_or_default(), t.topic_id)));
    let has_any = !parts.topics.insert(taken.collect()).is_empty();
    request.topics = Some(kept);
    Taken { parts: has_any.then(|| parts.into()), is_all: false }
}

fn take_offsets(request: &mut OffsetFetchRequest, takes: Takes<'_>) -> Taken {
    let mut groups: Vec<_> =
        request.groups.extract_if(.., |group| takes(named(Group, &group.group_id))).collect();
    for OffsetFetchRequestGroup { group_id, topics, .. } in &mut request.groups {
        let Some(topics) = topics else { continue };
        let taken: Vec<_> =
            topics.extract_if(.., |t| takes((Topic, &t.name, t.topic_id))).collect();

        if !taken.is_empty() {
            groups.push(OffsetFetchRequestGroup {
                group_id: group_id.clone(),
                topics: Some(taken),
                ..Default::default()
            });
        }
    }

    let parts =
        (!groups.is_empty()).then(|| OffsetFetchRequest { groups, ..Default::default() }.into());
    Taken { parts, is_all: request.groups.is_empty() }
}

fn merge_offsets(response: &mut OffsetFetchResponse, more: OffsetFetchResponse) {
    let mut more: std::collections::BTreeMap<_, _> =
        more.groups.into_iter().map(|g| (g.group_id.clone(), g)).collect();
    for group in &mut response.groups {
        group.topics.extend(more.remove(&group.group_id).into_iter().flat_map(|same| same.topics));
    }
    response.groups.extend(more.into_values());
}
