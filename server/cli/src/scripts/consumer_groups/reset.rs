//! `kafka-consumer-groups --reset-offsets`: its flags, their times and durations, and its table.

use std::time::UNIX_EPOCH;

use clap::{ArgGroup, Args};
use quipu_admin::connection::Connection;
use quipu_admin::error::AdminError;
use quipu_admin::offset_reset::{OffsetReset, Position, ResetTarget};
use regex::Regex;

use crate::error::{ArgumentError, CommandError};
use crate::moment;
use crate::remote::put;
use crate::reset::preview;
use crate::table::Width::{self, AtLeast, Fixed};
use crate::table::{padded, printable};

const COLUMNS: [(&str, Width); 4] = [
    ("GROUP", AtLeast(15)),
    ("TOPIC", AtLeast(15)),
    ("PARTITION", Fixed(10)),
    ("NEW-OFFSET", Fixed(0)),
];

/// A topic and some of its partitions, or none for all.
type Scope = (String, Vec<i32>);

#[derive(Args, Debug)]
#[command(group(ArgGroup::new("topics").conflicts_with_all(["list", "describe", "delete"])))]
#[command(group(ArgGroup::new("position").conflicts_with_all(["list", "describe", "delete"])))]
pub(super) struct ResetFlags {
    /// Reset this topic, or some partitions as in orders:0,1; may be given more than once
    #[arg(long, group = "topics", value_parser = scope)]
    topic: Vec<Scope>,
    /// Reset all partitions with a committed offset
    #[arg(long, group = "topics")]
    all_topics: bool,
    /// Reset to the first record
    #[arg(long, group = "position")]
    to_earliest: bool,
    /// Reset to the end
    #[arg(long, group = "position")]
    to_latest: bool,
    /// Keep committed offsets, and reset other partitions to the end
    #[arg(long, group = "position")]
    to_current: bool,
    /// Reset to this offset
    #[arg(long, group = "position", value_name = "OFFSET", allow_negative_numbers = true)]
    to_offset: Option<i64>,
    /// Move by this many records, backwards if negative
    #[arg(long, group = "position", value_name = "N", allow_negative_numbers = true)]
    shift_by: Option<i64>,
    /// Reset to a time: 2026-11-22T01:30:00.000, in UTC unless a zone such as +01:00 follows
    #[arg(long, group = "position", value_name = "TIME", value_parser = datetime)]
    to_datetime: Option<i64>,
    /// Reset to this long ago, as in P1DT2H30M
    #[arg(long, group = "position", value_name = "DURATION", value_parser = ago)]
    by_duration: Option<i64>,
    /// Only show the new offsets, which is the default
    #[arg(long, conflicts_with_all = ["execute", "delete"])]
    dry_run: bool,
    /// Commit the new offsets
    #[arg(long)]
    execute: bool,
}

impl ResetFlags {
    pub(super) async fn run(
        &self,
        cluster: &Connection,
        groups: &[String],
    ) -> Result<(), CommandError> {
        if !self.execute && !self.dry_run {
            eprintln!("warning: this is a dry run; --execute commits the new offsets");
        }

        let mut rows = Vec::new();
        for group in groups {
            match OffsetReset::prepare(cluster, group).await {
                Err(AdminError::GroupActive { state, .. }) => put(format!(
                    "\nError: Assignments can only be reset if the group '{}' is inactive, but \
                     the current state is {state}.",
                    printable(group)
                )),
                reset => rows.extend(self.reset(cluster, group, &reset?).await?),
            }
        }

        put(format!("\n{}", padded(&COLUMNS, &rows, " ").join("\n")));
        Ok(())
    }

    /// Resets one group, and returns its rows. Nothing is committed before the offsets of all its
    /// topics are known.
    async fn reset(
        &self,
        cluster: &Connection,
        group: &str,
        reset: &OffsetReset,
    ) -> Result<Vec<Vec<String>>, CommandError> {
        let mut scopes = self.topic.clone();
        if self.all_topics {
            let all: Vec<_> = reset.committed().keys().collect();
            let topics = all.chunk_by(|a, b| a.topic == b.topic);
            scopes.extend(
                topics.map(|of| {
                    (of[0].topic.to_string(), of.iter().map(|of| of.partition).collect())
                }),
            );
        }

        let mut plans = Vec::new();
        for (topic, partitions) in &scopes {
            let position = Position { partitions: partitions.clone(), to: self.position() };
            plans.push((topic, preview(reset, cluster, topic, &[position]).await?));
        }

        let mut rows = Vec::new();
        for (topic, moves) in plans {
            if self.execute {
                reset.commit_as_consumer(cluster, topic, &moves).await?;
            }
            rows.extend(moves.iter().map(|m| {
                vec![group.into(), topic.clone(), m.partition.to_string(), m.to.to_string()]
            }));
        }

        Ok(rows)
    }

    fn position(&self) -> ResetTarget {
        let given = [
            self.to_earliest.then_some(ResetTarget::Earliest),
            self.to_latest.then_some(ResetTarget::Latest),
            self.to_current.then_some(ResetTarget::Current),
            self.to_offset.map(ResetTarget::Offset),
            self.shift_by.map(ResetTarget::Shift),
            // Negative times have special meanings in ListOffsets.
            self.to_datetime.or(self.by_duration).map(|ms| ResetTarget::Time(ms.max(0))),
        ];

        given.into_iter().flatten().next().expect("--reset-offsets requires a position")
    }
}

fn scope(text: &str) -> Result<Scope, ArgumentError> {
    let Some((topic, partitions)) = text.split_once(':') else {
        return Ok((text.into(), Vec::new()));
    };
    let number = |text: &str| {
        text.parse().map_err(|_| ArgumentError::NotAPartition { text: text.to_string() })
    };
    Ok((topic.into(), partitions.split(',').map(number).collect::<Result<_, _>>()?))
}

/// Parses a time with an optional zone. Returns milliseconds since 1970.
fn datetime(text: &str) -> Result<i64, ArgumentError> {
    Ok(moment::parse(text)?.0)
}

/// Parses a duration of ISO 8601. Returns the time that long ago, in milliseconds since 1970.
fn ago(text: &str) -> Result<i64, ArgumentError> {
    let form = Regex::new(r"(?i-u)^P(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+\.?\d*)S)?)?$")
        .expect("the regex is valid");
    let parts = form.captures(text).filter(|_| text.contains(|c: char| c.is_ascii_digit()));
    let parts = parts.ok_or(ArgumentError::NotADuration)?;
    let units = parts.iter().skip(1).zip([86_400.0, 3_600.0, 60.0, 1.0]);
    let seconds: f64 =
        units.filter_map(|(number, unit)| Some(number?.as_str().parse::<f64>().ok()? * unit)).sum();
    Ok(((UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64() - seconds) * 1000.0) as i64)
}
