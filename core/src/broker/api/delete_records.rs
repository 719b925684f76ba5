//! DeleteRecords: an operator advances the start offset of a log.

use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::lane::Completion;
use crate::broker::partitions::logs::Logs;
use crate::broker::parts::Parts;
use crate::broker::remote::purpose;
use crate::broker::remote::state::Remote;
use crate::broker::request_context::RequestContext;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::delayed_answers::AnswerPart;
use crate::ids::{LogId, Offset};
use crate::replica::Role;
use crate::wire::ErrorCode;
use crate::wire::messages::delete_records::{
    DeleteRecordsPartitionResult, DeleteRecordsRequest, DeleteRecordsResponse,
    DeleteRecordsTopicResult,
};

/// The requested offset that stands for the high watermark.
const HIGH_WATERMARK: i64 = -1;

/// Handles DeleteRecords. The answer waits until the new log start offsets are durable on this
/// broker and on every other in-sync replica, so that deleted records do not come back with
/// another leader (Kafka: `DelayedDeleteRecords`).
pub(crate) fn handle(context: RequestContext, parts: &mut Parts, request: DeleteRecordsRequest) {
    let Parts { metadata, logs, waiting, remote, .. } = parts;

    let answer = waiting.answers.reserve();
    let mut trimmed = false;
    let mut others = 0;
    let mut response = DeleteRecordsResponse::default();

    for (t, topic) in request.topics.into_iter().enumerate() {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for (p, asked) in topic.partitions.iter().enumerate() {
            let done = delete_before(
                metadata,
                logs,
                remote,
                context.step,
                &topic.name,
                asked.partition_index,
                asked.offset,
            );

            trimmed |= done.is_ok();
            let part = AnswerPart { answer, topic: t, partition: p };
            others += usize::from(
                done.is_ok_and(|(log, start)| waits_for_others(metadata, logs, log, start, part)),
            );

            let (error_code, low_watermark) =
                done.map_or_else(|code| (code, -1), |(_, start)| (ErrorCode::NONE, start.0));
            partitions.push(DeleteRecordsPartitionResult {
                partition_index: asked.partition_index,
                low_watermark,
                error_code,
            });
        }

        response.topics.push(DeleteRecordsTopicResult { name: topic.name, partitions });
    }

    if !trimmed {
        return context.reply(metadata, response.into());
    }

    logs.move_recovery_point(context.step, Completion::Answer(answer));
    let deadline =
        (others > 0).then(|| context.step.now.mono.after_ms(i64::from(request.timeout_ms)));
    waiting.answers.wait(answer, context.to, response.into(), 1 + others, deadline);
}

/// Lets a part of an answer wait until the other replicas have advanced their log start offsets
/// too, or the metadata has that of a tiered partition. Returns whether it waits.
fn waits_for_others(
    metadata: &Metadata,
    logs: &mut Logs,
    log: LogId,
    start: Offset,
    part: AnswerPart,
) -> bool {
    let Some(partition) = logs.partitions.get_mut(&log) else { return false };
    let waits = matches!(&partition.role, Role::Leads(leading) if leading.is_shared())
        || metadata.image().remote().tier(log).is_some();

    if waits {
        partition.deleting.push_behind(start, part);
        logs.touched.insert(log);
    }
    waits
}

fn delete_before(
    metadata: &Metadata,
    logs: &mut Logs,
    remote: &mut Remote,
    step: &mut StepContext,
    topic: &str,
    partition: i32,
    offset: i64,
) -> Result<(LogId, Offset), ErrorCode> {
    let log = metadata.log_of(topic, partition)?;
    let high = logs.usable(metadata, log).map_err(|(code, _)| code)?.log.high_watermark();
    if !metadata.topic_config(log.topic).deletes {
        return Err(ErrorCode::POLICY_VIOLATION);
    }

    let to = if offset == HIGH_WATERMARK { high } else { Offset(offset) };
    if to < Offset(0) || to > high {
        return Err(ErrorCode::OFFSET_OUT_OF_RANGE);
    }

    if let Some(tier) = metadata.image().remote().tier(log) {
        remote.delete_below(log, to);
        return Ok((log, to.max(tier.start)));
    }
    // The client tries again, and the remote log has begun by then.
    if purpose::deletes_by_metadata(metadata, log) {
        return Err(ErrorCode::LEADER_NOT_AVAILABLE);
    }

    logs.trim(step, log, to);
    Ok((log, logs.partitions[&log].log.start()))
}
