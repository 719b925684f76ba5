//! `quipu cluster acknowledge-losses`: prints the losses that health reports, and ends their reports.

use std::process::ExitCode;

use quipu_admin::health::losses;
use quipu_base::text::list;
use serde_json::json;

use crate::error::CommandError;
use crate::remote::{Format, Remote, partitions_json, put};

/// Runs the command. It fails if a broker has not told its losses.
pub(crate) async fn run(remote: Remote) -> Result<ExitCode, CommandError> {
    let cluster = remote.reach().await?;
    let found = losses::find(&cluster).await?;
    let mut acknowledged = Vec::new();
    let mut refusal = None;

    for (broker, losses) in &found.brokers {
        match losses::acknowledge(&cluster, *broker, losses).await {
            Ok(()) => acknowledged.push((*broker, losses)),
            Err(error) => refusal = Some(error),
        }
    }

    match remote.format {
        Format::Json => {
            let all = acknowledged.iter().map(|(broker, losses)| {
                json!({
                    "broker": broker,
                    "losses": losses.count,
                    "offsets": losses.offsets,
                    "partition_count": losses.partition_count,
                    "partitions": partitions_json(&losses.partitions),
                    "text": losses.describe(*broker),
                })
            });
            put(json!({"acknowledged": Vec::from_iter(all), "unseen_brokers": found.unseen}));
        }
        Format::Text if found.brokers.is_empty() && found.unseen.is_empty() => {
            put("no broker reports a loss");
        }
        Format::Text => {
            for (broker, losses) in acknowledged {
                put(format!("acknowledged: {}", losses.describe(broker)));
            }
        }
    }

    if !found.unseen.is_empty() {
        eprintln!(
            "error: these brokers have not told their losses: {}. They are down or no brokers of \
             Quipu, or this user lacks DescribeConfigs on the cluster",
            list(&found.unseen)
        );
    }
    match refusal {
        Some(error) => Err(error.into()),
        None if found.unseen.is_empty() => Ok(ExitCode::SUCCESS),
        None => Ok(ExitCode::FAILURE),
    }
}
