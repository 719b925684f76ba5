//! Reads the committed records of the topic into the state.
//!
//! A run asks for the end of the topic, and reads up to it. So a request that waits for a run that
//! begins after it sees every change that any instance has answered before.

use quipu_client::aborted::Aborted;
use quipu_client::{Target, metadata_of};
use quipu_protocol::ids::{BrokerId, Offset, ProducerId, TopicId};
use quipu_protocol::record::{Batch, BatchError, Record, Records};
use quipu_protocol::time::Instant;
use quipu_protocol::wire::messages::fetch::{
    FetchPartition, FetchRequest, FetchTopic, PartitionData,
};
use quipu_protocol::wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use quipu_protocol::wire::messages::metadata::MetadataResponse;
use quipu_protocol::wire::{self, ErrorCode, Response};

use crate::interface::Effect;
use crate::schemas::Schemas;
use crate::topic::calls::{self, Called, Failure, Step};

/// The time between two runs that no request waits for, and the pause after a failed one.
const POLL_MS: i64 = 5_000;
const RETRY_MS: i64 = 200;
/// After so long without a run, compaction may have removed tombstones that were not read.
const OUTDATED_MS: i64 = 3_600_000;
/// The size limit of a response, and that of a batch after decompression.
const FETCH_BYTES: i32 = 1 << 20;
const BATCH_BYTES: usize = 64 << 20;
/// The most records that are named in the log because they are invalid.
const WARNINGS: usize = 100;

/// The most brokers that must agree that there is no topic. One alone may lag behind.
const WITNESSES: usize = 5;

const KEEPS_SCHEMAS: &str = "This instance still has its schemas, and takes no changes. If that \
                             lasts, save them with GET /schemas?deleted=true, restart it, and \
                             import the missing ones";

const READ_COMMITTED: i8 = 1;
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;

/// The id and the epoch of a producer, which identify one transaction of the registry.
pub(crate) type Producer = (i64, i16);

/// The state, and how far it reaches.
#[derive(Default)]
pub(crate) struct TopicReader {
    pub(crate) schemas: Schemas,
    /// The id of the topic, once it was seen.
    topic: Option<TopicId>,
    /// The next offset to read.
    pub(crate) position: i64,
    /// The offset after the last committed record that was read. Markers do not count.
    pub(crate) after_last_record: i64,
    /// Whether the state must be read anew, as soon as the topic can be read.
    is_outdated: bool,
    /// The state from before the topic is read anew, until the new one is known to follow from it.
    earlier: Option<Schemas>,
    /// When the state was last complete. `None` while it is read from the start.
    completed_at: Option<Instant>,
    /// The request under way.
    call: Option<(u64, Stage)>,
    /// The brokers that have yet to confirm that there is no such topic.
    witnesses: Vec<BrokerId>,
    /// The number of the last run that has begun, and that of the last one that has succeeded.
    begun: u64,
    pub(crate) finished: u64,
    next_run: Instant,
    /// Why the last run has failed.
    pub(crate) failure: Option<String>,
    warnings: usize,
}

/// What a run is asking for.
#[derive(Clone, Copy)]
enum Stage {
    Topic,
    /// The same from one of the brokers in `witnesses`.
    TopicAt(BrokerId),
    End,
    Start {
        end: i64,
    },
    Records {
        end: i64,
    },
}

impl TopicReader {
    /// Returns the newest state that has reached the end of the topic at some time.
    pub(crate) fn last_complete(&self) -> Option<&Schemas> {
        self.earlier.as_ref().or(self.completed_at.map(|_| &self.schemas))
    }

    pub(crate) fn has_seen_topic(&self) -> bool {
        self.topic.is_some()
    }

    /// Asks for a run within this time, unless runs are failing. Returns its number.
    pub(crate) fn run_within(&mut self, now: Instant, ms: i64) -> u64 {
        if self.failure.is_none() {
            self.next_run = self.next_run.min(now.after_ms(ms));
        }
        self.begun + 1
    }

    pub(crate) fn next_wake(&self) -> Option<Instant> {
        self.call.is_none().then_some(self.next_run)
    }

    /// Begins a run if one is due.
    pub(crate) fn advance(&mut self, step: &mut Step<'_>) {
        if self.next_wake().is_some_and(|due| due <= step.now.mono) {
            self.begun += 1;
            self.next_run = step.now.mono.after_ms(POLL_MS);
            self.ask(step, Stage::Topic);
        }
    }

    pub(crate) fn awaits(&self, tag: u64) -> bool {
        self.call.is_some_and(|(own, _)| own == tag)
    }

    /// Goes on with the run. Returns the producers of the batches that it has applied.
    pub(crate) fn answered(&mut self, step: &mut Step<'_>, called: Called) -> Vec<Producer> {
        let (_, stage) = self.call.take().expect("it awaits this answer");
        let mut producers = Vec::new();

        match self.next_stage(step, stage, called, &mut producers) {
            Ok(Some(stage)) => self.ask(step, stage),
            Ok(None) => {
                self.finished = self.begun;
                self.completed_at = Some(step.now.mono);

                // Requests that came during a failure could not ask for a run.
                if self.failure.take().is_some() {
                    self.next_run = step.now.mono;
                }
            }
            Err(failure) => self.fail(step, failure.into_text()),
        }
        producers
    }

    fn fail(&mut self, step: &mut Step<'_>, why: String) {
        if self.failure.is_none() {
            step.out.push(Effect::Warn(why.clone()));
        }
        self.failure = Some(why);
        self.next_run = step.now.mono.after_ms(RETRY_MS);
    }

    fn ask(&mut self, step: &mut Step<'_>, stage: Stage) {
        let topic = step.settings.topic.clone();
        let tag = match stage {
            Stage::Topic => step.call(Target::Any, metadata_of(Some(&[topic]))),
            Stage::TopicAt(broker) => {
                step.call(Target::Broker(broker), metadata_of(Some(&[topic])))
            }
            Stage::End => step.call(step.leader(), list_offset(topic, LATEST)),
            Stage::Start { .. } => step.call(step.leader(), list_offset(topic, EARLIEST)),
            Stage::Records { .. } => step.call(step.leader(), fetch(topic, self.position)),
        };

        self.call = Some((tag, stage));
    }

    /// Returns what the run must ask for next, unless it is complete.
    fn next_stage(
        &mut self,
        step: &mut Step<'_>,
        stage: Stage,
        called: Called,
        producers: &mut Vec<Producer>,
    ) -> Result<Option<Stage>, Failure> {
        let doing = format!("read topic {}", step.settings.topic);

        let end = match (stage, calls::response(called, &doing)?) {
            (Stage::Topic, Response::Metadata(metadata)) => {
                let brokers = metadata.brokers.iter().map(|broker| BrokerId(broker.node_id));
                self.witnesses = brokers.take(WITNESSES).collect();
                return self.check_topic(&metadata, &doing);
            }
            (Stage::TopicAt(_), Response::Metadata(metadata)) => {
                return self.check_topic(&metadata, &doing);
            }
            (Stage::End, response) => {
                let end = listed_offset(&response, &doing)?;
                self.check_end(step.now.mono, end, &doing)?;
                if self.position == 0 && end > 0 {
                    return Ok(Some(Stage::Start { end }));
                }
                end
            }
            (Stage::Start { end }, response) => {
                self.begin_at(step, listed_offset(&response, &doing)?);
                end
            }
            (Stage::Records { end }, Response::Fetch(fetched)) => {
                calls::check(fetched.error_code, &doing)?;
                let mut parts = fetched.responses.into_iter().flat_map(|topic| topic.partitions);
                self.apply(step, parts.next().ok_or_else(Failure::incomplete)?, &doing, producers)?;
                end
            }
            _ => return Err(Failure::incomplete()),
        };

        match self.position < end {
            true => Ok(Some(Stage::Records { end })),
            false => self.check_reload(&doing).map(|()| None),
        }
    }

    fn begin_at(&mut self, step: &mut Step<'_>, start: i64) {
        self.position = start;

        if start > 0 {
            self.schemas.lose_beginning();
            step.out.push(Effect::Warn(format!(
                "topic {} begins at offset {start}: retention or DeleteRecords has removed records, \
                 and their schemas may be lost",
                step.settings.topic
            )));
        }
    }

    /// Checks that a topic that was read anew has not lost ids.
    fn check_reload(&mut self, doing: &str) -> Result<(), Failure> {
        match self.earlier.as_ref().and_then(|earlier| self.schemas.forgotten_id(earlier)) {
            Some(id) => Err(Failure::Passing(format!(
                "cannot {doing}: it has lost the schema with the id {id}. {KEEPS_SCHEMAS}"
            ))),
            None => {
                self.earlier = None;
                Ok(())
            }
        }
    }

    /// Finds out whether the topic exists. A new one in its place would give out the same ids again.
    fn check_topic(
        &mut self,
        metadata: &MetadataResponse,
        doing: &str,
    ) -> Result<Option<Stage>, Failure> {
        let topic = metadata.topics.first().ok_or_else(Failure::incomplete)?;
        let exists = topic.error_code != ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;

        if exists {
            calls::check(topic.error_code, doing)?;
        } else if let Some(witness) = self.witnesses.pop() {
            return Ok(Some(Stage::TopicAt(witness)));
        }

        match self.topic {
            Some(seen) if !exists || seen != topic.topic_id => {
                Err(Failure::Passing(format!("cannot {doing}: it was deleted. {KEEPS_SCHEMAS}")))
            }
            _ => {
                self.topic = exists.then_some(topic.topic_id);
                Ok(exists.then_some(Stage::End))
            }
        }
    }

    /// Checks that the topic still has what was read, and begins anew if the state may differ from it.
    fn check_end(&mut self, now: Instant, end: i64, doing: &str) -> Result<(), Failure> {
        if end < self.position {
            self.is_outdated = true;
            return Err(Failure::Passing(format!(
                "cannot {doing}: it ends at offset {end}, but had records up to {}. {KEEPS_SCHEMAS}",
                self.position
            )));
        }

        if self.is_outdated || self.completed_at.is_some_and(|at| at.after_ms(OUTDATED_MS) < now) {
            let before = std::mem::take(self);

            *self = TopicReader {
                earlier: before.earlier.or(before.completed_at.map(|_| before.schemas)),
                topic: before.topic,
                begun: before.begun,
                finished: before.finished,
                next_run: before.next_run,
                failure: before.failure,
                ..TopicReader::default()
            };
        }
        Ok(())
    }

    fn apply(
        &mut self,
        step: &mut Step<'_>,
        part: PartitionData,
        doing: &str,
        producers: &mut Vec<Producer>,
    ) -> Result<(), Failure> {
        self.is_outdated |= part.error_code == ErrorCode::OFFSET_OUT_OF_RANGE;
        calls::check(part.error_code, doing)?;

        let listed = part.aborted_transactions.into_iter().flatten();
        let mut aborted =
            Aborted::new(listed.map(|it| (ProducerId(it.producer_id), Offset(it.first_offset))));
        let mut bytes = match part.records {
            Some(wire::Records::Held(chunks)) => chunks.concat().into(),
            Some(wire::Records::OnDisk(_)) | None => bytes::Bytes::new(),
        };

        let before = self.position;
        let damaged = |at, why| Failure::Passing(format!("cannot {doing} at offset {at}: {why}"));

        loop {
            let batch = match Batch::take(&mut bytes) {
                Ok(batch) => batch,
                // Brokers may truncate the last batch of a response.
                Err(BatchError::Truncated) if self.position > before => return Ok(()),
                Err(BatchError::Truncated) => {
                    return Err(damaged(self.position, "its leader has sent no records".into()));
                }
                Err(error) => return Err(damaged(self.position, error.to_string())),
            };
            let header = batch.header();
            let records = records_of(&batch).map_err(|why| damaged(self.position, why))?;

            if !aborted.hides(header, records.first()) {
                records.iter().for_each(|record| self.apply_record(step, record));
                producers.push((header.producer_id.0, header.producer_epoch));
            }
            self.position = self.position.max(header.next_offset().0);
        }
    }

    fn apply_record(&mut self, step: &mut Step<'_>, record: &Record) {
        if record.offset.0 < self.position {
            return;
        }
        self.after_last_record = record.offset.0 + 1;

        let key = record.key.as_deref().unwrap_or_default();
        if let Err(why) = self.schemas.apply(key, record.value.as_deref())
            && self.warnings < WARNINGS
        {
            self.warnings += 1;
            let topic = &step.settings.topic;
            step.out.push(Effect::Warn(format!(
                "{topic} has a record at offset {}: {why}",
                record.offset
            )));
        }
    }
}

fn records_of(batch: &Batch) -> Result<Vec<Record>, String> {
    batch.check_crc().map_err(|error| error.to_string())?;

    Records::open(batch, BATCH_BYTES).and_then(Iterator::collect).map_err(|error| error.to_string())
}

fn list_offset(name: String, timestamp: i64) -> ListOffsetsRequest {
    let partitions = vec![ListOffsetsPartition { timestamp, ..Default::default() }];

    ListOffsetsRequest {
        replica_id: -1,
        isolation_level: READ_COMMITTED,
        topics: vec![ListOffsetsTopic { name, partitions }],
        timeout_ms: calls::CALL_MS as i32,
    }
}

fn listed_offset(response: &Response, doing: &str) -> Result<i64, Failure> {
    let Response::ListOffsets(listed) = response else { return Err(Failure::incomplete()) };
    let mut parts = listed.topics.iter().flat_map(|topic| &topic.partitions);
    let part = parts.next().ok_or_else(Failure::incomplete)?;

    calls::check(part.error_code, doing).map(|()| part.offset)
}

fn fetch(topic: String, fetch_offset: i64) -> FetchRequest {
    let partition =
        FetchPartition { fetch_offset, partition_max_bytes: FETCH_BYTES, ..Default::default() };

    FetchRequest {
        max_bytes: FETCH_BYTES,
        isolation_level: READ_COMMITTED,
        topics: vec![FetchTopic { topic, partitions: vec![partition], ..Default::default() }],
        ..Default::default()
    }
}
