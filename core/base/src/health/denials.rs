//! Names the checks that the user lacks an ACL for, so that their silence is not taken for health.

use crate::health::code::Code;
use crate::health::finding::{Expectations, Finding, MIN_INSYNC, finding};
use crate::health::observations::Observations;
use crate::health::observations::QuorumState;

/// The most topics that a note names.
const TOPICS_NAMED: usize = 5;

/// Returns a note for each ACL that is missing.
pub(super) fn of_denials(view: &Observations, expected: &Expectations) -> Vec<Finding> {
    let mut findings = Vec::new();

    if matches!(view.quorum, QuorumState::Denied) {
        let text = "not authorized to check the metadata quorum: this user needs an ACL for \
                    Describe on the cluster";
        findings.push(finding(Code::NotAuthorized, Vec::new(), text));
    }

    let brokers = view.denied.clone();
    if !brokers.is_empty() {
        let text = "not authorized to check disks, clocks and lost records: this user needs an \
                    ACL for DescribeConfigs on the cluster";
        findings.push(finding(Code::NotAuthorized, brokers, text));
    }

    // A broker has checked these topics for the user.
    if view.hidden_topics().is_some() {
        return findings;
    }

    if expected.may_miss_topics {
        let text =
            "not authorized to check all topics: this user needs an ACL for Describe on them";
        findings.push(finding(Code::NotAuthorized, Vec::new(), text));
    }

    if !expected.denied_topics.is_empty() {
        let text = format!(
            "not authorized to check {MIN_INSYNC} of {}: this user needs an ACL for \
             DescribeConfigs on the topics",
            first_names(&expected.denied_topics)
        );
        findings.push(finding(Code::NotAuthorized, Vec::new(), text));
    }

    findings
}

fn first_names(topics: &[String]) -> String {
    match topics.split_at_checked(TOPICS_NAMED) {
        Some((first, rest @ [_, ..])) => format!("{} and {} more", first.join(", "), rest.len()),
        _ => topics.join(", "),
    }
}
