//! L3 and L4: once all faults are healed, all replicas soon rejoin the ISR, and no broker keeps
//! logs of partitions that it does not replicate.

use quipu_client::TopicPartition;
use quipu_metadata::cluster::view::PartitionPlace;
use quipu_protocol::ids::{BrokerId, LogId};

use super::event_queue::Moment;
use super::healed_cluster::HealedCluster;
use super::log_directory::log_of;
use super::servers::Servers;
use crate::claims::of_runs::{NO_STRAY_LOGS, REPLICAS_SYNC};
use crate::history::History;
use crate::plan::Plan;

/// The time in which all replicas must be in sync and all other logs be removed, once all faults
/// are healed.
const SYNCS_IN: Moment = 60_000_000;
/// More bytes than a throttled replica ever has to catch up on.
const CATCHES_UP: u64 = 40_000_000;
/// How long all replicas must then stay in the ISR.
const STAYS_FOR: Moment = 5_000_000;

/// The check that the replicas of all partitions converge.
#[derive(Default)]
pub(super) struct ReplicaConvergence {
    /// The moment since which all replicas are in sync.
    synced_since: Option<Moment>,
}

impl ReplicaConvergence {
    /// Returns whether all replicas have been in sync for long enough. Checks claims L3 and L4.
    pub(super) fn check(&mut self, cluster: &mut HealedCluster<'_>) -> bool {
        if cluster.servers.len() < 2 || cluster.history.lost_metadata {
            return true;
        }

        let now = cluster.now;
        let syncs_in = SYNCS_IN + throttled_for(cluster.plan);
        let is_late = now > cluster.whole_since() + syncs_in;

        if let Some((log, lag)) = out_of_sync(cluster.servers, cluster.history) {
            // The scrubber may find old damage at any time. That replica is copied anew.
            let is_repaired =
                cluster.servers.iter().any(|it| cluster.watch.is_log_damaged(it.id, log));

            match self.synced_since {
                Some(since) if since < cluster.whole_since() || is_repaired => {
                    self.synced_since = None
                }
                Some(_) => {
                    let story = format!("all replicas were in sync, but are not any more: {lag}");
                    cluster.watch.check(REPLICAS_SYNC, Err(story));
                }
                None if is_late => {
                    let story = format!("{} s after all was healed: {lag}", syncs_in / 1_000_000);
                    cluster.watch.check(REPLICAS_SYNC, Err(story));
                }
                None => {}
            }
            return false;
        }

        if !cluster.plan.ends_early && now < *self.synced_since.get_or_insert(now) + STAYS_FOR {
            return false;
        }

        // Brokers have until the deadline to remove the logs that they no longer replicate.
        let Some(story) = stray_log(cluster.servers, cluster.history) else { return true };
        if is_late {
            cluster.watch.check(NO_STRAY_LOGS, Err(story));
        }
        is_late
    }
}

/// Returns how much longer replicas may take to catch up if they are throttled.
pub(super) fn throttled_for(plan: &Plan) -> Moment {
    let rate = |side: &str| plan.config(&format!("{side}.replication.throttled.rate"), 0);
    let rates = [rate("leader"), rate("follower")].into_iter().filter(|rate| *rate > 0);

    rates.min().map_or(0, |rate| CATCHES_UP * 1_000_000 / rate as Moment)
}

/// Returns a partition of which not all replicas are in sync, in the newest metadata of any broker,
/// with a description.
pub(super) fn out_of_sync(servers: &Servers, history: &History) -> Option<(LogId, String)> {
    let mut promised =
        servers.newest()?.image().partitions().filter(|it| is_promised(servers, history, *it));

    let (topic, index, state) = promised.find(|(.., state)| {
        state.is_reassigning() || state.isr.len() < state.replicas.len() || state.leader.is_none()
    })?;

    Some((
        LogId { topic: topic.id, partition: index },
        format!("{}-{index} is {state:?}", topic.name),
    ))
}

/// Returns whether the faults have left all replicas of a partition able to get in sync.
fn is_promised(servers: &Servers, history: &History, place: PartitionPlace<'_>) -> bool {
    let (topic, index, state) = place;

    // A client may reassign a partition to a broker that was removed permanently. Such a
    // reassignment never ends.
    let is_retired =
        |id: &BrokerId| servers.get(id.0 as usize - 1).is_some_and(|server| server.is_retired);

    !state.replicas.iter().any(is_retired)
        && !history.is_impaired(&TopicPartition::new(topic.name.as_str(), index))
}

/// Describes a directory with a log that its broker does not replicate, if there is one. A log may stay
/// if the faults keep the assigned replicas from confirming that it is not needed.
fn stray_log(servers: &Servers, history: &History) -> Option<String> {
    servers.iter().find_map(|server| {
        let broker = server.broker().filter(|broker| broker.is_ready())?;
        let paths = server.disk.paths();
        let may_stay = |log: LogId| {
            let image = broker.image();
            let place = image.topic_by_id(log.topic).zip(image.partition(log));

            place.is_none_or(|(topic, state)| {
                state.replicas.contains(&BrokerId(server.id as i32 + 1))
                    || !is_promised(servers, history, (topic, log.partition, state))
            })
        };
        let is_stray = |log: LogId| broker.log(log).is_none() || !may_stay(log);

        let mut dirs = paths.keys().filter_map(|path| path.split_once('/')).map(|(dir, _)| dir);
        let stray = dirs.find(|dir| log_of(dir).is_some_and(is_stray))?;

        Some(format!("broker {} has {stray} on its disk", server.id + 1))
    })
}
