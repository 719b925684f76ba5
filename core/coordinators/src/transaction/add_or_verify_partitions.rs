//! AddPartitionsToTxn and AddOffsetsToTxn: a transaction begins with its first partition. Until a
//! partition is stored here, no record of the transaction may be written to it.

use quipu_protocol::ids::ProducerId;
use quipu_protocol::quoted::quoted;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::add_partitions_to_txn::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnTopic, AddPartitionsToTxnTopicResult,
    AddPartitionsToTxnTransaction,
};
use quipu_protocol::wire::version_flags::VersionFlags;

use super::context::ShardContext;
use super::records::{Id, stored};
use super::shard::Alarm;
use super::state::{Partitions, Producer, Status};
use crate::coordinator::TopicView;

/// The partitions that one request adds to a transaction.
pub(crate) struct Addition<'a> {
    pub transactional_id: &'a str,
    pub sender: Producer,
    pub partitions: Partitions,
    /// The transaction version of the sender.
    pub version: i16,
}

impl ShardContext<'_> {
    /// Adds the partitions of a request to its transaction, or checks that they are in it.
    pub(crate) fn add_or_verify(
        &mut self,
        version_flags: VersionFlags,
        asked: &AddPartitionsToTxnTransaction,
    ) -> Vec<AddPartitionsToTxnTopicResult> {
        let sender = Producer { id: ProducerId(asked.producer_id), epoch: asked.producer_epoch };
        if asked.verify_only {
            return match self.verify(&asked.transactional_id, sender) {
                Ok(present) => {
                    let results = results(&asked.topics, |topic, index| {
                        match present.get(topic).is_some_and(|indexes| indexes.contains(&index)) {
                            true => ErrorCode::NONE,
                            false => version_flags.txn_error(ErrorCode::TRANSACTION_ABORTABLE),
                        }
                    });

                    let mut all = results.iter().flat_map(|topic| &topic.results_by_partition);
                    if all.any(|result| result.partition_error_code.is_err()) {
                        let request = "a write to a partition that was not added";
                        self.log_refusal(&asked.transactional_id, sender, request);
                    }
                    results
                }
                Err(error) => same_for_all(&asked.topics, version_flags, error),
            };
        }

        let addition = Addition {
            transactional_id: &asked.transactional_id,
            sender,
            partitions: by_topic(&asked.topics),
            // Brokers add partitions for producers that do not do it themselves, which is transaction
            // version 2.
            version: if version_flags.txn_from_broker { 2 } else { 0 },
        };

        let result = if addition.partitions.is_empty() { Ok(()) } else { self.add(&addition) };
        same_for_all(&asked.topics, version_flags, result.err().unwrap_or(ErrorCode::NONE))
    }

    /// Adds partitions to the transaction of an id of this shard, and begins it if necessary
    /// (`TransactionCoordinator.handleAddPartitionsToTransaction`).
    pub(crate) fn add(&mut self, addition: &Addition<'_>) -> Result<(), ErrorCode> {
        let transactions = self.transactions;
        let Some((id, known)) = transactions.get_key_value(addition.transactional_id) else {
            return Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING);
        };

        known.check_owner(addition.sender)?;
        if matches!(known.status, Status::Prepared(_)) {
            return Err(ErrorCode::CONCURRENT_TRANSACTIONS);
        }

        let contains = |(topic, indexes): (&String, _)| {
            known.partitions.get(topic).is_some_and(|present| present.is_superset(indexes))
        };
        if known.status == Status::Ongoing && addition.partitions.iter().all(contains) {
            return Ok(());
        }

        let next = known.with_partitions(&addition.partitions, self.now.wall, addition.version);
        let bytes = stored(id, &next).bytes();
        if bytes > self.config.max_record_bytes() {
            return Err(self.too_large(id, bytes));
        }

        // A running timer stays. Set again, it would count a step of the wall clock as time passed.
        if known.status == Status::Ongoing && self.alarms.is_set(&Alarm::Id(id.clone())) {
            self.out.decision.records.push((self.shard, stored(id, &next)));
        } else {
            self.store(id, &next);
        }
        Ok(())
    }

    fn too_large(&mut self, id: &Id, bytes: usize) -> ErrorCode {
        self.out.decision.warnings.push(format!(
            "transactional id \"{}\": its record with more partitions takes {bytes} bytes, \
             max.message.bytes of __transaction_state is {}; raise it, or write to fewer \
             partitions in one transaction",
            quoted(id),
            self.config.max_message_bytes
        ));

        ErrorCode::MESSAGE_TOO_LARGE
    }

    /// Checks that a transaction is ongoing, and returns its partitions
    /// (`TransactionCoordinator.handleVerifyPartitionsInTransaction`).
    fn verify(&self, id: &str, sender: Producer) -> Result<&Partitions, ErrorCode> {
        let known = self.transactions.get(id).ok_or(ErrorCode::INVALID_PRODUCER_ID_MAPPING)?;
        known.check_owner(sender)?;
        match known.status {
            Status::Prepared(_) => Err(ErrorCode::CONCURRENT_TRANSACTIONS),
            Status::Empty | Status::Ongoing | Status::Complete(_) => Ok(&known.partitions),
        }
    }
}

/// Returns the partitions of a request by topic, without repetitions.
fn by_topic(topics: &[AddPartitionsToTxnTopic]) -> Partitions {
    let mut partitions = Partitions::new();
    for topic in topics {
        partitions.entry(topic.name.clone()).or_default().extend(&topic.partitions);
    }
    partitions.retain(|_, indexes| !indexes.is_empty());
    partitions
}

/// Returns the same error for all partitions of a request.
pub(crate) fn same_for_all(
    topics: &[AddPartitionsToTxnTopic],
    version_flags: VersionFlags,
    error: ErrorCode,
) -> Vec<AddPartitionsToTxnTopicResult> {
    results(topics, |_, _| version_flags.txn_error(error))
}

/// Returns an error for each partition of a request if some do not exist. Then none is added.
pub(crate) fn missing(
    topics: &[AddPartitionsToTxnTopic],
    known: &dyn TopicView,
) -> Option<Vec<AddPartitionsToTxnTopicResult>> {
    let all_exist = topics
        .iter()
        .all(|t| t.partitions.iter().all(|index| known.has_partition(&t.name, *index)));
    let error = |name: &str, index: i32| match known.has_partition(name, index) {
        true => ErrorCode::OPERATION_NOT_ATTEMPTED,
        false => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
    };

    (!all_exist).then(|| results(topics, error))
}

/// Returns the result of each partition of a request.
fn results(
    topics: &[AddPartitionsToTxnTopic],
    error: impl Fn(&str, i32) -> ErrorCode,
) -> Vec<AddPartitionsToTxnTopicResult> {
    let topics = topics.iter().map(|topic| AddPartitionsToTxnTopicResult {
        name: topic.name.clone(),
        results_by_partition: topic
            .partitions
            .iter()
            .map(|index| AddPartitionsToTxnPartitionResult {
                partition_index: *index,
                partition_error_code: error(&topic.name, *index),
            })
            .collect(),
    });

    topics.collect()
}
