//! Responses to requests that have waited as long as they may.

use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::reply::reply;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::state::DelayedRequests;
use crate::broker::waiting::{completion, delayed_fetches};
use crate::replica::Role;
use crate::wire::messages::delete_records::DeleteRecordsResponse;
use crate::wire::{ErrorCode, Response};

/// Completes a deletion that has timed out, with an error for each partition whose low
/// watermark is behind. The start offsets of those have advanced on this broker, but may go
/// back with another leader. Until now, `low_watermark` in the response is the start offset
/// that the partition waits for.
fn deletion_timed_out(metadata: &Metadata, logs: &Logs, response: &mut DeleteRecordsResponse) {
    for topic in &mut response.topics {
        for slot in topic.partitions.iter_mut().filter(|slot| slot.error_code.is_none()) {
            let log = metadata.log_of(&topic.name, slot.partition_index).ok();
            let low = log.and_then(|log| match &logs.partitions.get(&log)?.role {
                Role::Leads(leading) => {
                    Some(metadata.image().remote().tier(log).map_or(leading.low(), |it| it.start).0)
                }
                Role::Follows(_) | Role::Idle => None,
            });

            if logs.is_dead() {
                (slot.error_code, slot.low_watermark) = (ErrorCode::KAFKA_STORAGE_ERROR, -1);
            } else if low.is_none_or(|low| low < slot.low_watermark) {
                (slot.error_code, slot.low_watermark) =
                    (ErrorCode::REQUEST_TIMED_OUT, low.unwrap_or(-1));
            }
        }
    }
}

/// Completes a response that has timed out. Responses to produce and DeleteRecords requests
/// name the partitions that timed out. Clients of a coordinator are told to retry (Kafka:
/// `CoordinatorOperationExceptionHelper`), and a coordinator sends its markers again. Nothing
/// else has a deadline.
fn timed_out(metadata: &Metadata, logs: &Logs, mut response: Response) -> Option<Response> {
    if let Response::Produce(produce) = &mut response {
        for topic in &mut produce.responses {
            for slot in &mut topic.partition_responses {
                let log = metadata
                    .log_of(&topic.name, slot.index)
                    .ok()
                    .and_then(|log| logs.partitions.get(&log));
                let missing = log.is_none_or(|p| p.log.high_watermark().0 <= slot.base_offset);

                if slot.error_code == ErrorCode::NONE && missing {
                    slot.error_code = ErrorCode::REQUEST_TIMED_OUT;
                    slot.error_message =
                        Some("the record was appended, but not committed in time".into());
                    slot.base_offset = -1;
                }
            }
        }
    } else if let Response::DeleteRecords(deletion) = &mut response {
        deletion_timed_out(metadata, logs, deletion);
    } else {
        return completion::taken_back(response, ErrorCode::COORDINATOR_NOT_AVAILABLE);
    }

    Some(response)
}

/// Answers the requests that have waited as long as they may.
pub(crate) fn answer_overdue(
    metadata: &Metadata,
    logs: &mut Logs,
    waiting: &mut DelayedRequests,
    step: &mut StepContext,
) {
    while let Some(pending) = waiting.answers.expired(step.now.mono) {
        let key = pending.response.key();
        match timed_out(metadata, logs, pending.response) {
            Some(response) => reply(metadata, step, pending.to, response),
            None => {
                step.close(pending.to, format!("a {} request was not answered in time", key.name()))
            }
        }
    }

    while let Some(id) = waiting.fetches.expired(step.now.mono) {
        delayed_fetches::answer_fetch_now(metadata, logs, waiting, step, id);
    }
}
