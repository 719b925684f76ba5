//! Finds the problems of brokers: brokers that are down or unreachable, and a lost majority of the
//! voters.

use std::collections::{BTreeMap, BTreeSet};

use quipu_protocol::wire::messages::metadata::MetadataResponse;

use crate::health::code::Code;
use crate::health::finding::{Finding, finding, partitions};
use crate::health::observations::{BrokerView, Observations};
use crate::health::problem::Problem;
use crate::health::status::BrokerStatus;
use crate::text::{counted, list};
use crate::topic_names::GROUP_OFFSETS;

/// Describes a metadata quorum without a leader.
pub(super) fn of_lost_quorum(view: &Observations, none: &str) -> Finding {
    let voters = voters(view);
    let silent: Vec<i32> =
        voters.iter().copied().filter(|id| !view.reports.contains_key(id)).collect();
    let lost = "no new leaders are elected, and topics, configs and brokers cannot change";
    let voters: Vec<i32> = voters.into_iter().collect();
    let text = match (voters.len(), silent.len()) {
        (0, _) => format!("the metadata quorum has no leader: {lost}. {none}"),
        (all, 0) => format!(
            "the metadata quorum has no leader: {lost}. The voters {} all answer here: {} of them \
             must reach one another at the addresses in --voters ({})",
            list(&voters),
            all / 2 + 1,
            none
        ),
        (all, _) => format!(
            "the metadata quorum has no leader: {lost}. {} of the voters {} must run; {} {}: \
             start them. If they are lost for good, `quipu serve --recover-quorum` continues \
             without them (docs/guides/repairing.md)",
            all / 2 + 1,
            list(&voters),
            list(&silent),
            if silent.len() == 1 { "does not answer" } else { "do not answer" }
        ),
    };

    finding(Code::QuorumUnknown, silent, text)
}

/// Returns the voters that the brokers report. If none does, returns those in their `--voters`,
/// where a removed voter may still be listed.
fn voters(view: &Observations) -> BTreeSet<i32> {
    let all = |ids: fn(&BrokerStatus) -> &BTreeSet<i32>| -> BTreeSet<i32> {
        view.reports.values().flat_map(ids).copied().collect()
    };
    let reported = all(|broker| &broker.quorum_voters);
    if reported.is_empty() { all(|broker| &broker.voters) } else { reported }
}

/// Finds brokers that are fenced, or that do not answer at their advertised address.
pub(super) fn of_brokers(view: &Observations, metadata: &MetadataResponse) -> Vec<Finding> {
    let mut kept: BTreeMap<i32, Vec<(String, i32)>> = BTreeMap::new();
    for (topic, partition) in partitions(metadata) {
        let of = (topic.to_string(), partition.partition_index);
        partition.replica_nodes.iter().for_each(|id| kept.entry(*id).or_default().push(of.clone()));
    }

    let known: BTreeMap<i32, &BrokerView> = view.brokers.iter().map(|b| (b.id, b)).collect();
    let is_well =
        |id: &i32| known.get(id).is_some_and(|b| !b.fenced) && !view.silent.contains_key(id);
    let hidden = view.hidden_topics().map(|hidden| hidden.replicas.clone()).unwrap_or_default();
    let all: BTreeSet<i32> =
        kept.keys().chain(hidden.keys()).chain(known.keys()).copied().collect();
    let found = |id: i32| {
        let partitions = kept.get(&id).cloned().unwrap_or_default();
        let (code, what) = describe_broker(view, id, known.get(&id).copied());
        match partitions.len() + hidden.get(&id).unwrap_or(&0) {
            // An unreachable broker is a problem even without replicas, because clients are sent to
            // it.
            0 if code == Code::BrokerMissing => {
                let text = format!("{what}. It has no replicas");
                Finding { bad: false, ..finding(code, vec![id], text) }
            }
            n => {
                let text = format!("{what}. It has replicas of {}", counted(n, "partition"));
                Finding { partitions, ..finding(code, vec![id], text) }
            }
        }
    };

    all.into_iter().filter(|id| !is_well(id)).map(found).chain(of_shared_addresses(view)).collect()
}

/// Finds brokers that advertise the address of another one, as after a config was copied.
fn of_shared_addresses(view: &Observations) -> Vec<Finding> {
    let mut owners: BTreeMap<String, i32> = BTreeMap::new();
    let shared = |broker: &BrokerView| {
        let id = broker.id;
        let other = owners.insert(broker.address(), id)?;
        let text = format!(
            "brokers {other} and {id} both advertise {}, so clients reach only one of them. Correct \
             advertised.listeners (quipu serve --advertise)",
            broker.address()
        );
        Some(finding(Code::BrokerUnreachable, vec![id], text))
    };

    view.brokers.iter().filter(|it| !it.fenced).filter_map(shared).collect()
}

/// Returns a finding if groups cannot work, because their topic waits for more brokers.
pub(super) fn of_offsets_topic(
    view: &Observations,
    metadata: &MetadataResponse,
) -> Option<Finding> {
    if partitions(metadata).any(|(topic, _)| topic == GROUP_OFFSETS) {
        return None;
    }

    let is_cordoned = |broker: &&BrokerView| {
        let leaves = Problem::Decommissioning { broker: broker.id };

        view.reports.get(&broker.id).is_some_and(|report| report.is_cordoned)
            || view.reports.values().any(|report| report.problems.contains(&leaves))
    };
    let (cordoned, open): (Vec<_>, Vec<_>) = view.brokers.iter().partition(is_cordoned);

    // A single broker, which has no voters, ignores the setting.
    let in_cluster = view.reports.values().filter(|report| !report.voters.is_empty());
    let factor = in_cluster.filter_map(|report| report.offsets_factor).max();

    let why = if let Some(factor) = factor.filter(|factor| *factor > open.len()) {
        let others = match cordoned.is_empty() {
            true => "",
            false => " besides those that are cordoned or being decommissioned",
        };
        format!(
            "offsets.topic.replication.factor is {factor}, but the cluster has {}{others}. Start \
             more brokers, or lower the setting",
            counted(open.len(), "broker")
        )
    } else if !cordoned.is_empty() && open.iter().all(|broker| broker.fenced) {
        format!(
            "{GROUP_OFFSETS} cannot be created, because every broker is down, cordoned or being \
             decommissioned. Start another broker, or remove cordoned.log.dirs"
        )
    } else {
        return None;
    };

    Some(finding(Code::TooFewBrokers, Vec::new(), format!("consumer groups cannot work: {why}")))
}

/// Returns the code of the finding, and a description that says what to do.
fn describe_broker(view: &Observations, id: i32, known: Option<&BrokerView>) -> (Code, String) {
    let is_quipu = view.reports.values().any(|report| !report.quorum_voters.is_empty());
    let command = if is_quipu { "decommission" } else { "reassign --from" };
    let for_good = format!(
        "If it is gone for good, `quipu cluster {command} {id}` gives its replicas to others"
    );

    let Some(broker) = known else {
        let text = format!(
            "broker {id} is missing: it is down, or not in the cluster any more. Start it. \
             {for_good}"
        );
        return (Code::BrokerMissing, text);
    };

    let at = broker.address();
    match view.silent.get(&id) {
        Some(why) if broker.fenced => (
            Code::BrokerMissing,
            format!("broker {id} ({at}) is down: {why}. Start it. {for_good}"),
        ),
        None if view
            .has_reported(id, |it| matches!(it.code(), Code::DiskStalled | Code::DiskFull)) =>
        {
            (
                Code::BrokerMissing,
                format!("broker {id} ({at}) is running but fenced, until its disk works again"),
            )
        }
        None => {
            let text = format!(
                "broker {id} ({at}) is running but fenced: it is starting, or cannot reach the \
                 active controller. Its log says which"
            );
            (Code::BrokerMissing, text)
        }
        Some(why) if view.has_lost_quorum() => {
            (Code::BrokerMissing, format!("broker {id} ({at}) does not answer: {why}. Start it"))
        }
        Some(why) => {
            let text = format!(
                "broker {id} does not answer at {at}: {why}. The cluster still counts it as \
                 running: it went down just now, is at max.connections, or clients here cannot reach \
                 it at that address (advertised.listeners, quipu serve --advertise)"
            );
            (Code::BrokerUnreachable, text)
        }
    }
}
