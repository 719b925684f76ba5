//! The responses to members of share groups. They report only what the share coordinator has
//! stored.

use std::collections::BTreeSet;

use quipu_metadata::Metadata;
use quipu_protocol::ids::LogId;
use quipu_protocol::wire::messages::share_acknowledge::{
    self, ShareAcknowledgeResponse, ShareAcknowledgeTopicResponse,
};
use quipu_protocol::wire::messages::share_fetch::{
    AcquiredRecords, LeaderIdAndEpoch, NodeEndpoint, PartitionData, ShareFetchResponse,
    ShareFetchableTopicResponse,
};
use quipu_protocol::wire::{ErrorCode, Records};
use quipu_step::leader_hints;
use quipu_step::share::snapshot::Span;

use crate::runtime::node::Node;
use crate::share_partitions::{Alarm, ShareApi, ShareRequest, Shares};

impl Shares {
    /// Ends a request's wait for records. It is answered once its changes are stored.
    pub(crate) fn stop_fetching(&mut self, node: &mut Node, number: u64) {
        let Some(request) = self.requests.get_mut(&number) else { return };
        if request.wants.take().is_some() {
            let patience_ms = node.metadata.config().groups.offsets_commit_timeout_ms;
            self.alarms
                .set(Alarm::Request(number), node.step.now.mono.after_ms(patience_ms.into()));
        }

        if request.unstored.is_empty() {
            self.answer(node, number);
        }
    }

    /// Ends a request's wait for the state of one partition, which is stored unless there is an
    /// error.
    pub(crate) fn storage_ended(
        &mut self,
        node: &mut Node,
        number: u64,
        log: LogId,
        error: ErrorCode,
    ) {
        let Some(request) = self.requests.get_mut(&number) else { return };
        if request.unstored.remove(&log) == Some(true) && error.is_err() {
            request.part(log).acknowledge_error_code = error;
        }
        if request.wants.is_none() {
            self.stop_fetching(node, number);
        }
    }

    /// Handles the end of a request's time to wait.
    pub(crate) fn time_out(&mut self, node: &mut Node, number: u64) {
        match self.requests.get(&number).is_some_and(|request| request.wants.is_some()) {
            true => self.stop_fetching(node, number),
            false => self.answer(node, number),
        }
    }

    /// Removes a request from its partitions, and frees the records that it has not delivered.
    pub(crate) fn forget(&mut self, number: u64, request: &ShareRequest) {
        self.alarms.cancel(&Alarm::Request(number));
        for log in request.logs.iter().chain(request.unstored.keys()) {
            if let Some(partition) = self.partitions.get_mut(&(*log, request.group.clone())) {
                partition.hungry.remove(&number);
                partition.unstored.remove(&number);
            }
        }

        for log in request.parts.keys() {
            self.records(&(*log, request.group.clone()))
                .into_iter()
                .for_each(|records| records.take_back(number));
        }
    }

    fn answer(&mut self, node: &mut Node, number: u64) {
        let Some(mut request) = self.requests.remove(&number) else { return };
        let lock_ms = node.metadata.share_rules(&request.group).lock_ms;
        for (log, part) in &mut request.parts {
            if request.unstored.get(log) == Some(&true) {
                let why = "The acknowledgement is not stored yet; check the replicas of \
                           __share_group_state.";
                (part.acknowledge_error_code, part.acknowledge_error_message) =
                    (ErrorCode::REQUEST_TIMED_OUT, Some(why.into()));
            }

            let delivers = !part.records.is_empty() && !request.unstored.contains_key(log);
            if let Some(session) = self.sessions.get_mut(request.session).filter(|_| delivers) {
                session.locked.insert(*log);
                let records = self.records(&(*log, request.group.clone()));
                let spans = records.map(|r| {
                    r.deliver(number, request.session, node.step.now.mono.after_ms(lock_ms.into()))
                });

                let bases = request.base_offsets.get(log).map_or(&[][..], Vec::as_slice);
                for span in spans.into_iter().flatten() {
                    part.acquired_records.extend(acquired(span, bases, request.batch_size));
                }
            }

            if part.acquired_records.is_empty() {
                part.records = Records::default();
            }
        }

        self.forget(number, &request);
        let ShareRequest { to, api, .. } = request;
        let fetched = share_response(node.metadata, request, lock_ms);

        match api {
            ShareApi::Fetch => node.reply(to, fetched),
            ShareApi::Acknowledge => node.reply(to, acknowledged(fetched)),
        }
    }
}

fn share_response(
    metadata: &Metadata,
    request: ShareRequest,
    acquisition_lock_timeout_ms: i32,
) -> ShareFetchResponse {
    let mut responses = Vec::<ShareFetchableTopicResponse>::new();
    let mut leaders = BTreeSet::new();
    for (log, mut part) in request.parts {
        let hint = |code| leader_hints::hint(metadata, code, || Some(log.topic), log.partition);
        if let Some((Some(leader), leader_epoch)) =
            hint(part.error_code).or(hint(part.acknowledge_error_code))
        {
            part.current_leader = LeaderIdAndEpoch { leader_id: leader.0, leader_epoch };
            leaders.insert(leader);
        }

        match responses.last_mut().filter(|last| last.topic_id == log.topic) {
            Some(last) => last.partitions.push(part),
            None => responses
                .push(ShareFetchableTopicResponse { topic_id: log.topic, partitions: vec![part] }),
        }
    }

    let nodes = metadata.found_at(&request.from, &leaders).map(|(id, host, port, rack)| {
        NodeEndpoint { node_id: id.0, host, port: port.into(), rack }
    });
    ShareFetchResponse {
        acquisition_lock_timeout_ms,
        responses,
        node_endpoints: nodes.collect(),
        ..Default::default()
    }
}

/// Returns the records of a span as ranges. A range with `batch_size` records ends with its batch.
fn acquired(span: Span, base_offsets: &[i64], batch_size: i64) -> Vec<AcquiredRecords> {
    let range = |first_offset, below: i64| AcquiredRecords {
        first_offset,
        last_offset: below - 1,
        delivery_count: span.deliveries,
    };
    let first_within = base_offsets.partition_point(|base| *base <= span.from);

    let mut ranges = Vec::new();
    let mut from = span.from;
    for base in base_offsets[first_within..].iter().take_while(|base| **base < span.below) {
        if base - from >= batch_size {
            ranges.push(range(from, *base));
            from = *base;
        }
    }

    ranges.push(range(from, span.below));
    ranges
}

fn acknowledged(fetched: ShareFetchResponse) -> ShareAcknowledgeResponse {
    let ShareFetchResponse { acquisition_lock_timeout_ms, responses, node_endpoints, .. } = fetched;
    let part = |part: PartitionData| share_acknowledge::PartitionData {
        partition_index: part.partition_index,
        error_code: part.acknowledge_error_code,
        error_message: part.acknowledge_error_message,
        current_leader: part.current_leader,
    };

    let topics = responses.into_iter().map(|t| ShareAcknowledgeTopicResponse {
        topic_id: t.topic_id,
        partitions: t.partitions.into_iter().map(part).collect(),
    });
    ShareAcknowledgeResponse {
        acquisition_lock_timeout_ms,
        responses: topics.collect(),
        node_endpoints,
        ..Default::default()
    }
}

#[test]
fn acquired_ranges_end_with_the_batch_that_fills_them() {
    let span = Span { from: 1, below: 9, deliveries: 1, archiving: None };
    let ends = |batch_size| -> Vec<i64> {
        acquired(span, &[0, 2, 3, 7, 9], batch_size).iter().map(|r| r.last_offset).collect()
    };

    assert_eq!(ends(1), [1, 2, 6, 8]);
    assert_eq!(ends(3), [6, 8]);
    assert_eq!(ends(i64::MAX), [8]);
}
