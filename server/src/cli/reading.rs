//! A running consumer: it writes records to standard output, marks them as processed, and reports
//! problems.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::time::{Duration, Instant};

use quipu_admin::text::named;
use quipu_client::{Command, Event, Fetched, Outcome, TopicPartition};
use quipu_core::ids::Offset;
use quipu_net::client::{Events, Kafka};

use super::error::{CommandError, DeserializeError};
use super::remote::{self, complain_once};
use super::stdout_closed::unread;
use super::table::printable;

/// Formats a record, given with its number from 1, or returns why it cannot.
pub(crate) type Print =
    Box<dyn Fn(&mut Vec<u8>, &TopicPartition, &Fetched, u64) -> Result<(), DeserializeError>>;

/// What a consumer writes, and when it stops.
pub(crate) struct ReadingSettings {
    pub(crate) print: Print,
    pub(crate) count: Option<u64>,
    pub(crate) exit_at_end: bool,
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
    /// True once the partitions to read are known. With a group, the assignment may take a while.
    assigned: bool,
    wrong: Vec<CommandError>,
    said: BTreeSet<String>,
    out: Vec<u8>,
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
            settings,
            written: 0,
            ends: BTreeMap::new(),
            assigned: false,
            wrong: Vec::new(),
            said: BTreeSet::new(),
            out: Vec::new(),
        }
    }

    /// Fails if any record could not be read or written.
    pub(crate) fn outcome(self) -> Result<(), CommandError> {
        CommandError::check_all(self.wrong)
    }

    /// Reads until there is a reason to stop. Fails if no broker has answered within `patience`.
    pub(crate) async fn run(
        &mut self,
        events: &mut Events,
        patience: Duration,
    ) -> Result<(), CommandError> {
        let mut interrupt = std::pin::pin!(tokio::signal::ctrl_c());
        let mut unread = std::pin::pin!(unread());
        let mut heard = Instant::now();
        let mut silent = true;
        self.kafka.tell(Command::Poll).await;

        while self.settings.count != Some(0) {
            let left = patience.saturating_sub(heard.elapsed());
            let event = tokio::select! {
                biased;
                _ = &mut interrupt => return Ok(()),
                () = &mut unread => return Ok(()),
                event = events.next() => event,
                () = tokio::time::sleep(left), if silent => {
                    return Err(CommandError::NoAnswer { seconds: patience.as_secs_f64() });
                }
            };
            let Some(event) = event else { return Err(CommandError::ClientEnded) };

            if !matches!(event, Event::Unreachable { .. } | Event::Astray { .. }) {
                (silent, heard) = (false, Instant::now());
            }

            if self.take(event).await == Then::Stop {
                return Ok(());
            }
        }

        Ok(())
    }

    pub(crate) fn assign(&mut self, partitions: impl Iterator<Item = TopicPartition>) {
        self.ends = partitions.map(|of| (of, false)).collect();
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
        records: Vec<Fetched>,
        next: Offset,
        end: Option<Offset>,
    ) -> Then {
        let stopped_at = self.print(&of, &records);
        let processed = stopped_at.unwrap_or(next);
        if let Err(error) = self.flush() {
            self.wrong.extend(remote::unwritten(error));
            return Then::Stop;
        }

        if end.is_some_and(|end| processed >= end)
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
    fn print(&mut self, of: &TopicPartition, records: &[Fetched]) -> Option<Offset> {
        for fetched in records {
            let offset = fetched.record.offset;
            if self.settings.count == Some(self.written) {
                return Some(offset);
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

    fn at_end(&self) -> Then {
        let all = self.assigned && self.ends.values().all(|reached| *reached);
        if self.settings.exit_at_end && all { Then::Stop } else { Then::GoOn }
    }

    fn flush(&mut self) -> io::Result<()> {
        let mut stdout = io::stdout().lock();
        let written = stdout.write_all(&self.out).and_then(|()| stdout.flush());
        self.out.clear();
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

fn describe(partitions: &[TopicPartition]) -> String {
    let mut all: Vec<(String, i32)> =
        partitions.iter().map(|p| (p.topic.to_string(), p.partition)).collect();
    all.sort();
    if all.is_empty() { "no partition".into() } else { named(&all) }
}
