//! A running consumer: it writes records to standard output, marks them as processed, and reports
//! problems.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::time::{Duration, Instant};

use quipu_admin::filter::{Candidate, Filter, UnseenFields};
use quipu_base::text::named;
use quipu_client::{Command, Event, Fetched, Outcome, Start, TopicPartition};
use quipu_protocol::ids::Offset;
use quipu_protocol::time::Timestamp;
use quipu_transport::client::{Events, Kafka};

use crate::error::{CommandError, DeserializeError};
use crate::progress_line::ProgressLine;
use crate::remote::{self, complain_once};
use crate::schema::decoding::Decoding;
use crate::signals::Signals;
use crate::stdout_closed::unread;
use crate::table::printable;
use crate::warning::warn;

/// How long a group may take to assign partitions, beyond the command's timeout. It waits for a
/// dead member's session to end, and for a busy member up to `max.poll.interval.ms`.
const REBALANCE_PATIENCE: Duration = Duration::from_secs(300);
/// The wait for an assignment after which the user is told why it may take long.
const SLOW_REBALANCE: Duration = Duration::from_secs(8);

/// After so many records, a field of the filter that none has had is probably misspelt.
const RECORDS_BEFORE_A_WARNING: usize = 1_000;

/// Formats a record, given with its number from 1, or returns why it cannot.
pub(crate) type Print =
    Box<dyn Fn(&mut Vec<u8>, &TopicPartition, &Fetched, u64) -> Result<(), DeserializeError>>;

/// What a consumer writes, and when it stops.
pub(crate) struct ReadingSettings {
    pub(crate) print: Print,
    /// Records are decoded before the filter sees them.
    pub(crate) decoding: Option<Decoding>,
    /// Other records count as processed, but are not written.
    pub(crate) filter: Option<Filter>,
    pub(crate) count: Option<u64>,
    pub(crate) exit_at_end: bool,
    /// A partition is read up to its first record with this timestamp or a later one.
    pub(crate) until: Option<Timestamp>,
    pub(crate) grouped: bool,
    pub(crate) shows_rebalances: bool,
}

/// The state of a running consumer.
pub(crate) struct Reading {
    kafka: Kafka,
    settings: ReadingSettings,
    pub(crate) written: u64,
    /// The partitions being read. True for those whose end has been reached.
    ends: BTreeMap<TopicPartition, bool>,
    /// The partitions in which a record of the end time has been reached.
    finished: BTreeSet<TopicPartition>,
    /// True once the partitions to read are known. With a group, the assignment may take a while.
    assigned: bool,
    wrong: Vec<CommandError>,
    said: BTreeSet<String>,
    /// The fields of the filter that no record has had, until they are reported.
    unseen: Option<UnseenFields>,
    out: Vec<u8>,
    progress: Option<ProgressLine>,
}

/// Whether to continue after an event.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Then {
    GoOn,
    Stop,
}

impl Reading {
    pub(crate) fn new(kafka: Kafka, settings: ReadingSettings) -> Reading {
        Reading {
            kafka,
            unseen: settings.filter.as_ref().map(UnseenFields::of),
            settings,
            written: 0,
            ends: BTreeMap::new(),
            finished: BTreeSet::new(),
            assigned: false,
            wrong: Vec::new(),
            said: BTreeSet::new(),
            out: Vec::new(),
            progress: None,
        }
    }

    /// Fails if any record could not be read or written.
    pub(crate) fn outcome(mut self) -> Result<(), CommandError> {
        self.warn_of_unseen_fields();
        CommandError::check_all(self.wrong)
    }

    /// Reads until there is a reason to stop. Fails if it has waited for the end of its partitions,
    /// and nothing has arrived within `patience`.
    pub(crate) async fn run(
        &mut self,
        events: &mut Events,
        patience: Duration,
    ) -> Result<(), CommandError> {
        let mut stop = std::pin::pin!(stop_requested(self.settings.grouped)?);
        let mut unread = std::pin::pin!(unread());
        let mut slow = std::pin::pin!(tokio::time::sleep(SLOW_REBALANCE));
        let mut may_be_slow = true;
        let mut advanced = Instant::now();

        self.progress = ProgressLine::new("read").filter(|_| writes_to_a_file());
        self.kafka.tell(Command::Poll).await;

        while self.settings.count != Some(0) {
            let limit = if self.assigned { patience } else { patience + REBALANCE_PATIENCE };
            let left = limit.saturating_sub(advanced.elapsed());
            let has_limit = self.settings.exit_at_end || !self.assigned;
            may_be_slow &= !self.assigned;

            let event = tokio::select! {
                biased;
                () = &mut stop => return Ok(()),
                () = &mut unread => return Ok(()),
                () = tokio::time::sleep(left), if has_limit => return Err(self.stalled(limit)),
                event = events.next() => event.ok_or(CommandError::ClientEnded)?,
                () = &mut slow, if may_be_slow => {
                    self.note("waiting for the group: a dead member stays until its session ends");
                    may_be_slow = false;
                    continue;
                }
            };

            let advances = self.advances(&event);
            if self.take(event).await == Then::Stop {
                return Ok(());
            }

            if advances {
                advanced = Instant::now();
            }
        }

        Ok(())
    }

    /// Returns whether an event shows that the consumer is not stuck.
    fn advances(&self, event: &Event) -> bool {
        match event {
            Event::Records { partition, records, .. } => {
                !records.is_empty() || self.ends.get(partition) == Some(&false)
            }
            Event::Assigned(_) | Event::Revoked { .. } => true,
            _ => false,
        }
    }

    fn stalled(&self, waited: Duration) -> CommandError {
        let seconds = waited.as_secs_f64();
        let unfinished = self.ends.iter().filter(|(_, reached)| !**reached);
        let unfinished: Vec<TopicPartition> = unfinished.map(|(of, _)| of.clone()).collect();

        match self.assigned {
            true => CommandError::ReadingStalled { partitions: describe(&unfinished), seconds },
            false => CommandError::NoAnswer { seconds },
        }
    }

    pub(crate) fn assign(&mut self, partitions: impl Iterator<Item = TopicPartition>) {
        self.ends = partitions.map(|of| (of, false)).collect();
        self.finished.clear();
        self.assigned = true;
    }

    pub(crate) async fn take(&mut self, event: Event) -> Then {
        match event {
            Event::Records { partition, records, next, end } => {
                return self.records(partition, records, next, end).await;
            }
            Event::Assigned(assigned) => {
                self.note_rebalance(&format!(
                    "assigned in generation {}: {}",
                    assigned.generation,
                    describe(&assigned.partitions)
                ));
                self.assign(assigned.partitions.into_iter());
            }
            Event::Revoked { partitions, lost } => {
                let how = if lost { "lost" } else { "given back" };
                self.note_rebalance(&format!("{how}: {}", describe(&partitions)));
                (self.ends, self.assigned) = (BTreeMap::new(), false);
            }
            Event::Positioned { partition, offset, instead_of: Some(gone) } => {
                self.note(&format!(
                    "{partition}: offset {gone} does not exist (any more); continuing at {offset}"
                ));
            }
            Event::Unreadable { partition, failure } => {
                self.wrong.push(CommandError::Unreadable {
                    partition: partition.clone(),
                    cause: failure,
                });
                self.ends.remove(&partition);
                if self.ends.is_empty() {
                    return Then::Stop;
                }
            }
            Event::Expelled(failure) => {
                self.wrong.push(CommandError::Expelled { cause: failure });
                return Then::Stop;
            }
            other => self.aside(other),
        }

        self.at_end()
    }

    fn aside(&mut self, event: Event) {
        match event {
            event @ (Event::Unreachable { .. } | Event::Astray { .. }) => {
                complain_once(&mut self.said, &event)
            }
            Event::Delayed { failure, .. } => {
                let failure = printable(&failure.to_string());
                eprintln!("warning: {failure}; trying again. `quipu cluster health` may tell why");
            }
            Event::Committed { outcome: Outcome::Failed(why) | Outcome::Unknown(why), .. } => {
                self.note(&format!("offsets were not committed: {why}"));
            }
            _ => {}
        }
    }

    async fn records(
        &mut self,
        of: TopicPartition,
        mut records: Vec<Fetched>,
        next: Offset,
        end: Option<Offset>,
    ) -> Then {
        if self.finished.contains(&of) {
            self.kafka.tell(Command::Poll).await;
            return self.at_end();
        }

        let is_late = |fetched: &Fetched| {
            self.settings.until.is_some_and(|until| fetched.record.timestamp >= until)
        };
        let in_time = records.iter().position(is_late).unwrap_or(records.len());
        let (wanted, late) = records.split_at_mut(in_time);
        let first_late = late.first().map(|fetched| fetched.record.offset);

        let stopped_at = self.print(&of, wanted).await;
        let processed = stopped_at.or(first_late).unwrap_or(next);
        if let Err(error) = self.flush() {
            self.wrong.extend(remote::unwritten(error));
            return Then::Stop;
        }

        if first_late.is_some() {
            // The rest of the partition is not fetched.
            self.kafka.tell(Command::Seek(of.clone(), Start::End)).await;
            self.finished.insert(of.clone());
        }

        if (first_late.is_some() || end.is_some_and(|end| processed >= end))
            && let Some(reached) = self.ends.get_mut(&of)
        {
            *reached = true;
        }

        if self.settings.grouped {
            self.kafka.tell(Command::Processed { partition: of, next: processed }).await;
        }

        if stopped_at.is_some() || self.settings.count == Some(self.written) {
            return Then::Stop;
        }

        if !records.is_empty() {
            self.kafka.tell(Command::Poll).await;
        }
        self.at_end()
    }

    /// Formats records. Returns the offset of the first one that is beyond the count or cannot be
    /// formatted.
    async fn print(&mut self, of: &TopicPartition, records: &mut [Fetched]) -> Option<Offset> {
        for fetched in records {
            let offset = fetched.record.offset;
            if self.settings.count == Some(self.written) {
                return Some(offset);
            }
            if let Some(decoding) = &mut self.settings.decoding
                && let Err(why) = decoding.decode(of, fetched).await
            {
                self.wrong.push(why.into());
                return Some(offset);
            }
            if !self.is_wanted(of, fetched) {
                continue;
            }

            if let Err(why) = (self.settings.print)(&mut self.out, of, fetched, self.written + 1) {
                self.wrong.push(CommandError::Deserialize {
                    partition: of.clone(),
                    offset,
                    cause: why,
                });
                return Some(offset);
            }

            self.written += 1;
        }

        None
    }

    fn is_wanted(&mut self, of: &TopicPartition, fetched: &Fetched) -> bool {
        let Some(filter) = &self.settings.filter else { return true };
        let record = &fetched.record;
        let candidate =
            Candidate::new(record.key.as_deref(), record.value.as_deref(), &record.headers);
        let is_wanted = filter.matches(&candidate);

        if candidate.lacks_json() && self.said.insert("not JSON".into()) {
            let offset = record.offset;
            warn(format_args!(
                "{of}, offset {offset}: --filter finds no fields in this and other records that are not JSON"
            ));
        }

        if let Some(unseen) = &mut self.unseen {
            unseen.look_at(&candidate);
            if unseen.records() == RECORDS_BEFORE_A_WARNING {
                self.warn_of_unseen_fields();
            }
        }
        is_wanted
    }

    fn warn_of_unseen_fields(&mut self) {
        if let Some(why) = self.unseen.take().and_then(|unseen| unseen.warning()) {
            warn(format_args!("--filter: {why}"));
        }
    }

    fn at_end(&self) -> Then {
        let all = self.assigned && self.ends.values().all(|reached| *reached);
        if self.settings.exit_at_end && all { Then::Stop } else { Then::GoOn }
    }

    fn flush(&mut self) -> io::Result<()> {
        let mut stdout = io::stdout().lock();
        let written = stdout.write_all(&self.out).and_then(|()| stdout.flush());
        self.out.clear();

        if let Some(progress) = &mut self.progress {
            progress.update(self.written);
        }
        written
    }

    fn note(&self, text: &str) {
        eprintln!("note: {}", printable(text));
    }

    fn note_rebalance(&self, text: &str) {
        if self.settings.shows_rebalances {
            self.note(text);
        }
    }

    /// Leaves the group, if there is one, and reports the events that are left.
    pub(crate) async fn leave(&mut self, events: &mut Events) {
        if !self.settings.grouped {
            return;
        }
        self.kafka.leave().await;
        while let Some(event) = events.next_within(Duration::from_millis(1)).await {
            self.aside(event);
        }
    }
}

/// Returns a future that ends at Ctrl-C. For a member of a group it also ends at SIGTERM and
/// SIGHUP, so that the member leaves.
fn stop_requested(is_member: bool) -> Result<impl Future<Output = ()>, CommandError> {
    let signals = is_member.then(Signals::listen).transpose()?;
    Ok(async move {
        match signals {
            Some(mut signals) => _ = signals.next().await,
            None => drop(tokio::signal::ctrl_c().await),
        }
    })
}

/// Returns whether standard output is a file. Through a pipe, records may reach the terminal.
fn writes_to_a_file() -> bool {
    let output = io::stdout().as_fd().try_clone_to_owned().map(File::from);
    output.and_then(|file| file.metadata()).is_ok_and(|metadata| metadata.is_file())
}

fn describe(partitions: &[TopicPartition]) -> String {
    let mut all: Vec<(String, i32)> =
        partitions.iter().map(|p| (p.topic.to_string(), p.partition)).collect();
    all.sort();
    if all.is_empty() { "no partition".into() } else { named(&all) }
}
