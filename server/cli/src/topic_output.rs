//! The text and the JSON of `quipu topic describe`.

use std::collections::BTreeMap;

use quipu_admin::topics::{PartitionOffsets, TopicDescription};
use quipu_base::text::{counted, list, size};
use quipu_protocol::wire::messages::metadata::{MetadataResponsePartition, MetadataResponseTopic};
use serde_json::{Value, json};

use crate::table::{printable, table};

/// The bytes of each partition at its leader, by topic and number.
pub(crate) type PartitionSizes = BTreeMap<(String, i32), i64>;

/// Returns the bytes of one replica of a topic, if the sizes of all its partitions are known.
pub(crate) fn topic_bytes(topic: &MetadataResponseTopic, sizes: &PartitionSizes) -> Option<i64> {
    topic.partitions.iter().map(|p| partition_bytes(topic, p, sizes)).sum()
}

fn partition_bytes(
    topic: &MetadataResponseTopic,
    partition: &MetadataResponsePartition,
    sizes: &PartitionSizes,
) -> Option<i64> {
    sizes.get(&(topic.name.clone()?, partition.partition_index)).copied()
}

/// Formats a size that may be unknown.
pub(crate) fn size_text(bytes: Option<i64>) -> String {
    bytes.map_or("-".into(), size)
}

fn shown(config_value: &Option<String>) -> &str {
    config_value.as_deref().unwrap_or("(hidden)")
}

fn offset_text(found: &PartitionOffsets, partition: i32) -> String {
    match found.get(&partition) {
        Some(Ok(offset)) => offset.to_string(),
        Some(Err(code)) => code.to_string(),
        None => "-".into(),
    }
}

/// Formats a topic for users.
pub(crate) fn text(description: &TopicDescription, sizes: &PartitionSizes) -> String {
    let TopicDescription { metadata: topic, configs, configs_error, starts, ends } = description;

    let name = topic.name.as_deref().unwrap_or_default();
    let mut partitions: Vec<_> = topic.partitions.iter().collect();
    partitions.sort_by_key(|p| p.partition_index);

    let row = |p: &&MetadataResponsePartition| {
        let leader = if p.leader_id < 0 { "none".to_string() } else { p.leader_id.to_string() };
        vec![
            p.partition_index.to_string(),
            leader,
            p.leader_epoch.to_string(),
            list(&p.replica_nodes),
            list(&p.isr_nodes),
            offset_text(starts, p.partition_index),
            offset_text(ends, p.partition_index),
            size_text(partition_bytes(topic, p, sizes)),
        ]
    };

    let rows: Vec<Vec<String>> = partitions.iter().map(row).collect();
    let head = ["PARTITION", "LEADER", "EPOCH", "REPLICAS", "ISR", "START", "END", "SIZE"];
    let mut out = format!(
        "topic {name}  id {}  {}  size {}\n",
        topic.topic_id,
        counted(rows.len(), "partition"),
        size_text(topic_bytes(topic, sizes))
    );

    if let Some(cause) = configs_error {
        out.push_str(&format!("  (configs not known: {})\n", cause.code));
    }

    for (name, value) in configs {
        out.push_str(&format!("  {}={}\n", printable(name), printable(shown(value))));
    }
    out + &table(&head, rows)
}

/// Formats a topic for programs.
pub(crate) fn json(description: &TopicDescription, sizes: &PartitionSizes) -> Value {
    let TopicDescription { metadata: topic, configs, configs_error, starts, ends } = description;

    let name = topic.name.as_deref().unwrap_or_default();
    let offset = |found: &PartitionOffsets, partition: i32| match found.get(&partition) {
        Some(Ok(offset)) => json!(offset),
        _ => Value::Null,
    };
    let partition = |p: &MetadataResponsePartition| {
        json!({
            "partition": p.partition_index,
            "leader": p.leader_id,
            "leader_epoch": p.leader_epoch,
            "replicas": p.replica_nodes,
            "isr": p.isr_nodes,
            "start_offset": offset(starts, p.partition_index),
            "end_offset": offset(ends, p.partition_index),
            "size_bytes": partition_bytes(topic, p, sizes),
        })
    };

    let configs: BTreeMap<&String, &str> =
        configs.iter().map(|(name, value)| (name, shown(value))).collect();
    json!({
        "topic": name,
        "topic_id": topic.topic_id.to_string(),
        "size_bytes": topic_bytes(topic, sizes),
        "configs": configs_error.is_none().then_some(configs),
        "configs_error": configs_error.as_ref().map(ToString::to_string),
        "partitions": topic.partitions.iter().map(partition).collect::<Vec<_>>(),
    })
}
