//! A model of the brokers: two compacted partitions, and the coordinator of one transactional id.

use std::collections::BTreeMap;

use bytes::Bytes;
use quipu_protocol::ids::{LeaderEpoch, Offset, ProducerId, TopicId};
use quipu_protocol::record::{Batch, BatchBuilder, Records};
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::messages::add_partitions_to_txn::*;
use quipu_protocol::wire::messages::create_topics::{CreatableTopicResult, CreateTopicsResponse};
use quipu_protocol::wire::messages::describe_configs::*;
use quipu_protocol::wire::messages::describe_groups::*;
use quipu_protocol::wire::messages::end_txn::EndTxnResponse;
use quipu_protocol::wire::messages::fetch::*;
use quipu_protocol::wire::messages::init_producer_id::InitProducerIdResponse;
use quipu_protocol::wire::messages::list_offsets::*;
use quipu_protocol::wire::messages::metadata::{MetadataResponse, MetadataResponseTopic};
use quipu_protocol::wire::messages::produce::*;
use quipu_protocol::wire::{self, ApiKey, ErrorCode, Request, Response};

const PRODUCER: i64 = 7;
const IDS: &str = "__schemas_ids";
/// The most batches in the response to a fetch.
const FETCHED: usize = 8;

#[derive(Default)]
pub(super) struct Brokers {
    pub(super) topic: Option<TopicId>,
    pub(super) deletes_old_records: bool,
    pub(super) has_foreign_registry: bool,
    /// The value of `quipu.restored.at.ms`.
    pub(super) restored_at: i64,
    /// If set, the next reads are answered by a deposed leader whose log ends there.
    pub(super) stale_end: Option<i64>,
    log: BTreeMap<i64, Entry>,
    pub(super) start: i64,
    pub(super) end: i64,
    epoch: i16,
    /// The first offset after a restore, from which batches have another leader epoch.
    restored_end: Option<i64>,
    /// The offset at which the open transaction was begun.
    open: Option<i64>,
    /// The first offset and the marker of each aborted transaction.
    aborted: Vec<(i64, i64)>,
    /// The topic of ids, once a request has named it.
    pub(super) ids: Option<Box<Brokers>>,
    /// The request about the topic of ids that the registry's user may not send.
    pub(super) denied_for_ids: Option<ApiKey>,
}

#[derive(Clone)]
enum Entry {
    /// Without an epoch, it is no part of a transaction.
    Record {
        epoch: Option<i16>,
        key: Bytes,
        value: Option<Bytes>,
    },
    Marker {
        is_commit: bool,
    },
}

impl Brokers {
    /// Appends a record of another registry.
    pub(super) fn append_foreign(&mut self, key: &str, value: Option<&str>) {
        let bytes = |text: &str| Bytes::copy_from_slice(text.as_bytes());

        self.topic.get_or_insert(TopicId([1; 16]));
        self.append(Entry::Record { epoch: None, key: bytes(key), value: value.map(bytes) });
    }

    fn append(&mut self, entry: Entry) {
        self.log.insert(self.end, entry);
        self.end += 1;
    }

    pub(super) fn end_transaction(&mut self, is_commit: bool) {
        self.ids.iter_mut().for_each(|ids| ids.end_transaction(is_commit));

        if let Some(first) = self.open.take() {
            self.aborted.extend((!is_commit).then_some((first, self.end)));
            self.append(Entry::Marker { is_commit });
        }
    }

    /// Goes back to a copy that ends at an offset.
    pub(super) fn restore(&mut self, end: i64) {
        self.log.split_off(&end);
        self.end = end;
        self.restored_end = Some(end);
        self.ids = None;
    }

    fn is_aborted(&self, offset: i64) -> bool {
        self.aborted.iter().any(|(first, marker)| (*first..*marker).contains(&offset))
    }

    /// Keeps the last committed record of each key. The last entry always stays.
    pub(super) fn compact(&mut self, removes_tombstones: bool) {
        self.ids.iter_mut().for_each(|ids| ids.compact(removes_tombstones));
        let mut last = BTreeMap::new();
        let stable = self.open.unwrap_or(self.end);

        for (offset, entry) in self.log.range(..stable).filter(|(at, _)| !self.is_aborted(**at)) {
            if let Entry::Record { key, .. } = entry {
                last.insert(key.clone(), *offset);
            }
        }

        self.log.retain(|offset, entry| match entry {
            Entry::Record { key, value, .. } if offset + 1 < stable => {
                last.get(key) == Some(offset) && (value.is_some() || !removes_tombstones)
            }
            _ => true,
        });
    }

    /// Returns the values in the topic.
    pub(super) fn values(&self) -> Vec<String> {
        let values = self.log.values().filter_map(|entry| match entry {
            Entry::Record { value, .. } => value.as_deref(),
            Entry::Marker { .. } => None,
        });

        values.map(|value| String::from_utf8_lossy(value).into()).collect()
    }

    /// Answers a request. Returns `None` if it is denied.
    pub(super) fn answer(&mut self, request: Request) -> Option<Response> {
        let topic = match &request {
            Request::Metadata(it) => it.topics.iter().flatten().find_map(|it| it.name.as_ref()),
            Request::CreateTopics(it) => Some(&it.topics[0].name),
            Request::ListOffsets(it) => Some(&it.topics[0].name),
            Request::Fetch(it) => Some(&it.topics[0].topic),
            Request::Produce(it) => Some(&it.topic_data[0].name),
            _ => None,
        };

        match topic.is_some_and(|name| name == IDS) {
            true if self.denied_for_ids == Some(request.key()) => None,
            true => Some(self.ids().answer_for_topic(request)),
            false => Some(self.answer_for_topic(request)),
        }
    }

    pub(super) fn ids(&mut self) -> &mut Brokers {
        let ids = self.ids.get_or_insert_default();

        ids.epoch = self.epoch;
        ids
    }

    fn answer_for_topic(&mut self, request: Request) -> Response {
        let stable = self.open.unwrap_or(self.end).min(self.stale_end.unwrap_or(i64::MAX));

        match request {
            Request::Metadata(_) => self.metadata(),
            Request::DescribeGroups(_) => self.group(),
            Request::DescribeConfigs(_) => self.config(),
            Request::CreateTopics(_) => {
                self.topic.get_or_insert(TopicId([1; 16]));
                CreateTopicsResponse {
                    topics: vec![CreatableTopicResult::default()],
                    ..Default::default()
                }
                .into()
            }
            Request::ListOffsets(request) => {
                let offset = if request.topics[0].partitions[0].timestamp == -1 {
                    stable
                } else {
                    self.start
                };
                let partitions =
                    vec![ListOffsetsPartitionResponse { offset, ..Default::default() }];
                let topics = vec![ListOffsetsTopicResponse { partitions, ..Default::default() }];
                ListOffsetsResponse { topics, ..Default::default() }.into()
            }
            Request::Fetch(request) => {
                self.fetch(request.topics[0].partitions[0].fetch_offset, stable)
            }
            Request::InitProducerId(_) => {
                self.end_transaction(false);
                self.epoch += 1;
                InitProducerIdResponse {
                    producer_id: PRODUCER,
                    producer_epoch: self.epoch,
                    ..Default::default()
                }
                .into()
            }
            Request::AddPartitionsToTxn(request) => self.begin(request),
            Request::Produce(request) => self.produce(request),
            Request::EndTxn(request) => {
                let error_code = self.check_open(request.producer_epoch);
                if error_code.is_none() {
                    self.end_transaction(request.committed);
                }
                EndTxnResponse { error_code, ..Default::default() }.into()
            }
            other => panic!("the registry sends no {}", other.key()),
        }
    }

    fn metadata(&self) -> Response {
        let topic = MetadataResponseTopic {
            error_code: self
                .topic
                .map_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, |_| ErrorCode::NONE),
            topic_id: self.topic.unwrap_or_default(),
            ..Default::default()
        };

        MetadataResponse { topics: vec![topic], ..Default::default() }.into()
    }

    fn group(&self) -> Response {
        let members = Vec::from_iter(self.has_foreign_registry.then(DescribedGroupMember::default));
        let groups = vec![DescribedGroup { members, ..Default::default() }];

        DescribeGroupsResponse { groups, ..Default::default() }.into()
    }

    fn config(&self) -> Response {
        let policy = DescribeConfigsResourceResult {
            name: "cleanup.policy".into(),
            value: Some(if self.deletes_old_records { "delete" } else { "compact" }.into()),
            ..Default::default()
        };
        let restored_at = DescribeConfigsResourceResult {
            name: "quipu.restored.at.ms".into(),
            value: Some(self.restored_at.to_string()),
            ..Default::default()
        };
        let configs = vec![policy, restored_at];
        let results = vec![DescribeConfigsResult { configs, ..Default::default() }];

        DescribeConfigsResponse { results, ..Default::default() }.into()
    }

    fn check_open(&self, epoch: i16) -> ErrorCode {
        match self.open {
            _ if epoch != self.epoch => ErrorCode::PRODUCER_FENCED,
            Some(_) => ErrorCode::NONE,
            None => ErrorCode::INVALID_TXN_STATE,
        }
    }

    fn begin(&mut self, request: AddPartitionsToTxnRequest) -> Response {
        let epoch = request.v3_and_below_producer_epoch;
        let is_denied = self.denied_for_ids == Some(ApiKey::AddPartitionsToTxn)
            && request.v3_and_below_topics.iter().any(|topic| topic.name == IDS);

        let add = |AddPartitionsToTxnTopic { name, .. }| {
            let partition = if name == IDS { self.ids() } else { &mut *self };
            if epoch == partition.epoch && !is_denied {
                partition.open.get_or_insert(partition.end);
            }

            let partition_error_code = match is_denied {
                true if name == IDS => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
                true => ErrorCode::OPERATION_NOT_ATTEMPTED,
                false => partition.check_open(epoch),
            };
            let result =
                AddPartitionsToTxnPartitionResult { partition_index: 0, partition_error_code };
            AddPartitionsToTxnTopicResult { name, results_by_partition: vec![result] }
        };
        let topics = request.v3_and_below_topics.into_iter().map(add).collect();
        AddPartitionsToTxnResponse { results_by_topic_v3_and_below: topics, ..Default::default() }
            .into()
    }

    fn produce(&mut self, mut request: ProduceRequest) -> Response {
        let batch =
            Batch::take(request.topic_data[0].partition_data[0].records.as_mut().unwrap()).unwrap();
        let epoch = batch.header().producer_epoch;
        let result = PartitionProduceResponse {
            error_code: self.check_open(epoch),
            base_offset: self.end,
            ..Default::default()
        };

        for record in Records::open(&batch, 1 << 20)
            .unwrap()
            .flatten()
            .filter(|_| result.error_code.is_none())
        {
            self.append(Entry::Record {
                epoch: Some(epoch),
                key: record.key.unwrap(),
                value: record.value,
            });
        }

        let responses =
            vec![TopicProduceResponse { partition_responses: vec![result], ..Default::default() }];
        ProduceResponse { responses, ..Default::default() }.into()
    }

    fn fetch(&self, from: i64, stable: i64) -> Response {
        let entries = self.log.range(from..stable.max(from)).take(FETCHED);
        let aborted = self.aborted.iter().filter(|(_, marker)| *marker >= from);
        let aborted = aborted
            .map(|(first, _)| AbortedTransaction { producer_id: PRODUCER, first_offset: *first });

        let is_restored = |at| self.restored_end.is_some_and(|end| at >= end);
        let part = PartitionData {
            error_code: match (self.start..=self.end).contains(&from) {
                true => ErrorCode::NONE,
                false => ErrorCode::OFFSET_OUT_OF_RANGE,
            },
            log_start_offset: self.start,
            aborted_transactions: Some(aborted.collect()),
            records: Some(wire::Records::Held(
                entries
                    .map(|(at, entry)| entry.batch(*at, LeaderEpoch(is_restored(*at).into())))
                    .collect(),
            )),
            ..Default::default()
        };
        let responses =
            vec![FetchableTopicResponse { partitions: vec![part], ..Default::default() }];
        FetchResponse { responses, ..Default::default() }.into()
    }
}

impl Entry {
    fn batch(&self, offset: i64, leader_epoch: LeaderEpoch) -> Bytes {
        let of_epoch =
            |epoch| BatchBuilder::new().producer(ProducerId(PRODUCER), epoch, 0).transactional();

        let (mut builder, key, value) = match self.clone() {
            Entry::Record { epoch, key, value } => {
                (epoch.map(of_epoch).unwrap_or_default(), key, value)
            }
            Entry::Marker { is_commit } => {
                (of_epoch(0).control(), vec![0, 0, 0, is_commit.into()].into(), None)
            }
        };
        builder.push(Timestamp(0), Some(&key), value.as_deref());

        let mut batch = builder.build();
        batch.stamp(Offset(offset), leader_epoch);
        batch.to_bytes()
    }
}
