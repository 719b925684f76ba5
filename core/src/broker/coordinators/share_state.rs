//! Questions to the share coordinator, and its answers, which wait until its log is committed.

use crate::broker::controller::decide::decide;
use crate::broker::controller::state::ActiveController;
use crate::broker::controller::topic_creation;
use crate::broker::coordinators::state::Coordinators;
use crate::broker::coordinators::state_topic::StateTopic;
use crate::broker::coordinators::{coordinator_lookup, decisions};
use crate::broker::metadata::state::Metadata;
use crate::broker::metadata_log::state::MetadataLog;
use crate::broker::partitions::logs::Logs;
use crate::broker::parts::Parts;
use crate::broker::peers::forwards::Forwards;
use crate::broker::peers::pending_requests::{ReceivedRequest, RequestPurpose, ShareRequester};
use crate::broker::peers::{broker_requests, forwarding};
use crate::broker::shares::dead_letter_reminders;
use crate::broker::step_context::StepContext;
use crate::cluster::creation_limits::Additions;
use crate::ids::{LogId, Offset};
use crate::peer::message::PeerMessage;
use crate::share::coordinator::{Context, ShareStateRequest, Verdict};

/// The most answers that wait for one shard. Beyond that, nothing more is appended to a log that
/// does not commit.
const MAX_UNCOMMITTED: usize = 5_000;

/// Has `__share_group_state` created, unless it exists.
pub(crate) fn need_share_state(
    metadata: &mut Metadata,
    metadata_log: &MetadataLog,
    controller: &ActiveController,
    forwards: &mut Forwards,
    logs: &mut Logs,
    step: &mut StepContext,
) {
    let mut additions = Additions::default();
    if let Err((_, why)) = topic_creation::need_state_topic(
        metadata,
        metadata_log,
        controller,
        forwards,
        step,
        StateTopic::ShareState,
        &mut additions,
    ) {
        step.warn(format!("share groups get no records: {why}"));
    }

    forwarding::ask_for_topics(metadata, metadata_log, forwards, step);
    if let Some(records) = Some(additions.into_records()).filter(|records| !records.is_empty()) {
        decide(metadata, logs, step, records);
    }
}

/// Sends a question about a group. Returns false if that is not possible now.
pub(crate) fn ask_share_coordinator(
    parts: &mut Parts,
    step: &mut StepContext,
    group: &str,
    question: ShareStateRequest,
    asker: ShareRequester,
) -> bool {
    let Parts {
        metadata,
        metadata_log,
        controller,
        lifecycle,
        forwards,
        broker_requests,
        logs,
        coordinators,
        ..
    } = parts;

    if !logs.is_ready() || metadata.check_consumer_groups().is_err() {
        return false;
    }
    let Some(to) =
        coordinator_lookup::coordinator_of(metadata, coordinators, StateTopic::ShareState, group)
    else {
        need_share_state(metadata, metadata_log, controller, forwards, logs, step);

        return false;
    };

    let id = broker_requests::await_response(
        metadata,
        lifecycle,
        broker_requests,
        step,
        to,
        RequestPurpose::ShareState(asker),
    );

    id.map(|id| step.send(to, PeerMessage::ShareState { id, group: group.into(), question }))
        .is_ok()
}

/// Handles a question of a broker, which may be this one.
pub(crate) fn serve_share_state(
    parts: &mut Parts,
    step: &mut StepContext,
    asker: ReceivedRequest,
    group: &str,
    question: ShareStateRequest,
) {
    let Parts { metadata, lifecycle, broker_requests, logs, coordinators, .. } = parts;

    if !logs.is_ready()
        || !broker_requests::is_new_request(
            metadata,
            lifecycle,
            broker_requests,
            asker.to,
            &asker.id,
        )
    {
        return;
    }

    let log = metadata.shard_log(StateTopic::ShareState, coordinators.shares.shard_of(group));
    let has_room = |log: &LogId| {
        coordinators.share_verdicts.get(log).is_none_or(|all| all.len() < MAX_UNCOMMITTED)
    };
    let Some(shard) = log.filter(has_room).and_then(|log| logs.usable(metadata, log).ok()) else {
        return broker_requests::respond(step, &asker, encoded(&Verdict::Unavailable));
    };

    let leader_epoch = &|log| metadata.image().partition(log).map(|state| state.leader_epoch.0);
    let log = shard.log.id();
    let fresh_epoch = shard.log.end().0 as i32 & i32::MAX;
    let (decision, verdict) = coordinators.shares.ask(
        &Context { now: step.now.wall, fresh_epoch, leader_epoch },
        group,
        question,
    );

    decisions::carry_out(parts, step, StateTopic::ShareState, decision);
    dead_letter_reminders::watch(
        &parts.coordinators,
        &mut parts.shares,
        step.now.mono,
        log.partition,
    );

    let shard = &parts.logs.partitions[&log].log;
    if shard.high_watermark() < shard.end() && verdict != Verdict::Unavailable {
        parts.coordinators.share_verdicts.entry(log).or_default().push_back((
            shard.end(),
            asker,
            verdict,
        ));
    } else {
        broker_requests::respond(step, &asker, encoded(&verdict));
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
pub(crate) fn prune_share_state(parts: &mut Parts, step: &mut StepContext, shard: Option<i32>) {
    let decision = parts
        .coordinators
        .shares
        .prune(shard, |id| parts.metadata.image().topic_by_id(id).is_none());
    decisions::carry_out(parts, step, StateTopic::ShareState, decision);
}

fn encoded(verdict: &Verdict) -> Vec<u8> {
    postcard::to_extend(verdict, Vec::new()).expect("plain values always encode")
}
