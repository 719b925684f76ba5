//! The simulated cluster as the console draws a real one. Looking changes nothing.

use std::collections::BTreeMap;

use quipu_core::broker::Broker;
use quipu_core::broker::view::QuorumView;
use quipu_metadata::cluster::image::Topic;
use quipu_metadata::cluster::partition::PartitionState;
use quipu_picture::picture::{BrokerColumn, GroupPosition, PartitionRow, Picture, Replica};
use quipu_protocol::ids::{BrokerId, LogId};

use super::server::Server;
use super::{Phase, World};

/// The most partitions in a picture.
const ROWS: usize = 10;
const METADATA_LOG: &str = "metadata log";

/// A world at one moment.
pub(crate) struct Onlooker<'a> {
    world: &'a World,
}

impl World {
    pub(crate) fn onlooker(&self) -> Onlooker<'_> {
        Onlooker { world: self }
    }
}

impl Onlooker<'_> {
    /// Returns the simulated time in microseconds.
    pub(crate) fn now(&self) -> u64 {
        self.world.queue.now()
    }

    pub(crate) fn is_healed(&self) -> bool {
        self.world.phase != Phase::Load
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.world.phase == Phase::Over || self.world.watch.broken.is_some()
    }

    /// Returns the brokers that run, each with its id.
    pub(crate) fn brokers(&self) -> impl Iterator<Item = (i32, &Broker)> {
        self.world.servers.iter().filter_map(|server| Some((id_of(server), server.broker()?)))
    }

    /// Returns the columns of the picture.
    pub(crate) fn columns(&self) -> Vec<BrokerColumn> {
        let column = |server: &Server| BrokerColumn {
            id: id_of(server),
            trouble: self.trouble(server),
            is_controller: server.broker().and_then(Broker::quorum).is_some_and(|it| it.leads),
            controls: Vec::new(),
        };

        self.world.servers.iter().map(column).collect()
    }

    /// Draws the cluster. A broker that is down keeps the logs that it has in `before`. The
    /// partitions that `story` names come first.
    pub(crate) fn picture(&self, before: &Picture, story: &str) -> Picture {
        let mut partitions = match self.best_informed() {
            Some(broker) => self.rows(broker, story),
            None => before.partitions.iter().map(offline_row).collect(),
        };

        for row in &mut partitions {
            let earlier = before.partitions.iter().filter(|it| it.name == row.name);
            let ends: BTreeMap<i32, Option<i64>> =
                earlier.flat_map(|it| &it.replicas).map(|it| (it.broker, it.end)).collect();

            for replica in row.replicas.iter_mut().filter(|replica| replica.is_offline) {
                replica.end = replica.end.or(ends.get(&replica.broker).copied().flatten());
            }
        }

        Picture { brokers: self.columns(), partitions }
    }

    fn broker(&self, id: BrokerId) -> Option<&Broker> {
        self.brokers().find(|(own, _)| *own == id.0).map(|(_, broker)| broker)
    }

    /// Returns the running broker with the newest metadata.
    fn best_informed(&self) -> Option<&Broker> {
        let ready = self.brokers().map(|(_, broker)| broker).filter(|broker| broker.is_ready());
        ready.max_by_key(|broker| broker.metadata_position())
    }

    fn trouble(&self, server: &Server) -> Option<&'static str> {
        let Some(broker) = server.broker() else { return Some("down") };
        let image = self.best_informed().map(Broker::image);

        match () {
            () if server.paused_until > self.now() => Some("paused"),
            () if broker.is_dead() => Some("disk failed"),
            () if server.stalled_until > self.now() => Some("disk hangs"),
            () if server.is_stopping() => Some("stopping"),
            () if !broker.is_ready() => Some("starting"),
            () => image.filter(|it| !it.is_active(BrokerId(id_of(server)))).map(|_| "fenced"),
        }
    }

    fn rows(&self, informed: &Broker, story: &str) -> Vec<PartitionRow> {
        let mut all: Vec<(&Topic, i32, &PartitionState)> = informed.image().partitions().collect();
        all.sort_by_cached_key(|(topic, index, _)| {
            let names = [format!("{}-{index}", topic.name), format!("{}-{index}", topic.id)];
            let is_named = names.iter().any(|name| story.contains(name));
            (!is_named, topic.name.starts_with("__"), topic.name.clone(), *index)
        });

        let offsets = self.group_offsets();
        let row = |(topic, index, state): (&Topic, i32, &PartitionState)| {
            let log = LogId { topic: topic.id, partition: index };
            let groups = offsets.get(&(topic.name.clone(), index)).into_iter().flatten();
            let position = |(group, offset): (&String, &i64)| GroupPosition {
                group: group.clone(),
                link: None,
                offset: *offset,
            };

            let row = self.row(format!("{}-{index}", topic.name), log, state);
            PartitionRow { groups: groups.map(position).collect(), ..row }
        };

        all.into_iter().take(ROWS).map(row).chain(self.metadata_row()).collect()
    }

    /// Returns the row of the metadata log. Its replicas are in sync if they follow its leader.
    fn metadata_row(&self) -> Option<PartitionRow> {
        let replicas: Vec<BrokerId> = self.world.servers.iter().map(id_of).map(BrokerId).collect();
        let views: Vec<_> =
            self.brokers().filter_map(|(id, it)| Some((id, it.quorum()?))).collect();
        let leader = views.iter().filter(|(_, view)| view.leads).max_by_key(|(_, view)| view.epoch);

        let follows = |(_, view): &&(i32, QuorumView)| {
            leader.is_some_and(|(id, led)| {
                view.epoch == led.epoch && view.leader == Some(BrokerId(*id))
            })
        };
        let state = PartitionState {
            isr: views.iter().filter(follows).map(|(id, _)| BrokerId(*id)).collect(),
            leader: leader.map(|(id, _)| BrokerId(*id)),
            leader_epoch: views.iter().map(|(_, view)| view.epoch).max()?,
            ..PartitionState::new(&replicas, |_| true)
        };

        (replicas.len() > 1).then(|| self.row(METADATA_LOG.into(), LogId::METADATA, &state))
    }

    fn row(&self, name: String, log: LogId, state: &PartitionState) -> PartitionRow {
        let log_at = |id: BrokerId| self.broker(id)?.logs().find(|(it, ..)| it.id() == log);
        let replica = |id: &BrokerId| Replica {
            broker: id.0,
            end: log_at(*id).map(|(log, ..)| log.end().0),
            is_in_sync: state.isr.contains(id),
            is_offline: log_at(*id).is_none_or(|(.., is_offline)| is_offline),
        };

        let at_leader = state.leader.and_then(log_at).map(|(log, ..)| log);
        PartitionRow {
            name,
            link: None,
            leader: state.leader.map(|leader| leader.0),
            epoch: state.leader_epoch.0,
            start: at_leader.map_or(0, |log| log.start().0),
            high_watermark: at_leader.map(|log| log.high_watermark().0),
            replicas: state.replicas.iter().map(replica).collect(),
            groups: Vec::new(),
        }
    }

    /// Returns the committed offsets in each partition, by group.
    fn group_offsets(&self) -> BTreeMap<(String, i32), BTreeMap<String, i64>> {
        let mut offsets: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
        for group in self.brokers().flat_map(|(_, broker)| broker.groups()) {
            for (topic, partition, offset) in group.offsets {
                offsets.entry((topic, partition)).or_default().insert(group.id.clone(), offset.0);
            }
        }

        offsets
    }
}

fn id_of(server: &Server) -> i32 {
    server.id as i32 + 1
}

/// Returns a row as it is while no broker serves.
fn offline_row(row: &PartitionRow) -> PartitionRow {
    let offline = |replica: &Replica| Replica { is_offline: true, ..*replica };
    PartitionRow {
        name: row.name.clone(),
        epoch: row.epoch,
        start: row.start,
        replicas: row.replicas.iter().map(offline).collect(),
        ..PartitionRow::default()
    }
}
