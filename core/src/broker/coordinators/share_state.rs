//! Questions to the share coordinator, and its answers, which wait until its log is committed.

use crate::broker::Broker;
use crate::broker::coordinators::state_topics::StateTopic;
use crate::broker::membership::pending_requests::{Purpose, Served, ShareAsker};
use crate::broker::step_context::StepContext;
use crate::cluster::creation_limits::Additions;
use crate::ids::{LogId, Offset};
use crate::peer::message::PeerMessage;
use crate::share::coordinator::{Context, Question, Verdict};

/// The most answers that wait for one shard. Beyond that, nothing more is appended to a log that
/// does not commit.
const MAX_UNCOMMITTED: usize = 5_000;

impl Broker {
    /// Has `__share_group_state` created, unless it exists.
    pub(crate) fn need_share_state(&mut self, step: &mut StepContext) {
        let mut additions = Additions::default();
        if let Err((_, why)) = self.cluster.need_state_topic(StateTopic::ShareState, &mut additions)
        {
            step.warn(format!("share groups get no records: {why}"));
        }
        self.cluster.ask_for_topics(step);
        if let Some(records) = Some(additions.into_records()).filter(|records| !records.is_empty())
        {
            self.cluster.decide(&mut self.logs, step, records);
        }
    }

    /// Sends a question about a group. Returns false if that is not possible now.
    pub(crate) fn ask_share_coordinator(
        &mut self,
        step: &mut StepContext,
        group: &str,
        question: Question,
        asker: ShareAsker,
    ) -> bool {
        if !self.logs.is_ready() || self.cluster.check_consumer_groups().is_err() {
            return false;
        }
        let Some(to) = self.coordinator_of(StateTopic::ShareState, group) else {
            self.need_share_state(step);
            return false;
        };
        let id = self.cluster.await_response(step, to, Purpose::ShareState(asker));
        id.map(|id| {
            self.cluster.tell(
                step,
                to,
                PeerMessage::ShareState { id, group: group.into(), question },
            )
        })
        .is_ok()
    }

    /// Handles a question of a broker, which may be this one.
    pub(crate) fn serve_share_state(
        &mut self,
        step: &mut StepContext,
        asker: Served,
        group: &str,
        question: Question,
    ) {
        if !self.logs.is_ready() || !self.cluster.is_new_request(asker.to, &asker.id) {
            return;
        }
        let log = self
            .cluster
            .shard_log(StateTopic::ShareState, self.coordinators.shares.shard_of(group));
        let has_room = |log: &LogId| {
            self.coordinators.share_verdicts.get(log).is_none_or(|all| all.len() < MAX_UNCOMMITTED)
        };
        let Some(shard) =
            log.filter(has_room).and_then(|log| self.logs.usable(&self.cluster, log).ok())
        else {
            return self.cluster.respond(step, &asker, encoded(&Verdict::Unavailable));
        };
        let leader_epoch =
            &|log| self.cluster.image().partition(log).map(|state| state.leader_epoch.0);
        let log = shard.log.id();
        let fresh_epoch = shard.log.end().0 as i32 & i32::MAX;
        let (decision, verdict) = self.coordinators.shares.ask(
            &Context { now: step.now.wall, fresh_epoch, leader_epoch },
            group,
            question,
        );
        self.carry_out(step, StateTopic::ShareState, decision);
        let shard = &self.logs.partitions[&log].log;
        if shard.high_watermark() < shard.end() && verdict != Verdict::Unavailable {
            self.coordinators.share_verdicts.entry(log).or_default().push_back((
                shard.end(),
                asker,
                verdict,
            ));
        } else {
            self.cluster.respond(step, &asker, encoded(&verdict));
        }
    }

    /// Sends the answers whose records are committed now.
    pub(crate) fn share_state_committed(
        &mut self,
        step: &mut StepContext,
        log: LogId,
        high: Offset,
    ) {
        let Some(waiting) = self.coordinators.share_verdicts.get_mut(&log) else { return };
        while let Some((_, asker, verdict)) = waiting.pop_front_if(|(end, ..)| *end <= high) {
            self.cluster.respond(step, &asker, encoded(&verdict));
        }
    }

    /// Tells a broker to ask again, since this one has resigned from the shard.
    pub(crate) fn share_question_dropped(&mut self, step: &mut StepContext, asker: &Served) {
        self.cluster.respond(step, asker, encoded(&Verdict::Unavailable));
    }

    /// Handles an answer. The frame is empty if none has come.
    pub(crate) fn share_state_answered(
        &mut self,
        step: &mut StepContext,
        asker: ShareAsker,
        frame: &[u8],
    ) {
        let verdict = postcard::from_bytes(frame).unwrap_or(Verdict::Unavailable);
        match asker {
            ShareAsker::Leader(log, group, number) => {
                self.share_stored(step, &(log, group), number, verdict)
            }
            ShareAsker::Operator(number) => self.offsets_answered(step, number, verdict),
        }
    }

    /// Deletes the state of deleted topics, in one shard or in all.
    pub(crate) fn prune_share_state(&mut self, step: &mut StepContext, shard: Option<i32>) {
        let decision = self
            .coordinators
            .shares
            .prune(shard, |id| self.cluster.image().topic_by_id(id).is_none());
        self.carry_out(step, StateTopic::ShareState, decision);
    }
}

fn encoded(verdict: &Verdict) -> Vec<u8> {
    postcard::to_extend(verdict, Vec::new()).expect("plain values always encode")
}
