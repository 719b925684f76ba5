//! The one way out for responses: to a client, to another broker, or to this broker's group
//! coordinator.

use quipu_base::caller::ReplyTo;
use quipu_metadata::Metadata;
use quipu_protocol::wire::Response;

use crate::authorization::amend::amend;
use crate::interface::Effect;
use crate::leader_hints;
use crate::peer::frames;
use crate::peer::message::{ForwardOutcome, LARGEST_FORWARDED, PeerMessage};
use crate::step_context::StepContext;

/// Answers a request: reduces the response to what its client may see, adds leader hints, sends it,
/// and writes the changes that it reports to the audit log.
pub fn reply(metadata: &Metadata, step: &mut StepContext, to: ReplyTo, mut response: Response) {
    if let Some(amendment) = step.replies().answered(to) {
        amend(metadata, step, amendment, &mut response);
    }
    let changes = step.audit().answered(to, &response);

    match to {
        ReplyTo::Client(caller) => {
            if let Some(client) = step.replies().hinted_clients.get(&caller.conn) {
                leader_hints::add_hints(metadata, client, &mut response);
            }
            step.emit(Effect::Reply { to: caller, response });
        }
        ReplyTo::Forwarded(number) => return_forwarded(step, number, &response),
        ReplyTo::Broker(number) => {
            // To the sender, a response that cannot be encoded is lost.
            let frame = frames::encode(&response, frames::version(response.key())).ok();
            step.replies().respond_to_broker(number, frame);
        }
        ReplyTo::Internal(number) => step.replies().respond_internally(number, response),
    }

    if let Some(changes) = changes {
        step.audit().changed(&changes);
    }
}

/// Sends a response to the broker that has forwarded the request.
fn return_forwarded(step: &mut StepContext, number: u64, response: &Response) {
    // If this broker has resigned meanwhile, the next active controller gets the request.
    let Some(sender) = step.replies().take_forwarder(number) else { return };

    let outcome = match frames::encode(response, frames::newest(response.key())) {
        Ok(frame) if frame.len() > LARGEST_FORWARDED => ForwardOutcome::Unanswerable(format!(
            "its answer has {} bytes; the request may be carried out, but ask for less at once",
            frame.len()
        )),
        Ok(frame) => ForwardOutcome::Answer(frame),
        Err(why) => ForwardOutcome::Unanswerable(format!("its answer has no frame: {why}")),
    };
    step.send(sender.broker, PeerMessage::Forwarded { correlation: sender.correlation, outcome });
}
