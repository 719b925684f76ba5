//! `quipu group reset-offsets`: moves the committed offsets of a group without members.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::Args;
use quipu_client::{Target, TopicPartition};
use quipu_core::wire::messages::metadata::MetadataResponseTopic;
use quipu_core::wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
    OffsetCommitResponse,
};
use serde_json::{Value, json};

use super::group_kinds::{SHARE, set_share_offsets};
use super::group_view::GroupView;
use super::moment;
use super::names::GroupName;
use super::offsets::{END, Offsets, START, offsets, questions, topic_of};
use super::remote::{Cluster, Failed, Format, Remote, accepted, put, told};
use super::table::table;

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
    /// The new position: earliest, latest, an offset, or @TIME (milliseconds or
    /// 2026-11-22T01:30:00Z)
    #[arg(long, value_name = "WHERE", value_parser = to, required_unless_present_any = ["shift_by", "from_file"])]
    to: Option<To>,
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

/// The new position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum To {
    Earliest,
    Latest,
    Offset(i64),
    Time(i64),
    /// This many records after the committed offset.
    Shift(i64),
    /// The committed offset, or the end if there is none.
    Current,
}

fn to(text: &str) -> Result<To, String> {
    match (text, text.strip_prefix('@'), text.parse::<i64>()) {
        ("earliest" | "beginning", ..) => Ok(To::Earliest),
        ("latest" | "end", ..) => Ok(To::Latest),
        (_, Some(time), _) => moment::parse(time).map(|at| To::Time(at.0)),
        (_, None, Ok(offset @ 0..)) => Ok(To::Offset(offset)),
        _ => Err(format!("'{text}' is none of earliest, latest, OFFSET, @TIME")),
    }
}

/// For each topic, the partitions that move and where to. An empty list stands for all partitions.
type Wanted = BTreeMap<String, Vec<(Vec<i32>, To)>>;

/// Reads a file as `kafka-consumer-groups --export` writes it for one group.
fn read_positions(path: &Path) -> Result<Wanted, String> {
    let text = std::fs::read_to_string(path).map_err(|why| format!("{}: {why}", path.display()))?;
    let parse = |line: &str| match line
        .split(',')
        .map(|cell| cell.trim().trim_matches('"'))
        .collect::<Vec<_>>()[..]
    {
        [topic, partition, at] => Some((topic.to_owned(), partition.parse().ok()?, to(at).ok()?)),
        _ => None,
    };
    let mut wanted = Wanted::new();
    for (number, line) in (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty()) {
        let wrong = || format!("line {number} of {} is not TOPIC,PARTITION,WHERE", path.display());
        let (topic, partition, at) = parse(line).ok_or_else(wrong)?;
        wanted.entry(topic).or_default().push((vec![partition], at));
    }
    if wanted.is_empty() {
        Err(format!("{} names no partition", path.display()))
    } else {
        Ok(wanted)
    }
}

/// The change of one partition's committed offset.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Move {
    pub(crate) partition: i32,
    from: Option<i64>,
    pub(crate) to: i64,
}

impl ResetArgs {
    pub(crate) async fn run(self) -> Result<(), Failed> {
        let cluster = self.remote.open();
        let (committed, is_shared) = match GroupView::find(&cluster, &self.group).await? {
            Some(view) if !view.is_empty() => {
                return Err(Failed::one(format!(
                    "group {} has {} members, which would overwrite the new offsets: stop them \
                     first",
                    self.group,
                    view.group.members.len()
                )));
            }
            Some(view) => (view.committed, view.group.protocol_type == SHARE),
            // Offsets may be committed for a group that does not exist yet.
            None => (BTreeMap::new(), false),
        };
        // Every position is found before the first is committed, so that a mistake changes nothing.
        let mut planned = Vec::new();
        for (topic, positions) in self.wanted()? {
            let r = cluster.metadata(Some(std::slice::from_ref(&topic))).await?;
            let mut moves = Vec::new();
            for (partitions, to) in positions {
                let reset =
                    TopicReset { group: &self.group, topic: &topic, partitions: &partitions, to };
                moves.extend(reset.moves(&cluster, topic_of(&r, &topic)?, &committed).await?);
            }
            planned.push((topic, moves));
        }
        for (topic, moves) in &planned {
            if !self.dry_run && is_shared {
                let starts =
                    moves.iter().map(|m| (TopicPartition::new(topic.as_str(), m.partition), m.to));
                accepted(set_share_offsets(&cluster, &self.group, starts.collect()).await?, &None)?;
            } else if !self.dry_run {
                let reset =
                    TopicReset { group: &self.group, topic, partitions: &[], to: To::Current };
                reset.commit(&cluster, moves).await?;
            }
            self.print(topic, moves);
        }
        Ok(())
    }

    fn wanted(&self) -> Result<Wanted, String> {
        let named = self.topic.clone().zip(self.to.or(self.shift_by.map(To::Shift)));
        let named = named.map(|(topic, to)| (topic, vec![(self.partition.clone(), to)]));
        self.from_file.as_deref().map_or(Ok(named.into_iter().collect()), read_positions)
    }

    fn print(&self, topic: &str, moves: &[Move]) {
        match self.remote.format {
            Format::Json => {
                let one = |m: &Move| json!({"partition": m.partition, "from": m.from, "to": m.to});
                let moves: Vec<Value> = moves.iter().map(one).collect();
                put(
                    json!({"group": *self.group, "topic": topic, "dry_run": self.dry_run, "partitions": moves}),
                );
            }
            Format::Text => {
                let from = |m: &Move| m.from.map_or("-".to_string(), |f| f.to_string());
                let row = |m: &Move| {
                    vec![topic.to_owned(), m.partition.to_string(), from(m), m.to.to_string()]
                };
                put(table(
                    &["TOPIC", "PARTITION", "FROM", "TO"],
                    &moves.iter().map(row).collect::<Vec<_>>(),
                )
                .trim_end());
                if self.dry_run {
                    put("nothing was changed: this was a dry run");
                }
            }
        }
    }
}

/// The reset of a group's offsets in one topic.
pub(crate) struct TopicReset<'a> {
    pub(crate) group: &'a str,
    pub(crate) topic: &'a str,
    /// Empty for all partitions.
    pub(crate) partitions: &'a [i32],
    pub(crate) to: To,
}

impl TopicReset<'_> {
    /// Returns the new offsets, without committing them.
    pub(crate) async fn moves(
        &self,
        cluster: &Cluster,
        topic: &MetadataResponseTopic,
        committed: &BTreeMap<TopicPartition, i64>,
    ) -> Result<Vec<Move>, Failed> {
        let (asked, leaderless) = questions(topic, START);
        if let Some(partition) = leaderless.first() {
            return Err(Failed::one(format!(
                "partition {partition} of {} has no leader now",
                self.topic
            )));
        }
        let starts = offsets(cluster, &asked).await?;
        let ends = offsets(cluster, &questions(topic, END).0).await?;
        let times = match self.to {
            To::Time(at) => offsets(cluster, &questions(topic, at).0).await?,
            _ => Offsets::new(),
        };
        let mut moves = Vec::new();
        for partition in self.chosen(topic)? {
            let of = TopicPartition::new(self.topic, partition);
            let start = found(&starts, &of)?;
            let end = found(&ends, &of)?;
            let from = committed.get(&of).copied();
            let to = match self.to {
                To::Earliest => start,
                To::Latest => end,
                To::Offset(offset) => within(&of, offset, (start, end)),
                To::Current => from.unwrap_or(end),
                To::Shift(by) => {
                    let from =
                        from.ok_or_else(|| format!("{of} has no committed offset to shift"))?;
                    within(&of, from.saturating_add(by), (start, end))
                }
                To::Time(_) => match found(&times, &of)? {
                    offset @ 0.. => offset,
                    _ => end,
                },
            };
            moves.push(Move { partition, from, to });
        }
        Ok(moves)
    }

    fn chosen(&self, topic: &MetadataResponseTopic) -> Result<Vec<i32>, Failed> {
        let mut chosen: Vec<i32> = topic.partitions.iter().map(|p| p.partition_index).collect();
        chosen.sort_unstable();
        if let Some(missing) = self.partitions.iter().find(|p| !chosen.contains(p)) {
            return Err(Failed::one(format!("topic {} has no partition {missing}", self.topic)));
        }
        chosen.retain(|p| self.partitions.is_empty() || self.partitions.contains(p));
        Ok(chosen)
    }

    pub(crate) async fn commit(&self, cluster: &Cluster, moves: &[Move]) -> Result<(), Failed> {
        let partition = |m: &Move| OffsetCommitRequestPartition {
            partition_index: m.partition,
            committed_offset: m.to,
            ..Default::default()
        };
        let topic = OffsetCommitRequestTopic {
            name: self.topic.into(),
            partitions: moves.iter().map(partition).collect(),
            ..Default::default()
        };
        // A commit without a generation is accepted only while the group has no members.
        let request = OffsetCommitRequest {
            group_id: self.group.into(),
            generation_id_or_member_epoch: -1,
            topics: vec![topic],
            ..Default::default()
        };
        let r: OffsetCommitResponse =
            cluster.ask(Target::Group(self.group.into()), request).await?;
        let wrong: Vec<String> = r
            .topics
            .iter()
            .flat_map(|t| &t.partitions)
            .filter(|p| p.error_code.is_err())
            .map(|p| format!("partition {}: {}", p.partition_index, told(p.error_code, None)))
            .collect();
        if wrong.is_empty() { Ok(()) } else { Err(Failed(wrong)) }
    }
}

fn found(offsets: &Offsets, of: &TopicPartition) -> Result<i64, Failed> {
    match offsets.get(of) {
        Some(Ok(offset)) => Ok(*offset),
        Some(Err(code)) => Err(Failed::one(format!("offsets of {of}: {}", told(*code, None)))),
        None => Err(Failed::one(format!("the broker's response does not contain {of}"))),
    }
}

/// Returns the nearest offset that exists. With any other, consumers would be reset to a position
/// that the user did not want.
fn within(of: &TopicPartition, offset: i64, (start, end): (i64, i64)) -> i64 {
    let to = offset.clamp(start, end);
    if to != offset {
        eprintln!("warning: {of} has offsets {start} to {end}: {offset} becomes {to}");
    }
    to
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reset_target_has_four_forms() {
        assert_eq!([to("earliest"), to("latest")], [Ok(To::Earliest), Ok(To::Latest)]);
        assert_eq!([to("12"), to("@1000")], [Ok(To::Offset(12)), Ok(To::Time(1000))]);
        assert!(to("-3").is_err() && to("@x").is_err() && to("stored").is_err());
    }

    #[test]
    fn reset_offset_is_clamped_to_the_log() {
        let of = TopicPartition::new("t", 0);
        assert_eq!([3, 5, 9, 12].map(|offset| within(&of, offset, (5, 9))), [5, 5, 9, 9]);
    }
}
