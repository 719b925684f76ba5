//! Placement of the replicas of new partitions: spread over racks first, then over brokers, with
//! fenced brokers last (Kafka: `StripedReplicaPlacer`).
//!
//! Kafka's placer carries a position and a random generator from partition to partition. Here the
//! placement depends only on the seed, the partition's index and the brokers, so partitions that
//! are added later continue the pattern.

use std::collections::{BTreeMap, VecDeque};

use quipu_protocol::ids::BrokerId;
use quipu_protocol::mix::mix;
use quipu_protocol::wire::error::ErrorCode;

use crate::cluster::api_error::ApiError;
use crate::cluster::image::MetadataImage;
use crate::cluster::registered_broker::Registration;

/// Chooses `factor` replicas for each partition in `range`. The first one leads and is not fenced.
/// Brokers that are shutting down and dedicated controllers get no replicas.
pub fn place(
    brokers: &BTreeMap<BrokerId, Registration>,
    range: std::ops::Range<usize>,
    factor: usize,
    seed: u64,
) -> Result<Vec<Vec<BrokerId>>, ApiError> {
    let racks = racks(brokers);
    let all: usize = racks.iter().map(|r| r.unfenced.len() + r.fenced.len()).sum();
    let refused = |why: String| Err((ErrorCode::INVALID_REPLICATION_FACTOR, why));
    if racks.iter().all(|rack| rack.unfenced.is_empty()) {
        return refused(
            "All brokers are currently fenced, or have all their log directories cordoned.".into(),
        );
    }

    if factor > all {
        return refused(format!(
            "Unable to replicate the partition {factor} time(s): The target replication factor of \
             {factor} cannot be reached because only {all} broker(s) are registered or some \
             brokers have all their log directories cordoned."
        ));
    }

    Ok(range.map(|partition| one(&racks, partition, factor, seed)).collect())
}

impl MetadataImage {
    /// Returns a broker without a rack, if others have one. A broker that is drained does not count.
    pub fn broker_without_rack(&self) -> Option<BrokerId> {
        let staying = || {
            let with_replicas = self.brokers().iter().filter(|(_, it)| !it.is_controller_only());
            with_replicas.filter(|(id, _)| !self.is_draining(**id))
        };
        let (id, _) = staying().find(|(_, it)| it.rack.is_none())?;

        staying().any(|(_, it)| it.rack.is_some()).then_some(*id)
    }
}

/// The brokers of one rack. Brokers without a rack share one.
#[derive(Clone, Debug, Default)]
struct Rack {
    unfenced: Vec<BrokerId>,
    fenced: Vec<BrokerId>,
}

/// Returns the racks ordered by name, those without an unfenced broker last.
fn racks(brokers: &BTreeMap<BrokerId, Registration>) -> Vec<Rack> {
    let mut racks: BTreeMap<Option<&str>, Rack> = BTreeMap::new();
    for (id, broker) in brokers.iter().filter(|(_, r)| r.takes_replicas()) {
        let rack = racks.entry(broker.rack.as_deref()).or_default();
        if broker.fenced { &mut rack.fenced } else { &mut rack.unfenced }.push(*id);
    }
    let (awake, asleep) = racks.into_values().partition::<Vec<_>, _>(|r| !r.unfenced.is_empty());
    awake.into_iter().chain(asleep).collect()
}

/// Chooses the replicas of one partition. In one round of partitions, every unfenced broker leads
/// about once: successive partitions have leaders in different racks, and a rack uses its next
/// broker once all racks had a turn. Each further round is shuffled, so that the replicas after a
/// fenced broker do not always go to the same brokers.
fn one(racks: &[Rack], partition: usize, factor: usize, seed: u64) -> Vec<BrokerId> {
    let awake = racks.iter().filter(|rack| !rack.unfenced.is_empty()).count();
    let unfenced: usize = racks.iter().map(|rack| rack.unfenced.len()).sum();
    let round = partition / unfenced;
    let turn = partition % unfenced;
    let mut draw = SeededRandom { seed: mix(seed ^ mix(round as u64)), count: 0 };
    let mut racks = racks.to_vec();

    if round > 0 {
        draw.shuffle(&mut racks[..awake]);
        racks.iter_mut().for_each(|rack| draw.shuffle(&mut rack.unfenced));
    }

    let start = draw.below(awake);
    let offsets: Vec<usize> =
        racks.iter().map(|rack| draw.below(rack.unfenced.len().max(1))).collect();
    let first = (start + turn) % awake;
    let order = (0..awake).map(|i| (first + i) % awake).chain(awake..racks.len());
    let mut queues: Vec<VecDeque<BrokerId>> = order
        .enumerate()
        .map(|(distance, rack)| queue(&racks[rack], offsets[rack] + turn / awake + distance))
        .collect();
    let mut replicas = Vec::with_capacity(factor);

    while replicas.len() < factor {
        let next = queues.iter_mut().filter_map(VecDeque::pop_front);
        let room = factor - replicas.len();
        replicas.extend(next.take(room));
    }

    replicas
}

/// Returns the brokers of a rack, starting at some position and wrapping around, with the fenced
/// ones last.
fn queue(rack: &Rack, from: usize) -> VecDeque<BrokerId> {
    let around = |list: &[BrokerId]| {
        let mut list = list.to_vec();
        let by = from % list.len().max(1);
        list.rotate_left(by);
        list
    };
    around(&rack.unfenced).into_iter().chain(around(&rack.fenced)).collect()
}

/// Pseudorandom numbers for one round of one seed.
struct SeededRandom {
    seed: u64,
    count: u64,
}

impl SeededRandom {
    fn below(&mut self, bound: usize) -> usize {
        self.count += 1;
        (mix(self.seed.wrapping_add(self.count)) % bound as u64) as usize
    }

    fn shuffle<T>(&mut self, list: &mut [T]) {
        for at in (1..list.len()).rev() {
            list.swap(at, self.below(at + 1));
        }
    }
}

#[cfg(test)]
mod tests;
