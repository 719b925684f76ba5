//! Plans, starts and follows the moves of replicas between the log directories of a broker (KIP-113).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quipu_client::Target;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
    AlterReplicaLogDirsResponse,
};
use quipu_protocol::wire::messages::describe_log_dirs::{
    DescribeLogDirsRequest, DescribeLogDirsResponse,
};
use tokio::time::{Instant, sleep};

use super::PartitionFilter;
use super::progress::Partition;
use crate::connection::Connection;
use crate::error::{AdminError, BrokerError, ReassignmentError, accepted};

/// The time between two requests for replicas that a broker does not have yet.
const PAUSE: Duration = Duration::from_millis(200);

/// The move of one replica to another directory of its broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DirMove {
    /// The id of the broker.
    pub broker: i32,
    /// The partition.
    pub partition: Partition,
    /// The present directory, unless the broker is only getting the replica.
    pub from: Option<String>,
    /// The new directory.
    pub to: String,
}

/// Where a broker has a replica.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplicaDir {
    /// The directory.
    pub dir: String,
    /// The size of the replica.
    pub bytes: i64,
    /// The directory that it is being moved to, and the bytes that are there.
    pub moving_to: Option<(String, i64)>,
}

/// The log directories of a broker.
#[derive(Clone, Debug)]
pub struct BrokerDirs {
    broker: i32,
    /// Each path, and why it takes no replicas.
    dirs: Vec<(String, Option<&'static str>)>,
    /// The replicas in the directories that are online.
    pub replicas: BTreeMap<Partition, ReplicaDir>,
}

impl BrokerDirs {
    /// Asks a broker for its directories.
    pub async fn of(cluster: &Connection, broker: i32) -> Result<BrokerDirs, AdminError> {
        let brokers = cluster.metadata(Some(&[])).await?.brokers;
        let running: Vec<i32> = brokers.iter().map(|it| it.node_id).collect();
        if !running.contains(&broker) {
            return Err(ReassignmentError::NotRunning { broker, running }.into());
        }

        let request = DescribeLogDirsRequest { topics: None };
        let response: DescribeLogDirsResponse =
            cluster.send(Target::Broker(BrokerId(broker)), request).await?;
        accepted(response.error_code, &None)?;

        let mut found = BrokerDirs { broker, dirs: Vec::new(), replicas: BTreeMap::new() };
        for dir in response.results {
            for topic in dir.topics {
                for log in topic.partitions {
                    let partition = (topic.name.clone(), log.partition_index);
                    let replica = found.replicas.entry(partition).or_default();

                    if log.is_future_key {
                        replica.moving_to = Some((dir.log_dir.clone(), log.partition_size));
                    } else {
                        replica.dir.clone_from(&dir.log_dir);
                        replica.bytes = log.partition_size;
                    }
                }
            }

            let hindrance = dir.error_code.is_err().then_some("offline");
            found.dirs.push((dir.log_dir, hindrance.or(dir.is_cordoned.then_some("cordoned"))));
        }
        Ok(found)
    }

    /// Keeps only the replicas of some partitions.
    pub async fn only(
        mut self,
        cluster: &Connection,
        filter: &PartitionFilter,
    ) -> Result<BrokerDirs, AdminError> {
        filter.chosen(&cluster.metadata(None).await?)?;

        self.replicas.retain(|(topic, partition), _| filter.contains(topic, *partition));
        Ok(self)
    }

    /// Returns the moves of all replicas, or of those in one directory, to another.
    pub fn plan(&self, from: Option<&str>, to: &str) -> Result<Vec<DirMove>, ReassignmentError> {
        let from = from.map(|path| self.find(path)).transpose()?;
        if let Some((dir, Some("offline"))) = from {
            return Err(self.unusable(dir, "offline"));
        }
        self.find(to)?;

        let chosen =
            self.replicas.iter().filter(|(_, it)| from.is_none_or(|(dir, _)| it.dir == *dir));
        chosen.filter_map(|(partition, _)| self.move_of(partition, to).transpose()).collect()
    }

    /// Returns the moves that cancel those in progress.
    pub fn cancellations(&self) -> Vec<DirMove> {
        let back = |(partition, replica): (&Partition, &ReplicaDir)| {
            Some(DirMove {
                broker: self.broker,
                partition: partition.clone(),
                from: Some(replica.moving_to.clone()?.0),
                to: replica.dir.clone(),
            })
        };
        self.replicas.iter().filter_map(back).collect()
    }

    /// Returns the move of a replica to a directory, unless it is there and stays.
    pub(super) fn move_of(
        &self,
        partition: &Partition,
        path: &str,
    ) -> Result<Option<DirMove>, ReassignmentError> {
        let (to, hindrance) = self.find(path)?;
        let replica = self.replicas.get(partition);

        match hindrance {
            _ if replica.is_some_and(|it| it.dir == *to && it.moving_to.is_none()) => Ok(None),
            Some(state) => Err(self.unusable(to, state)),
            None => Ok(Some(DirMove {
                broker: self.broker,
                partition: partition.clone(),
                from: replica.map(|it| it.dir.clone()),
                to: to.clone(),
            })),
        }
    }

    fn find(&self, path: &str) -> Result<&(String, Option<&'static str>), ReassignmentError> {
        let is_meant = |dir: &str| dir.trim_end_matches('/') == path.trim_end_matches('/');

        self.dirs.iter().find(|(dir, _)| is_meant(dir)).ok_or_else(|| {
            ReassignmentError::NoSuchDir {
                broker: self.broker,
                dir: path.into(),
                known: self.dirs.iter().map(|(dir, _)| dir.clone()).collect(),
            }
        })
    }

    fn unusable(&self, dir: &str, state: &'static str) -> ReassignmentError {
        ReassignmentError::UnusableDir { broker: self.broker, dir: dir.into(), state }
    }
}

/// Starts the moves. It waits for the replicas that a reassignment has just given to their brokers.
pub async fn start(cluster: &Connection, moves: &[DirMove]) -> Result<(), AdminError> {
    let deadline = Instant::now() + cluster.timeout;
    let mut targets: BTreeMap<(i32, &str), BTreeSet<Partition>> = BTreeMap::new();
    for planned in moves {
        targets.entry((planned.broker, &planned.to)).or_default().insert(planned.partition.clone());
    }

    for ((broker, path), mut left) in targets {
        while !left.is_empty() {
            let refused = request(cluster, broker, path, &left).await?;
            let is_early =
                |code| code == ErrorCode::REPLICA_NOT_AVAILABLE && Instant::now() < deadline;

            if let Some(((topic, partition), code)) =
                refused.iter().find(|(_, code)| !is_early(*code))
            {
                let cause = BrokerError::new(*code, None);
                let replica = format!("{topic}-{partition}");
                return Err(ReassignmentError::MoveRefused { broker, replica, cause }.into());
            }

            left = refused.into_iter().map(|(partition, _)| partition).collect();
            if !left.is_empty() {
                sleep(PAUSE).await;
            }
        }
    }
    Ok(())
}

/// Returns the replicas of these moves that are still being copied. Fails if one has stopped elsewhere.
pub async fn unfinished(
    cluster: &Connection,
    moves: &[DirMove],
) -> Result<Vec<ReplicaDir>, AdminError> {
    let brokers: BTreeSet<i32> = moves.iter().map(|it| it.broker).collect();
    let mut moving = Vec::new();

    for broker in brokers {
        let mut dirs = BrokerDirs::of(cluster, broker).await?;

        for planned in moves.iter().filter(|it| it.broker == broker) {
            let replica = dirs.replicas.remove(&planned.partition).unwrap_or_default();
            match &replica.moving_to {
                Some((dir, _)) if *dir == planned.to => moving.push(replica),
                None if replica.dir == planned.to => {}
                _ => {
                    let (topic, partition) = &planned.partition;
                    let replica = format!("{topic}-{partition}");
                    let dir = planned.to.clone();
                    return Err(ReassignmentError::MoveEnded { broker, replica, dir }.into());
                }
            }
        }
    }
    Ok(moving)
}

/// Returns the partitions that the broker refuses to move.
async fn request(
    cluster: &Connection,
    broker: i32,
    path: &str,
    partitions: &BTreeSet<Partition>,
) -> Result<Vec<(Partition, ErrorCode)>, AdminError> {
    let mut by_topic: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    partitions.iter().for_each(|(topic, index)| by_topic.entry(topic).or_default().push(*index));

    let topics = by_topic.into_iter();
    let topics =
        topics.map(|(name, partitions)| AlterReplicaLogDirTopic { name: name.into(), partitions });
    let dirs = vec![AlterReplicaLogDir { path: path.into(), topics: topics.collect() }];
    let response: AlterReplicaLogDirsResponse =
        cluster.send(Target::Broker(BrokerId(broker)), AlterReplicaLogDirsRequest { dirs }).await?;

    let mut refused = Vec::new();
    for topic in response.results {
        let failed = topic.partitions.iter().filter(|it| it.error_code.is_err());
        refused.extend(
            failed.map(|it| ((topic.topic_name.clone(), it.partition_index), it.error_code)),
        );
    }
    Ok(refused)
}
