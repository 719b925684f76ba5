//! Names the checks that the user lacks an ACL for, so that their silence is not taken for health.

use super::finding::{Expectations, Finding, MIN_INSYNC, NOT_AUTHORIZED, note};
use crate::cluster_view::ClusterView;
use crate::error::QuorumError;

/// The most topics that a note names.
const TOPICS_NAMED: usize = 5;

/// Returns a note for each ACL that is missing.
pub(super) fn of_denials(view: &ClusterView, expected: &Expectations) -> Vec<Finding> {
    let mut findings = Vec::new();

    if view.quorum.as_ref().is_err_and(QuorumError::is_denial) {
        let text = "not authorized to check the metadata quorum: this user needs an ACL for \
                    Describe on the cluster. Topics that it may not describe are not checked \
                    either";
        findings.push(note(NOT_AUTHORIZED, Vec::new(), text));
    }

    let denied = view.reports.iter().filter(|(_, report)| report.is_denied);
    let brokers: Vec<i32> = denied.map(|(id, _)| *id).collect();
    if !brokers.is_empty() {
        let text = "not authorized to check disks, clocks and damaged logs: this user needs an \
                    ACL for DescribeConfigs on the cluster";
        findings.push(note(NOT_AUTHORIZED, brokers, text));
    }

    if !expected.denied_topics.is_empty() {
        let text = format!(
            "not authorized to check {MIN_INSYNC} of {}: this user needs an ACL for \
             DescribeConfigs on the topics",
            first_names(&expected.denied_topics)
        );
        findings.push(note(NOT_AUTHORIZED, Vec::new(), text));
    }

    findings
}

fn first_names(topics: &[String]) -> String {
    match topics.split_at_checked(TOPICS_NAMED) {
        Some((first, rest @ [_, ..])) => format!("{} and {} more", first.join(", "), rest.len()),
        _ => topics.join(", "),
    }
}
