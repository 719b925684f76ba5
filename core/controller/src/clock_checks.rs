//! The active controller's comparison of wall clocks: a broker with a wrong clock leads no
//! partition that another replica can lead.

use quipu_metadata::Metadata;
use quipu_metadata::cluster::clock_check::ClockVerdict;
use quipu_metadata::cluster::partition::{PartitionChange, PartitionState};
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::time::Instant;
use quipu_step::log_line::Subject;
use quipu_step::step_context::StepContext;

use crate::ActiveController;
use crate::decide::decide;

impl ActiveController {
    /// Returns whether the active controller knows that the clock of a broker is wrong.
    pub(crate) fn has_wrong_clock(&self, metadata: &Metadata, broker: BrokerId) -> bool {
        let verdict = self.active.as_ref().and_then(|active| {
            let most = metadata.config().cluster.clock_offset_ms;
            active.clocks.validate(broker, most)
        });
        matches!(verdict, Some(ClockVerdict::Wrong { .. }))
    }
}

/// Returns the active controller's verdict on the clock of a broker that has reported it. Once
/// in each heartbeat interval, this compares all clocks and moves leadership away from brokers
/// with a wrong clock.
pub(crate) fn check_clock(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    step: &mut StepContext,
    broker: BrokerId,
) -> Option<ClockVerdict> {
    let interval = metadata.config().cluster.heartbeat_ms;
    let most = metadata.config().cluster.clock_offset_ms;
    let active = controller.active.as_mut()?;

    if active.clocks.are_due(step.now.mono, interval) {
        let brokers = metadata.draft().brokers();
        let live = brokers.iter().filter(|(_, r)| r.is_active());
        let live: Vec<BrokerId> = live.map(|(id, _)| *id).collect();
        active.clocks.compare(live.iter().copied(), brokers.len(), step.now.mono, most);

        for wrong in live
            .into_iter()
            .filter(|id| controller.has_wrong_clock(metadata, *id))
            .collect::<Vec<BrokerId>>()
        {
            move_leaders_from(metadata, controller, step, wrong);
        }
    }

    controller.active.as_ref()?.clocks.validate(broker, most)
}

fn leaders_to_move(
    metadata: &Metadata,
    controller: &ActiveController,
    broker: BrokerId,
    now: Instant,
) -> Vec<MetadataRecord> {
    let view = controller.view(metadata);
    let successor = |state: &PartitionState| {
        let mut others = state.isr.iter().filter(|id| **id != broker && view.image.is_active(**id));
        others
            .find(|id| {
                !controller.has_wrong_clock(metadata, **id)
                    && !controller.has_disk_trouble(**id, now)
                    && !view.image.is_in_maintenance(**id)
            })
            .copied()
    };

    let led = view.image.partitions().filter(|(.., state)| state.leader == Some(broker));
    let moved = led.filter_map(|(topic, partition, state)| {
        let change =
            PartitionChange { leader: Some(Some(successor(state)?)), ..PartitionChange::default() };
        Some(MetadataRecord::PartitionChanged { topic: topic.id, partition, change })
    });

    moved.take(metadata.bounds().elections_at_once).collect()
}

fn move_leaders_from(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    step: &mut StepContext,
    broker: BrokerId,
) {
    let moved = leaders_to_move(metadata, controller, broker, step.now.mono);
    if !moved.is_empty() {
        step.warn(Subject::broker(broker).line(format!(
            "the clock of broker {broker} is wrong: other replicas lead {} partitions that it led",
            moved.len()
        )));
        decide(metadata, controller, step, moved);
    }
}
