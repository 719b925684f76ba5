//! A leader writes a dead letter for each record that a group has given up, and only then finishes
//! the record.
//!
//! ```text
//! given up ──state stored──► queued ──shell builds──► sent ──committed there──► finished
//!                              ▲                        │
//!                              └──── pause ◄── failure ─┘
//! ```
//!
//! The tries do not end, so no record is lost. Waiting records count towards the group's limit of
//! locks, which bounds them.

use std::fmt::Display;

use quipu_base::config::group_protocols::ShareRules;
use quipu_log::log::Log;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{LoadId, LogId, LogRange, Offset};
use quipu_protocol::quoted::quoted;
use quipu_protocol::time::Instant;
use quipu_protocol::wire::Response;
use quipu_replicas::CoordinatorLogs;
use quipu_step::interface::Effect;
use quipu_step::log_line::Subject;
use quipu_step::peer::message::{Carried, PeerMessage, ToController, TopicShape};
use quipu_step::share::dead_letters::{Contents, DeadLetterOrder, DeadLetters};
use quipu_step::share::snapshot::Span;
use quipu_step::step_context::StepContext;
use quipu_storage::error::ReadError;

use crate::Coordinators;
use crate::peer_requests::broker_requests::RequestPurpose;
use crate::runtime::node::Node;
use crate::share_partitions::dead_letter_topic::Unusable;
use crate::share_partitions::{
    Archiver, DeadLetterWrite, FIRST_LOGGED, Key, Shares, dead_letter_topic,
};

/// The most batches that are under way at a broker.
const MAX_WRITES: usize = 16;
/// The most runs of consecutive records in one order.
const MAX_SPANS: usize = 1_000;
/// The bytes that are read for each record to copy. The records may lie far apart.
const READ_BYTES_EACH: usize = 64 << 10;

/// The pause after the first failure, in milliseconds. It doubles with each of the next ones.
const FIRST_PAUSE_MS: i64 = 50;
/// The failures in a row after which the pause stays at 3.2 seconds.
const MAX_DOUBLINGS: u32 = 6;
/// How many failures pass until the next one is logged: about a minute.
const LOGGED_EVERY: u32 = 20;

impl Coordinators {
    /// Sends the batch that the shell has built to the leader of its partition.
    pub fn dead_letters_built(
        &mut self,
        metadata: &Metadata,
        replicas: &mut dyn CoordinatorLogs,
        step: &mut StepContext,
        load: LoadId,
        result: Result<DeadLetters, ReadError>,
    ) {
        let node = &mut Node { metadata, replicas, step };
        let number = load.0;
        if self.shares.dead_letters.building.take_if(|own| *own == number).is_none() {
            return;
        }
        if !node.metadata.is_ready() {
            return;
        }

        match result {
            Ok(letters) => self.send_dead_letters(node, number, letters),
            Err(error) => {
                if let Some(DeadLetterWrite { key, .. }) = self.shares.end_write(number) {
                    let why = format!("reading them: {error}");
                    self.shares.pause_dead_letters(node, key.clone(), &why);
                    self.shares.share_read_failed(node, key, Some(error));
                }
            }
        }

        self.order_dead_letters(node);
    }

    /// Has the shell build the next batch, if there is room for it.
    pub(crate) fn order_dead_letters(&mut self, node: &mut Node) {
        while self.shares.dead_letters.building.is_none()
            && self.shares.dead_letters.writes.len() < MAX_WRITES
            && let Some(key) = self.shares.dead_letters.queue.pop_front()
        {
            self.order_batch(node, key);
        }
    }

    fn order_batch(&mut self, node: &mut Node, key: Key) {
        let metadata = node.metadata;
        let number = self.shares.next_number();
        let Some(partition) = self.shares.partitions.get_mut(&key) else { return };
        partition.archiver = Archiver::Idle;

        let Ok(replica) = node.replicas.usable(metadata, key.0) else { return };
        let Some(records) = &mut partition.records else { return };
        let mut spans: Vec<Span> =
            records.due_dead_letters(partition.stored).take(MAX_SPANS).collect();
        let name = dead_letter_topic::name_of(metadata, &key.1);

        // A group that reads its own dead-letter topic would add a letter for each that it rejects.
        if name.is_empty() || name == replica.topic {
            spans.iter().for_each(|span| records.archived(span.from..span.below));
            self.shares.touched.insert(key);
            return;
        }

        // A new leader may not know yet that the records are committed. It looks again when it does.
        let rules = metadata.share_rules(&key.1);
        let Some(contents) = contents(metadata, &replica.log, &rules, &mut spans) else {
            return;
        };

        let target = match dead_letter_topic::target(metadata, name, key.0) {
            Ok(target) => target,
            Err(Unusable::Missing) if metadata.config().groups.share.creates_dead_letter_topics => {
                let message =
                    ToController::DeadLetterTopic(name.to_owned(), TopicShape::of(metadata));
                let why = "the controller has not created it; see its log";
                self.shares.pause_dead_letters(node, key, &why);
                return self.ask_controller(message);
            }
            Err(why) => return self.shares.pause_dead_letters(node, key, &why),
        };

        let config = metadata.topic_config(target.topic);
        let order = DeadLetterOrder {
            group: key.1.clone(),
            topic: replica.topic.clone(),
            log: key.0,
            spans,
            contents,
            max_message_bytes: config.max_message_bytes as usize,
            compression: config.compression,
            needs_keys: config.compacts,
            now: node.step.now.wall,
        };

        partition.archiver = Archiver::Writing(number);
        self.shares.dead_letters.building = Some(number);
        let write = DeadLetterWrite { key, target, offsets: Vec::new() };
        self.shares.dead_letters.writes.insert(number, write);
        node.step.emit(Effect::BuildDeadLetters { load: LoadId(number), order: Box::new(order) });
    }

    fn send_dead_letters(&mut self, node: &mut Node, number: u64, letters: DeadLetters) {
        let write = self.shares.dead_letters.writes.get_mut(&number).expect("it was being built");
        write.offsets = letters.offsets;
        let log: LogId = write.target;

        let Ok(to) = dead_letter_topic::leader(node.metadata, log) else {
            return self.dead_letters_answered(node, number, None);
        };
        let purpose = RequestPurpose::DeadLetters(number);
        let Some(id) = self.requests.await_response(node, to, purpose) else {
            return self.dead_letters_answered(node, number, None);
        };

        let records = Carried { batches: vec![letters.batch] };
        node.step.send(to, PeerMessage::DeadLetters { id, log, records });
    }

    /// Finishes the records whose letters are committed. Without a response, they are sent again.
    pub(crate) fn dead_letters_answered(
        &mut self,
        node: &mut Node,
        number: u64,
        response: Option<Response>,
    ) {
        let result = match &response {
            Some(Response::Produce(produced)) => {
                produced.responses.first().and_then(|topic| topic.partition_responses.first())
            }
            _ => None,
        };

        match (self.shares.end_write(number), result) {
            (Some(write), Some(result)) if result.error_code.is_none() => self.shares.finish(write),
            (Some(write), Some(result)) => {
                let why = result.error_message.as_deref().unwrap_or(result.error_code.message());
                self.shares.pause_dead_letters(node, write.key, &why);
            }
            (Some(write), None) => {
                self.shares.pause_dead_letters(node, write.key, &"its leader has not answered")
            }
            (None, _) => {}
        }

        self.order_dead_letters(node);
    }
}

impl Shares {
    /// Ends a write. Returns it unless its share partition was dropped meanwhile.
    fn end_write(&mut self, number: u64) -> Option<DeadLetterWrite> {
        let write = self.dead_letters.writes.remove(&number)?;
        let partition = self.partitions.get_mut(&write.key)?;

        (partition.archiver == Archiver::Writing(number)).then(|| {
            partition.archiver = Archiver::Idle;
            write
        })
    }

    /// Finishes the records of a write that is committed.
    fn finish(&mut self, write: DeadLetterWrite) {
        let letters: i64 = write.offsets.iter().map(|offsets| offsets.end - offsets.start).sum();
        self.dead_letters.written += letters as u64;

        if let Some(partition) = self.partitions.get_mut(&write.key) {
            partition.archiver_failures = 0;
        }
        if let Some(records) = self.records(&write.key) {
            write.offsets.into_iter().for_each(|offsets| records.archived(offsets));
        }
    }

    /// Queues a share partition if it has dead letters to write.
    pub(crate) fn queue_dead_letters(&mut self, now: Instant, key: &Key, rules: &ShareRules) {
        let Some(partition) = self.partitions.get_mut(key) else { return };
        let Some(records) = &mut partition.records else { return };

        if !rules.has_dead_letters && records.is_archiving() {
            // An operator has taken the topic away, to let the group go on without dead letters.
            records.archived(0..i64::MAX);
        }

        let is_free = match partition.archiver {
            Archiver::Idle => true,
            Archiver::Paused(until) => until <= now,
            Archiver::Queued | Archiver::Writing(_) => false,
        };

        if is_free && records.due_dead_letters(partition.stored).next().is_some() {
            partition.archiver = Archiver::Queued;
            self.dead_letters.queue.push_back(key.clone());
        }
    }

    /// Pauses a share partition's dead letters, and says why once they have waited for a while.
    fn pause_dead_letters(&mut self, node: &mut Node, key: Key, why: &dyn Display) {
        let Some(partition) = self.partitions.get_mut(&key) else { return };
        let pause_ms = FIRST_PAUSE_MS << partition.archiver_failures.min(MAX_DOUBLINGS);
        partition.archiver = Archiver::Paused(node.step.now.mono.after_ms(pause_ms));
        partition.archiver_failures = partition.archiver_failures.saturating_add(1);
        self.dead_letters.failures += 1;

        let (log, group) = &key;
        if partition.archiver_failures % LOGGED_EVERY == FIRST_LOGGED
            && let Some(topic) = node.metadata.image().topic_by_id(log.topic)
        {
            node.step.warn(Subject::partition(&topic.name, log.partition).line(format!(
                "group '{}' has given up records of {}-{}, which wait for its dead-letter topic {}: \
                 {why}",
                quoted(group),
                topic.name,
                log.partition,
                dead_letter_topic::name_of(node.metadata, group)
            )));
        }

        self.touched.insert(key);
    }
}

/// Returns what the letters for these records contain, and leaves out the records to which that
/// does not apply. Returns `None` if no letter can be written now.
fn contents(
    metadata: &Metadata,
    log: &Log,
    rules: &ShareRules,
    spans: &mut Vec<Span>,
) -> Option<Contents> {
    let from = Offset(spans.first()?.from);
    if !rules.copies_dead_letters {
        return Some(Contents::Nothing);
    }

    let start = metadata.image().remote().log_start(log);
    let is_deleted = from < start;
    let end = if is_deleted { start } else { log.high_watermark().min(log.flushed()) };
    spans.retain(|span| span.from < end.0);

    let last = spans.last_mut()?;
    last.below = last.below.min(end.0);
    if is_deleted {
        return Some(Contents::Deleted);
    }

    let records: i64 = spans.iter().map(|span| span.below - span.from).sum();
    let max_bytes = (records as usize * READ_BYTES_EACH).min(metadata.bounds().share_read_bytes);

    Some(Contents::Copies(LogRange {
        log: log.id(),
        from,
        below: end,
        max_bytes,
        at_least_one: true,
    }))
}
