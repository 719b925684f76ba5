//! Questions to the share coordinator, and its answers, which wait until its log is committed.

use quipu_metadata::Metadata;
use quipu_metadata::cache::state_topic::StateTopic;
use quipu_protocol::ids::{LogId, Offset};
use quipu_replicas::CoordinatorLogs;
use quipu_step::peer::message::PeerMessage;
use quipu_step::pending_replies::ReceivedRequest;
use quipu_step::share::snapshot::{ShareStateRequest, Verdict};
use quipu_step::step_context::StepContext;

use crate::peer_requests::broker_requests::{RequestPurpose, ShareRequester};
use crate::runtime::node::Node;
use crate::share::coordinator::Context;
use crate::{Coordinators, Event};

/// The most answers that wait for one shard. Beyond that, nothing more is appended to a log that
/// does not commit.
const MAX_UNCOMMITTED: usize = 5_000;

impl Coordinators {
    /// Handles a question of a broker, which may be this one.
    pub fn serve_share_state(
        &mut self,
        metadata: &Metadata,
        replicas: &mut dyn CoordinatorLogs,
        step: &mut StepContext,
        asker: ReceivedRequest,
        group: &str,
        question: ShareStateRequest,
    ) {
        if !self.accepts_request(metadata, asker.to, &asker.id) {
            return;
        }

        let log = self.shard_log_of(metadata, StateTopic::ShareState, group);
        let has_room = |log: &LogId| self.share_verdicts.len(*log) < MAX_UNCOMMITTED;
        let Some(shard) = log.filter(has_room).and_then(|log| replicas.usable(metadata, log).ok())
        else {
            return respond(step, &asker, &Verdict::Unavailable);
        };

        let leader_epoch = &|log| metadata.image().partition(log).map(|state| state.leader_epoch.0);
        let log = shard.log.id();
        let fresh_epoch = shard.log.end().0 as i32 & i32::MAX;
        let context = Context { now: step.now.wall, fresh_epoch, leader_epoch };
        let (decision, verdict) = self.share_state.ask(&context, group, question);

        self.carry_out(&mut Node { metadata, replicas, step }, StateTopic::ShareState, decision);
        self.watch_dead_letters(step.now.mono, log.partition);

        let shard = &replicas[log].log;
        if shard.high_watermark() < shard.end() && verdict != Verdict::Unavailable {
            self.share_verdicts.push(log, shard.end(), (asker, verdict));
        } else {
            respond(step, &asker, &verdict);
        }
    }

    /// Sends a question about a group. Returns false if that is not possible now.
    pub(crate) fn ask_share_coordinator(
        &mut self,
        node: &mut Node,
        group: &str,
        question: ShareStateRequest,
        asker: ShareRequester,
    ) -> bool {
        if !node.metadata.is_ready() {
            return false;
        }
        let Some(to) = self.coordinator_of(node.metadata, StateTopic::ShareState, group) else {
            self.events.push_back(Event::NeedsShareStateTopic);

            return false;
        };

        let purpose = RequestPurpose::ShareState(asker);
        let Some(id) = self.requests.await_response(node, to, purpose) else { return false };

        node.step.send(to, PeerMessage::ShareState { id, group: group.into(), question });
        true
    }

    /// Sends the answers whose records are committed now.
    pub(crate) fn share_state_committed(
        &mut self,
        step: &mut StepContext,
        log: LogId,
        high: Offset,
    ) {
        while let Some((asker, verdict)) = self.share_verdicts.next_committed(log, high) {
            respond(step, &asker, &verdict);
        }
    }

    /// Deletes the state of deleted topics, in one shard or in all.
    pub(crate) fn prune_share_state(&mut self, node: &mut Node, shard: Option<i32>) {
        let decision =
            self.share_state.prune(shard, |id| node.metadata.image().topic_by_id(id).is_none());
        self.carry_out(node, StateTopic::ShareState, decision);
    }
}

/// Sends the answer to a question.
pub(crate) fn respond(step: &mut StepContext, asker: &ReceivedRequest, verdict: &Verdict) {
    let ReceivedRequest { to, id } = asker;
    let frame = postcard::to_extend(verdict, Vec::new()).expect("plain values always encode");

    step.send(*to, PeerMessage::Response { run: id.run, number: id.number, frame });
}
