//! Formats the health of a cluster.

use quipu_base::health::finding::Finding;
use quipu_base::health::verdict::{Health, describe_effects};
use quipu_base::text::duration;
use serde_json::{Value, json};

use crate::remote::partitions_json;

/// Returns the lines for people: each problem with its effects, the notes, and the verdict.
pub(crate) fn text(health: &Health) -> Vec<String> {
    let mut lines = Vec::new();

    for (cause, effects) in health.causes() {
        lines.push(format!("{}  {}", if cause.bad { "BAD " } else { "note" }, cause.text));
        lines.extend(describe_effects(effects).iter().map(|effect| format!("        so {effect}")));
    }

    lines.extend(health.service.filter(|_| !health.is_well()).map(|service| service.describe()));
    lines.extend(
        health.restore_point_age_ms.map(|ms| format!("the restore point is {} old", duration(ms))),
    );
    lines.push(health.verdict.clone());
    lines
}

/// Returns the health for programs.
pub(crate) fn json(health: &Health) -> Value {
    let with_effects = |(cause, effects): (&Finding, &[Finding])| {
        let mut value = finding(cause);
        value["effects"] = effects.iter().map(finding).collect();
        value
    };
    let all = |is_problem: bool| -> Value {
        health.causes().filter(|(cause, _)| cause.bad == is_problem).map(with_effects).collect()
    };

    json!({
        "healthy": health.is_well() && !health.is_denied,
        "can_read": health.service.is_some_and(|it| it.unreadable == 0),
        "can_write": health.service.is_some_and(|it| it.unwritable == 0),
        "unreadable_partitions": health.service.map(|it| it.unreadable),
        "unwritable_partitions": health.service.map(|it| it.unwritable),
        "restore_point_age_ms": health.restore_point_age_ms,
        "problems": all(true),
        "notes": all(false),
        "text": health.verdict,
    })
}

fn finding(found: &Finding) -> Value {
    json!({
        "kind": found.code.name(),
        "severity": if found.bad { found.code.severity().name() } else { "note" },
        "partitions": partitions_json(&found.partitions),
        "nodes": found.nodes,
        "text": found.text,
        "remedy": found.code.remedy(),
    })
}
