//! Whether the other brokers have room for the replicas of those that are to be decommissioned.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use quipu_protocol::ids::BrokerId;

use crate::balancer::standings::Standings;

/// Gives each replica of the leaving brokers, the largest first, to the broker with the most room.
/// Returns why that fails. Disks that have not been reported count as large enough.
pub(crate) fn check(
    standings: Standings<'_>,
    leaving: &BTreeSet<BrokerId>,
    can_take: impl Fn(&BrokerId) -> bool,
) -> Result<(), String> {
    let Standings { image, config, balancer, .. } = standings;

    // Only the start is refused. A drain that is under way says what holds it up.
    if leaving.iter().all(|id| image.is_draining(*id)) {
        return Ok(());
    }

    let mut own_bytes: BTreeMap<BrokerId, u64> = BTreeMap::new();
    let mut moving = Vec::new();
    for (log, state) in image.partitions_after(None) {
        let replicas = state.target_replicas();
        let bytes = balancer.size_of(log);

        replicas.iter().for_each(|id| *own_bytes.entry(*id).or_default() += bytes);
        if bytes > 0 && replicas.iter().any(|id| leaving.contains(id)) {
            moving.push((bytes, log, replicas));
        }
    }

    let room_of = |id: &BrokerId| {
        let disk = balancer.usage.get(id).and_then(|usage| usage.disk);
        let own = own_bytes.get(id).copied().unwrap_or(0);

        (*id, disk.map_or(u64::MAX, |disk| disk.room_bytes(own, config.disk_percent)))
    };
    let mut rooms: Vec<_> = image.brokers().keys().filter(|id| can_take(id)).map(room_of).collect();

    let largest_at = |id: &BrokerId| {
        let usage = balancer.usage.get(id);
        usage.map_or(u64::MAX, |it| it.trouble.largest_replica_bytes(config.disk_percent))
    };

    moving.sort_by_key(|(bytes, ..)| Reverse(*bytes));
    for (bytes, log, mut replicas) in moving {
        for _ in 0..replicas.iter().filter(|id| leaving.contains(id)).count() {
            let others = rooms
                .iter_mut()
                .filter(|(id, _)| !replicas.contains(id) && bytes <= largest_at(id));
            let best = others.max_by_key(|(_, room)| *room).filter(|(_, room)| *room >= bytes);

            let Some((id, room)) = best else {
                let name = image.topic_by_id(log.topic).map_or("", |topic| &topic.name);
                return Err(format!(
                    "The replicas do not fit: no disk would stay within {} % with {name}-{} ({bytes} \
                     bytes). Add a broker, free some space, or raise quipu.balancer.disk.percent.",
                    config.disk_percent, log.partition
                ));
            };
            *room -= bytes;
            replicas.push(*id);
        }
    }
    Ok(())
}
