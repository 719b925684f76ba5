//! `quipu group reset-offsets`: moves the committed offsets of a group without members.

use std::path::PathBuf;

use clap::Args;
use quipu_admin::connection::Connection;
use quipu_admin::error::AdminError;
use quipu_admin::moment::now;
use quipu_admin::offset_reset::{Clamped, OffsetChange, OffsetReset, Position, ResetTarget};
use quipu_protocol::time::Timestamp;
use serde_json::{Value, json};

use crate::error::CommandError;
use crate::moment;
use crate::names::GroupName;
use crate::positions_file::{self, Wanted, to};
use crate::remote::{Format, Remote, put};
use crate::table::{or_dash, table};
use crate::warning::warn;

/// Flags of `quipu group reset-offsets`.
#[derive(Args, Debug)]
pub(crate) struct ResetArgs {
    #[command(flatten)]
    group: GroupName,
    /// The topic
    #[arg(short, long, required_unless_present = "from_file")]
    topic: Option<String>,
    /// Only this partition; may be given more than once
    #[arg(short, long, value_parser = clap::value_parser!(i32).range(0..))]
    partition: Vec<i32>,
    /// The new position: earliest, latest, an offset, or a time (2026-11-22T01:30:00Z, -2h,
    /// @MILLISECONDS)
    #[arg(
        long,
        value_name = "WHERE",
        value_parser = to,
        allow_hyphen_values = true,
        required_unless_present_any = ["shift_by", "from_file"]
    )]
    to: Option<ResetTarget>,
    /// Move by this many records; a negative number goes back
    #[arg(long, value_name = "N", allow_negative_numbers = true, conflicts_with = "to")]
    shift_by: Option<i64>,
    /// Take the positions from a file with lines of TOPIC,PARTITION,WHERE
    #[arg(long, value_name = "FILE", conflicts_with_all = ["topic", "partition", "to", "shift_by"])]
    from_file: Option<PathBuf>,
    /// Only show what would be done
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    remote: Remote,
}

impl ResetArgs {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        let cluster = self.remote.reach().await?;
        let reset = OffsetReset::prepare(&cluster, &self.group).await?;

        // Every position is found before the first is committed, so that a mistake changes nothing.
        let mut planned = Vec::new();
        for (topic, positions) in self.wanted()? {
            let moves = preview(&reset, &cluster, &topic, &positions).await?;
            planned.push((topic, moves));
        }

        if reset.creates_group() {
            warn(format_args!("group {} does not exist yet; new offsets create it", self.group));
        }

        for (topic, moves) in &planned {
            if !self.dry_run {
                reset.commit(&cluster, topic, moves).await?;
            }
            self.print(topic, moves);
        }

        Ok(())
    }

    fn wanted(&self) -> Result<Wanted, CommandError> {
        let named = self.topic.clone().zip(self.to.or(self.shift_by.map(ResetTarget::Shift)));
        let named = named
            .map(|(topic, to)| (topic, vec![Position { partitions: self.partition.clone(), to }]));

        match &self.from_file {
            Some(path) => positions_file::read(path),
            None => Ok(named.into_iter().collect()),
        }
    }

    fn print(&self, topic: &str, moves: &[OffsetChange]) {
        match self.remote.format {
            Format::Json => {
                let one = |m: &OffsetChange| {
                    json!({
                        "partition": m.partition,
                        "from": m.from,
                        "to": m.to,
                    })
                };

                let moves: Vec<Value> = moves.iter().map(one).collect();
                put(json!({
                    "group": *self.group,
                    "topic": topic,
                    "dry_run": self.dry_run,
                    "partitions": moves,
                }));
            }
            Format::Text => {
                let row = |m: &OffsetChange| {
                    vec![topic.into(), m.partition.to_string(), or_dash(m.from), m.to.to_string()]
                };
                put(table(&["TOPIC", "PARTITION", "FROM", "TO"], moves.iter().map(row)).trim_end());

                if self.dry_run {
                    put("nothing was changed: this was a dry run");
                }
            }
        }
    }
}

/// Returns the new offsets in one topic, and warns about those that were outside their logs.
pub(crate) async fn preview(
    reset: &OffsetReset,
    cluster: &Connection,
    topic: &str,
    positions: &[Position],
) -> Result<Vec<OffsetChange>, AdminError> {
    for position in positions {
        if let ResetTarget::Time(ms) = position.to {
            moment::warn_if_implausible(Timestamp(ms));

            if Timestamp(ms) > now() {
                let time = quipu_admin::moment::text(Timestamp(ms));
                warn(format_args!("{time} lies in the future: all records before it are skipped"));
            }
        }
    }

    let mut clamped = Vec::new();
    let changes = reset.preview(cluster, topic, positions, &mut clamped).await;

    for Clamped { partition, log, requested, used } in clamped {
        let (start, end) = log.into_inner();
        eprintln!("warning: {partition} has offsets {start} to {end}: {requested} becomes {used}");
    }
    changes
}
