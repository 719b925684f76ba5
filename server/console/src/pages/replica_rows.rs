//! Asks the brokers for what the rows of the picture show: log ends, high watermarks and the offsets
//! of groups.

use std::collections::{BTreeMap, BTreeSet};

use quipu_admin::offsets::{END, EndOffset, START};
use quipu_client::TopicPartition;
use quipu_picture::picture::{GroupPosition, PartitionRow, Replica};
use quipu_protocol::wire::messages::metadata::{MetadataResponsePartition, MetadataResponseTopic};

use crate::cluster::catalog::name_of;
use crate::cluster::groups::{self, Group};
use crate::cluster::offsets::{self, Placed};
use crate::view::link::{Link, topic_url};
use crate::view::text::{shown, visible};
use crate::visit::Visit;

/// The most groups whose offsets are requested for one picture.
const GROUPS: usize = 60;
/// The most bytes of a group's name. A row has room for few.
const GROUP_BYTES: usize = 60;

/// A partition that has a row.
pub(super) type Shown<'a> = (&'a MetadataResponseTopic, &'a MetadataResponsePartition);

/// Returns the rows, and the running brokers that have not answered.
pub(super) async fn measure(
    visit: &Visit<'_>,
    partitions: &[Shown<'_>],
    running: &BTreeSet<i32>,
) -> (Vec<PartitionRow>, BTreeSet<i32>) {
    let mut leaders: Vec<Placed> = Vec::new();
    let mut replicas: Vec<Placed> = Vec::new();
    for (topic, partition) in partitions {
        let of = TopicPartition::new(name_of(topic), partition.partition_index);
        let placed = |broker: &i32| running.contains(broker).then(|| (of.clone(), *broker));

        leaders.extend(placed(&partition.leader_id));
        replicas.extend(partition.replica_nodes.iter().filter_map(placed));
    }

    let connection = &visit.cluster.client.quick;
    let (starts, watermarks, ends, mut positions) = tokio::join!(
        offsets::known(connection, &leaders, START),
        offsets::known(connection, &leaders, END),
        offsets::by_broker(connection, &replicas, END, EndOffset::LogEnd),
        group_positions(visit, partitions, running)
    );

    let mut samples = visit.cluster.samples.borrow_mut();
    let row = |(topic, partition): &Shown<'_>| {
        let of = TopicPartition::new(name_of(topic), partition.partition_index);
        let high_watermark = watermarks.get(&of).copied();
        let end_at = |broker: &i32| ends.get(broker)?.as_ref().ok()?.get(&of)?.ok();

        let replica = |broker: &i32| {
            let answer = ends.get(broker).and_then(|answer| answer.as_ref().ok());
            let is_in_sync = partition.isr_nodes.contains(broker);

            // The brokers are asked at slightly different times. A replica in sync has all that is
            // committed, and the leader has all that those have.
            let in_sync = partition.isr_nodes.iter().filter(|_| *broker == partition.leader_id);
            let at_least = in_sync.filter_map(end_at).chain(high_watermark.filter(|_| is_in_sync));
            let end = end_at(broker).map(|end| at_least.fold(end, i64::max));
            let is_offline = answer.is_none() || partition.offline_replicas.contains(broker);

            Replica {
                broker: *broker,
                end: samples.last_end(&of, *broker, end),
                is_in_sync,
                is_offline,
            }
        };

        PartitionRow {
            name: shown(&of.to_string()),
            link: Some(topic_url(name_of(topic))),
            leader: Some(partition.leader_id).filter(|leader| *leader >= 0),
            epoch: partition.leader_epoch,
            start: starts.get(&of).copied().unwrap_or(0),
            high_watermark,
            replicas: partition.replica_nodes.iter().map(replica).collect(),
            groups: positions.remove(&of).unwrap_or_default(),
        }
    };

    let rows = partitions.iter().map(row).collect();
    (rows, offsets::silent(&ends))
}

async fn group_positions(
    visit: &Visit<'_>,
    partitions: &[Shown<'_>],
    running: &BTreeSet<i32>,
) -> BTreeMap<TopicPartition, Vec<GroupPosition>> {
    let mut found: BTreeMap<TopicPartition, Vec<GroupPosition>> = BTreeMap::new();
    let Some(Ok(readers)) = visit.cluster.readers().await else { return found };

    let all = partitions.iter().flat_map(|(topic, _)| readers.of(name_of(topic)));
    let all = all.filter(|group| running.contains(&group.coordinator));
    let by_id: BTreeMap<&str, &Group> = all.map(|group| (&*group.id, group)).collect();
    let groups: Vec<&Group> = by_id.into_values().take(GROUPS).collect();

    let positions = groups::positions(&visit.cluster.client.quick, &groups).await;
    for (group, positions) in groups.iter().zip(positions) {
        let link = Link::group(&group.id).listed_href().map(str::to_owned);
        let name = visible(&group.id, GROUP_BYTES, &[]);

        for (of, offset) in positions.unwrap_or_default().offsets {
            let position = GroupPosition { group: name.clone(), link: link.clone(), offset };
            found.entry(of).or_default().push(position);
        }
    }

    found
}
