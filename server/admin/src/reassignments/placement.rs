//! Chooses the brokers for the replicas of each partition: as requested, evenly, and with as few
//! moves as possible.

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::balancer::plan::{Assignment, PlannedBroker, Standing, Tolerances};
use quipu_base::balancer::planner::Planner;
use quipu_base::balancer::reasons::Reason;
use quipu_protocol::ids::{BrokerId, LogId, TopicId};
use quipu_protocol::wire::messages::metadata::{MetadataResponse, MetadataResponsePartition};

use crate::error::AdminError;

/// The requested placement.
#[derive(Clone, Debug, Default)]
pub(super) struct Constraints {
    /// The brokers that new replicas may go to.
    pub(super) open: Vec<i32>,
    /// The brokers that may keep the replicas that they have, including brokers that are down for a
    /// while.
    pub(super) keeping: Vec<i32>,
    /// The number of replicas of each partition. `None` keeps the present number.
    pub(super) replicas: Option<usize>,
    /// Whether replicas and preferred leaders also move from brokers with many to brokers with few.
    pub(super) spread: bool,
}

/// A partition that gets other replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    /// The name of the topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The present replicas.
    pub from: Vec<i32>,
    /// The new replicas. The first is the preferred leader.
    pub to: Vec<i32>,
}

/// The number of replicas on each broker, and the racks of the brokers.
struct Brokers {
    load: BTreeMap<i32, usize>,
    racks: BTreeMap<i32, String>,
    open: Vec<i32>,
    keeping: Vec<i32>,
}

/// Returns the moves that give these partitions the requested placement. Each partition comes with
/// the name of its topic.
///
/// # Errors
/// Fails if there are fewer brokers than replicas.
pub(super) fn place(
    metadata: &MetadataResponse,
    chosen: &[(String, MetadataResponsePartition)],
    constraints: &Constraints,
) -> Result<Vec<Move>, AdminError> {
    let mut brokers = Brokers::new(metadata, constraints);
    let mut moves = Vec::new();
    let mut is_spread = constraints.spread;
    for (topic, p) in chosen {
        let count = constraints.replicas.unwrap_or(p.replica_nodes.len());
        // If the user names every replica of a single partition, their order is kept.
        let is_named = chosen.len() == 1 && constraints.spread && count == constraints.open.len();
        let to = if is_named { Some(constraints.open.clone()) } else { brokers.fit(p, count) };
        is_spread &= !is_named;

        let to = to.ok_or_else(|| AdminError::TooFewBrokers {
            topic: topic.to_string(),
            partition: p.partition_index,
            wanted: count,
            brokers: constraints.open.to_vec(),
        })?;

        moves.push(Move {
            topic: topic.clone(),
            partition: p.partition_index,
            from: p.replica_nodes.clone(),
            to,
        });
    }

    if is_spread {
        brokers.spread(metadata, &mut moves);
    }

    moves.retain(|m| m.from != m.to);
    Ok(moves)
}

impl Brokers {
    fn new(metadata: &MetadataResponse, constraints: &Constraints) -> Brokers {
        let mut load: BTreeMap<i32, usize> = BTreeMap::new();
        let partitions = metadata.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.flat_map(|p| &p.replica_nodes).for_each(|id| *load.entry(*id).or_default() += 1);

        let rack = |b: &quipu_protocol::wire::messages::metadata::MetadataResponseBroker| {
            Some((b.node_id, b.rack.clone()?))
        };
        let racks = metadata.brokers.iter().filter_map(rack).collect();
        Brokers {
            load,
            racks,
            open: constraints.open.clone(),
            keeping: constraints.keeping.clone(),
        }
    }

    fn load(&self, broker: i32) -> usize {
        self.load.get(&broker).copied().unwrap_or_default()
    }

    /// Returns new replicas for a partition, with as few changes as possible. `None` if there are
    /// too few brokers.
    fn fit(&mut self, p: &MetadataResponsePartition, count: usize) -> Option<Vec<i32>> {
        let mut replicas = p.replica_nodes.clone();
        while replicas.len() > count {
            let worst = |i: &usize| {
                let id = replicas[*i];
                (!self.keeping.contains(&id), !p.isr_nodes.contains(&id), self.load(id), *i)
            };
            let worst =
                (0..replicas.len()).max_by_key(worst).expect("there is one more than asked for");
            self.count(Some(replicas.remove(worst)), None);
        }

        for i in 0..count {
            match replicas.get(i).copied() {
                Some(kept) if self.keeping.contains(&kept) => {}
                Some(gone) => {
                    replicas[i] = self.best(&replicas)?;
                    self.count(Some(gone), Some(replicas[i]));
                }
                None => {
                    replicas.push(self.best(&replicas)?);
                    self.count(None, replicas.last().copied());
                }
            }
        }

        Some(replicas)
    }

    /// Returns the broker for the next replica: in a rack without a replica if possible, and with
    /// few replicas.
    fn best(&self, replicas: &[i32]) -> Option<i32> {
        let free = self.open.iter().copied().filter(|id| !replicas.contains(id));
        let racks = |id: i32| rack_count(&[replicas, &[id]].concat(), &self.racks);
        free.min_by_key(|id| (usize::MAX - racks(*id), self.load(*id)))
    }

    fn count(&mut self, gone: Option<i32>, come: Option<i32>) {
        gone.into_iter().for_each(|id| *self.load.entry(id).or_default() -= 1);
        come.into_iter().for_each(|id| *self.load.entry(id).or_default() += 1);
    }

    /// Evens out the new replicas of these partitions, as the balancer would. All others count, and
    /// stay.
    fn spread(&self, metadata: &MetadataResponse, moves: &mut [Move]) {
        let mut movable: BTreeMap<(&str, i32), &mut Vec<i32>> =
            moves.iter_mut().map(|m| ((m.topic.as_str(), m.partition), &mut m.to)).collect();
        let mut results = BTreeMap::new();
        let mut planner = self.planner();

        // Older versions of Kafka have no ids for topics.
        for (place, topic) in (0u128..).zip(&metadata.topics) {
            let name = topic.name.as_deref().unwrap_or_default();
            for partition in &topic.partitions {
                let log = LogId {
                    topic: TopicId(place.to_be_bytes()),
                    partition: partition.partition_index,
                };
                let result = movable.remove(&(name, log.partition));
                let replicas = result.as_deref().unwrap_or(&partition.replica_nodes);

                planner.add(&Assignment {
                    log,
                    replicas: replicas.iter().copied().map(BrokerId).collect(),
                    bytes: 0,
                    moves_for: result.is_some().then_some(Reason::Leaders),
                });
                results.extend(result.map(|result| (log, result)));
            }
        }

        for planned in planner.finish().moves {
            if let Some(result) = results.remove(&planned.log) {
                *result = planned.to.iter().map(|id| id.0).collect();
            }
        }
    }

    fn planner(&self) -> Planner {
        let ids: BTreeSet<i32> = self.load.keys().chain(&self.open).copied().collect();
        let planned = |id: i32| PlannedBroker {
            id: BrokerId(id),
            rack: self.racks.get(&id).cloned(),
            standing: if self.open.contains(&id) { Standing::Open } else { Standing::Closed },
            disk: None,
        };

        let tolerances = Tolerances { disk_percent: 100, bytes: 0, is_exact: true };
        Planner::new(ids.into_iter().map(planned).collect(), tolerances)
    }
}

/// Returns the number of racks of these replicas. A broker without a rack is a rack of its own.
fn rack_count(replicas: &[i32], racks: &BTreeMap<i32, String>) -> usize {
    replicas.iter().map(|id| racks.get(id).ok_or(id)).collect::<BTreeSet<_>>().len()
}

#[cfg(test)]
mod tests {
    use quipu_protocol::wire::messages::metadata::{MetadataResponseBroker, MetadataResponseTopic};

    use super::*;

    /// Returns a cluster of these brokers, with racks, and one topic with these replicas.
    fn cluster(racks: &[(i32, &str)], replicas: &[&[i32]]) -> MetadataResponse {
        let broker = |(id, rack): &(i32, &str)| MetadataResponseBroker {
            node_id: *id,
            rack: Some(rack.to_string()).filter(|rack| !rack.is_empty()),
            ..Default::default()
        };
        let partition = |(index, nodes): (usize, &&[i32])| MetadataResponsePartition {
            partition_index: index as i32,
            replica_nodes: nodes.to_vec(),
            isr_nodes: nodes.to_vec(),
            ..Default::default()
        };
        let partitions = replicas.iter().enumerate().map(partition).collect();
        let topic =
            MetadataResponseTopic { name: Some("t".into()), partitions, ..Default::default() };
        MetadataResponse {
            brokers: racks.iter().map(broker).collect(),
            topics: vec![topic],
            ..Default::default()
        }
    }

    fn placed(
        metadata: &MetadataResponse,
        constraints: &Constraints,
    ) -> Result<Vec<(i32, Vec<i32>)>, String> {
        let chosen = metadata.topics[0].partitions.iter().map(|p| ("t".to_string(), p.clone()));
        let moves = place(metadata, &chosen.collect::<Vec<_>>(), constraints)
            .map_err(|error| error.to_string())?;
        Ok(moves.into_iter().map(|m| (m.partition, m.to)).collect())
    }

    fn constraints(allowed: &[i32], replicas: Option<usize>, spread: bool) -> Constraints {
        Constraints { open: allowed.to_vec(), keeping: allowed.to_vec(), replicas, spread }
    }

    const PLAIN: [(i32, &str); 4] = [(1, ""), (2, ""), (3, ""), (4, "")];

    #[test]
    fn emptying_a_broker_moves_nothing_else() {
        let metadata = cluster(&PLAIN, &[&[1, 2], &[2, 3], &[3, 1], &[1, 4]]);
        let moves = placed(&metadata, &constraints(&[1, 2, 4], None, false)).unwrap();
        assert_eq!(moves, [(1, vec![2, 4]), (2, vec![2, 1])]);
    }

    #[test]
    fn replication_factor_can_be_raised_and_lowered() {
        let mut metadata = cluster(&PLAIN, &[&[1], &[2]]);
        let more = placed(&metadata, &constraints(&[1, 2, 3], Some(3), false)).unwrap();
        assert_eq!(more, [(0, vec![1, 3, 2]), (1, vec![2, 1, 3])]);
        metadata = cluster(&PLAIN, &[&[1, 2, 3]]);
        metadata.topics[0].partitions[0].isr_nodes = vec![2, 3];
        let fewer = placed(&metadata, &constraints(&[1, 2, 3], Some(2), false)).unwrap();
        assert_eq!(fewer, [(0, vec![2, 3])], "broker 1 is not in sync");
    }

    #[test]
    fn new_broker_gets_its_share_with_few_moves() {
        let metadata = cluster(&PLAIN, &[&[1, 2], &[2, 3], &[3, 1], &[1, 2], &[2, 3], &[3, 1]]);
        let moves = placed(&metadata, &constraints(&[1, 2, 3, 4], None, true)).unwrap();
        assert_eq!(moves.len(), 3, "{moves:?}");
        assert!(moves.iter().all(|(_, to)| to.contains(&4)), "{moves:?}");
        assert!(moves.iter().any(|(_, to)| to[0] == 4), "{moves:?}");
        assert_eq!(
            placed(&metadata, &constraints(&[1, 2, 3], None, true)).unwrap(),
            [],
            "it is even already"
        );
    }

    #[test]
    fn replicas_are_spread_over_racks() {
        let racks = [(1, "a"), (2, "a"), (3, "b"), (4, "b")];
        let metadata = cluster(&racks, &[&[1], &[3], &[3], &[4]]);
        let moves = placed(&metadata, &constraints(&[1, 2, 3, 4], Some(2), true)).unwrap();
        let racks_of = |to: &[i32]| to.iter().map(|id| i32::from(*id > 2)).sum::<i32>();
        assert!(moves.len() == 4 && moves.iter().all(|(_, to)| racks_of(to) == 1), "{moves:?}");
    }

    #[test]
    fn named_replicas_keep_their_order() {
        let metadata = cluster(&PLAIN, &[&[1, 2]]);
        assert_eq!(
            placed(&metadata, &constraints(&[3, 2], None, true)).unwrap(),
            [(0, vec![3, 2])]
        );
        let message = placed(&metadata, &constraints(&[3], None, true)).unwrap_err();
        assert!(message.contains("t-0 cannot have 2 replicas on these brokers: 3."), "{message}");
    }
}
