//! Forwarding (KIP-590): any broker accepts admin requests that only the active controller can
//! decide or answer, and forwards them to it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use quipu_base::balancer::status::STATUS;
use quipu_base::caller::{Client, ReplyTo};
use quipu_metadata::Metadata;
use quipu_metadata::quorum::Quorum;
use quipu_protocol::ids::{BrokerId, ConnId, LeaderEpoch};
use quipu_protocol::time::Instant;
use quipu_protocol::wire::frame::{RequestHeader, decode_response};
use quipu_protocol::wire::messages::describe_configs::DescribeConfigsRequest;
use quipu_protocol::wire::resource_type::BROKER;
use quipu_protocol::wire::{ApiKey, ErrorCode, Request as Api, decode_request};
use quipu_step::authorization::refusals::refusal;
use quipu_step::peer::frames;
use quipu_step::peer::message::{
    ForwardId, ForwardOutcome, LARGEST_FORWARDED, Origin, PeerMessage, TOPICS_AT_ONCE,
    ToController, TopicShape,
};
use quipu_step::peer::seen_requests::{RequestNumber, SeenRequests};
use quipu_step::reply::reply;
use quipu_step::request_context::RequestContext;
use quipu_step::step_context::StepContext;

use crate::Membership;

/// How long a client waits for the decision, in milliseconds. Then its connection is closed, so
/// that the client asks again and finds out.
pub(crate) const PATIENCE_MS: i64 = 30_000;

/// The most requests that may have been decided since the oldest waiting one was sent. The active
/// controller remembers them until then.
const MAX_REMEMBERED: u64 = 100_000;

/// A client's request that waits for the active controller's decision.
#[derive(Debug)]
struct ForwardedRequest {
    to: ReplyTo,
    key: ApiKey,
    frame: Vec<u8>,
    origin: Origin,
    deadline: Instant,
    /// The broker that the request was last sent to, and its epoch as the active controller.
    asked: Option<(BrokerId, LeaderEpoch)>,
}

/// The forwarded requests, both sent and received.
#[derive(Debug, Default)]
pub(crate) struct Forwards {
    next: u64,
    waiting: BTreeMap<u64, ForwardedRequest>,

    seen: SeenRequests,
    /// Topics that clients asked for and that the active controller is to create.
    topics_wanted: BTreeSet<String>,
}

impl Forwards {
    fn is_full(&self, most_waiting: usize) -> bool {
        self.waiting.len() >= most_waiting || self.next - self.settled() >= MAX_REMEMBERED
    }

    /// Returns the lowest number that is still in use: no request below it waits.
    fn settled(&self) -> u64 {
        self.waiting.keys().next().copied().unwrap_or(self.next)
    }

    /// Returns the earliest deadline of the waiting requests: that of the oldest, since all wait
    /// equally long.
    pub(crate) fn first_deadline(&self) -> Option<Instant> {
        self.waiting.values().next().map(|waiting| waiting.deadline)
    }

    /// Forgets the requests of a closed connection.
    pub(crate) fn gone(&mut self, conn: ConnId) {
        self.waiting.retain(|_, waiting| !waiting.to.is_on(conn));
    }
}

/// Returns the active controller and its epoch, as far as this broker knows.
fn controller_in_epoch(membership: &Membership) -> Option<(BrokerId, LeaderEpoch)> {
    let quorum = membership.quorum()?;
    Some((quorum.leader()?, quorum.epoch()))
}

/// Sends a request of this broker itself to the active controller. Nothing waits for an answer.
pub(crate) fn forward_own(
    metadata: &Metadata,
    membership: &mut Membership,
    step: &mut StepContext,
    api: &Api,
) {
    let Some((controller, epoch)) = controller_in_epoch(membership) else { return };
    let Ok(frame) = frames::framed(api, &format!("broker-{}", metadata.me())) else { return };

    membership.forwards.next += 1;
    let id = ForwardId {
        epoch,
        run: metadata.run(),
        correlation: membership.forwards.next,
        settled: membership.forwards.settled(),
    };
    step.send(controller, PeerMessage::Forward { id, frame });
}

/// Sends the waiting requests that the current active controller has not received yet.
pub(crate) fn send_forwards(
    metadata: &Metadata,
    membership: &mut Membership,
    step: &mut StepContext,
) {
    let Some((controller, epoch)) = controller_in_epoch(membership) else { return };
    let run = metadata.run();
    let settled = membership.forwards.settled();

    for (correlation, waiting) in &mut membership.forwards.waiting {
        if waiting.asked.replace((controller, epoch)) == Some((controller, epoch)) {
            continue;
        }

        let id = ForwardId { epoch, run, correlation: *correlation, settled };
        let frame = waiting.frame.clone();
        let mut origin = waiting.origin.clone();

        let message = match origin.former_user.take() {
            None => PeerMessage::ForwardFor { id, frame, origin },
            Some(former_user) => PeerMessage::ForwardForRenamed { id, frame, origin, former_user },
        };
        step.send(controller, message);
    }
}

/// Returns whether only the active controller can decide or answer a request.
fn is_controllers(api: &Api) -> bool {
    if let Api::DescribeConfigs(request) = api {
        return asks_for_balancer(request);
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

/// Returns whether a request asks for the balancer's status, and for nothing else.
pub fn asks_for_balancer(request: &DescribeConfigsRequest) -> bool {
    let [resource] = &request.resources[..] else { return false };

    resource.resource_type == BROKER
        && resource.resource_name.is_empty()
        && resource.configuration_keys.as_deref().is_some_and(|keys| keys == [STATUS])
}

impl Membership {
    /// Notes a topic that the active controller is to create.
    pub fn want_topic(&mut self, name: String) {
        self.forwards.topics_wanted.insert(name);
    }

    /// Returns a request that another broker forwards, unless it is refused or has arrived before.
    pub fn accept_forwarded(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        by: BrokerId,
        id: ForwardId,
        frame: Vec<u8>,
    ) -> Option<(RequestHeader, Api)> {
        let correlation = id.correlation;
        let mut refuse = |outcome| step.send(by, PeerMessage::Forwarded { correlation, outcome });
        if !is_asked_in_time(metadata, self, by, &id) {
            refuse(ForwardOutcome::NotController);
            return None;
        }

        // The answer to a duplicate was sent, or will be.
        let number = RequestNumber { number: correlation, settled: id.settled };
        if !self.forwards.seen.is_new(by, (id.epoch, id.run), number) {
            return None;
        }

        let why = match decode_request(&Bytes::from(frame)) {
            Ok((header, api)) if is_controllers(&api) => return Some((header, api)),
            Ok((_, api)) => format!("{} is not its to answer", api.key().name()),
            Err(why) => format!("the request cannot be read: {why}"),
        };
        refuse(ForwardOutcome::Unanswerable(why));
        None
    }

    /// Returns the address of the response to such a request.
    pub fn reply_to_forwarder(
        &mut self,
        step: &mut StepContext,
        by: BrokerId,
        correlation: u64,
    ) -> ReplyTo {
        self.forwards.next += 1;
        step.replies().serve_forwarded(self.forwards.next, by, correlation)
    }

    /// Returns whether a request is for the active controller, and this broker is not that.
    pub fn is_for_controller(&self, metadata: &Metadata, api: &Api) -> bool {
        // If no leader of the quorum is known, this broker answers DescribeQuorum itself, and says
        // so.
        let has_leader = self.quorum().is_some_and(Quorum::has_leader);
        let answered_here = matches!(api, Api::DescribeQuorum(_)) && !has_leader;
        !self.leads_cluster(metadata)
            && !metadata.is_alone()
            && is_controllers(api)
            && !answered_here
    }

    /// Remembers a client's request that is decided here, until it is answered.
    pub fn remember_undecided(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        to: ReplyTo,
        from: &Arc<Client>,
        api: &Api,
    ) {
        let decides = self.leads_cluster(metadata) && is_controllers(api) && !to.is_forwarded();
        if decides && step.replies().undecided.len() < metadata.bounds().forwarded_requests {
            step.replies().undecided.insert(to, (Arc::clone(from), api.clone()));
        }
    }

    /// Handles the active controller's answer to a forwarded request.
    pub fn forwarded(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        from: BrokerId,
        correlation: u64,
        outcome: ForwardOutcome,
    ) {
        // The next controller has the request too, and may carry out what the former one has refused.
        let Some(waiting) = self.forwards.waiting.get_mut(&correlation) else { return };
        if waiting.asked.is_some_and(|(controller, _)| controller != from) {
            return;
        }

        let ForwardedRequest { to, key, .. } = *waiting;
        let read = match outcome {
            // The request is sent again once this broker knows the next active controller.
            ForwardOutcome::NotController => return waiting.asked = None,
            ForwardOutcome::Answer(frame) => {
                decode_response(key, frames::newest(key), &Bytes::from(frame)).map_err(|why| {
                    format!(
                        "its answer cannot be read: {why}; do all brokers run the same version?"
                    )
                })
            }
            ForwardOutcome::Unanswerable(why) => Err(why),
        };

        self.forwards.waiting.remove(&correlation);
        match read {
            Ok((_, response)) => reply(metadata, step, to, response),
            Err(why) => step
                .close(to, format!("{}: the active controller cannot answer, {why}", key.name())),
        }
    }

    /// Forwards a client's request.
    pub fn forward(&mut self, context: RequestContext, metadata: &Metadata, api: &Api) {
        let key = api.key();
        if self.forwards.is_full(metadata.bounds().forwarded_requests) {
            // Closing the connection would also drop the answers to its earlier requests. A client
            // that sends them all again would never get one.
            let why = "too many requests wait for the active controller; try again later";
            return context.reply(metadata, refusal(api, ErrorCode::NOT_CONTROLLER, why));
        }

        match frames::framed(api, &context.client.client_id) {
            Ok(frame) if frame.len() <= LARGEST_FORWARDED => {
                self.forwards.next += 1;
                let deadline = context.step.now.mono.after_ms(PATIENCE_MS);
                let Client { user, former_user, has_token, host, .. } =
                    Client::clone(context.client);
                let refuses_mutations = context.version_flags.refuses_mutations;
                let origin = Origin { user, has_token, host, refuses_mutations, former_user };
                let waiting =
                    ForwardedRequest { to: context.to, key, frame, origin, deadline, asked: None };

                self.forwards.waiting.insert(self.forwards.next, waiting);
                send_forwards(metadata, self, context.step);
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

    /// Asks the active controller to create the topics that were noted.
    pub fn ask_for_topics(&mut self, metadata: &Metadata, step: &mut StepContext) {
        if !self.forwards.topics_wanted.is_empty() {
            let wanted = std::mem::take(&mut self.forwards.topics_wanted);
            // Clients ask again for the topics beyond the limit.
            let names = wanted.into_iter().take(TOPICS_AT_ONCE).collect();
            let message = match self.metadata_log.known_controller() {
                Some(id) if metadata.is_controller_only(id) => {
                    ToController::ShapedTopics(names, TopicShape::of(metadata))
                }
                _ => ToController::Topics(names),
            };

            self.send_to_controller(step, message);
        }
    }
}

/// Returns whether this broker is the active controller that the request was sent to, and the
/// sender's run is the registered one. A request to an earlier controller may have been decided
/// already, and its result altered since.
fn is_asked_in_time(
    metadata: &Metadata,
    membership: &Membership,
    by: BrokerId,
    id: &ForwardId,
) -> bool {
    let known = metadata.draft().brokers().get(&by);
    membership.leads_cluster(metadata)
        && membership.quorum().map(Quorum::epoch) == Some(id.epoch)
        && known.is_some_and(|known| known.incarnation == id.run.0)
}
