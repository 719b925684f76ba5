//! Questions to the share coordinator, and its answers, which wait until its log is committed.

use quipu_metadata::Metadata;
use quipu_metadata::cache::state_topic::StateTopic;
use quipu_protocol::ids::{LogId, Offset};
use quipu_replicas::Replicas;
use quipu_step::peer::message::PeerMessage;
use quipu_step::pending_replies::ReceivedRequest;
use quipu_step::share::snapshot::ShareStateRequest;
use quipu_step::step_context::StepContext;

use crate::peer_requests::broker_requests;
use crate::peer_requests::broker_requests::{RequestPurpose, ShareRequester};
use crate::runtime::decisions;
use crate::share::coordinator::{Context, Verdict};
use crate::share_partitions::dead_letter_reminders;
use crate::{Coordinators, Event};

/// The most answers that wait for one shard. Beyond that, nothing more is appended to a log that
/// does not commit.
const MAX_UNCOMMITTED: usize = 5_000;

/// Sends a question about a group. Returns false if that is not possible now.
pub(crate) fn ask_share_coordinator(
    metadata: &Metadata,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
    group: &str,
    question: ShareStateRequest,
    asker: ShareRequester,
) -> bool {
    if !metadata.is_ready() || metadata.check_consumer_groups().is_err() {
        return false;
    }
    let Some(to) = coordinators.coordinator_of(metadata, StateTopic::ShareState, group) else {
        coordinators.events.push_back(Event::NeedsShareStateTopic);

        return false;
    };

    let id = broker_requests::await_response(
        metadata,
        &mut coordinators.requests,
        step,
        to,
        RequestPurpose::ShareState(asker),
    );

    id.map(|id| step.send(to, PeerMessage::ShareState { id, group: group.into(), question }))
        .is_ok()
}

impl Coordinators {
    /// Handles a question of a broker, which may be this one.
    pub fn serve_share_state(
        &mut self,
        metadata: &Metadata,
        replicas: &mut Replicas,
        step: &mut StepContext,
        asker: ReceivedRequest,
        group: &str,
        question: ShareStateRequest,
    ) {
        if !metadata.is_ready()
            || !broker_requests::is_new_request(metadata, &mut self.requests, asker.to, &asker.id)
        {
            return;
        }

        let log = metadata.shard_log(StateTopic::ShareState, self.share_state.shard_of(group));
        let has_room = |log: &LogId| {
            self.share_verdicts.get(log).is_none_or(|all| all.len() < MAX_UNCOMMITTED)
        };
        let Some(shard) = log.filter(has_room).and_then(|log| replicas.usable(metadata, log).ok())
        else {
            return broker_requests::respond(step, &asker, encoded(&Verdict::Unavailable));
        };

        let leader_epoch = &|log| metadata.image().partition(log).map(|state| state.leader_epoch.0);
        let log = shard.log.id();
        let fresh_epoch = shard.log.end().0 as i32 & i32::MAX;
        let (decision, verdict) = self.share_state.ask(
            &Context { now: step.now.wall, fresh_epoch, leader_epoch },
            group,
            question,
        );

        decisions::carry_out(metadata, replicas, self, step, StateTopic::ShareState, decision);
        dead_letter_reminders::watch(self, step.now.mono, log.partition);

        let shard = &replicas[log].log;
        if shard.high_watermark() < shard.end() && verdict != Verdict::Unavailable {
            self.share_verdicts.entry(log).or_default().push_back((shard.end(), asker, verdict));
        } else {
            broker_requests::respond(step, &asker, encoded(&verdict));
        }
    }
}

/// Sends the answers whose records are committed now.
pub(crate) fn share_state_committed(
    coordinators: &mut Coordinators,
    step: &mut StepContext,
    log: LogId,
    high: Offset,
) {
    let Some(waiting) = coordinators.share_verdicts.get_mut(&log) else { return };
    while let Some((_, asker, verdict)) = waiting.pop_front_if(|(end, ..)| *end <= high) {
        broker_requests::respond(step, &asker, encoded(&verdict));
    }
}

/// Tells a broker to ask again, since this one has resigned from the shard.
pub(crate) fn share_question_dropped(step: &mut StepContext, asker: &ReceivedRequest) {
    broker_requests::respond(step, asker, encoded(&Verdict::Unavailable));
}

/// Deletes the state of deleted topics, in one shard or in all.
pub(crate) fn prune_share_state(
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
    shard: Option<i32>,
) {
    let decision =
        coordinators.share_state.prune(shard, |id| metadata.image().topic_by_id(id).is_none());
    decisions::carry_out(metadata, replicas, coordinators, step, StateTopic::ShareState, decision);
}

fn encoded(verdict: &Verdict) -> Vec<u8> {
    postcard::to_extend(verdict, Vec::new()).expect("plain values always encode")
}
