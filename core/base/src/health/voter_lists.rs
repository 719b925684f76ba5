//! Compares the brokers' lists of voters with each other and with the metadata quorum.

use std::collections::{BTreeMap, BTreeSet};

use crate::health::code::Code;
use crate::health::finding::{Finding, finding};
use crate::health::observations::Observations;
use crate::text::list;

pub(super) fn of_voter_lists(view: &Observations) -> Vec<Finding> {
    // A single broker has no voters, and other versions of Kafka have no such setting.
    let named = view.reports.iter().filter(|(_, settings)| !settings.voters.is_empty());
    let mut lists: BTreeMap<&BTreeSet<i32>, Vec<i32>> = BTreeMap::new();
    named.for_each(|(id, settings)| lists.entry(&settings.voters).or_default().push(*id));

    let Some(quorum) = view.quorum.view() else { return Vec::new() };
    let votes: BTreeSet<i32> =
        quorum.state.current_voters.iter().map(|voter| voter.replica_id).collect();
    let mut findings = Vec::new();

    if lists.len() > 1 {
        let each = lists.iter().map(|(voters, at)| format!("{} at {}", shown(voters), list(at)));
        let each: Vec<String> = each.collect();
        let text = format!(
            "--voters differs between brokers: {}. Give all brokers the same list",
            each.join(", ")
        );
        findings.push(finding(
            Code::VoterListsDiffer,
            lists.values().flatten().copied().collect(),
            text,
        ));
    }

    let all: BTreeSet<i32> = lists.keys().flat_map(|voters| voters.iter().copied()).collect();
    for id in all.difference(&votes) {
        let text = format!(
            "broker {id} is in --voters, but has no vote in the metadata quorum: it gets one once \
             it runs and has caught up. If it is gone for good, or its vote was removed, remove \
             it from --voters"
        );
        findings.push(finding(Code::VoterWithoutVote, vec![*id], text));
    }

    for id in votes.difference(&all).filter(|_| !all.is_empty()) {
        let text = format!(
            "broker {id} votes in the metadata quorum, but no broker's --voters lists it: brokers \
             will refuse to start with that list. Add it to the list, or remove its vote with \
             `quipu cluster remove-voter {id}`"
        );
        findings.push(finding(Code::VoterNotListed, vec![*id], text));
    }

    findings
}

fn shown(ids: &BTreeSet<i32>) -> String {
    list(&ids.iter().copied().collect::<Vec<i32>>())
}
