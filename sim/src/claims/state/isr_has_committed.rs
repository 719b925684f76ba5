//! S5: every member of the ISR has all committed records on disk, when they are committed and when
//! it joins the ISR (`StrongIsr` in Kafka's TLA+ specification). So has every eligible leader
//! replica (KIP-966) when they are committed, and none stays eligible with a new, empty disk.

use quipu_metadata::cluster::partition::PartitionState;
use quipu_protocol::ids::{BrokerId, LogId};
use quipu_step::interface::{Effect, Note};

use crate::batch::Written;
use crate::claims::{Claim, Cluster, Verdict};
use crate::committed_partitions::{CommittedPartition, epoch_of, place};
use crate::log_model::LogModel;
use crate::scene::Scene;

/// The claim.
pub struct IsrHasCommitted;

impl Claim for IsrHasCommitted {
    fn id(&self) -> &'static str {
        "S5"
    }

    fn says(&self) -> &'static str {
        "in-sync replicas have all committed records on disk"
    }

    fn told_among(&mut self, scene: &Scene<'_>, cluster: &Cluster<'_>, effect: &Effect) -> Verdict {
        let Effect::Note(Note::Committed { log: of, high }) = effect else { return Ok(()) };
        let partitions = cluster.partitions;
        // A broker that became leader in this very step reports the high watermark that it learned
        // as a follower.
        let leads = scene.broker.leads(*of) && !partitions.has_news(scene);
        let is_damaged = scene.is_damaged(&cluster.models[scene.server], *of);
        if *of == LogId::METADATA || is_damaged || partitions.forgot || !leads {
            return Ok(());
        }
        let (Some(state), Some(log)) =
            (scene.broker.image().partition(*of), cluster.models[scene.server].logs.get(of))
        else {
            return Ok(());
        };
        let last = log.batches.partition_point(|b| b.next <= high.0);
        let Some(last) = last.checked_sub(1).map(|at| &log.batches[at]) else { return Ok(()) };
        let past = epoch_of(scene, *of).is_none_or(|epoch| {
            // A broker that is no longer a replica has removed its log, and the leader may not know
            // that yet.
            partitions.get(*of).is_none_or(|partition| partition.is_past(epoch))
        });
        if past {
            return Ok(());
        }
        let members = state.isr.iter().chain(&state.elr).map(|b| place(*b));
        let members = members.filter(|m| !has_started_over(*of, *m, cluster));
        has(*of, last, members.filter(|m| !partitions.means_emptied(scene, *m)), cluster)
    }

    fn stepped_among(&mut self, scene: &Scene<'_>, cluster: &Cluster<'_>) -> Verdict {
        if scene.damaged || !cluster.partitions.has_news(scene) {
            return Ok(());
        }
        for (topic, partition, state) in scene.broker.image().partitions() {
            let of = LogId { topic: topic.id, partition };
            let Some(partition) = cluster.partitions.get(of) else { continue };
            for member in state.elr.iter().filter(|b| has_registered_its_disk(**b, scene, cluster))
            {
                // An older copy of a disk may be from before the log. Elections compare such a replica.
                if cluster.partitions.replicas.is_damaged(of, place(*member)) {
                    continue;
                }

                let log = cluster.models[place(*member)].logs.get(&of);
                may_be_eligible(partition, state, log)
                    .map_err(|why| format!("{of:?}: broker {member} {why}"))?;
            }

            let (Some(last), Some(before)) = (partition.committed.last(), newer(partition, state))
            else {
                continue;
            };
            let joined = state.isr.iter().filter(|b| !before.isr.contains(b)).map(|b| place(*b));
            has(
                of,
                &last.0,
                joined.filter(|m| !cluster.partitions.means_emptied(scene, *m)),
                cluster,
            )?;
        }
        Ok(())
    }
}

/// Returns whether this broker's metadata knows of the disk that a member has now.
fn has_registered_its_disk(member: BrokerId, scene: &Scene<'_>, cluster: &Cluster<'_>) -> bool {
    let registered = scene.broker.image().brokers().get(&member).and_then(|it| it.directory);

    registered == Some(cluster.metadata.directory(place(member)))
        && !cluster.partitions.means_emptied(scene, place(member))
        && !cluster.partitions.forgot
}

/// Checks that an eligible leader replica has a log, if the partition has committed records and no
/// broker knows a newer state.
fn may_be_eligible(
    partition: &CommittedPartition,
    state: &PartitionState,
    log: Option<&LogModel>,
) -> Verdict {
    let is_outdated =
        partition.state.as_ref().is_some_and(|known| known.partition_epoch > state.partition_epoch);
    let is_judged = !is_outdated && !partition.lost && !partition.deleted && partition.end() > 0;

    if is_judged && log.is_none() {
        return Err(format!("is eligible to lead, but has no log: {state:?}"));
    }
    Ok(())
}

/// Returns whether the controller has removed the replica from the ISR and the ELR, and its log is
/// empty. Such a replica deletes a damaged log, while a leader that is cut off from the controller
/// still lists it.
fn has_started_over(of: LogId, member: usize, cluster: &Cluster<'_>) -> bool {
    let newest = cluster.partitions.get(of).and_then(|partition| partition.state.as_ref());
    let is_removed =
        newest.is_some_and(|state| state.isr.iter().chain(&state.elr).all(|b| place(*b) != member));
    is_removed && cluster.models[member].logs.get(&of).is_none_or(|log| log.batches.is_empty())
}

/// Returns the known state, if the given one is newer.
fn newer<'a>(
    partition: &'a CommittedPartition,
    state: &PartitionState,
) -> Option<&'a PartitionState> {
    partition.state.as_ref().filter(|known| known.partition_epoch < state.partition_epoch)
}

fn has(
    of: LogId,
    last: &Written,
    members: impl Iterator<Item = usize>,
    cluster: &Cluster<'_>,
) -> Verdict {
    let compacts = |log: &LogModel| log.compacted > last.base;
    // The broker that has compacted may have removed its replica since.
    let is_compacted = cluster.models.iter().any(|model| model.logs.get(&of).is_some_and(compacts))
        || cluster.partitions.get(of).is_some_and(|partition| partition.compacted > last.base);
    let is_it = |here: &Written| {
        here == last || is_compacted && (here.is_left_of(last) || last.is_left_of(here))
    };
    // A damaged replica stays in the ISR until the damage is found.
    for member in members.filter(|member| !cluster.partitions.replicas.is_damaged(of, *member)) {
        let log = cluster.models[member].logs.get(&of);
        // Compaction may have removed the batch from this replica, or from the leader that it has
        // copied.
        let has_passed = |log: &LogModel| compacts(log) || is_compacted && log.end() > last.next;
        let is_gone = |log: &LogModel| has_passed(log) && log.at(last.base).is_none();
        if log.is_some_and(|log| log.start >= last.next || is_gone(log)) {
            continue;
        }
        let there = log.filter(|log| log.at(last.base).is_some_and(is_it));
        if there.is_some_and(|log| log.is_durable(of, last.base, &cluster.disks[member])) {
            continue;
        }
        let (id, here) = (member + 1, log.and_then(|log| log.at(last.base)));
        return Err(format!(
            "{of:?}: broker {id} is in sync, but has {here:?} instead of {last:?}, or not on disk"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use quipu_protocol::ids::TopicId;

    use super::*;
    use crate::committed_metadata::CommittedMetadata;
    use crate::committed_partitions::CommittedPartitions;
    use crate::disk::SimDisk;
    use crate::log_model::BrokerModel;

    const LOG: LogId = LogId { topic: TopicId([1; 16]), partition: 0 };

    fn batch(base: i64) -> Written {
        Written::one(base, 1, 5)
    }

    #[test]
    fn isr_member_must_have_committed_batches_on_disk() {
        let mut models: Vec<BrokerModel> = (0..3).map(|_| BrokerModel::default()).collect();
        models[1].logs.insert(LOG, LogModel::of(vec![batch(0)], 0));
        let mut begins_behind = LogModel::default();
        begins_behind.start = 1;
        models[2].logs.insert(LOG, begins_behind);
        let disks: Vec<SimDisk> = (0..3).map(SimDisk::new).collect();
        let (metadata, partitions) = (CommittedMetadata::new(3), CommittedPartitions::new(3));
        let cluster = Cluster {
            models: &models,
            metadata: &metadata,
            partitions: &partitions,
            disks: &disks,
        };
        let judged = |member: usize| has(LOG, &batch(0), [member].into_iter(), &cluster);
        assert!(judged(0).is_err_and(|why| why.contains("broker 1")), "it has nothing");
        assert!(judged(1).is_err(), "no disk has it");
        assert!(judged(2).is_ok());
    }

    #[test]
    fn eligible_replica_without_a_log_breaks_the_claim() {
        let state = PartitionState::new(&[BrokerId(1)], |_| true);
        let committed = vec![(Written::one(0, 1, 7), 1)];
        let partition = CommittedPartition { committed, ..CommittedPartition::default() };

        assert!(may_be_eligible(&partition, &state, None).is_err());
        assert!(may_be_eligible(&partition, &state, Some(&LogModel::default())).is_ok());
        assert!(may_be_eligible(&CommittedPartition::default(), &state, None).is_ok());
    }
}
