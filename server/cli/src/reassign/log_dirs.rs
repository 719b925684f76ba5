//! Shows and follows the moves of replicas between the log directories of a broker.

use quipu_admin::connection::Connection;
use quipu_admin::reassignments::log_dirs::{self, BrokerDirs, DirMove, ReplicaDir};
use quipu_admin::reassignments::progress::Partition;
use quipu_base::text::counted;
use serde_json::{Value, json};

use super::follow::Watch;
use super::progress::share;
use crate::error::CommandError;
use crate::table::table;

/// Waits until these replicas are in their new directories.
pub(super) async fn complete(cluster: &Connection, moves: &[DirMove]) -> Result<(), CommandError> {
    let mut watch = Watch::start();

    loop {
        let moving = log_dirs::unfinished(cluster, moves).await?;
        if moving.is_empty() {
            eprintln!("all replicas are in their directories");
            return Ok(());
        }

        let copied = moving.iter().filter_map(|it| Some(it.moving_to.as_ref()?.1)).sum();
        let whole = moving.iter().map(|it| it.bytes).sum();
        let summary = format!(
            "{} between directories, {} copied",
            counted(moving.len(), "replica"),
            share(Some((copied, whole)))
        );
        watch.pause(cluster, format!("{} {copied}", moving.len()), summary).await?;
    }
}

pub(super) fn plan_text(moves: &[DirMove]) -> String {
    let row = |DirMove { broker, partition: (topic, partition), from, to }: &DirMove| {
        let from = from.clone().unwrap_or("-".into());
        vec![topic.clone(), partition.to_string(), broker.to_string(), from, to.clone()]
    };

    table(&["TOPIC", "PARTITION", "BROKER", "FROM", "TO"], moves.iter().map(row))
}

pub(super) fn plan_json(moves: &[DirMove]) -> Value {
    let one = |DirMove { broker, partition: (topic, partition), from, to }: &DirMove| json!({"topic": topic, "partition": partition, "broker": broker, "from": from, "to": to});
    moves.iter().map(one).collect()
}

pub(super) fn list_text(dirs: &BrokerDirs) -> String {
    let row = |((topic, partition), replica): (&Partition, &ReplicaDir)| {
        let (to, copied) = match &replica.moving_to {
            Some((dir, bytes)) => (dir.clone(), share(Some((*bytes, replica.bytes)))),
            None => ("-".into(), "-".into()),
        };
        vec![
            topic.clone(),
            partition.to_string(),
            replica.dir.clone(),
            replica.bytes.to_string(),
            to,
            copied,
        ]
    };

    let rows = dirs.replicas.iter().map(row);
    table(&["TOPIC", "PARTITION", "DIRECTORY", "BYTES", "MOVING TO", "COPIED"], rows)
}

pub(super) fn list_json(dirs: &BrokerDirs) -> Value {
    let one = |((topic, partition), replica): (&Partition, &ReplicaDir)| {
        let (to, copied) = replica.moving_to.clone().unzip();
        json!({
            "topic": topic,
            "partition": partition,
            "directory": replica.dir,
            "bytes": replica.bytes,
            "moving_to": to,
            "bytes_copied": copied,
        })
    };
    dirs.replicas.iter().map(one).collect()
}
