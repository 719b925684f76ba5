//! The health of a cluster, as one function of what is known about it.

use std::collections::BTreeSet;

use quipu_protocol::wire::messages::metadata::MetadataResponse;

use crate::health::code::Code;
use crate::health::finding::{Expectations, Finding, finding};
use crate::health::hidden_topics::HiddenTopics;
use crate::health::observations::{Observations, QuorumState};
use crate::health::service::Service;
use crate::health::{
    brokers, causes, damage, denials, partitions, reported_problems, voter_lists, voters,
};
use crate::text::counted;

/// All findings about a cluster.
#[derive(Debug)]
pub struct Health {
    /// The problems, each followed by its effects, and then the notes.
    pub findings: Vec<Finding>,
    /// The summary in one line.
    pub verdict: String,
    /// Whether clients can read and write. `None` if no broker has told the partitions.
    pub service: Option<Service>,
    /// The age of the restore point in milliseconds, if the cluster makes copies and has one.
    pub restore_point_age_ms: Option<i64>,
    /// True if the user may not make every check. A lack of problems says little then.
    pub is_denied: bool,
}

impl Health {
    /// Finds the problems in the state that the cluster reports.
    pub fn of(view: &Observations, metadata: &MetadataResponse, expected: &Expectations) -> Health {
        let findings = causes::in_order(find(view, metadata, expected));
        let service = Service::of(view, &findings, metadata);

        let problems = findings.iter().filter(|it| it.bad && !it.is_effect).count();
        let running =
            view.brokers.iter().filter(|it| !it.fenced && !view.silent.contains_key(&it.id));
        let seen = format!(
            "{}, {}",
            counted(running.count(), "broker"),
            counted(service.partitions, "partition")
        );

        let is_denied = findings.iter().any(|it| it.code == Code::NotAuthorized);
        let verdict = match problems {
            0 if is_denied => format!("unknown: this user may not make every check; {seen}"),
            0 => format!("healthy: {seen}"),
            _ => format!("unhealthy: {}; {seen}", counted(problems, "problem")),
        };
        let ages = view.reports.values().filter_map(|status| status.restore_point_age_ms);

        Health {
            findings,
            verdict,
            service: Some(service),
            restore_point_age_ms: ages.min(),
            is_denied,
        }
    }

    /// Returns the health of a cluster whose brokers cannot finish their start, for this reason.
    pub fn without_quorum(text: String) -> Health {
        Health {
            findings: vec![finding(Code::QuorumUnknown, Vec::new(), text)],
            verdict: "unhealthy: 1 problem; no broker serves clients".into(),
            service: None,
            restore_point_age_ms: None,
            is_denied: false,
        }
    }

    /// Returns whether there are no problems.
    pub fn is_well(&self) -> bool {
        self.findings.iter().all(|it| !it.bad)
    }

    /// Returns the findings that are no effects, each with its effects.
    pub fn causes(&self) -> impl Iterator<Item = (&Finding, &[Finding])> {
        self.findings.chunk_by(|_, next| next.is_effect).filter_map(<[Finding]>::split_first)
    }
}

fn find(view: &Observations, metadata: &MetadataResponse, expected: &Expectations) -> Vec<Finding> {
    let mut findings = match &view.quorum {
        QuorumState::Led(quorum) => voters::of_quorum(quorum),
        QuorumState::Lost(why) => vec![brokers::of_lost_quorum(view, why)],
        QuorumState::Unsupported(why) => {
            let text = format!("the metadata quorum: {why}");
            vec![Finding { bad: false, ..finding(Code::QuorumUnknown, Vec::new(), text) }]
        }
        QuorumState::LedElsewhere | QuorumState::Denied => Vec::new(),
    };

    // Without a quorum, the metadata does not change any more and still lists dead brokers.
    let is_frozen = view.has_lost_quorum();
    let dead: BTreeSet<i32> = view.silent.keys().copied().filter(|_| is_frozen).collect();

    findings.extend(brokers::of_brokers(view, metadata));
    findings.extend(brokers::of_offsets_topic(view, metadata));
    findings.extend(voter_lists::of_voter_lists(view));
    findings.extend(reported_problems::of_reports(view));
    findings.extend(damage::of_damage(view, metadata));
    for topic in &metadata.topics {
        findings.extend(partitions::of_topic(view, topic, expected, &dead));
    }

    findings.extend(view.hidden_topics().into_iter().flat_map(HiddenTopics::findings));
    findings.extend(partitions::unled(view, metadata));
    findings.extend(expected.mismatches.iter().cloned());
    findings.extend(denials::of_denials(view, expected));
    findings
}

/// The most effects of one problem that are described one by one.
const EFFECTS_SHOWN: usize = 5;

/// Describes the effects of a problem in a few lines. Those that stop clients come first.
pub fn describe_effects(effects: &[Finding]) -> Vec<String> {
    let (short, mut others): (Vec<&Finding>, Vec<&Finding>) = effects
        .iter()
        .partition(|it| it.code == Code::UnderReplicated && !it.partitions.is_empty());
    others.sort_by_key(|it| it.code.severity());

    let mut lines: Vec<String> =
        others.iter().take(EFFECTS_SHOWN).map(|it| it.text.clone()).collect();
    if let more @ 1.. = others.len().saturating_sub(EFFECTS_SHOWN) {
        lines.push(format!("{more} more, which `quipu cluster health --format json` lists"));
    }

    match short[..] {
        [] => {}
        [only] => lines.push(only.text.clone()),
        _ => {
            let count: usize = short.iter().map(|it| it.partitions.len()).sum();
            lines.push(format!("{count} partitions are under-replicated"));
        }
    }
    lines
}
