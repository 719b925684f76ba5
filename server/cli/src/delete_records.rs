//! `quipu topic delete-records`: deletes the oldest records of a topic.

use clap::Args;
use quipu_admin::error::Partial;
use quipu_admin::moment::now;
use quipu_admin::record_deletion::{self, Before, Deletion};
use serde_json::{Value, json};

use crate::error::{ArgumentError, CommandError};
use crate::names::TopicName;
use crate::remote::{Format, Remote, put};
use crate::table::table;
use crate::{confirm, moment};

/// Flags of `quipu topic delete-records`.
#[derive(Args, Debug)]
pub(crate) struct DeleteRecordsArgs {
    #[command(flatten)]
    topic: TopicName,
    /// The first record to keep: an offset, a time (2026-11-22T01:30:00Z, -7d, @MILLISECONDS), or
    /// end to keep none
    #[arg(long, value_name = "WHERE", allow_hyphen_values = true, value_parser = before)]
    before: Before,
    /// Only this partition; may be given more than once
    #[arg(short, long, value_parser = clap::value_parser!(i32).range(0..))]
    partition: Vec<i32>,
    /// Only show what would be done
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    remote: Remote,
}

fn before(text: &str) -> Result<Before, ArgumentError> {
    match (text, moment::parse_position(text).transpose()?, text.parse::<i64>()) {
        ("end" | "latest", ..) => Ok(Before::End),
        (_, Some(time), _) if time > now() => {
            Err(ArgumentError::DeletionInFuture { text: text.to_string() })
        }
        (_, Some(time), _) => Ok(Before::Time(time.0)),
        (_, None, Ok(offset @ 0..)) => Ok(Before::Offset(offset)),
        _ => Err(ArgumentError::InvalidDeletionEnd { text: text.to_string() }),
    }
}

impl DeleteRecordsArgs {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        let cluster = self.remote.reach().await?;
        let plan =
            record_deletion::plan(&cluster, &self.topic, &self.partition, self.before).await?;
        if self.dry_run {
            self.print(&plan);
            return Ok(());
        }

        confirm::before_deleting(&cluster, std::slice::from_ref(&self.topic)).await?;
        let Partial { values, failures } =
            record_deletion::delete(&cluster, &self.topic, &plan).await;

        self.print(&values);
        CommandError::check_all(failures)
    }

    fn print(&self, deletions: &[Deletion]) {
        if self.remote.format == Format::Json {
            let one = |d: &Deletion| json!({"partition": d.partition, "from": d.from, "to": d.to});
            return put(json!({
                "topic": *self.topic,
                "dry_run": self.dry_run,
                "partitions": deletions.iter().map(one).collect::<Value>(),
            }));
        }

        let row = |d: &Deletion| {
            vec![self.topic.clone(), d.partition.to_string(), d.from.to_string(), d.to.to_string()]
        };
        let rows = deletions.iter().map(row);
        put(table(&["TOPIC", "PARTITION", "OLD START", "NEW START"], rows).trim_end());

        if self.dry_run {
            put("nothing was changed: this was a dry run");
        }
    }
}
