//! Lists and deletes groups, and finds their coordinators and their history.

use quipu_base::status::HISTORY;
use quipu_client::Target;
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::delete_groups::{DeleteGroupsRequest, DeleteGroupsResponse};
use quipu_protocol::wire::messages::find_coordinator::{
    Coordinator, FindCoordinatorRequest, FindCoordinatorResponse,
};
use quipu_protocol::wire::messages::list_groups::{
    ListGroupsRequest, ListGroupsResponse, ListedGroup,
};
use quipu_protocol::wire::messages::metadata::MetadataResponseBroker;

use crate::configs::{ResourceKind, describe_named};
use crate::connection::Connection;
use crate::error::{AdminError, BrokerError, Missing, Partial};

/// An event in the life of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupEvent {
    /// When it happened, by the coordinator's clock.
    pub at: Timestamp,
    /// What happened, and why.
    pub text: String,
}

/// Returns the groups, sorted by name. It asks every broker: only its coordinator knows a group.
pub async fn list(cluster: &Connection) -> Result<Partial<ListedGroup>, AdminError> {
    let brokers = cluster.metadata(Some(&[])).await?.brokers;
    let Partial { values, failures } = list_at(cluster, &brokers).await;

    Ok(Partial { values: values.into_iter().map(|(_, group)| group).collect(), failures })
}

/// Returns the groups of these brokers, each with its coordinator, sorted by name.
pub async fn list_at(
    cluster: &Connection,
    brokers: &[MetadataResponseBroker],
) -> Partial<(i32, ListedGroup)> {
    let request = ListGroupsRequest::default().into();
    let responses =
        cluster.send_to_each(brokers, &request, |r: &ListGroupsResponse| r.error_code).await;

    let mut groups = Vec::new();
    for (broker, response) in responses.values {
        groups.extend(response.groups.into_iter().map(|group| (broker, group)));
    }

    groups.sort_by(|(_, a), (_, b)| a.group_id.cmp(&b.group_id));
    Partial { values: groups, failures: responses.failures }
}

/// Deletes groups without members, and their offsets. Returns the ids of those that were deleted.
/// Each failure is an [`AdminError::GroupNotEmpty`] or an [`AdminError::Group`].
pub async fn delete(
    cluster: &Connection,
    groups: &[String],
) -> Result<Partial<String>, AdminError> {
    let mut deleted = Partial::default();
    for group in groups.iter().cloned() {
        let request = DeleteGroupsRequest { groups_names: vec![group.clone()] };
        let response: DeleteGroupsResponse =
            cluster.send(Target::Group(group.clone()), request).await?;

        match response.results.first().map(|result| result.error_code) {
            Some(ErrorCode::NONE) => deleted.values.push(group),
            Some(ErrorCode::NON_EMPTY_GROUP) => {
                deleted.failures.push(AdminError::GroupNotEmpty { group })
            }
            Some(code) => deleted
                .failures
                .push(AdminError::Group { group, cause: BrokerError::new(code, None) }),
            None => return Err(AdminError::Incomplete(Missing::Group(group))),
        }
    }

    Ok(deleted)
}

/// Returns the coordinator of a group, if the broker names one.
pub async fn coordinator(
    cluster: &Connection,
    group: &str,
) -> Result<Option<Coordinator>, AdminError> {
    let request =
        FindCoordinatorRequest { coordinator_keys: vec![group.into()], ..Default::default() };
    let response: FindCoordinatorResponse = cluster.send(Target::Any, request).await?;
    Ok(response.coordinators.into_iter().next())
}

/// Returns the last rebalances of a group, since its coordinator took over. Only Quipu keeps them.
pub async fn history(cluster: &Connection, group: &str) -> Result<Vec<GroupEvent>, AdminError> {
    let target = Target::Group(group.into());
    let configs = describe_named(cluster, target, ResourceKind::Group, group, &[HISTORY]).await?;

    let text = configs.iter().find_map(|config| config.value.as_ref());
    let lines = text.ok_or(AdminError::NoHistory)?.lines();
    let event = |(ms, text): (&str, &str)| GroupEvent {
        at: Timestamp(ms.parse().unwrap_or(0)),
        text: text.into(),
    };

    Ok(lines.filter_map(|line| line.split_once(' ')).map(event).collect())
}
