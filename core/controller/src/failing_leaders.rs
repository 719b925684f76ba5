//! A leader whose disk is full, or that keeps failing to read a log, has the controller elect
//! another in-sync replica.
//!
//! It is not fenced, since it can still follow, and serve reads and deletions where it has the only
//! replica. Leadership never goes to a broker with such a request of its own, so it stays where it
//! is once all disks are full.

use std::collections::BTreeSet;

use quipu_log::replica::messages::Incarnation;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::partition::{PartitionChange, PartitionState};
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::ids::{BrokerId, LogId};
use quipu_protocol::time::Instant;
use quipu_step::log_line::Subject;
use quipu_step::peer::message::{HAND_OVER_REPEAT_MS, HandOver};
use quipu_step::step_context::StepContext;

use crate::ActiveController;
use crate::decide::{decide, is_unfenced_run};

/// How long a broker that could not read a log is given no leadership, in milliseconds. It stops
/// reading once another replica leads, so nothing shows when the failure is over.
const UNREADABLE_MS: i64 = 60_000;

/// Handles a request for a hand-over, as the active controller.
pub(crate) fn hand_over(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    step: &mut StepContext,
    from: BrokerId,
    run: Incarnation,
    request: HandOver,
) {
    if !is_unfenced_run(metadata, from, run.0) {
        return;
    }

    let now = step.now.mono;
    let image = metadata.draft();
    let (wanted, relieved_ms, why) = match request {
        HandOver::DiskFull => {
            let led = image.partitions().filter(|(.., state)| state.leader == Some(from));
            let logs =
                led.map(|(topic, partition, _)| LogId { topic: topic.id, partition }).collect();

            (logs, HAND_OVER_REPEAT_MS + metadata.config().cluster.session_ms, "its disk is full")
        }
        HandOver::Failing(logs) => {
            (BTreeSet::from_iter(logs), UNREADABLE_MS, "it cannot read them, or their disk is full")
        }
    };
    if let Some(active) = &mut controller.active {
        active.relieved.insert(from, now.after_ms(relieved_ms));
    }

    let late = controller.late_brokers(now);
    let moved = wanted.into_iter().filter_map(|log| {
        let state = image.partition(log).filter(|state| state.leader == Some(from))?;
        Some(new_leader(log, successor(metadata, controller, state, &late, now)?))
    });
    let moved: Vec<MetadataRecord> = moved.take(metadata.bounds().elections_at_once).collect();

    if !moved.is_empty() {
        step.warn(Subject::broker(from).line(format!(
            "other replicas lead {} partitions that broker {from} led: {why}",
            moved.len()
        )));
        decide(metadata, controller, step, moved);
    }
}

/// Returns an in-sync replica that can do better. Those with a wrong clock, and then those in
/// maintenance, come last: they can at least take writes.
pub(crate) fn successor(
    metadata: &Metadata,
    controller: &ActiveController,
    state: &PartitionState,
    late: &[BrokerId],
    now: Instant,
) -> Option<BrokerId> {
    let is_fit = |id: &BrokerId| {
        metadata.draft().is_active(*id)
            && !late.contains(id)
            && !controller.has_disk_trouble(*id, now)
    };

    let drawbacks = |id: &BrokerId| {
        (metadata.draft().is_in_maintenance(*id), controller.has_wrong_clock(metadata, *id))
    };

    state.isr.iter().copied().filter(is_fit).min_by_key(drawbacks)
}

/// Returns the record that makes another in-sync replica the leader.
pub(crate) fn new_leader(log: LogId, leader: BrokerId) -> MetadataRecord {
    let change = PartitionChange { leader: Some(Some(leader)), ..PartitionChange::default() };
    MetadataRecord::partition_changed(log, change)
}
