//! Responses to requests that have waited as long as they may.

use quipu_log::replica::Role;
use quipu_metadata::Metadata;
use quipu_protocol::wire::messages::delete_records::DeleteRecordsResponse;
use quipu_protocol::wire::{ErrorCode, Response};
use quipu_step::reply::reply;
use quipu_step::step_context::StepContext;

use crate::Replicas;
use crate::fetch::delayed_fetches;
use crate::waiting::delayed_answers::TakeBack;

/// Completes a deletion that has timed out, with an error for each partition whose low
/// watermark is behind. The start offsets of those have advanced on this broker, but may go
/// back with another leader. Until now, `low_watermark` in the response is the start offset
/// that the partition waits for.
fn deletion_timed_out(
    metadata: &Metadata,
    replicas: &Replicas,
    response: &mut DeleteRecordsResponse,
) {
    for topic in &mut response.topics {
        for slot in topic.partitions.iter_mut().filter(|slot| slot.error_code.is_none()) {
            let log = metadata.log_of(&topic.name, slot.partition_index).ok();
            let low = log.and_then(|log| match &replicas.partitions.get(&log)?.role {
                Role::Leads(leading) => {
                    Some(metadata.image().remote().tier(log).map_or(leading.low(), |it| it.start).0)
                }
                Role::Follows(_) | Role::Idle => None,
            });

            if metadata.is_dead() {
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
fn timed_out(
    metadata: &Metadata,
    replicas: &Replicas,
    mut response: Response,
    take_back: Option<TakeBack>,
) -> Option<Response> {
    if let Response::Produce(produce) = &mut response {
        for topic in &mut produce.responses {
            for slot in &mut topic.partition_responses {
                let log = metadata
                    .log_of(&topic.name, slot.index)
                    .ok()
                    .and_then(|log| replicas.partitions.get(&log));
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
        deletion_timed_out(metadata, replicas, deletion);
    } else {
        return take_back?(response, ErrorCode::COORDINATOR_NOT_AVAILABLE);
    }

    Some(response)
}

/// Answers the requests that have waited as long as they may.
pub(crate) fn answer_overdue(metadata: &Metadata, replicas: &mut Replicas, step: &mut StepContext) {
    while let Some(pending) = replicas.answers.expired(step.now.mono) {
        let key = pending.response.key();
        match timed_out(metadata, replicas, pending.response, pending.take_back) {
            Some(response) => reply(metadata, step, pending.to, response),
            None => {
                step.close(pending.to, format!("a {} request was not answered in time", key.name()))
            }
        }
    }

    while let Some(id) = replicas.fetches.expired(step.now.mono) {
        delayed_fetches::answer_fetch_now(metadata, replicas, step, id);
    }
}
