//! ListOffsets: the offsets at a timestamp, and at the start and the end of a log.

use std::collections::BTreeSet;

use quipu_metadata::Metadata;
use quipu_protocol::ids::{LeaderEpoch, Offset};
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsResponse,
    ListOffsetsTopicResponse,
};
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_protocol::wire::{ErrorCode, Response};
use quipu_step::repeated_names;
use quipu_step::request_context::RequestContext;
use quipu_step::step_context::StepContext;
use quipu_storage::error::ReadError;
use quipu_storage::ops::{Found, Lookup};

use crate::fetch::fetch_reads::READ_COMMITTED;
use crate::replica::Replica;
use crate::tiered::time_search::{self, Wanted};
use crate::waiting::completion;
use crate::waiting::delayed_answers::AnswerPart;
use crate::waiting::offset_lookups::OffsetLookup;
use crate::{Replicas, leader_check};

const LATEST: i64 = -1;

const EARLIEST: i64 = -2;

const MAX_TIMESTAMP: i64 = -3;

const EARLIEST_LOCAL: i64 = -4;

const LATEST_TIERED: i64 = -5;

const EARLIEST_PENDING_UPLOAD: i64 = -6;

/// The timestamps that are answered even if the high watermark is not known.
const BEHIND_THE_END: [i64; 4] = [EARLIEST, EARLIEST_LOCAL, LATEST_TIERED, EARLIEST_PENDING_UPLOAD];

/// The replica id with which a tool asks any replica, also a follower, for the start or the end
/// of its log (Kafka: `ListOffsetsRequest.DEBUGGING_REPLICA_ID`).
const DEBUGGING_REPLICA: i32 = -2;

const NO_MATCH: Answer = Answer::Now { offset: -1, epoch: -1 };

/// The answer for one partition: known now, or after a lookup in the time index.
enum Answer {
    Now {
        offset: i64,
        epoch: i32,
    },
    /// A lookup below the offset that was committed when it began, by the leader of this epoch.
    Look(Wanted, LeaderEpoch),
}

/// Handles ListOffsets.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    replicas: &mut Replicas,
    request: ListOffsetsRequest,
) {
    let answer = replicas.answers.reserve();
    let mut looks = 0;
    let twice = asked_twice(&request);
    let mut response = ListOffsetsResponse::default();
    let isolation_level = request.isolation_level;
    let flags = context.version_flags;

    for (t, topic) in request.topics.into_iter().enumerate() {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for (p, asked) in topic.partitions.iter().enumerate() {
            let again =
                !twice.is_empty() && twice.contains(&(topic.name.clone(), asked.partition_index));
            let result = if again {
                Err(ErrorCode::INVALID_REQUEST)
            } else if request.replica_id == DEBUGGING_REPLICA
                && [EARLIEST, LATEST].contains(&asked.timestamp)
            {
                own_start_or_end(metadata, replicas, &topic.name, asked)
            } else {
                list_one(metadata, replicas, &topic.name, asked, flags, isolation_level)
            };

            if let Ok(Answer::Look(wanted, epoch)) = result {
                let part = AnswerPart { answer, topic: t, partition: p };
                let waiting = OffsetLookup { to: context.to, part, log: wanted.log, epoch };
                let lookup = replicas.lookups.begin(waiting);

                time_search::begin(metadata, replicas, context.step, lookup, wanted);
                looks += 1;
            }

            partitions.push(listed(asked.partition_index, result));
        }

        response.topics.push(ListOffsetsTopicResponse { name: topic.name, partitions });
    }

    match looks {
        0 => context.reply(metadata, response.into()),
        parts => {
            replicas.answers.wait(answer, context.to, response.into(), parts, None);
        }
    }
}

/// Handles the result of an index lookup.
pub(crate) fn offset_found(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    asked: OffsetLookup,
    result: Result<Option<Found>, ReadError>,
) {
    let OffsetLookup { part, log, .. } = asked;
    if let Err(ReadError::Damaged(why)) = &result {
        replicas.log_damaged(step, log, why);
    }

    let leads = still_leads(metadata, replicas, &asked);
    if let Some(pending) = replicas.answers.get_mut(part.answer)
        && let Response::ListOffsets(response) = &mut pending.response
    {
        let slot = &mut response.topics[part.topic].partitions[part.partition];
        match leads.map(|()| result) {
            Err(code) => slot.error_code = code,
            Ok(Ok(Some(found))) => {
                (slot.timestamp, slot.offset, slot.leader_epoch) =
                    (found.timestamp.0, found.offset.0, found.epoch.0);
            }
            Ok(Ok(None)) => {}
            // The download has reported its failure.
            Ok(Err(ReadError::Remote(_))) => slot.error_code = ErrorCode::KAFKA_STORAGE_ERROR,
            Ok(Err(why)) => {
                step.warn(format!("a time index cannot be read: {why}"));
                slot.error_code = ErrorCode::KAFKA_STORAGE_ERROR;
            }
        }
    }

    completion::part_is_done(metadata, replicas, step, part.answer);
}

/// Returns the start of a partition in either tier, or the end of this broker's log with the records
/// that are not committed yet.
fn own_start_or_end(
    metadata: &Metadata,
    replicas: &Replicas,
    topic: &str,
    asked: &ListOffsetsPartition,
) -> Result<Answer, ErrorCode> {
    let log = metadata.log_of(topic, asked.partition_index)?;
    let partition = replicas.readable(metadata, log).map_err(|(code, _)| code)?;
    partition.check_epoch(asked.current_leader_epoch)?;

    let offset = match asked.timestamp {
        LATEST => partition.log.end(),
        _ => metadata.image().remote().log_start(&partition.log),
    };
    Ok(Answer::Now { offset: offset.0, epoch: partition.epoch.0 })
}

fn list_one(
    metadata: &Metadata,
    replicas: &Replicas,
    topic: &str,
    asked: &ListOffsetsPartition,
    version_flags: VersionFlags,
    isolation_level: i8,
) -> Result<Answer, ErrorCode> {
    let log = metadata.log_of(topic, asked.partition_index)?;
    let partition =
        leader_check::led_in_epoch(metadata, replicas, log, asked.current_leader_epoch)?;

    let end = if isolation_level == READ_COMMITTED {
        partition.log.last_stable_offset()
    } else {
        partition.log.high_watermark()
    };
    if replicas.is_in_doubt(partition) && !BEHIND_THE_END.contains(&asked.timestamp) {
        return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    }
    if !partition.knows_end() && !BEHIND_THE_END.contains(&asked.timestamp) {
        // A new leader may not know the high watermark yet. Offsets that clients have seen must
        // not seem to go back (KIP-207).
        return Err(if version_flags.list_offsets_knows_new_leaders {
            ErrorCode::OFFSET_NOT_AVAILABLE
        } else {
            ErrorCode::LEADER_NOT_AVAILABLE
        });
    }

    let at = |offset: Offset| Answer::Now { offset: offset.0, epoch: epoch_at(partition, offset) };
    let look = |what| Answer::Look(Wanted { log, what, below: end }, partition.epoch);
    let catalog = metadata.image().remote();
    let start = catalog.log_start(&partition.log);

    let answer = match asked.timestamp {
        LATEST => at(end),
        EARLIEST => at(start),
        special if special < 0 && special < version_flags.list_offsets_lowest => {
            return Err(ErrorCode::UNSUPPORTED_VERSION);
        }
        MAX_TIMESTAMP => look(Lookup::MaxTimestamp),
        EARLIEST_LOCAL => at(partition.log.start().max(start)),
        LATEST_TIERED => {
            let tier = catalog.tier(log).filter(|tier| !tier.segments.is_empty());
            tier.map_or(NO_MATCH, |tier| Answer::Now {
                offset: tier.end.0 - 1,
                epoch: tier.last_epoch.map_or(-1, |epoch| epoch.0),
            })
        }
        EARLIEST_PENDING_UPLOAD => catalog.tier(log).map_or(NO_MATCH, |tier| at(tier.end)),
        unknown if unknown < 0 => return Err(ErrorCode::UNSUPPORTED_VERSION),
        timestamp => look(Lookup::AtOrAfter(Timestamp(timestamp))),
    };

    Ok(answer)
}

/// Checks that this broker still leads the partition in the epoch of the lookup. Otherwise
/// another leader may have committed records that the index did not have, and offsets would
/// seem to go back.
fn still_leads(
    metadata: &Metadata,
    replicas: &Replicas,
    asked: &OffsetLookup,
) -> Result<(), ErrorCode> {
    let partition = replicas.usable(metadata, asked.log).map_err(|(code, _)| code)?;
    if partition.epoch == asked.epoch { Ok(()) } else { Err(ErrorCode::NOT_LEADER_OR_FOLLOWER) }
}

/// Returns the partitions that a request names more than once. All their entries get an error.
fn asked_twice(request: &ListOffsetsRequest) -> BTreeSet<(String, i32)> {
    let all = request
        .topics
        .iter()
        .flat_map(|t| t.partitions.iter().map(|p| (&t.name, p.partition_index)));
    repeated_names::repeated(all).into_iter().map(|(name, index)| (name.clone(), index)).collect()
}

fn listed(partition_index: i32, result: Result<Answer, ErrorCode>) -> ListOffsetsPartitionResponse {
    let (error_code, offset, leader_epoch) = match result {
        Ok(Answer::Now { offset, epoch }) => (ErrorCode::NONE, offset, epoch),
        Ok(Answer::Look(..)) => (ErrorCode::NONE, -1, -1),
        Err(code) => (code, -1, -1),
    };

    // Only a lookup finds a timestamp.
    let timestamp = -1;
    ListOffsetsPartitionResponse { partition_index, error_code, timestamp, offset, leader_epoch }
}

/// Returns the epoch of the record at an offset, not the leader's: a consumer commits it with the
/// offset, and must find the same record by it. At the log end offset, where there is no record
/// yet, returns the leader's epoch. That of a record in the remote storage is not known.
fn epoch_at(partition: &Replica, offset: Offset) -> i32 {
    if offset < partition.log.start() {
        return -1;
    }
    if offset >= partition.log.end() {
        return partition.epoch.0;
    }
    partition.log.epochs().of(offset).map_or(partition.epoch.0, |e| e.0)
}
