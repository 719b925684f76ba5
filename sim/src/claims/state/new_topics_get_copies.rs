//! S43: a topic that is created without a replication factor gets a replica on each broker, up to three.

use std::collections::{BTreeMap, BTreeSet};

use quipu_core::broker::Broker;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::Request as Api;
use quipu_step::interface::{Input, Request};

use crate::claims::{Claim, Cluster, Verdict};
use crate::scene::Scene;

/// Brokers, each with its run.
type Runs = BTreeSet<(BrokerId, u64)>;

/// The claim.
#[derive(Default)]
pub struct NewTopicsGetCopies {
    /// The topics that a broker was asked for and does not have yet, with the brokers that were active.
    awaited: BTreeMap<(usize, String), Runs>,
    /// The topics for which some request has chosen the replicas.
    chosen: BTreeSet<String>,
    /// Whether the metadata may be lost, or a broker has been cordoned.
    is_excused: bool,
    has_applied: bool,
}

impl Claim for NewTopicsGetCopies {
    fn id(&self) -> &'static str {
        "S43"
    }

    fn says(&self) -> &'static str {
        "a topic without a replication factor gets a replica on each broker, up to three"
    }

    fn has_applied(&self) -> bool {
        self.has_applied
    }

    fn damaged(&mut self, _: usize) {
        self.is_excused = true;
    }

    fn asking(&mut self, server: usize, broker: &Broker, input: &Input) {
        let Input::Request { request: Request::Api(Api::CreateTopics(request)), .. } = input else {
            return;
        };

        for topic in &request.topics {
            if topic.replication_factor != -1 || !topic.assignments.is_empty() {
                self.chosen.insert(topic.name.clone());
            } else if !request.validate_only && broker.image().topic(&topic.name).is_none() {
                self.awaited.entry((server, topic.name.clone())).or_insert_with(|| active(broker));
            }
        }
    }

    fn stepped_among(&mut self, scene: &Scene<'_>, _: &Cluster<'_>) -> Verdict {
        let image = scene.broker.image();
        self.is_excused |= image.brokers().keys().any(|id| image.is_cordoned(*id));

        let is_created = |(server, name): &(usize, String), _: &mut Runs| {
            *server == scene.server && image.topic(name).is_some()
        };

        for ((_, name), before) in self.awaited.extract_if(.., is_created) {
            // A partition that has changed may have been reassigned.
            let state = image.topic(&name).and_then(|topic| topic.partitions.first());
            let Some(state) = state.filter(|it| it.partition_epoch == 0) else { continue };

            if !self.is_excused && !self.chosen.contains(&name) {
                let brokers = before.intersection(&active(scene.broker)).count();

                self.has_applied = true;
                enough(state.replicas.len(), brokers).map_err(|why| format!("{name}: {why}"))?;
            }
        }
        Ok(())
    }

    fn ended(&mut self, server: usize, _: bool) {
        self.awaited.retain(|(at, _), _| *at != server);
    }
}

fn active(broker: &Broker) -> Runs {
    let all = broker.image().brokers().iter();

    all.filter(|(_, it)| it.is_active() && !it.is_controller_only())
        .map(|(id, it)| (*id, it.incarnation))
        .collect()
}

fn enough(replicas: usize, brokers: usize) -> Verdict {
    if (brokers.min(3)..=3).contains(&replicas) {
        Ok(())
    } else {
        Err(format!("it was created with {replicas} replicas while {brokers} brokers were active"))
    }
}

#[cfg(test)]
mod tests {
    use super::enough;

    #[test]
    fn replica_on_each_broker_up_to_three_is_enough() {
        assert!(enough(2, 2).is_ok() && enough(3, 2).is_ok() && enough(3, 5).is_ok());
    }

    #[test]
    fn other_number_breaks_the_claim() {
        assert!(enough(1, 3).is_err() && enough(5, 5).is_err());
    }
}
