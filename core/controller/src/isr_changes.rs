//! Decisions about in-sync replicas: the proposals of leaders, and replicas that are damaged or
//! have no room.

use std::collections::{BTreeMap, BTreeSet};

use quipu_log::replica::isr::{NotChanged, Proposal};
use quipu_log::replica::messages::Incarnation;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::alter_partition::{AlterPartition, IsrMember, alter_partition};
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId};
use quipu_protocol::wire::ErrorCode;
use quipu_step::log_line::Subject;
use quipu_step::peer::message::FromController;
use quipu_step::step_context::StepContext;

use crate::decide::{decide, is_registered_run, is_unfenced_run};
use crate::{ActiveController, replication_factor};

/// Decides the ISR changes that leaders propose, all on the same state: a second proposal for a
/// partition is stale.
pub(crate) fn decide_isr(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    step: &mut StepContext,
    from: BrokerId,
    run: Incarnation,
    proposals: Vec<(LogId, Proposal)>,
) {
    let mut records = Vec::new();
    let mut refused = Vec::new();
    let mut seen = BTreeSet::new();

    for (log, proposal) in proposals {
        if !seen.insert(log) {
            refused.push((log, proposal.partition_epoch, NotChanged::Stale));
            continue;
        }

        let asked = asked_isr(metadata, (from, run), log, &proposal);
        match alter_partition(&controller.view(metadata), &asked) {
            Ok(record) => records.extend(record),
            Err(code) => refused.push((log, proposal.partition_epoch, not_changed(code))),
        }
    }

    decide(metadata, controller, step, records);
    if controller.active.as_ref().is_some_and(|active| active.extends_later) {
        replication_factor::extend_topics(metadata, controller, step);
    }

    if !refused.is_empty() {
        step.send_as_controller(from, FromController::NotChanged(run, refused));
    }
}

pub(crate) fn replace_damaged(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    step: &mut StepContext,
    from: BrokerId,
    run: Incarnation,
    damaged: Vec<(LogId, LeaderEpoch)>,
) {
    if !is_registered_run(metadata, from, run.0) {
        return;
    }

    // Each partition only once: all decisions use the same state.
    let damaged: BTreeMap<LogId, LeaderEpoch> = damaged.into_iter().collect();
    let replaced = |(log, epoch)| controller.view(metadata).replace(from, log, epoch);
    let records: Vec<MetadataRecord> = damaged.into_iter().filter_map(replaced).collect();
    decide(metadata, controller, step, records);
}

/// Removes a follower from the in-sync replicas of the logs that it has no room for.
pub(crate) fn remove_full_follower(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    step: &mut StepContext,
    from: BrokerId,
    run: Incarnation,
    full: Vec<LogId>,
) {
    if !is_unfenced_run(metadata, from, run.0) {
        return;
    }

    // Each partition only once: all decisions use the same state.
    let full = BTreeSet::from_iter(full);
    let records: Vec<MetadataRecord> = full
        .into_iter()
        .filter_map(|log| controller.view(metadata).without_follower(from, log))
        .collect();

    if !records.is_empty() {
        step.warn(Subject::broker(from).line(format!(
            "broker {from} leaves the in-sync replicas of {} partitions: it cannot write their \
             logs. Check the free space on its disk, and its limit on open files",
            records.len()
        )));
        decide(metadata, controller, step, records);
    }
}

fn asked_isr(
    metadata: &Metadata,
    leader: (BrokerId, Incarnation),
    log: LogId,
    proposal: &Proposal,
) -> AlterPartition {
    let brokers = metadata.draft().brokers();
    // A leader may keep a replica in the ISR that it has not heard from in its epoch. Then the
    // registered run is meant.
    let run = |broker: &BrokerId| brokers.get(broker).map_or(0, |r| r.incarnation);
    let member = |(broker, seen): &(BrokerId, Option<Incarnation>)| IsrMember {
        broker: *broker,
        incarnation: seen.map_or_else(|| run(broker), |run| run.0),
    };

    AlterPartition {
        log,
        leader: IsrMember { broker: leader.0, incarnation: leader.1.0 },
        leader_epoch: proposal.epoch,
        partition_epoch: proposal.partition_epoch,
        isr: proposal.isr.iter().map(member).collect(),
    }
}

fn not_changed(code: ErrorCode) -> NotChanged {
    match code {
        ErrorCode::INELIGIBLE_REPLICA => NotChanged::Ineligible,
        ErrorCode::NOT_CONTROLLER => NotChanged::Unavailable,
        _ => NotChanged::Stale,
    }
}
