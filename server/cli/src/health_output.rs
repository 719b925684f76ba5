//! Formats the health of a cluster.

use quipu_base::health::finding::Finding;
use quipu_base::health::verdict::{Health, describe_effects};
use quipu_base::text::duration;
use serde_json::{Value, json};

use crate::remote::partitions_json;

/// The most findings of one code that are printed.
const SHOWN: usize = 10;

/// Returns the lines for people: each problem with its effects, the notes, and the verdict.
pub(crate) fn text(health: &Health) -> Vec<String> {
    let causes = Vec::from_iter(health.causes());
    let mut lines = Vec::new();

    for alike in causes.chunk_by(|(a, _), (b, _)| (a.bad, a.code) == (b.bad, b.code)) {
        let (first, _) = alike[0];
        let mark = if first.bad { "BAD " } else { "note" };

        for (cause, effects) in alike.iter().take(SHOWN) {
            lines.push(format!("{mark}  {}", cause.text));
            lines.extend(describe_effects(effects).iter().map(|it| format!("        so {it}")));
        }
        if let more @ 1.. = alike.len().saturating_sub(SHOWN) {
            let code = first.code.name();
            lines
                .push(format!("{mark}  {more} more of the kind {code}, which --format json lists"));
        }
    }

    lines.extend(
        health
            .service
            .filter(|_| !health.is_well() && !health.is_denied)
            .map(|service| service.describe()),
    );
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
        "can_read": !health.is_denied && health.service.is_some_and(|it| it.unreadable == 0),
        "can_write": !health.is_denied && health.service.is_some_and(|it| it.unwritable == 0),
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
