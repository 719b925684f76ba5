//! S4: a new leader of a partition has every record that was committed in earlier leader epochs.

use std::collections::BTreeMap;

use quipu_protocol::ids::LogId;
use quipu_step::interface::{Effect, Note};

use crate::batch::Written;
use crate::claims::{Claim, Cluster, Verdict};
use crate::committed_partitions::{CommittedPartition, epoch_of};
use crate::log_model::LogModel;
use crate::scene::Scene;

/// The claim.
pub struct LeadersHaveCommitted {
    /// The epoch in which each broker was last seen to lead each log.
    led: Vec<BTreeMap<LogId, i32>>,
}

impl LeadersHaveCommitted {
    /// Returns the claim for `servers` brokers.
    pub fn new(servers: usize) -> LeadersHaveCommitted {
        LeadersHaveCommitted { led: vec![BTreeMap::new(); servers] }
    }
}

impl Claim for LeadersHaveCommitted {
    fn id(&self) -> &'static str {
        "S4"
    }

    fn says(&self) -> &'static str {
        "a new leader has all committed records"
    }

    fn told_among(&mut self, _: &Scene<'_>, cluster: &Cluster<'_>, effect: &Effect) -> Verdict {
        match effect {
            Effect::Note(Note::LeaderLacksCommitted(why)) if !cluster.partitions.has_losses() => {
                Err(why.to_string())
            }
            _ => Ok(()),
        }
    }

    fn stepped_among(&mut self, scene: &Scene<'_>, cluster: &Cluster<'_>) -> Verdict {
        if !cluster.partitions.has_news(scene) {
            return Ok(());
        }
        for (log, ..) in scene.broker.logs() {
            let id = log.id();

            // A broker that is stopping still reads the metadata, but changes no roles.
            let is_leader = scene.broker.leads(id) && scene.broker.is_ready();
            let leads = epoch_of(scene, id).filter(|_| is_leader);
            let before = match leads {
                Some(epoch) => self.led[scene.server].insert(id, epoch),
                None => self.led[scene.server].remove(&id),
            };
            // Damage in the middle of a log is found when it is read, and the leader is replaced
            // then.
            let model = cluster.models[scene.server].logs.get(&id).filter(|log| !log.has_hole);
            let known = (cluster.partitions.get(id), model);
            if let (Some(epoch), (Some(partition), Some(log))) =
                (leads.filter(|e| before != Some(*e)), known)
            {
                let has = if cluster.partitions.replicas.is_damaged(id, scene.server) {
                    has_records
                } else {
                    has_all
                };
                has(partition, log, epoch).map_err(|why| format!("{id:?}: {why}"))?;
            }
        }
        Ok(())
    }

    fn ended(&mut self, server: usize, _: bool) {
        self.led[server].clear();
    }
}

fn has_all(partition: &CommittedPartition, log: &LogModel, epoch: i32) -> Verdict {
    compare(partition, log, epoch, |_, found| *found)
}

/// Does the same for a damaged log. No checksum covers leader epochs, so a wrong one is found only
/// when it is read.
fn has_records(partition: &CommittedPartition, log: &LogModel, epoch: i32) -> Verdict {
    compare(partition, log, epoch, |committed, found| Written { epoch: committed.epoch, ..*found })
}

fn compare(
    partition: &CommittedPartition,
    log: &LogModel,
    epoch: i32,
    read_as: fn(&Written, &Written) -> Written,
) -> Verdict {
    let there =
        partition.committed.iter().filter(|(b, in_epoch)| *in_epoch < epoch && b.base >= log.start);
    let is_there =
        |b: &Written| partition.may_be(b, log.at(b.base).map(|found| read_as(b, found)).as_ref());

    match there.map(|(b, _)| b).find(|b| !is_there(b)) {
        Some(b) => Err(format!(
            "it leads in epoch {epoch}, but has {:?} instead of {b:?}, which is committed",
            log.at(b.base)
        )),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(base: i64, epoch: i32) -> Written {
        Written::one(base, epoch, 5)
    }

    #[test]
    fn damaged_leader_may_have_a_wrong_epoch_but_no_fewer_records() {
        let committed = vec![(batch(0, 1), 1), (batch(1, 1), 1)];
        let committed = CommittedPartition { committed, ..CommittedPartition::default() };

        assert!(
            has_records(&committed, &LogModel::of(vec![batch(0, 1), batch(1, 129)], 0), 2).is_ok()
        );
        assert!(has_records(&committed, &LogModel::of(vec![batch(0, 1)], 0), 2).is_err());
    }

    #[test]
    fn leader_without_committed_records_breaks_the_claim() {
        let committed = vec![(batch(0, 1), 1), (batch(1, 1), 1), (batch(2, 3), 3)];
        let mut committed = CommittedPartition { committed, ..CommittedPartition::default() };
        assert!(has_all(&committed, &LogModel::of(vec![batch(0, 1)], 0), 2).is_err());
        assert!(has_all(&committed, &LogModel::of(vec![batch(0, 1), batch(1, 2)], 0), 2).is_err());
        let whole = LogModel::of(vec![batch(0, 1), batch(1, 1)], 0);
        assert!(has_all(&committed, &whole, 3).is_ok(), "what its own epoch and later ones commit");
        let mut trimmed = LogModel::of(vec![batch(1, 1)], 0);
        trimmed.start = 1;
        assert!(has_all(&committed, &trimmed, 2).is_ok());
        let emptied = Written { count: 0, hash: 6, ..batch(1, 1) };
        let compacted = LogModel::of(vec![batch(0, 1), emptied], 0);
        assert!(has_all(&committed, &compacted, 3).is_err(), "no broker has compacted the log");
        committed.compacted = 2;
        assert!(has_all(&committed, &compacted, 3).is_ok());
    }
}
