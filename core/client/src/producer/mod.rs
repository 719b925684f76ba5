//! The producer: assigns records to partitions, sends them in batches, and reports one outcome for
//! each record.

mod answers;
mod identity;
mod partition_queue;
mod produce_errors;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;

use quipu_protocol::ids::{BrokerId, TopicId};
use quipu_protocol::record::build::record_bytes_bound;
use quipu_protocol::time::{Instant, Timestamp};
use quipu_protocol::wire::messages::produce::{
    PartitionProduceData, ProduceRequest, TopicProduceData,
};

use super::cluster::{Cluster, Known};
use super::connections::Net;
use super::interface::{Event, Failure, NewRecord, Outcome, Placed, TopicPartition};
use super::partitioner::Placement;
use super::requests::{Owner, Peer, RequestId};
use super::settings::{Acks, ProducerSettings};
use identity::ProducerIdentity;
use partition_queue::{Lane, Pending, Sealed};

/// The producer's state.
#[derive(Debug)]
pub(crate) struct Producer {
    settings: ProducerSettings,
    placement: Placement,
    identity: ProducerIdentity,
    /// Records of topics that are not known yet, in order.
    unplaced: BTreeMap<Arc<str>, VecDeque<Pending>>,
    lanes: BTreeMap<TopicPartition, Lane>,
    /// The lanes that have records.
    active: BTreeSet<TopicPartition>,
    asked: BTreeMap<RequestId, Carried>,
    buffered: usize,
}

/// The contents of a request in flight.
#[derive(Debug, Default)]
struct Carried {
    /// The partitions, with one batch each.
    partitions: Vec<TopicPartition>,
    /// The names of the topics by id: a response may contain only the ids.
    names: BTreeMap<TopicId, Arc<str>>,
}

/// A request under construction.
#[derive(Default)]
struct Bundle {
    bytes: usize,
    /// The time at which the first of its batches times out.
    until: Instant,
    /// The batches, each with its position in its lane.
    batches: Vec<(TopicPartition, usize, Bytes)>,
}

impl Producer {
    pub(crate) fn new(settings: ProducerSettings, seed: u64) -> Producer {
        Producer {
            placement: Placement::new(settings.partitioner, seed),
            settings,
            identity: ProducerIdentity::default(),
            unplaced: BTreeMap::new(),
            lanes: BTreeMap::new(),
            active: BTreeSet::new(),
            asked: BTreeMap::new(),
            buffered: 0,
        }
    }

    /// Returns true if no record is in progress.
    pub(crate) fn is_idle(&self) -> bool {
        self.active.is_empty() && self.unplaced.is_empty()
    }
    /// Returns how many more bytes of records fit into the buffer.
    fn room(&self) -> usize {
        self.settings.buffer_bytes.saturating_sub(self.buffered)
    }

    fn idempotent(&self) -> bool {
        self.settings.idempotent && self.settings.acks == Acks::All
    }

    /// Returns the maximum number of batches in flight per partition. Without sequence numbers it
    /// is 1, because retries could change the order otherwise.
    fn in_flight_limit(&self) -> usize {
        if self.idempotent() { self.settings.max_in_flight.clamp(1, 5) } else { 1 }
    }

    /// Accepts a record, or refuses it with an event.
    pub(crate) fn take(
        &mut self,
        net: &mut Net,
        cluster: &mut Cluster,
        tag: u64,
        record: NewRecord,
    ) {
        let headers: Vec<(&[u8], Option<&[u8]>)> =
            record.headers.iter().map(|h| (h.key.as_ref(), h.value.as_deref())).collect();
        let size = record_bytes_bound(record.key.as_deref(), record.value.as_deref(), &headers);
        let timestamp = record.timestamp.unwrap_or(Timestamp(net.now.wall.0.max(0)));
        let refused = if size > self.settings.request_max_bytes {
            Some(format!(
                "the record takes {size} bytes, more than the {} of max.request.size",
                self.settings.request_max_bytes
            ))
        } else if size > self.room() && self.buffered > 0 {
            Some(format!(
                "the buffer is full: {} bytes of records wait to be sent (buffer.memory)",
                self.buffered
            ))
        } else if timestamp.0 < 0 {
            Some(format!("the timestamp {} is negative", timestamp.0))
        } else if record.topic.is_empty() || record.partition.is_some_and(|p| p < 0) {
            Some("the record names no topic, or a negative partition".to_string())
        } else {
            None
        };
        if let Some(text) = refused {
            return net
                .event(Event::Produced { tag, outcome: Outcome::Failed(Failure::local(text)) });
        }

        self.buffered += size;
        let pending = Pending { tag, record, timestamp, taken: net.now.mono, size };
        if let Some(waiting) = self.unplaced.get_mut(pending.record.topic.as_str()) {
            return waiting.push_back(pending);
        }

        let topic: Arc<str> = pending.record.topic.as_str().into();
        cluster.want(net, &topic);
        self.unplaced.entry(topic).or_default().push_back(pending);
    }

    /// Closes all open batches, so that they are sent at once.
    pub(crate) fn flush(&mut self, net: &mut Net, cluster: &Cluster) {
        self.position(net, cluster);
        for of in &self.active {
            if let Some(lane) = self.lanes.get_mut(of) {
                lane.seal();
            }
        }
    }

    /// Does everything that is possible now.
    pub(crate) fn pump(&mut self, net: &mut Net, cluster: &mut Cluster) {
        self.position(net, cluster);
        self.give_up_unplaced(net, cluster);
        self.seal(net);
        self.expire(net);
        self.send(net, cluster);
    }

    /// Assigns partitions to the records whose topics are known by now.
    fn position(&mut self, net: &mut Net, cluster: &Cluster) {
        for (topic, waiting) in &mut self.unplaced {
            let Known::Partitions(count) = cluster.known(net, topic) else { continue };
            for pending in waiting.drain(..) {
                let key = pending.record.key.as_deref();
                let partition = match pending.record.partition {
                    Some(partition) => partition,
                    None => self.placement.choose(topic, key, count),
                };

                let of = TopicPartition::new(topic.clone(), partition);
                if partition >= count {
                    self.buffered -= pending.size;
                    let outcome = Outcome::Failed(Failure::no_partition(&of, count));
                    net.event(Event::Produced { tag: pending.tag, outcome });
                    continue;
                }

                let lane = self.lanes.entry(of.clone()).or_default();
                if lane.is_full_for(pending.size, self.settings.batch_bytes) {
                    lane.seal();
                    self.placement.batch_closed(topic);
                }

                lane.add(pending);
                self.active.insert(of);
            }
        }

        self.unplaced.retain(|_, waiting| !waiting.is_empty());
    }

    /// Fails records whose topic cannot be used, and records that have timed out before their topic
    /// was known.
    fn give_up_unplaced(&mut self, net: &mut Net, cluster: &mut Cluster) {
        let patience = self.settings.delivery_timeout_ms;
        for topic in self.unplaced.keys().cloned().collect::<Vec<_>>() {
            let never = match cluster.known(net, &topic) {
                Known::Never(failure) => Some(failure),
                _ => None,
            };

            if never.is_some() {
                cluster.forget(&topic);
            }

            if let Some(ends) =
                cluster.patience_ends(net, &topic).filter(|ends| *ends > net.now.mono)
            {
                net.wake_at(ends);
            }

            let Some(waiting) = self.unplaced.get_mut(&topic) else { continue };
            while let Some(first) = waiting.front() {
                let until = first.taken.after_ms(patience);
                if never.is_none() && until > net.now.mono {
                    net.wake_at(until);
                    break;
                }

                let late = || Failure::local(format!("topic {topic} was not found in time"));
                let failure = never.clone().unwrap_or_else(late);
                if let Some(pending) = waiting.pop_front() {
                    self.buffered -= pending.size;
                    net.event(Event::Produced {
                        tag: pending.tag,
                        outcome: Outcome::Failed(failure),
                    });
                }
            }
        }

        self.unplaced.retain(|_, waiting| !waiting.is_empty());
    }

    fn seal(&mut self, net: &mut Net) {
        for of in &self.active {
            let Some(lane) = self.lanes.get_mut(of) else { continue };
            match lane.lingers_until(self.settings.linger_ms) {
                Some(until) if net.due(until) => {
                    lane.seal();
                    self.placement.batch_closed(&of.topic);
                }
                _ => {}
            }
        }
    }

    /// Fails batches that have reached the delivery timeout, or all batches if no producer id can
    /// be obtained. Batches in flight are not affected.
    fn expire(&mut self, net: &mut Net) {
        let hopeless = self.identity.hopeless.then(|| self.identity.last_error.clone()).flatten();
        let timeout_ms = self.settings.delivery_timeout_ms;
        let mut active = std::mem::take(&mut self.active);
        active.retain(|of| {
            while let Some(lane) = self.lanes.get_mut(of) {
                let overdue = lane
                    .queue
                    .front()
                    .is_some_and(|b| b.taken().after_ms(timeout_ms) <= net.now.mono);
                if !lane.waits() || !(overdue || hopeless.is_some()) {
                    break;
                }

                let last_error = hopeless.clone().or_else(|| self.identity.last_error.clone());
                let Some(batch) = lane.given_up(0, false) else { break };
                let late = || {
                    Failure::local(format!(
                        "{of}: no leader accepted the record within {timeout_ms} ms"
                    ))
                };

                let failure = batch.last.clone().or(last_error).unwrap_or_else(late);
                self.finish_failed(net, batch, failure);
            }

            self.goes_on(net, of)
        });

        self.active = active;
    }

    /// Returns true if a lane still has records, and asks to be woken at its delivery timeout.
    fn goes_on(&self, net: &mut Net, of: &TopicPartition) -> bool {
        let Some(lane) = self.lanes.get(of) else { return true };
        if lane.waits()
            && let Some(first) = lane.queue.front()
        {
            net.wake_at(first.taken().after_ms(self.settings.delivery_timeout_ms));
        }
        !lane.is_idle()
    }

    fn send(&mut self, net: &mut Net, cluster: &mut Cluster) {
        if self.active.is_empty() {
            return;
        }

        let identity = if self.idempotent() { self.identity.get(net) } else { None };
        if self.idempotent() {
            let Some(identity) = identity else { return };
            for of in &self.active {
                if let Some(lane) = self.lanes.get_mut(of) {
                    lane.settle();
                    lane.align(identity);
                    if let Some(id) = lane.spent_id() {
                        self.identity.discard(id);
                    }
                }
            }
        }

        while self.send_round(net, cluster) {}
    }

    /// Sends at most one batch of each lane. Returns true if any was sent.
    fn send_round(&mut self, net: &mut Net, cluster: &mut Cluster) -> bool {
        let limit = self.in_flight_limit();
        let idempotent = self.idempotent();
        let mut bundles: BTreeMap<BrokerId, Bundle> = BTreeMap::new();

        for of in &self.active {
            let Some(lane) = self.lanes.get_mut(of) else { continue };
            if !lane.waits_anywhere() || lane.spent_id().is_some() || !net.due(lane.retry_at) {
                continue;
            }
            let Some((leader, _)) = cluster.leader(of) else {
                cluster.want(net, &of.topic);
                cluster.doubt();
                continue;
            };

            let Some(at) = lane.next(leader, limit) else { continue };
            let bundle = bundles.entry(leader).or_default();
            let bytes = lane.bytes(at, self.settings.codec, idempotent);
            if bundle.bytes > 0 && bundle.bytes + bytes.len() > self.settings.request_max_bytes {
                continue;
            }

            let until = lane.queue[at].taken().after_ms(self.settings.delivery_timeout_ms);
            bundle.until = if bundle.bytes == 0 { until } else { bundle.until.min(until) };
            bundle.bytes += bytes.len();
            bundle.batches.push((of.clone(), at, bytes));
        }

        let any = !bundles.is_empty();
        for (leader, bundle) in bundles {
            self.send_bundle(net, cluster, leader, bundle);
        }
        any
    }

    fn send_bundle(&mut self, net: &mut Net, cluster: &Cluster, leader: BrokerId, bundle: Bundle) {
        let batches = bundle.batches;
        let part = |(of, _, bytes): &(TopicPartition, usize, Bytes)| PartitionProduceData {
            index: of.partition,
            records: Some(bytes.clone()),
        };
        let topics = batches.chunk_by(|a, b| a.0.topic == b.0.topic).map(|same| TopicProduceData {
            name: same[0].0.topic.to_string(),
            topic_id: cluster.topic_id(&same[0].0.topic),
            partition_data: same.iter().map(part).collect(),
        });

        let timeout_ms = net.settings.request_timeout_ms;
        let request = ProduceRequest {
            transactional_id: None,
            acks: self.settings.acks.code(),
            // The broker's timeout is a little shorter than the client's, so that the broker
            // answers before the client closes the connection.
            timeout_ms: i32::try_from(timeout_ms - timeout_ms / 10).unwrap_or(i32::MAX),
            topic_data: topics.collect(),
        };

        let left_ms = (bundle.until.since(net.now.mono).as_millis() as i64).max(1);
        let id = net.send_within(Peer::Broker(leader), Owner::Producer, request.into(), left_ms);

        let mut carried = Carried::default();
        for (of, at, _) in batches {
            self.lanes.get_mut(&of).expect("its batch was just chosen").sent(at, id, leader);
            carried.names.insert(cluster.topic_id(&of.topic), of.topic.clone());
            carried.partitions.push(of);
        }
        self.asked.insert(id, carried);
    }

    /// Reports to the user that the records of a batch were not written, or may not have been.
    fn finish_failed(&mut self, net: &mut Net, batch: Sealed, failure: Failure) {
        for pending in batch.records {
            self.buffered -= pending.size;
            let failure = failure.clone();
            let outcome =
                if batch.may_exist { Outcome::Unknown(failure) } else { Outcome::Failed(failure) };
            net.event(Event::Produced { tag: pending.tag, outcome });
        }
    }

    /// Removes a batch that was written, and reports its records to the user. `base` contains the
    /// first offset and the broker's timestamp, if the broker returned them.
    fn finish_written(
        &mut self,
        net: &mut Net,
        of: &TopicPartition,
        at: usize,
        base: Option<(i64, i64)>,
    ) {
        let Some(batch) = self.lanes.get_mut(of).and_then(|lane| lane.written(at)) else { return };
        for (i, pending) in batch.records.into_iter().enumerate() {
            self.buffered -= pending.size;
            let offset = base
                .filter(|(offset, _)| *offset >= 0)
                .map(|(offset, _)| quipu_protocol::ids::Offset(offset) + i as i64);
            let stamped = base.filter(|(_, time)| *time >= 0).map(|(_, time)| Timestamp(time));
            let placed = Placed {
                partition: of.clone(),
                offset,
                timestamp: stamped.unwrap_or(pending.timestamp),
            };

            net.event(Event::Produced { tag: pending.tag, outcome: Outcome::Done(placed) });
        }
    }
}
