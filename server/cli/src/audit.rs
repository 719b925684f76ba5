//! `quipu audit`: reads a topic to its end, and judges the ids of its records.

mod end_offsets;
mod findings;
mod ids;
mod report;

use std::collections::BTreeSet;
use std::process::ExitCode;

use clap::Args;
use quipu_base::text::named;
use quipu_client::{
    Command, ConsumerSettings, Event, Fetched, Isolation, Reset, Start, TopicPartition,
};
use quipu_protocol::ids::Offset;

use self::findings::{Findings, Kind, Place, Records};
use self::ids::IdSource;
use crate::error::CommandError;
use crate::names::TopicName;
use crate::remote::{AUDIT_CLIENT_ID, Format, Remote, complain_once, put};
use crate::schema::decoding::DecodeFlags;
use crate::warning::tell;

/// The exit code of an audit that has found something, as of `quipu cluster health`.
const FOUND: u8 = 3;

/// Flags of `quipu audit`.
#[derive(Args, Debug)]
#[command(after_help = HELP)]
pub(crate) struct AuditArgs {
    #[command(flatten)]
    topic: TopicName,
    #[command(flatten)]
    id: IdSource,
    /// Compare with the topic that a pipeline has read; its records have their ids in the same place
    #[arg(long, value_name = "INPUT")]
    against: Option<String>,
    /// Show these findings, but do not fail for them
    #[arg(long, value_enum, value_name = "KIND,...", value_delimiter = ',')]
    allow: Vec<Kind>,
    /// Also read the records of aborted and open transactions
    #[arg(long)]
    uncommitted: bool,
    /// The most records of a topic, whose ids are kept in memory; a long id counts once more for
    /// each 128 bytes
    #[arg(long, value_name = "N", default_value_t = 10_000_000)]
    max_records: usize,
    #[command(flatten)]
    decoding: DecodeFlags,
    #[command(flatten)]
    remote: Remote,
}

const HELP: &str =
    "Gaps and reordering need ids that end in a number, such as 17 or shop-3-17, or else --against.
The exit code is 3 if something was found, or could not be judged.

Examples:
  quipu audit orders --id-header id
  quipu audit invoices --id-field order.id --against orders --allow duplicates";

/// Records that were fetched from a partition.
struct Piece {
    partition: i32,
    records: Vec<Fetched>,
    next: Offset,
    /// How far the partition can be read now.
    end: Option<Offset>,
}

impl AuditArgs {
    pub(crate) async fn run(mut self) -> Result<ExitCode, CommandError> {
        if self.against.as_deref() == Some(&*self.topic) {
            return Err(CommandError::AuditAgainstItself);
        }
        self.remote.default_client_id(AUDIT_CLIENT_ID);

        // The output comes first: while a pipeline runs, its input then has all that the output has.
        let output = self.read_decided(&self.topic).await?;
        let findings = match &self.against {
            Some(input) => Findings::against(&output, &self.read_decided(input).await?),
            None => Findings::of(&output),
        };

        let has_failed = findings.found.keys().any(|kind| !self.allow.contains(kind));
        match self.remote.format {
            Format::Json => put(report::json(&self.topic, &findings, has_failed)),
            Format::Text => {
                put(report::text(&self.topic, self.against.as_deref(), &findings, has_failed))
            }
        }
        if !has_failed && findings.found.contains_key(&Kind::Unjudged) {
            tell("note: the audit passes, but not all of it could be judged");
        }
        Ok(if has_failed { ExitCode::from(FOUND) } else { ExitCode::SUCCESS })
    }

    /// Reads a topic. A commit returns before its markers have arrived, so a transaction that seems open
    /// gets the time for that.
    async fn read_decided(&self, name: &str) -> Result<Records, CommandError> {
        let found = self.read(name).await?;
        if found.hidden.is_empty() {
            return Ok(found);
        }
        drop(found);

        end_offsets::wait_for_markers(&self.remote.reach().await?, self.remote.timeout).await;
        self.read(name).await
    }

    /// Reads the ids of a topic, up to the ends that it has now.
    async fn read(&self, name: &str) -> Result<Records, CommandError> {
        let mut decoding = self.decoding.open(&self.remote)?;
        let admin = self.remote.reach().await?;
        let mut ends = end_offsets::wait_for(&admin, name, self.remote.timeout).await?;
        ends.retain(|_, end| *end > 0);

        let (cluster, mut events) =
            self.remote.connect(self.remote.settings_for_responsive().await);
        let isolation =
            if self.uncommitted { Isolation::ReadUncommitted } else { Isolation::ReadCommitted };
        let consumer =
            ConsumerSettings { isolation, reset: Reset::Earliest, ..ConsumerSettings::default() };
        let starts =
            ends.keys().map(|number| (TopicPartition::new(name, *number), Start::Beginning));
        for command in
            [Command::Consumer(consumer), Command::Assign(starts.collect()), Command::Poll]
        {
            cluster.kafka.tell(command).await;
        }

        let mut found = Records::default();
        let mut said = BTreeSet::new();
        let mut deadline = tokio::time::Instant::now() + self.remote.timeout;
        while !ends.is_empty() {
            let Ok(event) = tokio::time::timeout_at(deadline, events.next()).await else {
                let open: Vec<_> = ends.keys().map(|number| (name.to_owned(), *number)).collect();
                let seconds = self.remote.timeout.as_secs_f64();
                return Err(CommandError::ReadingStalled { partitions: named(&open), seconds });
            };

            match event.ok_or(CommandError::ClientEnded)? {
                Event::Records { partition, mut records, next, end } => {
                    if let Some(decoding) = &mut decoding {
                        for fetched in &mut records {
                            decoding.decode(&partition, fetched).await?;
                        }
                    }

                    if let Some(&last) = ends.get(&partition.partition) {
                        let piece = Piece { partition: partition.partition, records, next, end };
                        if self.take(&piece, last, &mut found) {
                            ends.remove(&partition.partition);
                        }
                        deadline = tokio::time::Instant::now() + self.remote.timeout;
                    }
                    cluster.kafka.tell(Command::Poll).await;
                }
                Event::Unreadable { partition, failure } => {
                    return Err(CommandError::Unreadable { partition, cause: failure });
                }
                other => complain_once(&mut said, &other),
            }

            if found.weight > self.max_records {
                return Err(CommandError::TooManyToAudit {
                    topic: name.into(),
                    most: self.max_records,
                });
            }
        }

        Ok(found)
    }

    /// Adds the records below the offset `last`. Returns whether their partition is finished.
    fn take(&self, piece: &Piece, last: i64, found: &mut Records) -> bool {
        let at = |offset: Offset| Place { partition: piece.partition, offset: offset.0 };
        for record in piece.records.iter().map(|it| &it.record).filter(|it| it.offset.0 < last) {
            found.add(self.id.of(record), at(record.offset));
        }

        let is_blocked = piece.next.0 < last && piece.end.is_some_and(|end| piece.next >= end);
        found.hidden.extend(is_blocked.then(|| (at(piece.next), last.abs_diff(piece.next.0))));
        is_blocked || piece.next.0 >= last
    }
}
