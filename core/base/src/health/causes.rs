//! Tells causes from their effects: one dead broker is one problem, whatever it had.

use std::collections::BTreeMap;

use crate::health::code::Code;
use crate::health::finding::Finding;

/// Returns the findings with each cause before its effects, and the notes last.
pub(super) fn in_order(mut findings: Vec<Finding>) -> Vec<Finding> {
    findings.sort_by_key(|it| (!it.bad, it.code));

    let mut groups: Vec<Vec<Finding>> = Vec::new();
    // The findings that may explain others, by broker, each with its group.
    let mut causes: BTreeMap<i32, Vec<(Code, usize)>> = BTreeMap::new();
    let mut lost_quorum = None;
    // The first topic with fewer replicas than `min.insync.replicas` stands for all of them.
    let mut short_topics = None;

    for mut finding in findings {
        let cause_at = |id: &i32| {
            let known = causes.get(id)?;
            known.iter().find(|(code, _)| explains(*code, finding.code)).map(|(_, group)| *group)
        };

        // All its brokers need a cause: it would stay otherwise.
        let of_brokers: Option<Vec<usize>> = finding.nodes.iter().map(cause_at).collect();
        let cause = of_brokers.and_then(|groups| groups.into_iter().min());
        let cause = lost_quorum.filter(|_| finding.code == Code::BrokerCutOff).or(cause);
        let is_short = finding.code == Code::UnderMinIsr && finding.nodes.is_empty();
        let cause = cause.or(short_topics.filter(|_| is_short)).filter(|_| finding.bad);

        let group = cause.unwrap_or(groups.len());
        short_topics = short_topics.or(is_short.then_some(group));
        if finding.bad && finding.code <= LAST_CAUSE {
            finding
                .nodes
                .iter()
                .for_each(|id| causes.entry(*id).or_default().push((finding.code, group)));
            lost_quorum = lost_quorum.or((finding.code == Code::QuorumUnknown).then_some(group));
        }

        finding.is_effect = cause.is_some();
        groups.resize_with(groups.len().max(group + 1), Vec::new);
        groups[group].push(finding);
    }
    groups.into_iter().flatten().collect()
}

/// The last code that can be a cause.
const LAST_CAUSE: Code = Code::LeaderLacksRecords;

/// Returns whether a finding about a broker explains another one about that broker.
fn explains(cause: Code, effect: Code) -> bool {
    let stops_broker = matches!(
        cause,
        Code::DiskStalled | Code::BrokerCutOff | Code::BrokerMissing | Code::BrokerUnreachable
    );

    match effect {
        Code::BrokerMissing => {
            stops_broker || matches!(cause, Code::QuorumUnknown | Code::DiskFull)
        }
        Code::LogFailing => {
            matches!(cause, Code::DiskFull | Code::DiskStalled | Code::LogDirOffline)
        }
        Code::CompactionStalled => matches!(cause, Code::DiskFull | Code::LogDamaged),
        Code::VoterSilent | Code::VoterLags => stops_broker || cause == Code::DiskFull,
        Code::MoveStalled
        | Code::HealingBlocked
        | Code::NoLeader
        | Code::UnderMinIsr
        | Code::UnderReplicated => cause != Code::RecordsLost,
        _ => false,
    }
}
