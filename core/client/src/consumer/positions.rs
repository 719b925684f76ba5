//! Looks up positions with ListOffsets: the beginning or end of the log, or a time.

use std::collections::BTreeMap;

use quipu_protocol::ids::{BrokerId, Offset};
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsResponse,
    ListOffsetsTopic,
};

use super::partition_state::Position;
use super::{Consumer, PendingRequest};
use crate::cluster::Cluster;
use crate::connections::Net;
use crate::interface::{Event, Start, TopicPartition};
use crate::requests::{Owner, Peer, RequestId};

impl Consumer {
    /// Sends ListOffsets requests for all positions that are not known.
    pub(super) fn send_list_offsets(
        &mut self,
        net: &mut Net,
        ready: &[(TopicPartition, BrokerId, i32)],
    ) {
        let mut leaders: BTreeMap<BrokerId, Vec<(TopicPartition, i64, i32)>> = BTreeMap::new();
        for (of, leader, epoch) in ready {
            if let Some(time) = self.spots.get(of).and_then(|s| s.list_offsets_timestamp()) {
                leaders.entry(*leader).or_default().push((of.clone(), time, *epoch));
            }
        }

        for (leader, parts) in leaders {
            let request = ListOffsetsRequest {
                replica_id: -1,
                isolation_level: self.reads_committed().into(),
                topics: by_topic(&parts),
                ..Default::default()
            };

            let id = net.send_on_main(Peer::Broker(leader), Owner::Consumer, request.into());

            for (of, _, _) in &parts {
                self.occupy(of, id, leader);
            }

            let parts = parts.into_iter().map(|(of, ..)| of).collect();
            self.asked.insert(id, PendingRequest::Offsets(parts));
        }
    }

    pub(super) fn positioned(
        &mut self,
        net: &mut Net,
        cluster: &mut Cluster,
        request_id: RequestId,
        parts: &[TopicPartition],
        r: ListOffsetsResponse,
    ) {
        let mut found: BTreeMap<(String, i32), ListOffsetsPartitionResponse> = BTreeMap::new();
        for topic in r.topics {
            for part in topic.partitions {
                found.insert((topic.name.clone(), part.partition_index), part);
            }
        }

        for of in parts {
            let answer = found.remove(&(of.topic.to_string(), of.partition));
            let Some(leader) = self.release(of, request_id) else { continue };
            match answer {
                Some(p) if p.error_code.is_none() => self.place_at(net, of, p.offset),
                Some(p) => self.failed(net, cluster, of, leader, p.error_code),
                None => self.failed(net, cluster, of, leader, ErrorCode::UNKNOWN_SERVER_ERROR),
            }
        }
    }

    /// Applies the result of a lookup: an offset, or -1 if there is no record with this timestamp
    /// or a later one.
    fn place_at(&mut self, net: &mut Net, of: &TopicPartition, offset: i64) {
        let Some(spot) = self.spots.get_mut(of) else { return };
        spot.attempts = 0;
        match &mut spot.position {
            Position::Sought { start: Start::Time(_), nothing_later, .. }
                if offset < 0 && !*nothing_later =>
            {
                *nothing_later = true
            }
            Position::Sought { instead_of, .. } if offset >= 0 => {
                let instead_of = *instead_of;
                spot.position = Position::At(Offset(offset));
                net.event(Event::Positioned {
                    partition: of.clone(),
                    offset: Offset(offset),
                    instead_of,
                });
            }
            Position::Sought { .. } => self.retry(net, of),
            Position::At(_) | Position::Lost => {}
        }
    }
}

fn by_topic(parts: &[(TopicPartition, i64, i32)]) -> Vec<ListOffsetsTopic> {
    let part = |(of, timestamp, epoch): &(TopicPartition, i64, i32)| ListOffsetsPartition {
        partition_index: of.partition,
        current_leader_epoch: *epoch,
        timestamp: *timestamp,
    };
    let topics = parts.chunk_by(|a, b| a.0.topic == b.0.topic).map(|same| ListOffsetsTopic {
        name: same[0].0.topic.to_string(),
        partitions: same.iter().map(part).collect(),
    });

    topics.collect()
}
