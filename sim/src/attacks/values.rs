//! Plausible values for fields, by the field's name. With them, a request is processed up to the
//! changed field. Also record batches, valid and invalid.

use quipu_protocol::record::BatchBuilder;
use quipu_protocol::time::Timestamp;

/// The name of the existing topic.
pub(super) const TOPIC: &str = "t";
/// The name of the group in requests.
const GROUP: &str = "g";

/// Returns the text for a field; `None` stands for null where that is allowed.
pub(super) fn text(name: &str, joins: bool) -> Option<&'static str> {
    match name {
        "member_id" | "name" if joins => Some("x"),
        "subscribed_topic_names" | "source_topics" => Some(TOPIC),
        "server_assignor" => None,
        "topic" | "name" | "topic_name" | "resource_name" => Some(TOPIC),
        "protocol_type" => Some("consumer"),
        "host" => Some("localhost"),
        "transactional_id" | "group_instance_id" | "rack_id" | "reason" | "cluster_id" => None,
        "member_id" => Some(""),
        key if key.contains("group") || key.contains("key") => Some(GROUP),
        _ => Some("x"),
    }
}

/// Returns the number for a field.
pub(super) fn number(name: &str, joins: bool) -> i64 {
    match name {
        "member_epoch" if joins => 0,
        "max_records" => 10,
        "acks" | "replica_id" | "session_epoch" | "producer_id" | "producer_epoch"
        | "retention_time_ms" => -1,
        "leader_epoch"
        | "current_leader_epoch"
        | "last_fetched_epoch"
        | "committed_leader_epoch" => -1,
        "timestamp" | "generation_id" | "generation_id_or_member_epoch" | "member_epoch" => -1,
        "num_partitions" | "replication_factor" | "min_bytes" | "broker_id" | "broker_ids"
        | "replicas" => 1,
        "resource_type" | "count" => 2,
        "max_bytes" | "partition_max_bytes" => 1 << 20,
        "session_timeout_ms" => 10_000,
        name if name.ends_with("_ms") => 100,
        _ => 0,
    }
}

/// Returns whether a list must be empty in a member's first request.
pub(super) fn is_empty_in_a_join(name: &str) -> bool {
    name.ends_with("_tasks")
        || [
            "topic_partitions",
            "source_topic_regex",
            "acknowledgement_batches",
            "forgotten_topics_data",
        ]
        .contains(&name)
}

/// Returns a valid batch.
pub(super) fn batch() -> Vec<u8> {
    let mut batch = BatchBuilder::new();
    batch.push(Timestamp(1_800_000_000_000), Some(b"k"), Some(b"value"));
    batch.build().to_bytes().to_vec()
}

/// Returns invalid contents that a client may send in place of a batch, each with a description.
pub(super) fn bad_records() -> Vec<(&'static str, Vec<u8>)> {
    let good = batch();
    let changed = |at: usize, by: u8| {
        let mut bad = good.clone();
        bad[at] ^= by;
        bad
    };
    vec![
        ("no batch", Vec::new()),
        ("two batches", [good.clone(), good.clone()].concat()),
        ("a batch that is cut off", good[..good.len() - 1].to_vec()),
        ("the head of a batch", good[..30].to_vec()),
        ("a batch of an older format", changed(16, 3)),
        ("a batch with another checksum", changed(17, 1)),
        ("a batch with another length", changed(11, 1)),
        ("a batch with a negative length", changed(8, 0x80)),
        ("a batch with other contents", changed(good.len() - 1, 1)),
        ("noise", (0..200_u32).map(|i| (i * 37 % 251) as u8).collect()),
    ]
}
