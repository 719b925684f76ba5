//! S43: a topic that is created without a replication factor gets a replica on each broker, up to three.

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::topic_names::CLUSTER_METADATA;
use quipu_core::broker::Broker;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::Request as Api;
use quipu_protocol::wire::messages::incremental_alter_configs::IncrementalAlterConfigsRequest;
use quipu_step::interface::{Input, Request};

use crate::claims::{Claim, Cluster, Verdict};
use crate::committed_partitions::id;
use crate::scene::Scene;

const CORDON: &str = "cordoned.log.dirs";

/// Brokers, each with its run.
type Runs = BTreeSet<(BrokerId, u64)>;

/// The claim.
#[derive(Default)]
pub struct NewTopicsGetCopies {
    /// The topics that a broker was asked for and does not have yet, with the brokers that were active.
    awaited: BTreeMap<(usize, String), Runs>,
    /// The topics for which some request has chosen the replicas.
    chosen: BTreeSet<String>,
    /// The brokers that an operator has cordoned at some time.
    cordoned: BTreeSet<BrokerId>,
    /// Whether committed metadata was lost.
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

    fn impaired(&mut self, topic: &str) {
        self.is_excused |= topic == CLUSTER_METADATA;
    }

    fn asking(&mut self, server: usize, broker: &Broker, input: &Input) {
        self.cordoned.extend(broker.settings().given(CORDON).map(|_| id(server)));

        let request = match input {
            Input::Request { request: Request::Api(Api::CreateTopics(request)), .. } => request,
            Input::Request { request: Request::Api(Api::IncrementalAlterConfigs(it)), .. } => {
                return self.cordoned.extend(cordoned_by(it));
            }
            _ => return,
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
        let is_created = |(server, name): &(usize, String), _: &mut Runs| {
            *server == scene.server && image.topic(name).is_some()
        };

        for ((_, name), before) in self.awaited.extract_if(.., is_created) {
            // A partition that has changed may have been reassigned.
            let state = image.topic(&name).and_then(|topic| topic.partitions.first());
            let Some(state) = state.filter(|it| it.partition_epoch == 0) else { continue };

            if !self.is_excused && !self.chosen.contains(&name) {
                let now = active(scene.broker);
                let open = before.intersection(&now).filter(|(id, _)| !self.cordoned.contains(id));
                let brokers = open.count();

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

fn cordoned_by(request: &IncrementalAlterConfigsRequest) -> impl Iterator<Item = BrokerId> + '_ {
    let cordons =
        request.resources.iter().filter(|it| it.configs.iter().any(|it| it.name == CORDON));

    cordons.filter_map(|it| it.resource_name.parse().ok().map(BrokerId))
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
