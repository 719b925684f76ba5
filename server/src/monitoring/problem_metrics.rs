//! The findings of `quipu cluster health` as a metric, as far as this node can make them.

use quipu_base::health::code::{Code, Severity};
use quipu_base::health::verdict::Health;
use quipu_core::broker::metrics::PartitionMetrics;
use quipu_core::broker::observations;
use quipu_net::monitor::Monitor;

use crate::monitoring::exposition::{Page, label};

/// Writes one series for each code, also if nothing is found.
pub(super) fn write(page: &mut Page, node: &Monitor, partitions: &[PartitionMetrics]) {
    let (metadata, expected) = observations::described(partitions);
    let health = Health::of(&node.observations(), &metadata, &expected);

    let series = |code: &Code| {
        let labels = [label("code", code.name()), label("severity", code.severity().name())];
        let of_code = health.findings.iter().filter(|it| it.code == *code);

        // A broker that is gone and has no replicas is only a note.
        let is_note = code.severity() == Severity::Note;
        (labels.join(","), of_code.filter(|it| it.bad || is_note).count())
    };
    page.gauge("quipu_problems", "Findings of health in this node's status and metadata.")
        .each(Code::ALL.iter().filter(|code| !code.needs_a_tool()).map(series));

    if let Some(age_ms) = health.restore_point_age_ms {
        page.gauge("quipu_restore_point_age_seconds", "Time of which a restore may lack records.")
            .one(age_ms as f64 / 1_000.0);
    }
}
