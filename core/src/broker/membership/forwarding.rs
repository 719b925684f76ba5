//! Forwarding (KIP-590): any broker accepts admin requests that only the active controller can
//! decide or answer, and forwards them to it.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::broker::authorization::refusals::refusal;
use crate::broker::cluster::Cluster;
use crate::broker::interface::{Caller, Client, Effect, Request};
use crate::broker::logs::Logs;
use crate::broker::membership::seen_requests::{RequestNumber, SeenRequests};
use crate::broker::step_context::StepContext;
use crate::broker::waiting::DelayedRequests;
use crate::broker::waiting::delayed_answers::Part;
use crate::broker::{Broker, HeldRequest};
use crate::cluster::features::FeatureLevel;
use crate::ids::{BrokerId, ConnId, LeaderEpoch, LogId};
use crate::peer::message::{ForwardId, ForwardOutcome, Origin, PeerMessage};
use crate::quorum::Quorum;
use crate::time::Instant;
use crate::wire::Request as Api;
use crate::wire::frame::{
    RequestHeader, decode_request, decode_response, encode_request, encode_response,
};
use crate::wire::version_flags::VersionFlags;
use crate::wire::{ApiKey, ErrorCode, Out};

/// How long a client waits for the decision, in milliseconds. Then its connection is closed, so
/// that the client asks again and finds out.
const PATIENCE_MS: i64 = 30_000;
/// The most requests that may have been decided since the oldest waiting one was sent. The active
/// controller remembers them until then.
const MAX_REMEMBERED: u64 = 100_000;
/// The size in bytes of the largest frame that is forwarded.
const LARGEST_FRAME: usize = 2 << 20;
/// The connection id of requests from other brokers. No client has it.
const FROM_BROKERS: ConnId = ConnId(u64::MAX);
/// The error message for requests that this broker cannot answer any more.
pub(crate) const DEPOSED: &str = "another broker is the active controller now";
/// The size in bytes of a frame's length field.
const LENGTH_BYTES: usize = 4;

/// A client's request that waits for the active controller's decision.
#[derive(Debug)]
struct Waiting {
    to: Caller,
    key: ApiKey,
    frame: Vec<u8>,
    origin: Origin,
    deadline: Instant,
    /// The broker that the request was last sent to, and its epoch as the active controller.
    asked: Option<(BrokerId, LeaderEpoch)>,
}

/// Another broker's request that this broker decides.
#[derive(Debug)]
struct Served {
    to: BrokerId,
    correlation: u64,
}

/// The forwarded requests, both sent and received.
#[derive(Debug, Default)]
pub(crate) struct Forwards {
    next: u64,
    waiting: BTreeMap<u64, Waiting>,
    served: BTreeMap<u64, Served>,
    seen: SeenRequests,
    /// The requests of this broker's own clients that it decides as the active controller and has
    /// not answered yet.
    undecided: BTreeMap<Caller, (Arc<Client>, Api)>,
    /// The outcomes of requests that this broker forwarded before it became the active controller
    /// itself, by their numbers. They are known only at the end of a step, so the next wake answers
    /// them.
    own_outcomes: Vec<(u64, ForwardOutcome)>,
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
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        if !self.own_outcomes.is_empty() {
            return Some(Instant(0));
        }
        self.waiting.values().next().map(|waiting| waiting.deadline)
    }

    /// Forgets the requests of a closed connection.
    pub(crate) fn gone(&mut self, conn: ConnId) {
        self.waiting.retain(|_, waiting| waiting.to.conn != conn);
        self.undecided.retain(|to, _| to.conn != conn);
    }
}

impl Cluster {
    /// Returns whether a request is for the active controller, and this broker is not that.
    pub(crate) fn is_for_controller(&self, api: &Api) -> bool {
        // If no leader of the quorum is known, this broker answers DescribeQuorum itself, and says
        // so.
        let has_leader = self.quorum.as_ref().is_some_and(Quorum::has_leader);
        let answered_here = matches!(api, Api::DescribeQuorum(_)) && !has_leader;
        !self.is_alone() && self.active.is_none() && is_controllers(api) && !answered_here
    }

    /// Remembers a client's request that is decided here, until it is answered.
    pub(crate) fn remember_undecided(&mut self, to: Caller, from: &Arc<Client>, api: &Api) {
        let decides =
            !self.is_alone() && self.active.is_some() && is_controllers(api) && !is_forwarded(to);
        if decides && self.forwards.undecided.len() < self.bounds.forwarded_requests {
            self.forwards.undecided.insert(to, (Arc::clone(from), api.clone()));
        }
    }

    /// Answers the requests that this broker has decided itself, and closes the connections of
    /// those that have timed out.
    pub(crate) fn wake_forwards(&mut self, step: &mut StepContext) {
        for (correlation, outcome) in std::mem::take(&mut self.forwards.own_outcomes) {
            self.forwarded(step, correlation, outcome);
        }

        let now = step.now.mono;
        while let Some(oldest) =
            self.forwards.waiting.first_entry().filter(|w| w.get().deadline <= now)
        {
            let waiting = oldest.remove();
            let why =
                "the active controller has not answered: check that a majority of the voters runs";
            step.close(waiting.to.conn, format!("{}: {why}", waiting.key.name()));
        }
    }

    /// Returns whether this broker is the active controller that the request was sent to, and the
    /// sender's run is the registered one. A request to an earlier controller may have been decided
    /// already, and its result altered since.
    fn is_asked_in_time(&self, by: BrokerId, id: &ForwardId) -> bool {
        let known = self.controller.draft().brokers().get(&by);
        self.active.is_some()
            && self.quorum_epoch() == Some(id.epoch)
            && known.is_some_and(|known| known.incarnation == id.run.0)
    }

    fn quorum_epoch(&self) -> Option<LeaderEpoch> {
        self.quorum.as_ref().map(Quorum::epoch)
    }

    /// Handles the active controller's answer to a forwarded request.
    pub(crate) fn forwarded(
        &mut self,
        step: &mut StepContext,
        correlation: u64,
        outcome: ForwardOutcome,
    ) {
        if outcome == ForwardOutcome::NotController {
            // The request is sent again once this broker knows the next active controller.
            if let Some(waiting) = self.forwards.waiting.get_mut(&correlation) {
                waiting.asked = None;
            }
            return;
        }
        let Some(Waiting { to, key, .. }) = self.forwards.waiting.remove(&correlation) else {
            return;
        };
        let read = match outcome {
            ForwardOutcome::Answer(frame) => decode_response(key, newest(key), &Bytes::from(frame))
                .map(|(_, response)| response)
                .map_err(|why| format!("its answer cannot be read: {why}")),
            ForwardOutcome::NotController => return,
            ForwardOutcome::Unanswerable(why) => Err(why),
        };
        match read {
            Ok(response) => step.reply(to, response),
            Err(why) => step.close(
                to.conn,
                format!(
                    "{}: the active controller cannot answer, {why}; do all brokers run the same \
                     version?",
                    key.name()
                ),
            ),
        }
    }

    /// Sends this step's replies to forwarded requests back to the brokers that forwarded them.
    /// `first` is the index of the step's first effect.
    pub(crate) fn return_forwarded(&mut self, step: &mut StepContext, first: usize) {
        if !self.forwards.undecided.is_empty() {
            for effect in &step.out[first..] {
                if let Effect::Reply { to, .. } = effect {
                    self.forwards.undecided.remove(to);
                }
            }
        }
        if self.forwards.served.is_empty() {
            return;
        }
        for effect in &mut step.out[first..] {
            let (seq, outcome) = match effect {
                Effect::Reply { to, response } if is_forwarded(*to) => {
                    let mut out = Out::new();
                    let written = encode_response(&mut out, 0, newest(response.key()), response);
                    let unwritten = |why| {
                        ForwardOutcome::Unanswerable(format!("its answer has no frame: {why}"))
                    };
                    (
                        to.seq,
                        written.map_or_else(unwritten, |()| ForwardOutcome::Answer(joined(out))),
                    )
                }
                _ => continue,
            };
            let Some(Served { to, correlation }) = self.forwards.served.remove(&seq) else {
                continue;
            };
            *effect = Effect::Send { to, message: PeerMessage::Forwarded { correlation, outcome } };
        }

        // A broker has no link to itself.
        let is_own =
            |effect: &mut Effect| matches!(effect, Effect::Send { to, .. } if *to == self.me);
        for effect in step.out.extract_if(first.., is_own) {
            if let Effect::Send {
                message: PeerMessage::Forwarded { correlation, outcome }, ..
            } = effect
            {
                self.forwards.own_outcomes.push((correlation, outcome));
            }
        }
    }

    /// Forwards a client's request.
    pub(crate) fn forward(
        &mut self,
        step: &mut StepContext,
        (to, from, version_flags): (Caller, &Client, VersionFlags),
        api: &Api,
    ) {
        let key = api.key();
        if self.forwards.is_full(self.bounds.forwarded_requests) {
            // Closing the connection would also drop the answers to its earlier requests. A client
            // that sends them all again would never get one.
            let why = "too many requests wait for the active controller; try again later";
            return step.reply(to, refusal(api, ErrorCode::NOT_CONTROLLER, why));
        }
        match framed(api, &from.client_id) {
            Ok(frame) if frame.len() <= LARGEST_FRAME => {
                self.forwards.next += 1;
                let deadline = step.now.mono.after_ms(PATIENCE_MS);
                let Client { user, former_user, has_token, host, .. } = from.clone();
                let refuses_mutations = version_flags.refuses_mutations;
                let origin = Origin { user, has_token, host, refuses_mutations, former_user };
                let waiting = Waiting { to, key, frame, origin, deadline, asked: None };
                self.forwards.waiting.insert(self.forwards.next, waiting);
                self.send_forwards(step);
            }
            Ok(frame) => step.close(
                to.conn,
                format!(
                    "a {} request of {} bytes is too large to be forwarded to the active \
                     controller",
                    key.name(),
                    frame.len()
                ),
            ),
            Err(why) => {
                step.close(to.conn, format!("a {} request cannot be forwarded: {why}", key.name()))
            }
        }
    }

    /// Sends a request of this broker itself to the active controller. Nothing waits for an answer.
    pub(crate) fn forward_own(&mut self, step: &mut StepContext, api: &Api) {
        let Some((controller, epoch)) = self.known_controller().zip(self.quorum_epoch()) else {
            return;
        };
        let Ok(frame) = framed(api, &format!("broker-{}", self.me)) else { return };

        self.forwards.next += 1;
        let id = ForwardId {
            epoch,
            run: self.member.run,
            correlation: self.forwards.next,
            settled: self.forwards.settled(),
        };
        self.tell(step, controller, PeerMessage::Forward { id, frame });
    }

    /// Sends the waiting requests that the current active controller has not received yet.
    pub(crate) fn send_forwards(&mut self, step: &mut StepContext) {
        let Some((controller, epoch)) = self.known_controller().zip(self.quorum_epoch()) else {
            return;
        };
        let run = self.member.run;
        let settled = self.forwards.settled();
        let reads_origin = self.supports >= FeatureLevel::SECURITY
            && (self.image().level() >= FeatureLevel::SECURITY
                || self.greetings.reads(controller, 3)
                || controller == self.me);
        let reads_former_user = self.image().level() >= FeatureLevel::FORMER_USERS;

        let unsent =
            self.forwards.waiting.iter_mut().filter(|(_, w)| w.asked != Some((controller, epoch)));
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
        unsent.into_iter().for_each(|message| self.tell(step, controller, message));
    }

    /// Returns the undecided requests of other brokers, which send them to the next active
    /// controller.
    pub(crate) fn give_up_forwarded(&mut self, step: &mut StepContext) {
        for Served { to, correlation } in std::mem::take(&mut self.forwards.served).into_values() {
            let outcome = ForwardOutcome::NotController;
            self.tell(step, to, PeerMessage::Forwarded { correlation, outcome });
        }
    }
}

impl Broker {
    /// Keeps the undecided requests of this broker's clients when another broker becomes the active
    /// controller. Their decisions may still be committed, so their answers wait until this log
    /// matches that of the next leader. Returns the parts that wait in vain.
    pub(crate) fn keep_undecided(&mut self, now: Instant) -> Vec<Part> {
        let Broker {
            logs: Logs { partitions, .. },
            waiting: DelayedRequests { answers, .. },
            cluster: Cluster { forwards, .. },
            ..
        } = self;
        let metadata = partitions.get_mut(&LogId::METADATA).expect("the quorum looks at it");
        let waits_on = |part: &Part| {
            answers
                .get(part.answer)
                .is_some_and(|pending| forwards.undecided.contains_key(&pending.to))
        };
        let given_up = metadata.waiters.take_if(|part| !waits_on(part));
        for part in metadata.waiters.iter() {
            answers.wait_until(part.answer, now.after_ms(PATIENCE_MS));
        }
        given_up
    }

    /// Forwards a request whose decision was truncated, and so never committed, to the next active
    /// controller.
    pub(crate) fn forward_undecided(&mut self, step: &mut StepContext, part: Part) {
        let undecided = self.waiting.answers.get(part.answer).map(|pending| pending.to);
        let undecided =
            undecided.and_then(|to| Some((to, self.cluster.forwards.undecided.remove(&to)?)));
        match undecided {
            Some((to, (from, api))) => {
                self.waiting.answers.take(part.answer);
                self.cluster.forward(step, (to, &from, VersionFlags::default()), &api);
            }
            None => self.waiting.part_failed(
                &mut self.logs,
                step,
                part,
                ErrorCode::NOT_CONTROLLER,
                DEPOSED,
            ),
        }
    }

    /// Handles a request that another broker forwards.
    pub(crate) fn serve_forwarded(
        &mut self,
        step: &mut StepContext,
        (to, id): (BrokerId, ForwardId),
        frame: Vec<u8>,
        Origin { user, has_token, host, refuses_mutations, former_user }: Origin,
    ) {
        let correlation = id.correlation;
        let refused = |outcome| PeerMessage::Forwarded { correlation, outcome };
        if !self.cluster.is_asked_in_time(to, &id) {
            return self.cluster.tell(step, to, refused(ForwardOutcome::NotController));
        }
        let number = RequestNumber { number: correlation, settled: id.settled };
        if !self.cluster.forwards.seen.is_new(to, (id.epoch, id.run), number) {
            // The request is a duplicate. Its answer was sent, or will be.
            return;
        }
        let (header, api) = match read_forwarded(frame) {
            Ok(read) => read,
            Err(why) => {
                return self.cluster.tell(step, to, refused(ForwardOutcome::Unanswerable(why)));
            }
        };
        if self.cluster.static_cordon_reported(&mut self.logs, step, to, &api) {
            return;
        }
        self.cluster.forwards.next += 1;
        let seq = self.cluster.forwards.next;
        let key = api.key();
        self.cluster.forwards.served.insert(seq, Served { to, correlation });
        let client_id = header.client_id.unwrap_or_default();
        let from = Client {
            client_id,
            host,
            user,
            former_user,
            has_token,
            advertised: (String::new(), 0),
        };
        let version_flags =
            VersionFlags { refuses_mutations, ..VersionFlags::of(key, header.version) };
        let to = Caller { conn: FROM_BROKERS, seq };
        self.route(
            step,
            HeldRequest { to, from: from.into(), version_flags, request: Request::Api(api) },
        );
    }
}

/// Encodes a request in its newest version.
fn framed(api: &Api, client_id: &str) -> Result<Vec<u8>, String> {
    let key = api.key();
    let header = RequestHeader {
        api_key: key,
        version: newest(key),
        correlation_id: 0,
        client_id: Some(client_id.into()),
    };

    let mut out = Out::new();
    encode_request(&mut out, &header, api).map_err(|why| why.to_string())?;
    Ok(joined(out))
}

/// Decodes a forwarded request, and checks that it is one for the active controller.
fn read_forwarded(frame: Vec<u8>) -> Result<(RequestHeader, Api), String> {
    match decode_request(&Bytes::from(frame)) {
        Ok((header, api)) if is_controllers(&api) => Ok((header, api)),
        Ok((_, api)) => Err(format!("{} is not its to answer", api.key().name())),
        Err(why) => Err(format!("the request cannot be read: {why}")),
    }
}

/// Returns whether a request was forwarded by another broker.
pub(crate) fn is_forwarded(to: Caller) -> bool {
    to.conn == FROM_BROKERS
}

fn newest(key: ApiKey) -> i16 {
    *key.accepted().end()
}

/// Returns whether only the active controller can decide or answer a request.
pub(crate) fn is_controllers(api: &Api) -> bool {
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

/// Returns a frame in one piece, without its length field.
pub(crate) fn joined(mut out: Out) -> Vec<u8> {
    let mut chunks = Vec::new();
    out.take(&mut chunks);
    chunks.concat().split_off(LENGTH_BYTES)
}
