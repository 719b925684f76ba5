//! Handles produce responses: decides which batches are in the log, which are retried, and which
//! have failed.

use std::collections::BTreeMap;

use quipu_protocol::wire::Response;
use quipu_protocol::wire::messages::produce::{PartitionProduceResponse, ProduceResponse};

use super::produce_errors::Verdict;
use super::{Carried, Producer};
use crate::address::Address;
use crate::cluster::Cluster;
use crate::connections::Net;
use crate::interface::{Failure, TopicPartition};
use crate::requests::{Done, Lost, RequestId};
use crate::settings::Acks;

impl Producer {
    pub(crate) fn answered(&mut self, net: &mut Net, cluster: &mut Cluster, done: Done) {
        if self.identity.answered(net, &done) {
            return;
        }
        let Some(carried) = self.asked.remove(&done.request_id) else { return };

        match done.result {
            Ok(Response::Produce(_)) if self.settings.acks == Acks::None => {
                for of in &carried.partitions {
                    if let Some(at) = self.lanes[of].find(done.request_id) {
                        self.finish_written(net, of, at, None);
                    }
                }
            }
            Ok(Response::Produce(r)) => self.produced(net, cluster, done.request_id, carried, r),
            other => {
                let unexpected = || Failure::local("the broker sent an unexpected response");
                let lost = other.err().unwrap_or_else(|| Lost::Unknown(unexpected()));
                self.all_lost(net, cluster, done.request_id, carried, &lost);
            }
        }
    }

    fn produced(
        &mut self,
        net: &mut Net,
        cluster: &mut Cluster,
        request_id: RequestId,
        carried: Carried,
        mut r: ProduceResponse,
    ) {
        let endpoints = std::mem::take(&mut r.node_endpoints);
        let mut answers: BTreeMap<TopicPartition, PartitionProduceResponse> = BTreeMap::new();
        for topic in r.responses {
            let by_name = (!topic.name.is_empty()).then(|| topic.name.as_str().into());
            let by_id = || carried.names.get(&topic.topic_id).cloned();
            let Some(name) = by_name.or_else(by_id) else { continue };
            for part in topic.partition_responses {
                answers.insert(TopicPartition::new(name.clone(), part.index), part);
            }
        }

        for of in carried.partitions {
            let Some(answer) = answers.remove(&of) else {
                let lost = Lost::Unknown(Failure::local(format!(
                    "{of}: the answer does not name the partition"
                )));
                self.one_lost(net, &of, request_id, &lost);
                continue;
            };

            let leader = (answer.current_leader.leader_id, answer.current_leader.leader_epoch);
            let addr = endpoints.iter().find(|n| n.node_id == leader.0);
            let addr = addr.and_then(|n| Address::of(&n.host, n.port));
            cluster.hint(net, &of, leader, addr);
            self.handle_partition_response(net, cluster, &of, request_id, &answer);
        }
    }

    /// Handles the response for one batch.
    fn handle_partition_response(
        &mut self,
        net: &mut Net,
        cluster: &mut Cluster,
        of: &TopicPartition,
        request_id: RequestId,
        answer: &PartitionProduceResponse,
    ) {
        let Some(lane) = self.lanes.get_mut(of) else { return };
        let Some(at) = lane.find(request_id) else { return };
        let failure = Failure::new(answer.error_code, words(of, answer));

        match Verdict::of(answer.error_code, self.settings.acks, answer.base_offset >= 0) {
            Verdict::Written => {
                let base = (answer.base_offset, answer.log_append_time_ms);
                self.finish_written(net, of, at, Some(base));
            }
            Verdict::WrittenBefore => self.finish_written(net, of, at, None),
            Verdict::Again { unknown, elsewhere } => {
                if elsewhere && let Some(broker) = lane.sent_to() {
                    cluster.depose(of, broker);
                }
                self.again(net, of, at, unknown, failure);
            }
            Verdict::OutOfOrder => {
                if lane.out_of_order(at, failure.clone()) {
                    self.drop_batch(net, of, at, false, failure);
                }
            }
            Verdict::TooLarge if lane.queue[at].records.len() > 1 && !lane.queue[at].may_exist => {
                lane.split(at)
            }
            Verdict::TooLarge | Verdict::Refused => self.drop_batch(net, of, at, false, failure),
            Verdict::Lost => self.drop_batch(net, of, at, true, failure),
        }
    }

    fn drop_batch(
        &mut self,
        net: &mut Net,
        of: &TopicPartition,
        at: usize,
        unknown: bool,
        failure: Failure,
    ) {
        if let Some(batch) = self.lanes.get_mut(of).and_then(|lane| lane.given_up(at, unknown)) {
            self.finish_failed(net, batch, failure);
        }
    }

    /// Retries a batch later. If the retry could write it twice, the batch fails instead.
    fn again(
        &mut self,
        net: &mut Net,
        of: &TopicPartition,
        at: usize,
        unknown: bool,
        failure: Failure,
    ) {
        let harmless = !unknown || self.idempotent() || self.settings.repeat_unknown;
        if !harmless {
            return self.drop_batch(net, of, at, true, failure);
        }

        if let Some(lane) = self.lanes.get_mut(of) {
            lane.retry_at = net.retry_at(lane.attempts);
            lane.attempts = lane.attempts.saturating_add(1);
            lane.again(at, unknown, failure);
        }
    }

    fn all_lost(
        &mut self,
        net: &mut Net,
        cluster: &mut Cluster,
        request_id: RequestId,
        carried: Carried,
        lost: &Lost,
    ) {
        cluster.doubt();
        for of in carried.partitions {
            if let Some(broker) = self.lanes.get(&of).and_then(|lane| lane.sent_to()) {
                cluster.depose(&of, broker);
            }
            self.one_lost(net, &of, request_id, lost);
        }
    }

    fn one_lost(&mut self, net: &mut Net, of: &TopicPartition, request_id: RequestId, lost: &Lost) {
        let Some(at) = self.lanes.get(of).and_then(|lane| lane.find(request_id)) else {
            return;
        };

        let failure = Failure::local(format!("{of}: {}", lost.failure()));
        match lost {
            Lost::NotSent(_) => self.again(net, of, at, false, failure),
            Lost::Unsupported(_) => self.drop_batch(net, of, at, false, failure),
            Lost::Unknown(_) => self.again(net, of, at, true, failure),
        }
    }
}

/// Returns the broker's error message, or the code's own if there is none. Adds the message for the
/// first invalid record.
fn words(of: &TopicPartition, answer: &PartitionProduceResponse) -> String {
    let code = answer.error_code;
    let message =
        answer.error_message.as_deref().filter(|m| !m.is_empty()).unwrap_or(code.message());
    let record = answer.record_errors.first().and_then(|r| {
        let text = r.batch_index_error_message.as_deref()?;
        Some(format!(" (record {} of the batch: {text})", r.batch_index))
    });

    format!("{of}: {code}: {message}{}", record.unwrap_or_default())
}
