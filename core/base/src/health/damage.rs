//! Finds damaged logs, and says what can be done about each.

use std::collections::BTreeMap;

use quipu_protocol::wire::messages::metadata::{MetadataResponse, MetadataResponsePartition};

use crate::health::code::Code;
use crate::health::finding::{Finding, finding, partitions, some_named};
use crate::health::observations::Observations;

/// Finds logs with unreadable records. Those of one broker share a finding if they have the same
/// remedy.
pub(super) fn of_damage(view: &Observations, metadata: &MetadataResponse) -> Vec<Finding> {
    let states: BTreeMap<(&str, i32), &MetadataResponsePartition> = partitions(metadata)
        .map(|(topic, state)| ((topic, state.partition_index), state))
        .collect();

    let mut damaged: BTreeMap<(i32, &str), Vec<(String, i32)>> = BTreeMap::new();
    for (id, status) in &view.reports {
        let is_fenced = view.brokers.iter().any(|broker| broker.id == *id && broker.fenced);

        for (topic, index) in status.damaged() {
            let remedy = remedy(states.get(&(topic.as_str(), *index)).copied(), is_fenced);
            damaged.entry((*id, remedy)).or_default().push((topic.clone(), *index));
        }
    }

    let findings = damaged.into_iter().map(|((id, remedy), partitions)| {
        let text = format!(
            "the disk of broker {id} has damaged records in {}. {remedy}",
            some_named(&partitions)
        );
        Finding { partitions, ..finding(Code::LogDamaged, vec![id], text) }
    });
    findings.collect()
}

fn remedy(state: Option<&MetadataResponsePartition>, is_fenced: bool) -> &'static str {
    let is_shared = state.is_some_and(|state| state.replica_nodes.len() > 1);

    // A fenced broker leads nothing, whatever its log is like. Salvaging could then truncate
    // readable records.
    let may_be_online = is_fenced || state.is_none_or(|state| state.leader_id >= 0);

    match (is_shared, may_be_online) {
        (true, true) => {
            "Another replica leads them as soon as one is in sync, and the damaged log is \
             replaced by a copy automatically. If this lasts, start the brokers that are missing, \
             or unregister those that are gone for good. The broker's log names the file and the \
             offset. If no replica has these records, none can catch up: save the earlier ones, \
             and delete all up to the next intact batch with kafka-delete-records"
        }
        (true, false) => {
            "The damaged log is replaced by a copy as soon as another replica leads. The broker's \
             log names the file and the offset. If all replicas are damaged or gone for good, \
             restart this broker once with `--salvage TOPIC-PARTITION,...`: that keeps the \
             records before the damage, so that this replica can be elected"
        }
        (false, true) => {
            "There is no other replica. The broker's log names the file and the position. All \
             other records are served: consumers must skip the damaged batch, whose offsets \
             kafka-dump-log shows. The damaged ones can only be restored from a backup of the \
             data directory; otherwise retention deletes them"
        }
        (false, false) => {
            "There is no other replica, and the log is offline. The broker's log names the file. \
             Restore it from a backup, or restart the broker once with `--salvage \
             TOPIC-PARTITION,...`: that serves the records before the damage, and moves the later \
             ones to a file"
        }
    }
}

#[test]
fn fenced_broker_is_not_advised_to_salvage() {
    let leaderless =
        MetadataResponsePartition { leader_id: -1, replica_nodes: vec![1], ..Default::default() };
    let advises_it = |is_fenced| remedy(Some(&leaderless), is_fenced).contains("--salvage");

    assert_eq!([false, true].map(advises_it), [true, false]);
}
