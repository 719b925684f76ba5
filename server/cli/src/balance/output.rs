//! Formats the status of the balancer.

use quipu_admin::balancer::{self, Progress, numbers};
use quipu_base::balancer::status::{BalancerStatus, BrokerStatus, MoveStatus};
use quipu_base::text::{counted, list, size};
use serde_json::{Value, json};

use super::follow::bar;
use crate::table::table;

/// Formats the status for people, with at most `listed` moves.
pub(super) fn text(status: &BalancerStatus, progress: Progress, listed: usize) -> String {
    let mut out =
        format!("balancer  {}\nstate     {}\n", status.mode.name(), balancer::verdict(status));
    if balancer::is_moving(status) {
        out += &format!("progress  {}\n", bar(progress, status));
    }

    let head = ["BROKER", "RACK", "REPLICAS", "PREFERRED", "SIZE", "DISK", "STATE"];
    if status.plan_age_ms.is_some() {
        out += "\n";
        out += &table(&head, status.brokers.iter().map(broker_row));
    }

    let rows: Vec<Vec<String>> = status.moves.iter().take(listed).map(move_row).collect();
    let shown = rows.len();
    if shown > 0 {
        out += "\n";
        out += &table(&["TOPIC", "PARTITION", "FROM", "TO", "COPIES", "STATE", "REASON"], rows);
    }
    if let more @ 1.. = status.remaining.moves.saturating_sub(shown) {
        let hint = if shown < status.moves.len() { "; --dry-run lists them" } else { "" };
        out += &format!("and {more} more{hint}\n");
    }

    out += "\n";
    status.obstacles.iter().for_each(|(_, why)| out += &format!("{why}\n"));
    if status.pinned > 0 {
        out += &format!(
            "an operator has chosen the replicas of {}; without --release, the balancer only \
             heals those\n",
            counted(status.pinned, "partition")
        );
    }
    out
}

/// Formats the status for programs.
pub(super) fn json(status: &BalancerStatus, progress: Progress) -> Value {
    let broker = |it: &BrokerStatus| {
        json!({
            "broker": it.id.0,
            "rack": it.rack,
            "state": it.state,
            "replicas": it.totals.replicas,
            "leaders": it.totals.leaders,
            "bytes": it.totals.bytes,
            "disk_percent": it.disk.map(|disk| disk.percent()),
        })
    };
    let planned = |it: &MoveStatus| {
        json!({
            "topic": it.topic,
            "partition": it.partition,
            "before": numbers(&it.from),
            "replicas": numbers(&it.to),
            "bytes": it.bytes,
            "reason": it.reason.name(),
            "running": it.is_running,
        })
    };
    let obstacles = status.obstacles.iter().map(|(id, why)| json!({"broker": id.0, "text": why}));
    let time_left = progress.time_left(status).filter(|_| balancer::is_moving(status));

    json!({
        "mode": status.mode.name(),
        "applying": status.is_applying,
        "text": balancer::verdict(status),
        "waits_for": status.waits_for,
        "brokers": status.brokers.iter().map(broker).collect::<Value>(),
        "partitions": status.moves.iter().map(planned).collect::<Value>(),
        "moves": progress.moves,
        "moves_completed": progress.completed_moves,
        "bytes": progress.bytes,
        "bytes_copied": progress.copied_bytes,
        "seconds_left": time_left.map(|left| left.as_secs()),
        "pinned_partitions": status.pinned,
        "obstacles": obstacles.collect::<Value>(),
    })
}

fn broker_row(broker: &BrokerStatus) -> Vec<String> {
    vec![
        broker.id.to_string(),
        broker.rack.clone().unwrap_or_else(|| "-".into()),
        broker.totals.replicas.to_string(),
        broker.totals.leaders.to_string(),
        size(broker.totals.bytes as i64),
        broker.disk.map_or("-".into(), |disk| format!("{} %", disk.percent())),
        broker.state.clone(),
    ]
}

fn move_row(planned: &MoveStatus) -> Vec<String> {
    vec![
        planned.topic.clone(),
        planned.partition.to_string(),
        list(&numbers(&planned.from)),
        list(&numbers(&planned.to)),
        size(planned.bytes as i64),
        if planned.is_running { "moving" } else { "planned" }.into(),
        planned.explanation(),
    ]
}
