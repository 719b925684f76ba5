//! What the balancer learns: from committed records, and from the reports that it asks brokers for.

use quipu_base::balancer::plan::DiskUsage;
use quipu_base::balancer::reasons::Exclusion;
use quipu_base::config::balancer::{BALANCER, BalancerConfig, BalancerMode};
use quipu_base::config::cordon::CORDONED_LOG_DIRS;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::balancer::state::BalancerRecord;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::time::Instant;
use quipu_step::peer::message::{FromController, TroubleReport, UsageReport};
use quipu_step::step_context::StepContext;

use crate::ActiveController;
use crate::balancer::state::{Balancer, Usage, Wait, report_period_ms};

/// Asks a broker that has sent a heartbeat for a report, if one is due.
pub(crate) fn ask_if_due(
    metadata: &Metadata,
    controller: &mut ActiveController,
    step: &mut StepContext,
    broker: BrokerId,
) {
    let Some(active) = &mut controller.active else { return };
    let image = metadata.image();
    let config = &active.config.cluster.balancer;
    let is_draining =
        || image.balancer().exclusions().values().any(|it| *it == Exclusion::Draining);

    if image.balancer().mode(config) == BalancerMode::Off && !is_draining()
        || !image.is_active(broker)
        || metadata.is_controller_only(broker)
    {
        return;
    }

    let now = step.now.mono;
    let usage = active.balancer.usage.entry(broker).or_default();
    if usage.asked_at.is_none_or(|at| at.after_ms(report_period_ms(config)) <= now) {
        usage.asked_at = Some(now);
        step.send_as_controller(broker, FromController::ReportUsage(now));
    }
}

/// Takes a part of a broker's report.
pub(crate) fn usage_reported(
    metadata: &Metadata,
    controller: &mut ActiveController,
    now: Instant,
    from: BrokerId,
    report: UsageReport,
) {
    let Some(active) = &mut controller.active else { return };
    let Some(usage) = active.balancer.usage.get_mut(&from) else { return };

    if !usage.awaits(report.asked_at) {
        return;
    }

    let is_leader = |log| metadata.draft().partition(log).is_some_and(|it| it.leader == Some(from));
    active.balancer.sizes.extend(report.sizes.into_iter().filter(|(log, _)| is_leader(*log)));

    let Some(disk) = report.disk else { return };
    let config = &active.config.cluster.balancer;
    let is_too_full = |disk: DiskUsage| disk.percent() > config.disk_percent;
    let has_filled = is_too_full(disk) && usage.disk.is_some_and(|before| !is_too_full(before));

    let is_first = usage.reported_at.replace(report.asked_at).is_none();
    usage.disk = Some(disk).filter(|disk| disk.total_bytes > 0);
    usage.trouble.report_ended(report.asked_at);

    // A report has the measurement that the request before it has caused.
    let period_ms = report_period_ms(config);
    usage.arrived.retain(|ended_at, _| ended_at.after_ms(period_ms) > report.asked_at);

    let plan = active.balancer.plan.as_ref();
    if is_first && plan.is_some_and(|plan| plan.wait == Some(Wait::Report(from))) {
        active.balancer.plan_by(now);
    }
    if has_filled {
        active.balancer.cluster_changed(config, now);
    }
}

/// Takes a part of a broker's report about offline replicas and stalled moves.
pub(crate) fn trouble_reported(
    controller: &mut ActiveController,
    now: Instant,
    from: BrokerId,
    report: TroubleReport,
) {
    let usage = controller.active.as_mut().and_then(|active| active.balancer.usage.get_mut(&from));

    if let Some(usage) = usage.filter(|usage| usage.awaits(report.asked_at)) {
        usage.trouble.reported(now, report);
    }
}

impl Usage {
    /// Returns whether a report is new. Its time is of this controller's clock only if this
    /// controller has asked.
    fn awaits(&self, report: Instant) -> bool {
        self.asked_at.is_some_and(|at| at >= report)
            && self.reported_at.is_none_or(|at| at < report)
    }
}

/// Notes what a committed record means for the plans.
pub(crate) fn observe(
    metadata: &Metadata,
    controller: &mut ActiveController,
    now: Instant,
    record: &MetadataRecord,
) {
    let Some(active) = &mut controller.active else { return };
    let balancer = &mut active.balancer;
    let config = &active.config.cluster.balancer;

    match record {
        MetadataRecord::BrokerRegistered { broker, .. }
        | MetadataRecord::BrokerFenced { broker, .. }
        | MetadataRecord::BrokerUnfenced { broker, .. }
        | MetadataRecord::BrokerStopping { broker, .. }
        | MetadataRecord::BrokerUnregistered { broker, .. } => {
            // A broker that hands its partitions over is still there.
            if matches!(record, MetadataRecord::BrokerFenced { .. }) {
                balancer.absent_since.remove(broker);
            }
            balancer.broker_changed(metadata, config, now, *broker);
        }
        MetadataRecord::PartitionChanged { change, .. }
            if change.adding.is_some() || change.removing.is_some() =>
        {
            balancer.moved_at = now;
        }
        MetadataRecord::Balancer(BalancerRecord::Pinned(_)) => {
            balancer.cluster_changed(config, now);
        }
        MetadataRecord::Balancer(BalancerRecord::ExclusionSet(..)) => {
            balancer.cluster_changed(config, now);
            balancer.plan_by(now);
        }
        MetadataRecord::Balancer(BalancerRecord::Applying(_) | BalancerRecord::Released(_)) => {
            balancer.plan_by(now);
        }
        MetadataRecord::ConfigSet { name, .. }
            if name.starts_with(BALANCER) || name == CORDONED_LOG_DIRS =>
        {
            balancer.cluster_changed(config, now);
        }
        _ => {}
    }
}

impl Balancer {
    /// Returns whether a broker's report shows its disks as the last move has left them. A report
    /// has the measurement that the request before it has caused.
    pub(crate) fn has_current_report(&self, config: &BalancerConfig, broker: BrokerId) -> bool {
        let since = self.moved_at.after_ms(report_period_ms(config));
        self.usage.get(&broker).and_then(|usage| usage.reported_at).is_some_and(|at| at >= since)
    }

    fn broker_changed(
        &mut self,
        metadata: &Metadata,
        config: &BalancerConfig,
        now: Instant,
        broker: BrokerId,
    ) {
        match metadata.image().brokers().get(&broker) {
            Some(registration) if !registration.is_active() => {
                self.absent_since.entry(broker).or_insert(now);
            }
            _ => drop(self.absent_since.remove(&broker)),
        }

        self.usage.remove(&broker);
        self.cluster_changed(config, now);
    }
}
