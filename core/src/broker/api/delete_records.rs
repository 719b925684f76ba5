//! DeleteRecords: an operator advances the start offset of a log.

use crate::broker::cluster::Cluster;
use crate::broker::interface::Caller;
use crate::broker::logs::Logs;
use crate::broker::partitions::lane::Waiting;
use crate::broker::start::Phase;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::DelayedRequests;
use crate::broker::waiting::delayed_answers::{AnswerId, Part, Pending};
use crate::ids::{LogId, Offset};
use crate::replica::Role;
use crate::wire::Response;
use crate::wire::error::ErrorCode;
use crate::wire::messages::delete_records::{
    DeleteRecordsPartitionResult, DeleteRecordsRequest, DeleteRecordsResponse,
    DeleteRecordsTopicResult,
};

/// The requested offset that stands for the high watermark.
const HIGH_WATERMARK: i64 = -1;

impl DelayedRequests {
    /// Answers a deletion with errors, since the disk of this broker could not store the new log
    /// start offsets.
    pub(crate) fn deletion_failed(&mut self, step: &mut StepContext, answer: AnswerId) {
        let Some(Pending { to, mut response, .. }) = self.answers.take(answer) else { return };
        if let Response::DeleteRecords(response) = &mut response {
            for slot in response.topics.iter_mut().flat_map(|t| &mut t.partitions) {
                if slot.error_code.is_none() {
                    (slot.error_code, slot.low_watermark) = (ErrorCode::KAFKA_STORAGE_ERROR, -1);
                }
            }
        }
        step.reply(to, response);
    }

    /// Handles DeleteRecords. The answer waits until the new log start offsets are durable on this
    /// broker and on every other in-sync replica, so that deleted records do not come back with
    /// another leader (Kafka: `DelayedDeleteRecords`).
    pub(crate) fn delete_records(
        &mut self,
        cluster: &Cluster,
        logs: &mut Logs,
        step: &mut StepContext,
        to: Caller,
        request: DeleteRecordsRequest,
    ) {
        let answer = self.answers.reserve();
        let mut trimmed = false;
        let mut others = 0;
        let mut response = DeleteRecordsResponse::default();
        for (t, topic) in request.topics.into_iter().enumerate() {
            let mut partitions = Vec::with_capacity(topic.partitions.len());
            for (p, asked) in topic.partitions.iter().enumerate() {
                let done = logs.delete_before(
                    cluster,
                    step,
                    &topic.name,
                    asked.partition_index,
                    asked.offset,
                );
                trimmed |= done.is_ok();
                let part = Part { answer, topic: t, partition: p };
                others += usize::from(
                    done.is_ok_and(|(log, start)| logs.waits_for_others(log, start, part)),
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
            return step.reply(to, response.into());
        }
        logs.move_recovery_point(step, Waiting::Answer(answer));
        let deadline = (others > 0).then(|| step.now.mono.after_ms(i64::from(request.timeout_ms)));
        self.answers.wait(answer, to, response.into(), 1 + others, deadline);
    }

    /// Completes the answers that wait for the low watermark `low` of a partition that this broker
    /// leads.
    pub(crate) fn deleted(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        log: LogId,
        low: Offset,
    ) {
        while let Some(part) = logs.partitions.get_mut(&log).and_then(|p| p.deleting.pop(low)) {
            if let Some(Pending { response: Response::DeleteRecords(response), .. }) =
                self.answers.get_mut(part.answer)
            {
                response.topics[part.topic].partitions[part.partition].low_watermark = low.0;
            }
            self.part_is_done(step, part);
        }
    }
}

impl Logs {
    /// Lets a part of an answer wait until the other replicas have advanced their log start offsets
    /// too. Returns whether there are other replicas.
    fn waits_for_others(&mut self, log: LogId, start: Offset, part: Part) -> bool {
        let Some(partition) = self.partitions.get_mut(&log) else { return false };
        let waits = matches!(&partition.role, Role::Leads(leading) if leading.is_shared());
        if waits {
            partition.deleting.push(start, part);
            self.touched.insert(log);
        }
        waits
    }

    /// Completes a deletion that has timed out, with an error for each partition whose low
    /// watermark is behind. The start offsets of those have advanced on this broker, but may go
    /// back with another leader. Until now, `low_watermark` in the response is the start offset
    /// that the partition waits for.
    pub(crate) fn deletion_timed_out(
        &self,
        cluster: &Cluster,
        response: &mut DeleteRecordsResponse,
    ) {
        for topic in &mut response.topics {
            for slot in topic.partitions.iter_mut().filter(|slot| slot.error_code.is_none()) {
                let log = cluster.log_of(&topic.name, slot.partition_index).ok();
                let low = log.and_then(|log| match &self.partitions.get(&log)?.role {
                    Role::Leads(leading) => Some(leading.low().0),
                    Role::Follows(_) | Role::Idle => None,
                });
                if matches!(self.phase, Phase::Dead(_)) {
                    (slot.error_code, slot.low_watermark) = (ErrorCode::KAFKA_STORAGE_ERROR, -1);
                } else if low.is_none_or(|low| low < slot.low_watermark) {
                    (slot.error_code, slot.low_watermark) =
                        (ErrorCode::REQUEST_TIMED_OUT, low.unwrap_or(-1));
                }
            }
        }
    }

    fn delete_before(
        &mut self,
        cluster: &Cluster,
        step: &mut StepContext,
        topic: &str,
        partition: i32,
        offset: i64,
    ) -> Result<(LogId, Offset), ErrorCode> {
        let log = cluster.log_of(topic, partition)?;
        let high = self.usable(cluster, log).map_err(|(code, _)| code)?.log.high_watermark();
        if !cluster.topic_config(log.topic).deletes {
            return Err(ErrorCode::POLICY_VIOLATION);
        }
        let to = if offset == HIGH_WATERMARK { high } else { Offset(offset) };
        if to < Offset(0) || to > high {
            return Err(ErrorCode::OFFSET_OUT_OF_RANGE);
        }
        self.trim(step, log, to);
        Ok((log, self.partitions[&log].log.start()))
    }
}
