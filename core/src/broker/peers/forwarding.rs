//! Forwarding (KIP-590): any broker accepts admin requests that only the active controller can
//! decide or answer, and forwards them to it.

use std::sync::Arc;

use bytes::Bytes;

use crate::broker::authorization::refusals::refusal;
use crate::broker::controller::balancer;
use crate::broker::controller::state::ActiveController;
use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::metadata::state::Metadata;
use crate::broker::metadata_log::state::MetadataLog;
use crate::broker::partitions::logs::Logs;
use crate::broker::parts::Parts;
use crate::broker::peers::forwards::{ForwardedRequest, Forwards};
use crate::broker::peers::{frames, to_controller};
use crate::broker::reply::reply;
use crate::broker::request_context::RequestContext;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::completion;
use crate::broker::waiting::delayed_answers::AnswerPart;
use crate::broker::waiting::state::DelayedRequests;
use crate::caller::{Client, ReplyTo};
use crate::cluster::features::FeatureLevel;
use crate::ids::{BrokerId, LeaderEpoch, LogId};
use crate::peer::message::{ForwardId, ForwardOutcome, Origin, PeerMessage, ToController};
use crate::quorum::Quorum;
use crate::wire::frame::decode_response;
use crate::wire::version_flags::VersionFlags;
use crate::wire::{ApiKey, ErrorCode, Request as Api};

/// How long a client waits for the decision, in milliseconds. Then its connection is closed, so
/// that the client asks again and finds out.
const PATIENCE_MS: i64 = 30_000;

/// The error message for requests that this broker cannot answer any more.
pub(crate) const DEPOSED: &str = "another broker is the active controller now";

/// The most topics that one broker may request at once for its clients.
pub(crate) const TOPICS_AT_ONCE: usize = 1000;

/// Returns whether a request is for the active controller, and this broker is not that.
pub(crate) fn is_for_controller(
    metadata: &Metadata,
    metadata_log: &MetadataLog,
    controller: &ActiveController,
    api: &Api,
) -> bool {
    // If no leader of the quorum is known, this broker answers DescribeQuorum itself, and says
    // so.
    let has_leader = metadata_log.quorum().is_some_and(Quorum::has_leader);
    let answered_here = match api {
        Api::DescribeQuorum(_) => !has_leader,
        // The controller may be of a release that has no balancer.
        Api::DescribeConfigs(_) => metadata.image().level() < FeatureLevel::BALANCER,
        _ => false,
    };
    !controller.decides_here(metadata) && is_controllers(api) && !answered_here
}

/// Remembers a client's request that is decided here, until it is answered.
pub(crate) fn remember_undecided(
    metadata: &Metadata,
    controller: &ActiveController,
    step: &mut StepContext,
    to: ReplyTo,
    from: &Arc<Client>,
    api: &Api,
) {
    let decides = controller.is_active() && is_controllers(api) && !to.is_forwarded();
    if decides && step.replies().undecided.len() < metadata.bounds().forwarded_requests {
        step.replies().undecided.insert(to, (Arc::clone(from), api.clone()));
    }
}

pub(crate) fn quorum_epoch(metadata_log: &MetadataLog) -> Option<LeaderEpoch> {
    metadata_log.quorum().map(Quorum::epoch)
}

/// Handles the active controller's answer to a forwarded request.
pub(crate) fn forwarded(
    metadata: &Metadata,
    forwards: &mut Forwards,
    step: &mut StepContext,
    from: BrokerId,
    correlation: u64,
    outcome: ForwardOutcome,
) {
    // The next controller has the request too, and may carry out what the former one has refused.
    let asked = forwards.waiting.get(&correlation).and_then(|waiting| waiting.asked);
    if asked.is_some_and(|(controller, _)| controller != from) {
        return;
    }

    if outcome == ForwardOutcome::NotController {
        // The request is sent again once this broker knows the next active controller.
        if let Some(waiting) = forwards.waiting.get_mut(&correlation) {
            waiting.asked = None;
        }
        return;
    }

    let Some(ForwardedRequest { to, key, .. }) = forwards.waiting.remove(&correlation) else {
        return;
    };

    let read = match outcome {
        ForwardOutcome::Answer(frame) => {
            decode_response(key, frames::newest(key), &Bytes::from(frame))
                .map(|(_, response)| response)
                .map_err(|why| {
                    format!(
                        "its answer cannot be read: {why}; do all brokers run the same version?"
                    )
                })
        }
        ForwardOutcome::NotController => return,
        ForwardOutcome::Unanswerable(why) => Err(why),
    };

    match read {
        Ok(response) => reply(metadata, step, to, response),
        Err(why) => {
            step.close(to, format!("{}: the active controller cannot answer, {why}", key.name()))
        }
    }
}

/// Forwards a client's request.
pub(crate) fn forward(
    context: RequestContext,
    metadata: &Metadata,
    metadata_log: &MetadataLog,
    lifecycle: &Lifecycle,
    forwards: &mut Forwards,
    api: &Api,
) {
    let key = api.key();
    if forwards.is_full(metadata.bounds().forwarded_requests) {
        // Closing the connection would also drop the answers to its earlier requests. A client
        // that sends them all again would never get one.
        let why = "too many requests wait for the active controller; try again later";
        return context.reply(metadata, refusal(api, ErrorCode::NOT_CONTROLLER, why));
    }

    if key == ApiKey::UnregisterController && !metadata.has_feature(FeatureLevel::KAFKA_4_4) {
        let why = "The active controller may not know this request: finish the upgrade first, or \
                   unregister the node as a broker.";
        return context.reply(metadata, refusal(api, ErrorCode::UNSUPPORTED_VERSION, why));
    }

    match frames::framed(api, &context.client.client_id) {
        Ok(frame) if frame.len() <= frames::largest_forwarded(metadata.image().level()) => {
            forwards.next += 1;
            let deadline = context.step.now.mono.after_ms(PATIENCE_MS);
            let Client { user, former_user, has_token, host, .. } = Client::clone(context.client);
            let refuses_mutations = context.version_flags.refuses_mutations;
            let origin = Origin { user, has_token, host, refuses_mutations, former_user };
            let waiting =
                ForwardedRequest { to: context.to, key, frame, origin, deadline, asked: None };

            forwards.waiting.insert(forwards.next, waiting);
            send_forwards(metadata, metadata_log, lifecycle, forwards, context.step);
        }
        Ok(frame) => {
            let why = format!(
                "a request of {} bytes is too large for the active controller; send it in parts",
                frame.len()
            );
            context.reply(metadata, refusal(api, ErrorCode::POLICY_VIOLATION, &why))
        }
        Err(why) => context
            .step
            .close(context.to, format!("a {} request cannot be forwarded: {why}", key.name())),
    }
}

/// Sends a request of this broker itself to the active controller. Nothing waits for an answer.
pub(crate) fn forward_own(
    metadata: &Metadata,
    metadata_log: &MetadataLog,
    lifecycle: &Lifecycle,
    forwards: &mut Forwards,
    step: &mut StepContext,
    api: &Api,
) {
    let Some((controller, epoch)) = metadata_log.known_controller().zip(quorum_epoch(metadata_log))
    else {
        return;
    };
    let Ok(frame) = frames::framed(api, &format!("broker-{}", metadata.me())) else { return };

    forwards.next += 1;
    let id = ForwardId {
        epoch,
        run: lifecycle.run(),
        correlation: forwards.next,
        settled: forwards.settled(),
    };
    step.send(controller, PeerMessage::Forward { id, frame });
}

/// Sends the waiting requests that the current active controller has not received yet.
pub(crate) fn send_forwards(
    metadata: &Metadata,
    metadata_log: &MetadataLog,
    lifecycle: &Lifecycle,
    forwards: &mut Forwards,
    step: &mut StepContext,
) {
    let Some((controller, epoch)) = metadata_log.known_controller().zip(quorum_epoch(metadata_log))
    else {
        return;
    };
    let run = lifecycle.run();
    let settled = forwards.settled();
    let reads_origin = metadata.supports() >= FeatureLevel::SECURITY
        && (metadata.image().level() >= FeatureLevel::SECURITY
            || lifecycle.peers().reads(controller, 3)
            || controller == metadata.me());
    let reads_former_user = metadata.image().level() >= FeatureLevel::FORMER_USERS;

    let unsent = forwards.waiting.iter_mut().filter(|(_, w)| w.asked != Some((controller, epoch)));
    let unsent: Vec<PeerMessage> = unsent
        .map(|(correlation, waiting)| {
            waiting.asked = Some((controller, epoch));
            let id = ForwardId { epoch, run, correlation: *correlation, settled };
            let frame = waiting.frame.clone();
            let mut origin = waiting.origin.clone();

            match origin.former_user.take() {
                _ if !reads_origin => PeerMessage::Forward { id, frame },
                None => PeerMessage::ForwardFor { id, frame, origin },
                Some(former_user) if reads_former_user => {
                    PeerMessage::ForwardForRenamed { id, frame, origin, former_user }
                }
                // A controller of an earlier release knows the user by its former name only.
                Some(former) => PeerMessage::ForwardFor {
                    id,
                    frame,
                    origin: Origin { user: Some(former.name), ..origin },
                },
            }
        })
        .collect();
    unsent.into_iter().for_each(|message| step.send(controller, message));
}

/// Keeps the undecided requests of this broker's clients when another broker becomes the active
/// controller. Their decisions may still be committed, so their answers wait until this log
/// matches that of the next leader. Returns the parts that wait in vain.
pub(crate) fn keep_undecided(
    logs: &mut Logs,
    waiting: &mut DelayedRequests,
    step: &mut StepContext,
) -> Vec<AnswerPart> {
    let now = step.now.mono;
    let undecided = &step.replies().undecided;
    let answers = &mut waiting.answers;
    let metadata = logs.partitions.get_mut(&LogId::METADATA).expect("the quorum looks at it");
    let waits_on = |part: &AnswerPart| {
        answers.get(part.answer).is_some_and(|pending| undecided.contains_key(&pending.to))
    };
    let given_up = metadata.waiters.take_if(|part| !waits_on(part));

    for part in metadata.waiters.iter() {
        answers.wait_until(part.answer, now.after_ms(PATIENCE_MS));
    }
    given_up
}

/// Forwards a request whose decision was truncated, and so never committed, to the next active
/// controller.
pub(crate) fn forward_undecided(parts: &mut Parts, step: &mut StepContext, part: AnswerPart) {
    let Parts { metadata, metadata_log, lifecycle, forwards, logs, waiting, .. } = parts;

    let undecided = waiting.answers.get(part.answer).map(|pending| pending.to);
    let undecided = undecided.and_then(|to| Some((to, step.replies().undecided.remove(&to)?)));
    match undecided {
        Some((to, (from, api))) => {
            waiting.answers.take(part.answer);
            let version_flags = VersionFlags::default();
            forward(
                RequestContext { step, to, client: &from, version_flags },
                metadata,
                metadata_log,
                lifecycle,
                forwards,
                &api,
            );
        }
        None => completion::part_failed(
            metadata,
            logs,
            waiting,
            step,
            part,
            ErrorCode::NOT_CONTROLLER,
            DEPOSED,
        ),
    }
}

/// Returns whether only the active controller can decide or answer a request.
pub(crate) fn is_controllers(api: &Api) -> bool {
    if let Api::DescribeConfigs(request) = api {
        return balancer::status::is_asked(request);
    }

    matches!(
        api,
        Api::CreateTopics(_)
            | Api::DeleteTopics(_)
            | Api::CreatePartitions(_)
            | Api::AlterConfigs(_)
            | Api::IncrementalAlterConfigs(_)
            | Api::DescribeQuorum(_)
            | Api::ElectLeaders(_)
            | Api::AlterPartitionReassignments(_)
            | Api::ListPartitionReassignments(_)
            | Api::UnregisterBroker(_)
            | Api::UnregisterController(_)
            | Api::UpdateFeatures(_)
            | Api::AddRaftVoter(_)
            | Api::RemoveRaftVoter(_)
            | Api::CreateAcls(_)
            | Api::DeleteAcls(_)
            | Api::AlterClientQuotas(_)
            | Api::AlterUserScramCredentials(_)
            | Api::CreateDelegationToken(_)
            | Api::RenewDelegationToken(_)
            | Api::ExpireDelegationToken(_)
    )
}

/// Asks the active controller to create the topics that were noted.
pub(crate) fn ask_for_topics(
    metadata: &Metadata,
    metadata_log: &MetadataLog,
    forwards: &mut Forwards,
    step: &mut StepContext,
) {
    if !forwards.topics_wanted.is_empty() {
        let wanted = std::mem::take(&mut forwards.topics_wanted);
        // Clients ask again for the topics beyond the limit.
        let names = wanted.into_iter().take(TOPICS_AT_ONCE).collect();
        let message = match metadata_log.known_controller() {
            Some(id) if metadata.is_controller_only(id) => {
                ToController::ShapedTopics(names, metadata.topic_shape())
            }
            _ => ToController::Topics(names),
        };

        to_controller::send(metadata_log, step, message);
    }
}

/// Closes the connections of the requests that have timed out.
pub(crate) fn wake_forwards(forwards: &mut Forwards, step: &mut StepContext) {
    let now = step.now.mono;
    while let Some(oldest) = forwards.waiting.first_entry().filter(|w| w.get().deadline <= now) {
        give_up(&oldest.remove(), step);
    }
}

/// Closes the connections of all waiting requests, so that their clients ask another broker.
pub(crate) fn give_up_all(forwards: &mut Forwards, step: &mut StepContext) {
    std::mem::take(&mut forwards.waiting).values().for_each(|waiting| give_up(waiting, step));
}

fn give_up(waiting: &ForwardedRequest, step: &mut StepContext) {
    let why = "the active controller has not answered: check that a majority of the voters runs";

    step.close(waiting.to, format!("{}: {why}", waiting.key.name()));
}
