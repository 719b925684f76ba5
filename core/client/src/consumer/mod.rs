//! The consumer: reads the assigned partitions when polled, with at most one fetch in flight per
//! broker.

pub(crate) mod fetched;
mod partition_state;
mod positions;
mod session;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quipu_protocol::ids::{BrokerId, Offset, TopicId};
use quipu_protocol::wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use quipu_protocol::wire::{ErrorCode, Response};

use super::cluster::{Cluster, Known};
use super::connections::Net;
use super::interface::{Event, Failure, Start, TopicPartition};
use super::requests::{Done, Line, Lost, Owner, Peer, RequestId};
use super::settings::Reset;
use super::settings::{ConsumerSettings, Isolation};
use partition_state::{Position, Spot};
use session::Session;

/// The number of consecutive failures of a partition after which the user is told.
const REPORTED_AFTER: u32 = 5;

/// The consumer's state.
#[derive(Debug, Default)]
pub(crate) struct Consumer {
    settings: ConsumerSettings,
    spots: BTreeMap<TopicPartition, Spot>,
    /// The requests in flight.
    asked: BTreeMap<RequestId, PendingRequest>,
    /// The fetch session with each broker.
    sessions: BTreeMap<BrokerId, Session>,
    /// Brokers that have returned records since the last poll. They are not asked again before the
    /// next poll.
    served: BTreeSet<BrokerId>,
    polled: bool,
}

/// A request in flight.
#[derive(Debug)]
enum PendingRequest {
    /// ListOffsets, with the partitions.
    Offsets(Vec<TopicPartition>),
    Fetch(PendingFetch),
}

/// A fetch in flight.
#[derive(Debug)]
struct PendingFetch {
    leader: BrokerId,
    /// The partitions and the requested offsets.
    parts: Vec<(TopicPartition, Offset)>,
    /// The names of the topics in the request, by id.
    names: BTreeMap<TopicId, Arc<str>>,
    /// Whether the fetch continues a session, so that the response leaves out partitions without
    /// news.
    goes_on: bool,
}

impl Consumer {
    /// Changes the settings.
    pub(crate) fn configure(&mut self, settings: ConsumerSettings) {
        self.settings = settings;
    }

    /// Returns what to do if a position does not exist.
    pub(crate) fn reset_policy(&self) -> Reset {
        self.settings.reset
    }

    /// Returns true if only committed records are read.
    pub(crate) fn reads_committed(&self) -> bool {
        self.settings.isolation == Isolation::ReadCommitted
    }

    /// Reads exactly these partitions from now on. Responses to earlier requests are dropped.
    pub(crate) fn assign(&mut self, partitions: Vec<(TopicPartition, Start)>) {
        self.spots = partitions.into_iter().map(|(of, start)| (of, Spot::new(start))).collect();
    }

    /// Continues reading an assigned partition from another position.
    pub(crate) fn seek(&mut self, of: &TopicPartition, start: Start) {
        if let Some(spot) = self.spots.get_mut(of) {
            *spot = Spot::new(start);
        }
    }

    /// Stops reading a partition and tells the user why.
    pub(crate) fn lose(&mut self, net: &mut Net, of: &TopicPartition, failure: Failure) {
        if let Some(spot) = self.spots.get_mut(of) {
            spot.position = Position::Lost;
            net.event(Event::Unreadable { partition: of.clone(), failure });
        }
    }

    /// Allows one more fetch from every broker.
    pub(crate) fn poll(&mut self) {
        self.polled = true;
        self.served.clear();
    }

    /// Sends all requests that are possible now.
    pub(crate) fn pump(&mut self, net: &mut Net, cluster: &mut Cluster) {
        let ready = self.ready(net, cluster);
        self.send_list_offsets(net, &ready);
        if self.polled {
            self.send_fetch(net, cluster, &ready);
        }
    }

    /// Returns the partitions for which a request can be sent now, each with its leader and leader
    /// epoch.
    fn ready(
        &mut self,
        net: &mut Net,
        cluster: &mut Cluster,
    ) -> Vec<(TopicPartition, BrokerId, i32)> {
        let mut ready = Vec::new();
        let mut lost = Vec::new();
        for (of, spot) in &self.spots {
            if spot.busy.is_some() || spot.position == Position::Lost || !net.due(spot.retry_at) {
                continue;
            }

            cluster.want(net, &of.topic);
            if let Some((leader, epoch)) = cluster.leader(of) {
                ready.push((of.clone(), leader, epoch));
                continue;
            }

            match cluster.known(net, &of.topic) {
                Known::Never(failure) => lost.push((of.clone(), failure)),
                Known::Partitions(count) if of.partition >= count || of.partition < 0 => {
                    lost.push((of.clone(), Failure::no_partition(of, count)))
                }
                _ => {
                    if let Some(ends) =
                        cluster.patience_ends(net, &of.topic).filter(|ends| *ends > net.now.mono)
                    {
                        net.wake_at(ends);
                    }
                }
            }
        }

        for (of, failure) in lost {
            cluster.forget(&of.topic);
            self.lose(net, &of, failure);
        }
        ready
    }

    fn send_fetch(
        &mut self,
        net: &mut Net,
        cluster: &Cluster,
        ready: &[(TopicPartition, BrokerId, i32)],
    ) {
        let mut leaders: BTreeMap<BrokerId, Vec<(&TopicPartition, Offset, i32)>> = BTreeMap::new();
        for (of, leader, epoch) in ready {
            let Some(spot) = self.spots.get(of) else { continue };
            if let Position::At(offset) = spot.position {
                let from = spot.read_from(*leader, net.now.mono);
                leaders.entry(from).or_default().push((of, offset, *epoch));
            }
        }

        for (leader, parts) in leaders {
            let waiting = self
                .asked
                .values()
                .any(|q| matches!(q, PendingRequest::Fetch(f) if f.leader == leader));
            if !waiting && !self.served.contains(&leader) {
                self.fetch(net, cluster, leader, &parts);
            }
        }
    }

    /// Sends one fetch for all partitions that are read from a broker.
    fn fetch(
        &mut self,
        net: &mut Net,
        cluster: &Cluster,
        leader: BrokerId,
        parts: &[(&TopicPartition, Offset, i32)],
    ) {
        let names =
            parts.iter().map(|(of, ..)| (cluster.topic_id(&of.topic), of.topic.clone())).collect();
        let mut request = FetchRequest {
            max_wait_ms: self.settings.max_wait_ms,
            min_bytes: self.settings.min_bytes,
            max_bytes: self.settings.max_bytes,
            isolation_level: self.reads_committed().into(),
            rack_id: self.settings.rack.clone(),
            topics: self.fetch_topics(cluster, parts),
            ..Default::default()
        };

        let goes_on = self.sessions.entry(leader).or_default().shorten(&mut request);
        let timeout_ms = net.settings.request_timeout_ms + i64::from(self.settings.max_wait_ms);
        let peer = Peer::Broker(leader);
        let id = net.send_request(peer, Line::Fetch, Owner::Consumer, request.into(), timeout_ms);
        let parts: Vec<(TopicPartition, Offset)> =
            parts.iter().map(|(of, at, _)| ((*of).clone(), *at)).collect();

        for (of, _) in &parts {
            self.occupy(of, id, leader);
        }

        self.asked
            .insert(id, PendingRequest::Fetch(PendingFetch { leader, parts, names, goes_on }));
    }

    /// Groups the partitions by topic.
    fn fetch_topics(
        &self,
        cluster: &Cluster,
        parts: &[(&TopicPartition, Offset, i32)],
    ) -> Vec<FetchTopic> {
        let part = |(of, offset, epoch): &(&TopicPartition, Offset, i32)| FetchPartition {
            partition: of.partition,
            current_leader_epoch: *epoch,
            fetch_offset: offset.0,
            partition_max_bytes: self.settings.partition_max_bytes,
            ..Default::default()
        };
        let topics = parts.chunk_by(|a, b| a.0.topic == b.0.topic).map(|same| FetchTopic {
            topic: same[0].0.topic.to_string(),
            topic_id: cluster.topic_id(&same[0].0.topic),
            partitions: same.iter().map(part).collect(),
        });

        topics.collect()
    }

    fn occupy(&mut self, of: &TopicPartition, id: RequestId, leader: BrokerId) {
        if let Some(spot) = self.spots.get_mut(of) {
            spot.busy = Some((id, leader));
        }
    }

    pub(crate) fn answered(&mut self, net: &mut Net, cluster: &mut Cluster, done: Done) {
        let Some(pending) = self.asked.remove(&done.request_id) else { return };
        match (pending, done.result) {
            (PendingRequest::Offsets(parts), Ok(Response::ListOffsets(r))) => {
                self.positioned(net, cluster, done.request_id, &parts, r)
            }
            (PendingRequest::Fetch(pending), Ok(Response::Fetch(r))) => {
                self.fetched(net, cluster, done.request_id, &pending, r)
            }
            (pending, other) => {
                self.unanswered(net, cluster, done.request_id, pending, other.err())
            }
        }
    }

    fn unanswered(
        &mut self,
        net: &mut Net,
        cluster: &mut Cluster,
        request_id: RequestId,
        pending: PendingRequest,
        lost: Option<Lost>,
    ) {
        let parts = match pending {
            PendingRequest::Offsets(parts) => parts,
            PendingRequest::Fetch(pending) => {
                self.sessions.entry(pending.leader).or_default().lost();
                pending.parts.into_iter().map(|(of, _)| of).collect()
            }
        };
        cluster.doubt();

        for of in parts {
            let Some(asked) = self.release(&of, request_id) else { continue };
            cluster.depose(&of, asked);
            match &lost {
                Some(Lost::Unsupported(text)) => self.lose(net, &of, Failure::local(text.clone())),
                _ => self.retry(net, &of),
            }
        }
    }

    /// Ends a request for a partition and returns its broker. Returns `None` if the partition has
    /// been assigned or sought again since.
    fn release(&mut self, of: &TopicPartition, request_id: RequestId) -> Option<BrokerId> {
        let spot = self.spots.get_mut(of)?;
        let (_, leader) = spot.busy.filter(|(id, _)| *id == request_id)?;
        spot.busy = None;
        Some(leader)
    }

    fn retry(&mut self, net: &Net, of: &TopicPartition) {
        if let Some(spot) = self.spots.get_mut(of) {
            spot.nearer = None;
            spot.retry_at = net.retry_at(spot.attempts);
            spot.attempts = spot.attempts.saturating_add(1);
        }
    }

    /// Handles the error of one partition: retries it later, or stops reading it.
    fn failed(
        &mut self,
        net: &mut Net,
        cluster: &mut Cluster,
        of: &TopicPartition,
        leader: BrokerId,
        code: ErrorCode,
    ) {
        let passing = matches!(
            code,
            ErrorCode::UNKNOWN_TOPIC_ID
                | ErrorCode::INCONSISTENT_TOPIC_ID
                | ErrorCode::UNKNOWN_SERVER_ERROR
        );

        if (code.retriable() && code != ErrorCode::CORRUPT_MESSAGE) || passing {
            cluster.depose(of, leader);
            self.retry(net, of);
            if self.spots.get(of).is_some_and(|spot| spot.attempts == REPORTED_AFTER) {
                net.event(Event::Delayed {
                    partition: of.clone(),
                    failure: Failure::broker(code, of),
                });
            }
        } else {
            self.lose(net, of, Failure::broker(code, of));
        }
    }
}
