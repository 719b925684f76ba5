//! Prints the findings of an audit.

use std::fmt::Write;

use quipu_base::text::counted;
use serde_json::{Value, json};

use super::findings::{Findings, Kind};

/// Each kind with its name in JSON, in the order of the report.
const KINDS: [(Kind, &str); 8] = [
    (Kind::Lost, "lost"),
    (Kind::Duplicates, "duplicates"),
    (Kind::Gaps, "gaps"),
    (Kind::Unexpected, "unexpected"),
    (Kind::Reordered, "reordered"),
    (Kind::WithoutId, "without_id"),
    (Kind::Unread, "unread"),
    (Kind::Unjudged, "unjudged"),
];

pub(super) fn text(
    topic: &str,
    input: Option<&str>,
    findings: &Findings,
    has_failed: bool,
) -> String {
    let against = input.map(|input| format!(", against {input}")).unwrap_or_default();
    let mut out = format!(
        "{topic}: {} with {}{against}",
        counted(findings.records, "record"),
        counted(findings.ids, "id")
    );

    for (kind, name) in KINDS.iter().filter(|(kind, _)| findings.judged.contains(kind)) {
        let finding = findings.found.get(kind);
        let _ =
            write!(out, "\n{:<11} {}", name.replace('_', " "), finding.map_or(0, |it| it.count));

        for example in finding.iter().flat_map(|it| &it.examples) {
            let _ = write!(out, "\n  {example}");
        }
    }

    if !findings.judged.contains(&Kind::Reordered) {
        out += "\nGaps and reordering were not judged: not all ids end in a number. --against compares with an input.";
    }
    if has_failed && findings.found.contains_key(&Kind::Unjudged) {
        out += "\nWhat cannot be judged does not pass: give each record an id of its own, or add --allow unjudged.";
    }
    out
}

/// A kind that was not judged is `null`.
pub(super) fn json(topic: &str, findings: &Findings, has_failed: bool) -> Value {
    let mut out = json!({"topic": topic, "ok": !has_failed, "records": findings.records, "ids": findings.ids});

    for (kind, name) in KINDS {
        let finding = findings.found.get(&kind);
        out[name] =
            json!(findings.judged.contains(&kind).then(|| finding.map_or(0, |it| it.count)));
        out["examples"][name] = json!(finding.map_or(&[][..], |it| &it.examples));
    }
    out
}
