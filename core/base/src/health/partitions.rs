//! Finds the problems of partitions: no leader, or too few in-sync replicas.

use std::collections::{BTreeMap, BTreeSet};

use quipu_protocol::wire::messages::metadata::{
    MetadataResponse, MetadataResponsePartition, MetadataResponseTopic,
};

use crate::health::code::Code;
use crate::health::finding::{Expectations, Finding, MIN_INSYNC, finding, partitions, some_named};
use crate::health::observations::Observations;
use crate::health::problem::Problem;
use crate::text::{counted, list, named};

/// Finds the problems of a topic's partitions. Partitions with the same problem share a finding.
pub(super) fn of_topic(
    view: &Observations,
    topic: &MetadataResponseTopic,
    expected: &Expectations,
    dead: &BTreeSet<i32>,
) -> Vec<Finding> {
    let name = topic.name.as_deref().unwrap_or_default();
    if topic.error_code.is_err() {
        let text = format!("topic {name}: {}: {}", topic.error_code, topic.error_code.message());
        return vec![finding(Code::TopicError, Vec::new(), text)];
    }

    let mut partitions: Vec<_> = topic.partitions.iter().collect();
    partitions.sort_by_key(|p| p.partition_index);
    // The defaults of internal topics are meant for three brokers, and no replica can be added to a
    // cluster that has fewer.
    let possible = if topic.is_internal { view.brokers.len() as i32 } else { i32::MAX };
    let needed = expected.min_insync.get(name).map(|needed| possible.min(*needed));
    let mut findings: Vec<Finding> = Vec::new();

    let examine = |p: &MetadataResponsePartition| {
        let adding = expected.adding.get(&(name.to_string(), p.partition_index));
        let found = of_partition(view, name, p, needed, dead)?;
        Some(of_planned_move(view, &found, adding.map_or(&[], Vec::as_slice)).unwrap_or(found))
    };

    for found in partitions.into_iter().filter_map(examine) {
        match findings.iter_mut().find(|other| other.text == found.text) {
            Some(other) => other.partitions.extend(found.partitions),
            None => findings.push(found),
        }
    }

    findings.iter_mut().for_each(|f| f.text = format!("{}: {}", named(&f.partitions), f.text));
    findings
}

/// Returns a note in place of a finding, if the only replicas out of sync are those that a
/// reassignment is adding on running brokers.
fn of_planned_move(view: &Observations, found: &Finding, adding: &[i32]) -> Option<Finding> {
    let is_running = |id: &i32| {
        view.brokers.iter().any(|b| b.id == *id && !b.fenced) && !view.silent.contains_key(id)
    };
    let is_planned = found.nodes.iter().all(|id| adding.contains(id) && is_running(id));
    if found.code != Code::UnderReplicated || !is_planned {
        return None;
    }

    let text = format!(
        "being copied to {}; `quipu cluster reassign --list` shows the progress",
        list(&found.nodes)
    );
    let partitions = found.partitions.clone();
    Some(Finding { partitions, ..finding(Code::Reassigning, found.nodes.clone(), text) })
}

/// Returns the worst problem of a partition. Its text is the same for all partitions with the same
/// problem.
fn of_partition(
    view: &Observations,
    topic: &str,
    p: &MetadataResponsePartition,
    needed: Option<i32>,
    dead: &BTreeSet<i32>,
) -> Option<Finding> {
    let sorted = |nodes: &[i32]| {
        nodes.iter().copied().collect::<BTreeSet<i32>>().into_iter().collect::<Vec<i32>>()
    };
    let all = sorted(&p.replica_nodes);
    let mut isr = sorted(&p.isr_nodes);

    isr.retain(|id| !dead.contains(id));
    let missing: Vec<i32> = all.iter().copied().filter(|id| !isr.contains(id)).collect();
    let in_sync = isr.len() as i32;
    let all = list(&all);
    let isr = list(&isr);
    let lacks = format!("not in sync: {}; in sync: {isr}; replicas: {all}", list(&missing));
    let found = |code, text: String| {
        let partitions = vec![(topic.to_string(), p.partition_index)];
        Some(Finding { partitions, ..finding(code, missing.clone(), text) })
    };
    if let Some(text) = without_leader(view, topic, p, dead, &all, &isr) {
        let found = found(Code::NoLeader, format!("it cannot be read or written: {text}"))?;

        // An offline log may stay in the ISR. The finding is an effect of what its broker reports.
        let nodes = if missing.is_empty() { sorted(&p.replica_nodes) } else { missing };
        return Some(Finding { nodes, ..found });
    }

    if let Some(needed) = needed.filter(|needed| in_sync < *needed) {
        let text = match missing.is_empty() {
            // A broker waits only for the replicas that exist.
            true => format!(
                "it has {}, and {MIN_INSYNC} is {needed}: records are \
                 acknowledged with fewer copies than that. Give it more replicas, with `quipu \
                 cluster reassign --topic {topic} --replication-factor {needed}`, or lower \
                 {MIN_INSYNC} of that topic",
                counted(in_sync, "replica")
            ),
            false => format!(
                "under {MIN_INSYNC}, {in_sync} of {needed}: writes with acks=all are refused; \
                 {lacks}"
            ),
        };

        return found(Code::UnderMinIsr, text);
    }

    if !missing.is_empty() {
        return found(Code::UnderReplicated, format!("under-replicated; {lacks}"));
    }
    None
}

/// Describes why a partition has no leader, and what to do. Returns `None` if it has one. `all` and
/// `isr` are its replicas and its in-sync replicas.
fn without_leader(
    view: &Observations,
    topic: &str,
    p: &MetadataResponsePartition,
    dead: &BTreeSet<i32>,
    all: &str,
    isr: &str,
) -> Option<String> {
    let partition = (topic.to_string(), p.partition_index);
    let is_damaged = |id: &i32| {
        view.reports
            .get(id)
            .is_some_and(|broker| broker.damaged().binary_search(&partition).is_ok())
    };
    let has_offline_dir = |id: &i32| view.has_reported(*id, |it| it.code() == Code::LogDirOffline);

    let mut absent: Vec<i32> =
        p.replica_nodes.iter().copied().filter(|id| !view.reports.contains_key(id)).collect();
    absent.sort_unstable();
    let unclean = format!(
        "`quipu cluster elect --unclean -t {topic}` or `kafka-leader-election --election-type \
         unclean` lets the undamaged replica with the most records lead without them"
    );

    match p.leader_id {
        leader @ 0.. if dead.contains(&leader) => Some(format!(
            "its leader, broker {leader}, does not answer, and without a quorum no other can be \
             elected"
        )),
        0.. => None,
        _ if p.replica_nodes.iter().all(is_damaged) => {
            Some(format!("no leader, since the logs of all replicas are damaged: {all}"))
        }
        _ if absent.is_empty() && p.replica_nodes.iter().any(has_offline_dir) => Some(format!(
            "no leader, although its brokers {all} run. Bring their offline log directories back, \
             or declare them replaced"
        )),
        _ if isr.is_empty() && absent.is_empty() => Some(format!(
            "no leader, although its brokers {all} run: none is known to have all records. After a \
             start, wait a minute while they compare their logs. If they run on empty or older \
             directories, start them on the newest ones. If those are lost for good, {unclean}"
        )),
        // An election needs a running replica.
        _ if isr.is_empty() && absent.len() == p.replica_nodes.len() => Some(format!(
            "no leader. Start its brokers {all}: one that has all records leads it. If those are lost \
             for good, run `quipu cluster reassign --from {}`; then {unclean}",
            absent[0]
        )),
        _ if isr.is_empty() => Some(format!(
            "no leader. Start its brokers {}: one that has all records leads it. If those are lost \
             for good, {unclean}",
            list(&absent)
        )),
        _ => Some(format!(
            "no leader. Start its brokers {isr}: the first that is back leads it; replicas: {all}"
        )),
    }
}

/// Finds partitions whose preferred leader is in sync but does not lead. Returns a note for each
/// such broker, since it carries too little load, unless it is in maintenance.
pub(super) fn unled(view: &Observations, metadata: &MetadataResponse) -> Vec<Finding> {
    let mut waiting: BTreeMap<i32, Vec<(String, i32)>> = BTreeMap::new();
    for (topic, p) in partitions(metadata).filter(|(_, p)| p.leader_id >= 0) {
        let preferred = p.replica_nodes.first().filter(|id| p.isr_nodes.contains(id));
        if let Some(id) = preferred.filter(|id| **id != p.leader_id) {
            waiting.entry(*id).or_default().push((topic.to_string(), p.partition_index));
        }
    }

    waiting.retain(|id, _| {
        view.reports
            .values()
            .all(|it| !it.problems.contains(&Problem::InMaintenance { broker: *id }))
    });

    let found = |(id, mut partitions): (i32, Vec<(String, i32)>)| {
        partitions.sort();
        let names = some_named(&partitions);
        let text =
            format!("broker {id} is the preferred leader and in sync, but others lead: {names}");
        Finding { partitions, ..finding(Code::NotPreferredLeader, vec![id], text) }
    };

    waiting.into_iter().map(found).collect()
}
