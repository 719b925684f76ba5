//! The list of all groups, the groups that read a topic, and the offsets and lags of some.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use quipu_admin::connection::Connection;
use quipu_admin::error::AdminError;
use quipu_admin::group_offsets::{self, Committed};
use quipu_admin::offsets::END;
use quipu_admin::pace::{GROUPS_AT_ONCE, Pace};
use quipu_admin::share_groups::{SHARE, share_offsets};
use quipu_client::TopicPartition;

use crate::cluster::catalog::{Catalog, partition_of};
use crate::cluster::client::Client;
use crate::cluster::offsets::{self, MAX_MEASURED, Placed};
use crate::error::ConsoleError;

/// The most groups that are kept as the readers of one topic.
const READERS_OF_A_TOPIC: usize = 50;

/// A group, as its coordinator lists it.
#[derive(Clone)]
pub(crate) struct Group {
    pub(crate) id: Arc<str>,
    /// `classic`, `consumer`, `share` or `streams`, or the protocol of a classic group that is not
    /// of consumers, such as `connect`.
    pub(crate) kind: String,
    pub(crate) state: String,
    pub(crate) coordinator: i32,
}

/// All groups that a login may see, ordered by id.
pub(crate) struct GroupList {
    pub(crate) groups: Vec<Group>,
    /// Why the groups of some brokers are missing.
    pub(crate) failures: Vec<String>,
}

/// The groups that have offsets in each topic. Kafka has no request for that.
#[derive(Default)]
pub(crate) struct Readers {
    by_topic: BTreeMap<Arc<str>, Vec<Group>>,
    groups: usize,
}

/// How far a group is behind.
#[derive(Default)]
pub(crate) struct Lag {
    /// The lag of each partition with an offset. It is `None` if the end of the log is not known.
    pub(crate) partitions: BTreeMap<TopicPartition, Option<i64>>,
}

/// The offsets of a group. A share group may have finished records beyond them, so its coordinator
/// reports its lag.
#[derive(Default)]
pub(crate) struct Positions {
    pub(crate) offsets: Committed,
    lags: BTreeMap<TopicPartition, i64>,
}

impl GroupList {
    pub(crate) async fn load(client: &Client) -> Result<GroupList, ConsoleError> {
        let brokers = client.metadata(Some(&[])).await?.brokers;
        let listed = quipu_admin::groups::list_at(&client.admin, &brokers).await;

        let groups = listed.values.into_iter().map(|(coordinator, group)| {
            let is_classic = ["", "classic"].contains(&group.group_type.to_lowercase().as_str());
            let kind = match group.protocol_type.as_str() {
                "" | "consumer" if is_classic => "classic".to_owned(),
                protocol if is_classic => protocol.to_owned(),
                _ => group.group_type.to_lowercase(),
            };
            Group { id: group.group_id.into(), kind, state: group.group_state, coordinator }
        });

        let failures = listed.failures.iter().map(AdminError::to_string).collect();
        Ok(GroupList { groups: groups.collect(), failures })
    }

    pub(crate) fn life(&self) -> Duration {
        Duration::from_millis(1_500 + 2 * self.groups.len() as u64)
    }

    pub(crate) fn find(&self, id: &str) -> Option<&Group> {
        self.groups.binary_search_by(|group| (*group.id).cmp(id)).ok().map(|at| &self.groups[at])
    }
}

impl Readers {
    pub(crate) async fn load(client: &Client, list: &GroupList) -> Readers {
        let mut readers = Readers { groups: list.groups.len(), ..Readers::default() };
        let mut pace = Pace::default();
        for some in list.groups.chunks(GROUPS_AT_ONCE) {
            pace.next_request().await;
            let groups: Vec<&Group> = some.iter().collect();
            let found = positions(&client.admin, &groups).await;

            for (group, positions) in groups.iter().zip(found) {
                let offsets = positions.unwrap_or_default().offsets;
                let topics: BTreeSet<Arc<str>> = offsets.into_keys().map(|of| of.topic).collect();
                topics.into_iter().for_each(|topic| readers.add(topic, group));
            }
        }

        readers
    }

    pub(crate) fn life(&self) -> Duration {
        Duration::from_millis(2_000 + 12 * self.groups as u64)
    }

    pub(crate) fn of(&self, topic: &str) -> &[Group] {
        self.by_topic.get(topic).map_or(&[], Vec::as_slice)
    }

    fn add(&mut self, topic: Arc<str>, group: &Group) {
        let groups = self.by_topic.entry(topic).or_default();
        if groups.len() < READERS_OF_A_TOPIC {
            groups.push(group.clone());
        }
    }
}

impl Lag {
    /// Returns the sum, or `None` if the group has no offsets or a part of it is not known.
    pub(crate) fn total(&self, topic: Option<&str>) -> Option<i64> {
        let counts = |of: &TopicPartition| topic.is_none_or(|topic| *of.topic == *topic);
        let mut lags = self.partitions.iter().filter(|(of, _)| counts(of)).map(|(_, lag)| *lag);

        let first = lags.next()??;
        lags.try_fold(first, |sum, lag| Some(sum.saturating_add(lag?)))
    }

    pub(crate) fn topics(&self) -> Vec<&str> {
        let mut topics: Vec<&str> = self.partitions.keys().map(|of| &*of.topic).collect();
        topics.dedup();
        topics
    }
}

/// Returns the offsets of these groups, in their order.
pub(crate) async fn positions(
    connection: &Connection,
    groups: &[&Group],
) -> Vec<Result<Positions, ConsoleError>> {
    let mut asked: BTreeMap<i32, Vec<&str>> = BTreeMap::new();
    for group in groups.iter().filter(|group| group.kind != SHARE) {
        asked.entry(group.coordinator).or_default().push(&group.id);
    }

    let answers = asked.iter().map(|(coordinator, ids)| async move {
        let answer = group_offsets::of_groups(connection, *coordinator, ids).await;
        (*coordinator, answer.map_err(ConsoleError::from))
    });
    let answers: BTreeMap<i32, _> = join_all(answers).await.into_iter().collect();

    let of_group = async |group: &Group| {
        if group.kind == SHARE {
            return of_share_group(connection, &group.id).await;
        }

        let answer = answers[&group.coordinator].as_ref().map_err(ConsoleError::clone)?;
        let offsets = answer.get(&*group.id).cloned().unwrap_or(Ok(Committed::new()));
        Ok(Positions { offsets: offsets.map_err(AdminError::from)?, lags: BTreeMap::new() })
    };
    join_all(groups.iter().map(|group| of_group(group))).await
}

/// Returns the lags of these groups, in their order.
pub(crate) async fn lags(
    client: &Client,
    catalog: &Catalog,
    groups: &[&Group],
) -> Vec<Result<Lag, ConsoleError>> {
    let positions = positions(&client.quick, groups).await;
    let mut placed: BTreeSet<Placed> = BTreeSet::new();
    for of in positions.iter().flatten().flat_map(|group| group.offsets.keys()) {
        let partition = catalog.topic(&of.topic).and_then(|it| partition_of(it, of.partition));
        if let Some(partition) = partition.filter(|it| it.leader_id >= 0)
            && placed.len() < MAX_MEASURED
        {
            placed.insert((of.clone(), partition.leader_id));
        }
    }

    let ends = offsets::known(&client.quick, &Vec::from_iter(placed), END).await;
    let lag = |group: Positions| {
        let partitions = group.offsets.iter().map(|(of, offset)| {
            let to_end = ends.get(of).map(|end| end.saturating_sub(*offset).max(0));
            (of.clone(), group.lags.get(of).copied().or(to_end))
        });
        Lag { partitions: partitions.collect() }
    };

    positions.into_iter().map(|group| group.map(lag)).collect()
}

async fn of_share_group(connection: &Connection, id: &str) -> Result<Positions, ConsoleError> {
    let mut positions = Positions::default();
    for topic in share_offsets(connection, id).await? {
        for part in topic.partitions.iter().filter(|part| part.start_offset >= 0) {
            let of = TopicPartition::new(topic.topic_name.as_str(), part.partition_index);
            positions.lags.extend((part.lag >= 0).then(|| (of.clone(), part.lag)));
            positions.offsets.insert(of, part.start_offset);
        }
    }

    Ok(positions)
}
