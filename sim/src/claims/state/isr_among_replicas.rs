//! S6: the ISR is a subset of the replicas, without fenced brokers, and the leader is in it. No
//! replica is on a dedicated controller.

use quipu_metadata::cluster::partition::PartitionState;
use quipu_protocol::ids::BrokerId;

use crate::claims::{Claim, Cluster, Verdict};
use crate::scene::Scene;

/// The claim.
pub struct IsrAmongReplicas;

impl Claim for IsrAmongReplicas {
    fn id(&self) -> &'static str {
        "S6"
    }

    fn says(&self) -> &'static str {
        "in-sync replicas are unfenced replicas, and the leader is one of them"
    }

    fn stepped_among(&mut self, scene: &Scene<'_>, cluster: &Cluster<'_>) -> Verdict {
        if scene.damaged || cluster.metadata.torn || !cluster.partitions.has_news(scene) {
            return Ok(());
        }
        let image = scene.broker.image();
        image.partitions().try_for_each(|(topic, partition, state)| {
            let is_controller =
                |id: &&BrokerId| image.brokers().get(id).is_some_and(|r| r.is_controller_only());
            if let Some(node) = state.replicas.iter().find(is_controller) {
                return Err(format!(
                    "{}-{partition} has a replica on the controller {node}",
                    topic.name
                ));
            }
            holds(state, |b| image.is_active(b))
                .map_err(|why| format!("{}-{partition}: {why}", topic.name))
        })
    }
}

fn holds(state: &PartitionState, is_active: impl Fn(BrokerId) -> bool) -> Verdict {
    if let Some(other) = state.isr.iter().find(|b| !state.replicas.contains(b)) {
        return Err(format!("broker {other} is in sync, but is no replica: {state:?}"));
    }
    if let Some(away) = state.isr.iter().find(|b| !is_active(**b)) {
        return Err(format!("broker {away} is in sync, but is fenced or stopping: {state:?}"));
    }
    if state.leader.is_some_and(|leader| !state.isr.contains(&leader)) {
        return Err(format!("its leader is not in sync: {state:?}"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state(isr: &[i32], leader: i32) -> PartitionState {
        let replicas: Vec<BrokerId> = (1..=3).map(BrokerId).collect();
        let isr = isr.iter().copied().map(BrokerId).collect();
        PartitionState {
            isr,
            leader: Some(BrokerId(leader)),
            ..PartitionState::new(&replicas, |_| true)
        }
    }

    #[test]
    fn wrong_isr_member_breaks_the_claim() {
        assert!(holds(&state(&[1, 4], 1), |_| true).is_err());
        assert!(holds(&state(&[1, 2], 1), |b| b.0 != 2).is_err());
        assert!(holds(&state(&[1, 2], 3), |_| true).is_err());
        assert!(holds(&state(&[1, 2], 1), |b| b.0 != 3).is_ok());
    }
}
