//! Messages from other brokers and changes of the links to them, each passed to the part that
//! handles it.

use crate::broker::coordinators::share_state;
use crate::broker::lifecycle::state::Sender;
use crate::broker::lifecycle::{controller_responses, handshakes};
use crate::broker::metadata_log::driver::drive_quorum;
use crate::broker::metadata_log::recovery_survey;
use crate::broker::partitions::disk_timing;
use crate::broker::parts::Parts;
use crate::broker::peers::pending_requests::ReceivedRequest;
use crate::broker::peers::{broker_responses, forwarding, received_requests};
use crate::broker::replication::leader_updates;
use crate::broker::shares::{dead_letter_reminders, dead_letter_topic};
use crate::broker::step_context::StepContext;
use crate::broker::waiting::leader_doubts;
use crate::broker::{controller, replication};
use crate::cluster::features::FeatureLevel;
use crate::ids::BrokerId;
use crate::peer::message::Channel;
use crate::peer::message::{Origin, PeerMessage};
use crate::quorum::messages::{Body, Message, QuorumRequest};
use crate::replica::messages::ReplicaFlushed;

/// Routes a message from another broker, or from this one to itself.
pub(crate) fn dispatch(
    parts: &mut Parts,
    step: &mut StepContext,
    from: BrokerId,
    message: PeerMessage,
) {
    parts.broker_requests.silent.heard(from);

    match message {
        PeerMessage::Quorum(message) => receive_quorum(parts, step, from, message),
        PeerMessage::Recovery(message) => recovery_survey::receive(parts, step, from, message),
        PeerMessage::LeaderAddress { leader, address } => {
            parts.metadata.note_leader_address(leader, address)
        }
        PeerMessage::ToController(message) => {
            controller::messages::handle(parts, step, from, message)
        }
        PeerMessage::FromController(message) => controller_responses::handle(parts, step, message),
        PeerMessage::ReplicaFetch(fetch) => replication::leader::follower_fetches(
            &parts.metadata,
            &mut parts.logs,
            &mut parts.replication,
            step,
            from,
            &fetch,
        ),
        // The records would pile up in memory. They are fetched again once the disk responds.
        PeerMessage::ReplicaAnswer(_) | PeerMessage::AnswerWithProducers { .. }
            if disk_hangs(parts, step) => {}
        PeerMessage::ReplicaAnswer(answer) => {
            replication::follower::leader_answers(parts, step, from, answer, Vec::new())
        }
        PeerMessage::AnswerWithProducers { answer, producers } => {
            replication::follower::leader_answers(parts, step, from, answer, producers)
        }
        PeerMessage::ReplicaFlushed(flushed) => receive_flushed(parts, step, from, &flushed),
        PeerMessage::Forward { id, frame } => {
            received_requests::serve_forwarded(parts, step, from, id, frame, Origin::default())
        }
        PeerMessage::ForwardFor { id, frame, origin } => {
            received_requests::serve_forwarded(parts, step, from, id, frame, origin)
        }
        PeerMessage::ForwardForRenamed { id, frame, origin, former_user } => {
            let origin = Origin { former_user: Some(former_user), ..origin };
            received_requests::serve_forwarded(parts, step, from, id, frame, origin)
        }
        PeerMessage::Forwarded { correlation, outcome } => {
            let Parts { metadata, forwards, .. } = parts;
            forwarding::forwarded(metadata, forwards, step, from, correlation, outcome)
        }
        PeerMessage::OlderCopy { directory, incarnation } => {
            handshakes::runs_on_older_copy(parts, step, directory, incarnation);
        }
        PeerMessage::ShareState { id, group, question } => share_state::serve_share_state(
            parts,
            step,
            ReceivedRequest { to: from, id },
            &group,
            question,
        ),
        PeerMessage::DeadLetters { id, log, records } => {
            let asker = ReceivedRequest { to: from, id };
            dead_letter_topic::append(parts, step, asker, log, &records.batches)
        }
        PeerMessage::DeadLettersWait { group, log } => {
            dead_letter_reminders::reminded(parts, step, &group, log)
        }
        PeerMessage::Request { id, frame } => {
            received_requests::serve_broker(parts, step, from, id, frame, &[])
        }
        PeerMessage::LinkedMarkers { id, frame, links } => {
            received_requests::serve_broker(parts, step, from, id, frame, &links)
        }
        PeerMessage::Response { run, number, frame } => {
            broker_responses::broker_responded(parts, step, run, number, frame)
        }
    }
}

fn disk_hangs(parts: &Parts, step: &StepContext) -> bool {
    disk_timing::disk_hangs(&parts.metadata, &parts.logs, &parts.loads, step.now.mono)
}

fn receive_flushed(
    parts: &mut Parts,
    step: &mut StepContext,
    from: BrokerId,
    flushed: &ReplicaFlushed,
) {
    let ends = flushed.logs.iter().map(|on_disk| (on_disk.log, on_disk.flushed));

    parts.replication.paces.flushed(step.now.mono, from, ends);
    leader_updates::follower_flushed(&mut parts.logs, step, from, flushed)
}

fn receive_quorum(parts: &mut Parts, step: &mut StepContext, from: BrokerId, message: Message) {
    if matches!(message.body, Body::Question(QuorumRequest::Fetch(_) | QuorumRequest::Vote(_))) {
        tell_leader_address(parts, step, from);
    }

    drive_quorum(parts, step, |quorum, now, log, out| quorum.receive(now, from, message, log, out));
}

/// Tells a broker that looks for the leader where it is, if no list of voters needs to have it.
fn tell_leader_address(parts: &Parts, step: &mut StepContext, to: BrokerId) {
    let metadata = &parts.metadata;
    let leader = parts.metadata_log.quorum().and_then(|quorum| quorum.leader());

    if let Some(leader) =
        leader.filter(|id| *id != metadata.me() && metadata.draft().is_added_voter(*id))
        && let Some(address) = metadata.peer_address_of(leader)
    {
        step.send(to, PeerMessage::LeaderAddress { leader, address });
    }
}

/// Handles a message from another broker. A broker that is stopping or has lost its disk
/// ignores it, so that nothing is appended after the last checkpoint.
pub(crate) fn receive(
    parts: &mut Parts,
    step: &mut StepContext,
    from: BrokerId,
    message: PeerMessage,
) {
    let counts = matches!(message, PeerMessage::Recovery(_))
        || !parts.lifecycle.is_older_copy(&parts.metadata, from);

    // Metadata that has arrived since the handshake may be what reveals the copy.
    if !counts && matches!(message, PeerMessage::Quorum(Message { body: Body::Question(_), .. })) {
        handshakes::report_later_run(&parts.metadata, &parts.lifecycle, step, from);
    }

    if !parts.logs.has_ended() && counts {
        parts.lifecycle.mark_present(from);
        dispatch(parts, step, from, message);
        let leads = parts.metadata_log.quorum().is_some_and(|quorum| quorum.leader() == Some(from));
        parts.lifecycle.heard_from(
            from,
            if leads { Sender::Controller } else { Sender::Other },
            step.now.mono,
        );
    }
}

/// Handles the progress of a long message. It is, or holds up, the answer that this broker awaits on
/// that connection, and asking again would only put another copy on the link.
pub(crate) fn arriving(
    parts: &mut Parts,
    step: &mut StepContext,
    from: BrokerId,
    channel: Channel,
) {
    if parts.logs.has_ended() {
        return;
    }

    parts.broker_requests.silent.heard(from);

    // Without windows, records share the other connection.
    let has_records =
        channel == Channel::Records || parts.metadata.image().level() < FeatureLevel::WINDOWS;
    if has_records && let Some(asking) = parts.replication.asking.get_mut(&from) {
        asking.answer_arrives(step.now.mono);
    }

    if channel == Channel::Control {
        drive_quorum(parts, step, |quorum, now, _, _| quorum.answer_arrives(now, from));
    }
}

/// Handles a broker whose address refuses connections: its session need not time out first.
pub(crate) fn absent(parts: &mut Parts, step: &mut StepContext, broker: BrokerId) {
    let is_known = parts.metadata.config().voters.contains_key(&broker)
        || parts.metadata.draft().brokers().contains_key(&broker);
    if is_known && !parts.logs.has_ended() {
        parts.lifecycle.mark_absent(broker);
        drive_quorum(parts, step, |quorum, now, _, _| quorum.lost(now, broker));
        parts.controller.lost_connection_to(broker);
    }
}

/// Handles a broken link to another broker. The last messages on it may be lost, and waiting
/// for them to time out would take long. So leaders are asked again, a follower is told to ask
/// again, and pending ISR proposals are sent again.
pub(crate) fn peer_link_broken(parts: &mut Parts, step: &mut StepContext, broker: BrokerId) {
    if parts.logs.has_ended() {
        return;
    }

    broker_responses::broker_requests_lost(parts, step, broker);
    leader_doubts::leader_may_be_gone(&parts.metadata, &mut parts.waiting, step, broker);
    drive_quorum(parts, step, |quorum, now, log, out| quorum.unlinked(now, broker, log, out));

    if let Some(asking) = parts.replication.asking.get_mut(&broker) {
        asking.disconnected();
    }

    if let Some(answer) = parts.replication.serving.disconnected(broker) {
        step.send(broker, PeerMessage::ReplicaAnswer(answer));
    }

    if parts.metadata_log.known_controller() == Some(broker) {
        leader_updates::propose_again(&mut parts.logs);
    }
}
