//! Reads the committed records of the topic into the state.
//!
//! A run asks for the end of the topic, and reads up to it. So a request that waits for a run that
//! begins after it sees every change that any instance has answered before. It also reads
//! the last batch of the run before again, which shows whether the topic is still the same.

use quipu_client::{Target, metadata_of};
use quipu_protocol::ids::{BrokerId, TopicId};
use quipu_protocol::record::Record;
use quipu_protocol::time::Instant;
use quipu_protocol::wire::messages::fetch::PartitionData;
use quipu_protocol::wire::messages::metadata::MetadataResponse;
use quipu_protocol::wire::{ErrorCode, Response};

use crate::interface::Effect;
use crate::loss::{Earlier, LastBatch};
use crate::schemas::Schemas;
use crate::topic::calls::{self, Called, Failure, Step, Topic};
use crate::topic::fetching::{
    EARLIEST, FetchedBatch, LATEST, batches_of, fetch, fetched_part, list_offset, listed_offset,
    unreadable,
};

/// The time between two runs that no request waits for, and the pause after a failed one.
const POLL_MS: i64 = 5_000;
const RETRY_MS: i64 = 200;
/// After so long without a run, compaction may have removed tombstones that were not read.
const OUTDATED_MS: i64 = 3_600_000;
/// The most records that are named in the log because they are invalid.
const WARNINGS: usize = 100;

/// The most brokers that must agree that there is no topic. One alone may lag behind.
const WITNESSES: usize = 5;

/// The id and the epoch of a producer, which identify one transaction of the registry.
pub(crate) type Producer = (i64, i16);

/// The state, and how far it reaches.
#[derive(Default)]
pub(crate) struct TopicReader {
    pub(crate) schemas: Schemas,
    /// The id of the topic, once it was seen.
    topic: Option<TopicId>,
    /// The first offset of the topic, when it was read from there.
    start: i64,
    /// The next offset to read.
    pub(crate) position: i64,
    /// The batch that ends there.
    last_batch: Option<LastBatch>,
    /// The offset after the last committed record that was read. Markers do not count.
    pub(crate) after_last_record: i64,
    /// Whether the state must be read anew, as soon as the topic can be read.
    is_outdated: bool,
    /// The state from before the topic is read anew, until the new one is known to follow from it.
    /// If it is still there after a run, the topic has lost some of it.
    pub(crate) earlier: Option<Earlier>,
    has_warned_of_loss: bool,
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
        from: i64,
        end: i64,
    },
}

impl TopicReader {
    /// Returns the newest state that has reached the end of the topic at some time.
    pub(crate) fn last_complete(&self) -> Option<&Schemas> {
        let earlier = self.earlier.as_ref().map(|earlier| &earlier.schemas);

        earlier.or(self.completed_at.map(|_| &self.schemas))
    }

    /// Returns the state, if it has reached the end of a topic that has lost nothing.
    pub(crate) fn whole_state(&self) -> Option<&Schemas> {
        self.last_complete().filter(|_| self.earlier.is_none())
    }

    /// Returns whether the topic, read to its end, lacks an id that this instance knows.
    pub(crate) fn has_lost_ids(&self) -> bool {
        let earlier = self.earlier.as_ref().filter(|_| self.completed_at.is_some());

        earlier.is_some_and(|earlier| earlier.has_higher_id_than(&self.schemas))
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
                self.compare_with_earlier(step);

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
        let leader = step.leader(Topic::Schemas);
        let tag = match stage {
            Stage::Topic => step.call(Target::Any, metadata_of(Some(&[topic]))),
            Stage::TopicAt(broker) => {
                step.call(Target::Broker(broker), metadata_of(Some(&[topic])))
            }
            Stage::End => step.call(leader, list_offset(topic, LATEST)),
            Stage::Start { .. } => step.call(leader, list_offset(topic, EARLIEST)),
            Stage::Records { from, .. } => step.call(leader, fetch(topic, from)),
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

                return Ok(Some(match self.last_batch {
                    Some(_) => Stage::Records { from: self.position - 1, end },
                    None => Stage::Start { end },
                }));
            }
            (Stage::Start { end }, response) => {
                self.begin_at(step, listed_offset(&response, &doing)?);
                end
            }
            (Stage::Records { from, end }, response) => {
                let part = fetched_part(response, &doing)?;

                if part.error_code == ErrorCode::OFFSET_OUT_OF_RANGE
                    || part.log_start_offset > self.start
                {
                    self.begin_anew();
                    return Ok(Some(Stage::Start { end }));
                }

                self.apply(step, part, &doing, producers)?;
                if self.position == from {
                    return Err(unreadable(&doing, from, "its leader sends no records"));
                }
                end
            }
            _ => return Err(Failure::incomplete()),
        };

        Ok((self.position < end).then_some(Stage::Records { from: self.position, end }))
    }

    /// Notes where the topic begins. Nothing of it has been read yet.
    fn begin_at(&mut self, step: &mut Step<'_>, start: i64) {
        if start <= self.start {
            return;
        }

        self.start = start;
        self.position = start;
        self.schemas.lose_beginning();
        step.out.push(Effect::Warn(format!(
            "topic {} begins at offset {start}: retention or DeleteRecords has removed records, \
             and their schemas may be lost",
            step.settings.topic
        )));
    }

    /// Forgets what was read, but keeps the last complete state.
    fn begin_anew(&mut self) {
        let before = std::mem::take(self);
        let complete = before.completed_at.map(|_| Earlier {
            schemas: before.schemas,
            topic: before.topic,
            start: before.start,
            end: before.position,
            last_batch: before.last_batch,
            is_cut: false,
            is_shorter: false,
            has_missed_records: false,
        });

        *self = TopicReader {
            earlier: before.earlier.or(complete),
            has_warned_of_loss: before.has_warned_of_loss,
            topic: before.topic,
            begun: before.begun,
            finished: before.finished,
            next_run: before.next_run,
            failure: before.failure,
            ..TopicReader::default()
        };
    }

    /// Drops the earlier state, unless the topic has lost some of it.
    fn compare_with_earlier(&mut self, step: &mut Step<'_>) {
        let Some(earlier) = &mut self.earlier else { return };
        let is_another = self.topic != earlier.topic;
        earlier.is_cut |= is_another || self.start > earlier.start;
        earlier.is_shorter = self.position < earlier.end;
        earlier.has_missed_records = self.start > if is_another { 0 } else { earlier.end };

        if !earlier.has_more_than(&self.schemas) {
            self.earlier = None;
            self.has_warned_of_loss = false;
        } else if !std::mem::replace(&mut self.has_warned_of_loss, true) {
            step.out.push(Effect::Warn(loss_of(&step.settings.topic)));
        }
    }

    /// Returns the next stage: another broker is asked about a missing topic. Begins anew if the topic
    /// is gone, or is another one of the same name.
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

        let found = exists.then_some(topic.topic_id);
        if self.topic.is_some() && self.topic != found {
            self.begin_anew();
        }

        self.topic = found;
        Ok(exists.then_some(Stage::End))
    }

    /// Begins anew if the state may differ from the topic. An end before what was read fails the
    /// run at first, since a deposed leader may have told it.
    fn check_end(&mut self, now: Instant, end: i64, doing: &str) -> Result<(), Failure> {
        let is_old = self.completed_at.is_some_and(|at| at.after_ms(OUTDATED_MS) < now);

        if self.is_outdated || is_old {
            self.begin_anew();
        } else if end < self.position {
            self.is_outdated = true;
            return Err(Failure::Passing(format!(
                "cannot {doing}: it ends at offset {end}, but had records up to {}",
                self.position
            )));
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
        calls::check(part.error_code, doing)?;

        for batch in batches_of(part) {
            let FetchedBatch { header, committed } =
                batch.map_err(|why| unreadable(doing, self.position, &why))?;

            if self.last_batch.is_some_and(|last| last.is_replaced_by(&header)) {
                self.is_outdated = true;
                let why = "it has other records than before, as after a restore";
                return Err(unreadable(doing, header.base_offset.0, why));
            }

            if header.next_offset().0 <= self.position {
                continue;
            }
            if let Some(earlier) = &mut self.earlier {
                earlier.is_cut |=
                    earlier.last_batch.is_some_and(|last| last.is_replaced_by(&header));
            }

            if let Some(records) = committed {
                records.iter().for_each(|record| self.apply_record(step, record));
                producers.push((header.producer_id.0, header.producer_epoch));
            }
            self.position = header.next_offset().0;
            self.last_batch = Some(LastBatch::of(&header));
        }
        Ok(())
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

/// Returns what an instance says while it has what its topic has lost.
pub(crate) fn loss_of(topic: &str) -> String {
    format!(
        "topic {topic} has lost schemas that this instance still has, so it takes no changes. \
         Do not restart it: run `quipu schema write-back` with its URL"
    )
}
