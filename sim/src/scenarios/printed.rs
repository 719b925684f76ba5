//! How transcripts print what one broker does.

use quipu_core::broker::Broker;
use quipu_protocol::ids::LogId;
use quipu_protocol::record::{Batch, Records as BatchRecords};
use quipu_protocol::wire::messages::fetch::PartitionData;
use quipu_protocol::wire::messages::metadata::MetadataResponseTopic;
use quipu_protocol::wire::{ErrorCode, Records, Response};
use quipu_step::interface::Note;
use quipu_storage::error::LogDirFailure;
use quipu_storage::ops::{RecoveredLog, StoreOp, Stored};

use crate::workload::transaction_requests;

fn name(broker: &Broker, log: LogId) -> String {
    if log == LogId::METADATA {
        return "the metadata log".into();
    }
    let topic = broker.image().topic_by_id(log.topic);
    topic.map_or_else(
        || format!("a log of partition {}", log.partition),
        |t| format!("{}-{}", t.name, log.partition),
    )
}

/// Returns a line about a log that was found at a start.
pub(super) fn found(log: &RecoveredLog) -> String {
    let what = if log.log == LogId::METADATA { "the metadata log" } else { "a log" };
    let damage = log.damage.as_ref().map(|_| ", DAMAGED").unwrap_or_default();
    format!(
        "found: {what} from {} to {}, {} segments{damage}",
        log.start,
        log.end,
        log.segments.len()
    )
}

/// Returns a line about an operation that the broker orders its disk to do.
pub(super) fn ordered(broker: &Broker, op: &StoreOp) -> String {
    match op {
        StoreOp::Create { name, log, .. } => format!("disk: create {name}-{}", log.partition),
        StoreOp::Append { log, batches, roll } => {
            let of = |b: &Batch| {
                let h = b.header();
                format!("{}..{} epoch {}", h.base_offset, h.next_offset(), h.leader_epoch)
            };
            let batches: Vec<String> = batches.iter().map(of).collect();
            let roll = if *roll { " in a new segment" } else { "" };
            format!("disk: append to {} {}{roll}", name(broker, *log), batches.join(", "))
        }
        StoreOp::Truncate { log, to } => format!("disk: truncate {} to {to}", name(broker, *log)),
        StoreOp::Restart { log, at, .. } => format!("disk: restart {} at {at}", name(broker, *log)),
        StoreOp::Trim { log, start } => {
            format!("disk: move the start of {} to {start}", name(broker, *log))
        }
        StoreOp::Replace { log, with } => {
            format!("disk: replace {} from {} to {}", name(broker, *log), with.span.base, with.end)
        }
        StoreOp::Compacted { log, to } => {
            format!("disk: {} is compacted to {to}", name(broker, *log))
        }
        StoreOp::BeginCopy { log } => {
            format!("disk: keep {} while it is copied anew", name(broker, *log))
        }
        StoreOp::FinishCopy { log } => format!("disk: replace {} by its copy", name(broker, *log)),
        StoreOp::AbandonCopy { log } => format!("disk: remove the copy of {}", name(broker, *log)),
        StoreOp::Remove { log } => format!("disk: remove {}", name(broker, *log)),
        StoreOp::Producers { log, at, table } => {
            format!("disk: store the {} producers of {} at {at}", table.len(), name(broker, *log))
        }
        StoreOp::Snapshot { at, .. } => format!("disk: store a snapshot of the metadata at {at}"),
        StoreOp::Election { .. } => "disk: store the election state".to_string(),
        StoreOp::SetAside { log } => format!("disk: set {} aside", name(broker, *log)),
        StoreOp::HighWatermarks { .. } => "disk: store the high watermarks".to_string(),
        StoreOp::Directory { .. } => "disk: store a new directory id".to_string(),
        StoreOp::KeepTail { log, from, to, .. } | StoreOp::KeepOutdatedTail { log, from, to } => {
            format!("disk: keep {} {from}..{to}", name(broker, *log))
        }
        StoreOp::Vacate { log } => format!("disk: vacate {}", name(broker, *log)),
        StoreOp::Place(_) => "disk: store the placements".to_string(),
        StoreOp::ExpireTail { path } => format!("disk: remove {path}"),
        StoreOp::ListKept => "disk: list what is set aside".to_string(),
        StoreOp::Remember(file, _) => format!("disk: remember {file:?}"),
        StoreOp::ForgetCrash => "disk: forget the last crash".to_string(),
        StoreOp::Tidy { logs } => {
            let logs: Vec<String> = logs.iter().map(|log| name(broker, *log)).collect();
            format!("disk: sync the indexes of {}", logs.join(", "))
        }
        StoreOp::Checkpoint { clean } => {
            format!("disk: move the recovery point{}", if *clean { ", clean" } else { "" })
        }
    }
}

/// Returns a line about the result of a round of disk operations.
pub(super) fn round(result: &Result<Stored, LogDirFailure>) -> String {
    match result {
        Ok(stored) if stored.failed.is_empty() => "disk: everything is synced".into(),
        Ok(stored) => {
            let failed: Vec<&str> = stored.failed.iter().map(|f| f.message.as_str()).collect();
            format!("disk: synced, but {}", failed.join("; "))
        }
        Err(why) => format!("disk: FAILED: {why}"),
    }
}

/// Returns a line about a note of the broker, if the note is to be printed.
pub(super) fn note(broker: &Broker, note: &Note) -> Option<String> {
    Some(match note {
        Note::Ready => "it is ready".into(),
        Note::Warn(text) | Note::LeaderLacksCommitted(text) => format!("warning: {text}"),
        // The response, or a line about the quorum or the metadata, says the same.
        Note::Audit(_) | Note::ClusterChanged(_) => return None,
        Note::Info(text) => format!("note: {text}"),
        Note::Committed { log, high } => {
            format!("high watermark of {}: {high}", name(broker, *log))
        }
        Note::DiskDead(why) => format!("it stops serving: {why}"),
        Note::QuorumConflict(conflict) => format!("it stops serving: {conflict}"),
        Note::Refused(why) => format!("it refuses to start: {why}"),
    })
}

pub(super) fn code(code: ErrorCode) -> String {
    if code == ErrorCode::NONE { "ok".into() } else { code.to_string() }
}

fn why(message: Option<&String>) -> String {
    message.map(|why| format!(": {why}")).unwrap_or_default()
}

/// Returns a response in one line.
pub(super) fn answer(response: &Response) -> String {
    match response {
        Response::Produce(r) => {
            let part = &r.responses[0].partition_responses[0];
            format!("produce {}, offset {}", code(part.error_code), part.base_offset)
        }
        Response::Fetch(r) => fetched(&r.responses[0].partitions[0]),
        Response::CreateTopics(r) => format!("create topic {}", code(r.topics[0].error_code)),
        Response::InitProducerId(r) => {
            format!(
                "producer id {} epoch {}, {}",
                r.producer_id,
                r.producer_epoch,
                code(r.error_code)
            )
        }
        Response::JoinGroup(r) => format!(
            "join {}, generation {}, {}{} members listed",
            code(r.error_code),
            r.generation_id,
            if !r.member_id.is_empty() && r.leader == r.member_id { "it leads, " } else { "" },
            r.members.len()
        ),
        Response::SyncGroup(r) => {
            format!(
                "sync {}, assignment {:?}",
                code(r.error_code),
                String::from_utf8_lossy(&r.assignment)
            )
        }
        Response::Heartbeat(r) => format!("heartbeat {}", code(r.error_code)),
        Response::LeaveGroup(r) => format!("leave {}", code(r.error_code)),
        Response::OffsetCommit(r) => {
            format!("commit {}", code(r.topics[0].partitions[0].error_code))
        }
        Response::OffsetFetch(r) => {
            let part = &r.groups[0].topics[0].partitions[0];
            format!("committed offset {}, {}", part.committed_offset, code(r.groups[0].error_code))
        }
        Response::AlterPartitionReassignments(r) => {
            format!("reassign {}", code(r.responses[0].partitions[0].error_code))
        }
        Response::IncrementalAlterConfigs(r) => {
            format!("alter {}", code(r.responses[0].error_code))
        }
        Response::ElectLeaders(r) => {
            let results = r.replica_election_results.iter().flat_map(|t| &t.partition_result);
            let codes: Vec<String> = results.map(|p| code(p.error_code)).collect();
            format!("elect {}", codes.join(" "))
        }
        other => of_acls(other).unwrap_or_else(|| in_transaction(other)),
    }
}

/// Returns a response to a transactional producer in one line.
fn in_transaction(response: &Response) -> String {
    let what = match response {
        Response::AddPartitionsToTxn(_) => "add partition",
        Response::AddOffsetsToTxn(_) => "add group",
        Response::TxnOffsetCommit(_) => "offset in the transaction",
        Response::EndTxn(r) => {
            let next = if r.producer_id < 0 {
                String::new()
            } else {
                format!(", next producer id {} epoch {}", r.producer_id, r.producer_epoch)
            };
            return format!("end of the transaction {}{next}", code(r.error_code));
        }
        other => return administered(other),
    };
    format!("{what} {}", code(transaction_requests::code(response)))
}

/// Returns a response to an administrator or a new client in one line.
fn administered(response: &Response) -> String {
    match response {
        Response::Metadata(r) => {
            let topic = |t: &MetadataResponseTopic| {
                format!(", {} {}", t.name.as_deref().unwrap_or_default(), code(t.error_code))
            };
            format!("metadata{}", r.topics.iter().map(topic).collect::<String>())
        }
        Response::ListOffsets(r) => {
            let part = &r.topics[0].partitions[0];
            format!("offset {}, {}", part.offset, code(part.error_code))
        }
        Response::FindCoordinator(r) => match r.coordinators.first() {
            Some(found) if found.error_code.is_none() => {
                format!("the coordinator is {}", found.node_id)
            }
            found => {
                format!(
                    "no coordinator, {}",
                    code(found.map_or(r.error_code, |found| found.error_code))
                )
            }
        },
        Response::AddRaftVoter(r) => {
            format!("add voter {}{}", code(r.error_code), why(r.error_message.as_ref()))
        }
        Response::RemoveRaftVoter(r) => {
            format!("remove voter {}{}", code(r.error_code), why(r.error_message.as_ref()))
        }
        Response::UnregisterBroker(r) => {
            format!("unregister {}{}", code(r.error_code), why(r.error_message.as_ref()))
        }
        other => format!("{other:?}"),
    }
}

fn fetched(part: &PartitionData) -> String {
    let chunks = match &part.records {
        Some(Records::Held(chunks)) => chunks.concat(),
        _ => Vec::new(),
    };
    let mut bytes = bytes::Bytes::from(chunks);
    let mut values = Vec::new();
    while let Ok(batch) = Batch::take(&mut bytes) {
        if batch.header().is_control() {
            values.push(format!("{}=marker", batch.header().base_offset));
            continue;
        }
        for record in BatchRecords::read_all(&batch, usize::MAX).expect("a batch that was served") {
            let value = record.value.unwrap_or_else(|| "tombstone".into());
            values.push(format!("{}={}", record.offset, String::from_utf8_lossy(&value)));
        }
    }
    let mut marks =
        format!("high watermark {}, log start {}", part.high_watermark, part.log_start_offset);
    if let Some(aborted) = &part.aborted_transactions {
        let from: Vec<String> = aborted
            .iter()
            .map(|one| format!("producer {} from {}", one.producer_id, one.first_offset))
            .collect();
        marks += &format!(
            ", last stable offset {}, aborted [{}]",
            part.last_stable_offset,
            from.join(", ")
        );
    }
    format!("fetch {}, {marks}, records [{}]", code(part.error_code), values.join(" "))
}

fn of_acls(response: &Response) -> Option<String> {
    match response {
        Response::CreateAcls(r) => Some(format!("create ACL {}", code(r.results[0].error_code))),
        Response::DeleteAcls(r) => {
            Some(format!("ACLs deleted: {}", r.filter_results[0].matching_acls.len()))
        }
        _ => None,
    }
}
