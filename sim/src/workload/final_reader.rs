//! Reads every partition from start to end, all topic configs and all schemas, once the load is over
//! and all faults are healed.

use std::collections::{BTreeMap, BTreeSet};

use quipu_client::ConsumerSettings;
use quipu_client::{Command, Event, Reset, Start, Target, TopicPartition};

use super::config_operator::{described, description};
use super::schema_reader::SchemaReader;
use super::{Env, Workload};
use crate::claims::history::schema_ids_stay;
use crate::history::{FinalLog, History, Shown};

/// How long the reader tries to read impaired partitions, in microseconds.
const TRIES_IMPAIRED_FOR: u64 = 20_000_000;
/// The interval at which it tries unreadable partitions again, in microseconds.
const RETRIES_EVERY: u64 = 2_000_000;

/// The final reader of a run.
pub struct FinalReader {
    partitions: Vec<TopicPartition>,
    /// When it began.
    began_at: u64,
    /// When it next tries the partitions that could not be read.
    retries_at: u64,
    logs: BTreeMap<TopicPartition, (FinalLog, Option<i64>, Option<i64>)>,
    /// The requests for topic configs in progress: the topic, and the time of the request.
    asked: BTreeMap<u64, (String, u64)>,
    /// The requests for configs that have failed, which the next tick sends again.
    failed: Vec<(u64, String)>,
    /// The impaired partitions, once it no longer waits for them.
    given_up: BTreeSet<TopicPartition>,
    /// The instance of the schema registry, until it has listed the schemas.
    schemas: Option<SchemaReader>,
}

impl FinalReader {
    /// Creates a reader of these partitions.
    pub fn new(partitions: Vec<TopicPartition>) -> FinalReader {
        FinalReader {
            partitions,
            began_at: 0,
            retries_at: 0,
            logs: BTreeMap::new(),
            asked: BTreeMap::new(),
            failed: Vec::new(),
            given_up: BTreeSet::new(),
            schemas: None,
        }
    }

    /// Reads unreadable partitions again from their start: an intact replica may lead by now.
    fn retry_unreadable(&mut self, env: &mut Env<'_>) {
        for (of, (log, at, _)) in &mut self.logs {
            if !self.given_up.contains(of) && log.unreadable.take().is_some() {
                *at = None;
                env.commands.push(Command::Seek(of.clone(), Start::Beginning));
            }
        }
    }

    fn ask_for_config(&mut self, env: &mut Env<'_>, tag: u64, topic: String) {
        let request = description(&topic);
        self.asked.insert(tag, (topic, env.now));
        env.commands.push(Command::Call { tag, target: Target::Any, request, timeout_ms: 10_000 });
    }
}

impl Workload for FinalReader {
    fn kind(&self) -> &'static str {
        "last reader"
    }

    fn started(&mut self, env: &mut Env<'_>) {
        self.began_at = env.now;
        env.commands.push(Command::Consumer(ConsumerSettings {
            reset: Reset::Fail,
            ..ConsumerSettings::default()
        }));
        let all = self.partitions.iter().map(|p| (p.clone(), Start::Beginning));
        env.commands.push(Command::Assign(all.collect()));
        let altered: BTreeSet<String> =
            env.history.alterations.iter().map(|a| a.topic.clone()).collect();
        (0..).zip(altered).for_each(|(tag, topic)| self.ask_for_config(env, tag, topic));

        let is_needed =
            schema_ids_stay::applies(env.history) && env.history.schemas.found_at_end.is_none();
        self.schemas = is_needed.then(|| SchemaReader::start(env));
        self.tick(env);
    }

    fn tick(&mut self, env: &mut Env<'_>) {
        if env.now > self.began_at + TRIES_IMPAIRED_FOR {
            self.given_up =
                self.partitions.iter().filter(|of| env.history.is_impaired(of)).cloned().collect();
        }
        if env.now >= self.retries_at {
            self.retries_at = env.now + RETRIES_EVERY;
            self.retry_unreadable(env);
        }
        for (tag, topic) in std::mem::take(&mut self.failed) {
            self.ask_for_config(env, tag, topic);
        }
        self.schemas.take_if(|reader| !schema_ids_stay::applies(env.history) || reader.tick(env));

        env.commands.push(Command::Poll);
        env.tick_about_ms(50);
    }

    fn told(&mut self, env: &mut Env<'_>, event: Event) {
        let own = match &mut self.schemas {
            Some(reader) => reader.told(env, event),
            None => Some(event),
        };
        let Some(event) = own else { return };

        match event {
            Event::Positioned { partition, offset, .. } => {
                let log = FinalLog { start: offset.0, ..FinalLog::default() };
                self.logs.insert(partition, (log, Some(offset.0), None));
            }
            Event::Records { partition, records, next, end } => {
                let known: Vec<_> = records
                    .iter()
                    .filter_map(|r| {
                        let number = env.history.recognise(&partition, r.record.offset.0, r)?;
                        Some((r.record.offset.0, number, r.record.timestamp.0))
                    })
                    .collect();
                let Some((log, at, upto)) = self.logs.get_mut(&partition) else { return };
                log.records.extend(known);
                log.took_us = env.now - self.began_at;
                *at = Some(next.0);
                // A new leader may not know the end yet, and a fetch session does not repeat an end
                // that it has told.
                *upto = end.map(|end| end.0).or(*upto);
                env.trace.mark(&[env.now, next.0 as u64]);
                env.commands.push(Command::Poll);
            }
            Event::Unreadable { partition, failure } => {
                env.say(|| format!("{partition} cannot be read: {failure}"));
                let (log, _, upto) = self.logs.entry(partition).or_default();
                log.unreadable = Some(failure.to_string());
                *upto = None;
            }
            Event::Answered { tag, result } => {
                let Some((topic, asked_at)) = self.asked.remove(&tag) else { return };
                match result.as_ref().map(described) {
                    Ok(Some(value)) => {
                        env.history.shown.push(Shown {
                            topic,
                            by: None,
                            value,
                            asked_at,
                            at: env.now,
                        });
                    }
                    _ => self.failed.push((tag, topic)),
                }
            }
            _ => {}
        }
    }

    fn hand_in(&mut self, history: &mut History) {
        for (of, (mut log, at, end)) in std::mem::take(&mut self.logs) {
            if !has_all(at, end) {
                log.unreadable
                    .get_or_insert_with(|| format!("it was read up to {at:?}, of {end:?}"));
            }
            history.logs.insert(of, log);
        }
    }

    fn ended(&mut self) {
        self.logs.clear();
        self.asked.clear();
        self.failed.clear();
        self.schemas = None;
    }

    fn is_at_rest(&self) -> bool {
        let is_read =
            |of: &TopicPartition| self.logs.get(of).is_some_and(|(_, at, end)| has_all(*at, *end));

        self.asked.is_empty()
            && self.failed.is_empty()
            && self.schemas.is_none()
            && self.partitions.iter().all(|of| is_read(of) || self.given_up.contains(of))
    }

    fn waits_for(&self) -> String {
        let at: Vec<_> =
            self.logs.iter().map(|(of, (_, at, end))| (of.to_string(), at, end)).collect();
        let (all, asked) = (self.partitions.len(), self.asked.len() + self.failed.len());
        let schemas = if self.schemas.is_some() { "; the schemas" } else { "" };

        format!("the ends of {all} partitions; it is at {at:?}; configs of {asked} topics{schemas}")
    }
}

/// Returns whether a reader has reached the last known end of a log.
fn has_all(at: Option<i64>, end: Option<i64>) -> bool {
    matches!((at, end), (Some(at), Some(end)) if at >= end)
}
