//! The list of all groups, the groups that read a topic, and the offsets and lags of some.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use quipu_admin::connection::Connection;
use quipu_admin::error::AdminError;
use quipu_admin::group_offsets::{self, Committed};
use quipu_admin::group_view::assigned_topics;
use quipu_admin::lag::{LogRanges, Positions, TotalLag};
use quipu_admin::offsets::{END, START};
use quipu_admin::pace::{GROUPS_AT_ONCE, Pace};
use quipu_admin::share_groups::SHARE;
use quipu_client::TopicPartition;

use crate::cluster::catalog::Catalog;
use crate::cluster::client::Client;
use crate::cluster::offsets;
use crate::error::ConsoleError;

/// The most groups that are kept as the readers of one topic.
const READERS_OF_A_TOPIC: usize = 50;

/// The most groups without offsets whose members are requested for one list.
const DESCRIBED_AT_ONCE: usize = 50;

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

type Topics = BTreeSet<Arc<str>>;

/// How far a group is behind.
pub(crate) struct Lag {
    positions: Positions,
    topics: Topics,
    /// The partitions of its topics.
    logs: LogRanges,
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

            for (group, topics) in groups.iter().zip(topics(&client.admin, &groups, &found).await) {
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
    /// Returns the sum, or `None` if the group reads nothing or a part of the sum is not known.
    pub(crate) fn total(&self, topic: Option<&str>) -> Option<TotalLag> {
        if !self.positions.offsets.is_empty() {
            return self.positions.total(topic, &self.logs);
        }

        let unread = self.positions.without_offset(&self.logs);
        let own = unread.filter(|(of, _)| topic.is_none_or(|topic| *of.topic == *topic));
        let without_offset = own.map(|(_, records)| records).reduce(i64::saturating_add)?;
        Some(TotalLag { records: 0, without_offset })
    }

    /// Returns the sum in the partitions with an offset.
    pub(crate) fn committed_total(&self) -> Option<i64> {
        Some(self.positions.total(None, &self.logs)?.records)
    }

    pub(crate) fn topics(&self) -> Vec<&str> {
        self.topics.iter().map(|topic| &**topic).collect()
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
            return Ok(Positions::of_share_group(connection, &group.id).await?);
        }

        let answer = answers[&group.coordinator].as_ref().map_err(ConsoleError::clone)?;
        let offsets = answer.get(&*group.id).cloned().unwrap_or(Ok(Committed::new()));
        Ok(Positions::of_committed(offsets.map_err(AdminError::from)?))
    };
    join_all(groups.iter().map(|group| of_group(group))).await
}

/// Returns the topics in which each group has offsets. A group that has members but no offset may
/// be stuck at its first record, so its topics are those of its members.
async fn topics(
    connection: &Connection,
    groups: &[&Group],
    positions: &[Result<Positions, ConsoleError>],
) -> Vec<Topics> {
    let mut described = 0;
    let each = groups.iter().zip(positions).map(|(group, positions)| {
        let offsets = positions.iter().flat_map(|it| it.offsets.keys());
        let topics: Topics = offsets.map(|of| of.topic.clone()).collect();
        let is_described = topics.is_empty()
            && positions.is_ok()
            && group.state != "Empty"
            && described < DESCRIBED_AT_ONCE;
        described += usize::from(is_described);

        async move {
            match is_described {
                true => assigned_topics(connection, &group.id).await.unwrap_or_default(),
                false => topics,
            }
        }
    });

    join_all(each).await
}

/// Returns the lags of these groups, in their order.
pub(crate) async fn lags(
    client: &Client,
    catalog: &Catalog,
    groups: &[&Group],
) -> Vec<Result<Lag, ConsoleError>> {
    let positions = positions(&client.quick, groups).await;
    let of_groups = topics(&client.quick, groups, &positions).await;

    // A topic is measured whole, or a partition without an offset would go unnoticed.
    let topics: BTreeSet<&Arc<str>> = of_groups.iter().flatten().collect();
    let placed = offsets::measured(topics.iter().filter_map(|name| catalog.topic(name)));

    let known = |timestamp| offsets::known(&client.quick, &placed, timestamp);
    let (starts, ends) = tokio::join!(known(START), known(END));
    let lag = |positions: Positions, topics: Topics| {
        let own = topics.iter().flat_map(|topic| {
            let of = |partition| TopicPartition::new(topic.clone(), partition);
            ends.range(of(0)..=of(i32::MAX))
        });
        let logs = own.filter_map(|(of, end)| Some((of.clone(), *starts.get(of)?..*end)));
        Lag { logs: logs.collect(), positions, topics }
    };

    let each = positions.into_iter().zip(of_groups);
    each.map(|(positions, topics)| Ok(lag(positions?, topics))).collect()
}
