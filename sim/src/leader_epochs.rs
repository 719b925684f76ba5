//! The newest leader epoch of every partition. It identifies deposed leaders and group
//! coordinators, which may return old offsets until they learn of their successor.

use std::collections::BTreeMap;

use quipu_base::topic_names::GROUP_OFFSETS;
use quipu_core::broker::Broker;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId, Offset};
use quipu_protocol::wire::messages::list_offsets::ListOffsetsResponse;

use crate::coverage::sometimes;

/// The newest leader epoch of every partition that any broker has seen committed.
pub struct LeaderEpochs {
    /// The metadata position of each broker when it was last checked.
    looked: Vec<Offset>,
    newest: BTreeMap<LogId, LeaderEpoch>,
    /// The fenced brokers in the newest metadata, and its position.
    fenced: (Offset, Vec<BrokerId>),
}

impl LeaderEpochs {
    /// Creates an empty model for this many brokers.
    pub fn new(servers: usize) -> LeaderEpochs {
        let fenced = (Offset(0), Vec::new());

        LeaderEpochs { looked: vec![Offset(0); servers], newest: BTreeMap::new(), fenced }
    }

    /// Records the leader epochs in a broker's metadata after a step.
    pub fn stepped(&mut self, server: usize, broker: &Broker) {
        let at = broker.metadata_position();
        if std::mem::replace(&mut self.looked[server], at) == at {
            return;
        }
        for (topic, partition, state) in broker.image().partitions() {
            let (log, epoch) = (LogId { topic: topic.id, partition }, state.leader_epoch);
            let newest = self.newest.entry(log).or_insert(epoch);
            *newest = (*newest).max(epoch);
        }

        if at > self.fenced.0 {
            let image = broker.image();
            let fenced = image.brokers().keys().copied().filter(|id| !image.is_active(*id));
            self.fenced = (at, fenced.collect());
        }
    }

    /// Returns whether a broker is fenced, and has not heard of it.
    pub fn is_fenced_unawares(&self, server: usize, broker: &Broker) -> bool {
        let id = BrokerId(server as i32 + 1);

        self.fenced.1.contains(&id) && broker.image().is_active(id)
    }

    /// Returns whether a broker answers ListOffsets for a partition that another broker leads by
    /// now. Kafka does the same: only clients that send the leader epoch they know (KIP-320) get an
    /// error.
    pub fn tells_what_was(&self, broker: &Broker, told: &ListOffsetsResponse) -> bool {
        told.topics.iter().any(|topic| {
            let known = broker.image().topic(&topic.name);
            topic.partitions.iter().filter(|slot| slot.error_code.is_none()).any(|slot| {
                let state = known
                    .and_then(|t| Some((t.id, t.partitions.get(slot.partition_index as usize)?)));
                state.is_none_or(|(topic, state)| {
                    let newest = self.newest.get(&LogId { topic, partition: slot.partition_index });
                    newest.is_some_and(|newest| state.leader_epoch < *newest)
                })
            })
        })
    }

    /// Returns whether a broker considers itself the coordinator of a group partition that another
    /// broker leads by now. Kafka has the same weakness: its coordinator answers OffsetFetch from
    /// memory until it learns that it was deposed.
    pub fn is_deposed(&self, broker: &Broker) -> bool {
        let older = |(log, epoch): (LogId, LeaderEpoch)| {
            broker.leads(log) && self.newest.get(&log).is_some_and(|newest| epoch < *newest)
        };
        let deposed = epochs(broker).any(older);
        if deposed {
            sometimes("groups: a deposed coordinator answers");
        }
        deposed
    }
}

fn epochs(broker: &Broker) -> impl Iterator<Item = (LogId, LeaderEpoch)> {
    let shards = broker.image().topic(GROUP_OFFSETS).into_iter();
    shards.flat_map(|topic| {
        let log = move |partition: usize| LogId { topic: topic.id, partition: partition as i32 };
        topic
            .partitions
            .iter()
            .enumerate()
            .map(move |(index, state)| (log(index), state.leader_epoch))
    })
}
