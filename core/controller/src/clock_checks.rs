//! The active controller's comparison of wall clocks: a broker with a wrong clock leads no
//! partition that another replica can lead.

use quipu_metadata::Metadata;
use quipu_metadata::cluster::clock_check::ClockVerdict;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::ids::{BrokerId, LogId};
use quipu_protocol::time::Instant;
use quipu_step::log_line::Subject;
use quipu_step::step_context::StepContext;

use crate::ActiveController;
use crate::decide::decide;
use crate::failing_leaders::new_leader;

impl ActiveController {
    /// Returns whether the active controller knows that the clock of a broker is wrong.
    pub(crate) fn has_wrong_clock(&self, metadata: &Metadata, broker: BrokerId) -> bool {
        let verdict = self.active.as_ref().and_then(|active| {
            let most = metadata.config().cluster.clock_offset_ms;
            active.clocks.validate(broker, most)
        });
        matches!(verdict, Some(ClockVerdict::Wrong { .. }))
    }

    /// Returns whether the controller may move leadership to a broker of its own accord.
    pub(crate) fn is_fit_to_lead(
        &self,
        metadata: &Metadata,
        broker: BrokerId,
        now: Instant,
    ) -> bool {
        !metadata.draft().is_in_maintenance(broker)
            && !self.has_wrong_clock(metadata, broker)
            && !self.has_disk_trouble(broker, now)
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
        let mut live: Vec<BrokerId> = live.map(|(id, _)| *id).collect();
        active.clocks.compare(live.iter().copied(), brokers.len(), step.now.mono, most);

        live.retain(|id| controller.has_wrong_clock(metadata, *id));
        for wrong in live {
            move_leaders_from(metadata, controller, step, wrong);
        }
    }

    controller.active.as_ref()?.clocks.validate(broker, most)
}

fn move_leaders_from(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    step: &mut StepContext,
    broker: BrokerId,
) {
    let image = metadata.draft();
    let is_fit = |id: &BrokerId| {
        *id != broker
            && image.is_active(*id)
            && controller.is_fit_to_lead(metadata, *id, step.now.mono)
    };

    let led = image.partitions().filter(|(.., state)| state.leader == Some(broker));
    let moved = led.filter_map(|(topic, partition, state)| {
        let successor = state.isr.iter().copied().find(is_fit)?;
        Some(new_leader(LogId { topic: topic.id, partition }, successor))
    });
    let moved: Vec<MetadataRecord> = moved.take(metadata.bounds().elections_at_once).collect();

    if !moved.is_empty() {
        step.warn(Subject::broker(broker).line(format!(
            "the clock of broker {broker} is wrong: other replicas lead {} partitions that it led",
            moved.len()
        )));
        decide(metadata, controller, step, moved);
    }
}
