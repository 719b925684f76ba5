//! DeleteRecords: an operator advances the start offset of a log.

use quipu_log::replica::Role;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::delete_records::{
    DeleteRecordsPartitionResult, DeleteRecordsRequest, DeleteRecordsResponse,
    DeleteRecordsTopicResult,
};
use quipu_step::request_context::RequestContext;
use quipu_step::step_context::StepContext;

use crate::Replicas;
use crate::completion::Completion;
use crate::events::Event;
use crate::tiered::purpose;
use crate::waiting::delayed_answers::AnswerPart;

/// The requested offset that stands for the high watermark.
const HIGH_WATERMARK: i64 = -1;

/// Handles DeleteRecords. The answer waits until the new log start offsets are durable on this
/// broker and on every other in-sync replica, so that deleted records do not come back with
/// another leader (Kafka: `DelayedDeleteRecords`).
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    replicas: &mut Replicas,
    request: DeleteRecordsRequest,
) {
    let answer = replicas.answers.reserve();
    let mut trimmed = false;
    let mut others = 0;
    let mut response = DeleteRecordsResponse::default();

    for (t, topic) in request.topics.into_iter().enumerate() {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for (p, asked) in topic.partitions.iter().enumerate() {
            let done = delete_before(
                metadata,
                replicas,
                context.step,
                &topic.name,
                asked.partition_index,
                asked.offset,
            );

            trimmed |= done.is_ok();
            let part = AnswerPart { answer, topic: t, partition: p };
            others +=
                usize::from(done.is_ok_and(|(log, start)| {
                    waits_for_others(metadata, replicas, log, start, part)
                }));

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

    replicas.move_recovery_point(context.step, Completion::Answer(answer));
    let deadline =
        (others > 0).then(|| context.step.now.mono.after_ms(i64::from(request.timeout_ms)));
    replicas.answers.wait(answer, context.to, response.into(), 1 + others, deadline);
}

/// Lets a part of an answer wait until the other replicas have advanced their log start offsets
/// too, the metadata has that of a tiered partition, or the bucket has the records. Returns whether it
/// waits.
fn waits_for_others(
    metadata: &Metadata,
    replicas: &mut Replicas,
    log: LogId,
    start: Offset,
    part: AnswerPart,
) -> bool {
    let Some(partition) = replicas.partitions.get_mut(&log) else { return false };
    let waits = matches!(&partition.role, Role::Leads(leading) if leading.is_shared())
        || metadata.image().remote().tier(log).is_some()
        || partition.log.start() < start;

    if waits {
        partition.deleting.push_behind(start, part);
        replicas.touched.insert(log);
    }
    waits
}

fn delete_before(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    topic: &str,
    partition: i32,
    offset: i64,
) -> Result<(LogId, Offset), ErrorCode> {
    let log = metadata.log_of(topic, partition)?;
    let high = replicas.usable(metadata, log).map_err(|(code, _)| code)?.log.high_watermark();
    if !metadata.topic_config(log.topic).deletes {
        return Err(ErrorCode::POLICY_VIOLATION);
    }

    let to = if offset == HIGH_WATERMARK { high } else { Offset(offset) };
    if to < Offset(0) || to > high {
        return Err(ErrorCode::OFFSET_OUT_OF_RANGE);
    }

    if let Some(tier) = metadata.image().remote().tier(log) {
        replicas.events.push_back(Event::DeletionAsked(log, to));
        return Ok((log, to.max(tier.start)));
    }
    // The client tries again, and the remote log has begun by then.
    if purpose::deletes_by_metadata(metadata, log) {
        return Err(ErrorCode::LEADER_NOT_AVAILABLE);
    }

    if replicas.awaits_copy_from(metadata, log).is_some_and(|from| from < to) {
        replicas.events.push_back(Event::DeletionAsked(log, to));
        return Ok((log, to));
    }

    replicas.trim(step, log, to);
    Ok((log, replicas.partitions[&log].log.start()))
}
