//! A consumer without a group. It assigns itself partitions, continues at its last position, and
//! seeks now and then.

use std::collections::BTreeMap;

use quipu_client::{
    ClientSettings, Command, ConsumerSettings, Event, Fetched, Reset, Start, TopicPartition,
};
use quipu_protocol::ids::Offset;
use serde::{Deserialize, Serialize};

use super::{Env, Workload, be_patient};
use crate::history::Poll;
use crate::plan::load_bursts::between;

/// The plan of such a consumer.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AssignedConsumerPlan {
    /// The partitions that it reads.
    pub partitions: Vec<(String, i32)>,
    /// How many times in a thousand it seeks, whenever it checks its positions or reaches the end
    /// of a partition.
    pub seeks_per_mille: u64,
    /// The maximum number of bytes of a partition in one response.
    pub partition_bytes: i32,
    /// How long the broker may wait for records, in milliseconds.
    pub wait_ms: i32,
    /// Its rack; empty for none.
    #[serde(default)]
    pub rack: String,
}

/// A consumer without a group.
pub struct AssignedConsumer {
    plan: AssignedConsumerPlan,
    /// Its position and the last known end, by partition.
    at: BTreeMap<TopicPartition, (i64, i64)>,
    run: u64,
    /// The positions of seeks that are not done yet. Records from elsewhere that still arrive are
    /// skipped, as in any consumer.
    sought: BTreeMap<TopicPartition, i64>,
    /// Partitions that could not be read. They are tried again later.
    unreadable: Vec<TopicPartition>,
}

impl AssignedConsumer {
    /// Creates a consumer that follows the plan.
    pub fn new(plan: AssignedConsumerPlan) -> AssignedConsumer {
        AssignedConsumer {
            plan,
            at: BTreeMap::new(),
            run: 0,
            sought: BTreeMap::new(),
            unreadable: Vec::new(),
        }
    }

    /// Seeks backwards in a partition now and then: mostly a little, seldom to the beginning. It
    /// must not do so after every poll, or it would never reach the end and read the same records
    /// for ever.
    fn maybe_seek(&mut self, env: &mut Env<'_>, partition: TopicPartition, next: i64) {
        if env.loading && next > 0 && env.rng.below(1000) < self.plan.seeks_per_mille {
            let to = next - between(env.rng, 1, next as u64) as i64;
            self.seek(env, partition, to);
        }
    }

    fn seek(&mut self, env: &mut Env<'_>, partition: TopicPartition, to: i64) {
        self.run += 1;
        self.sought.insert(partition.clone(), to);
        env.commands.push(Command::Seek(partition, Start::Offset(Offset(to))));
    }

    /// Returns whether these records were fetched before the last seek.
    fn is_stale(&mut self, partition: &TopicPartition, records: &[Fetched], next: Offset) -> bool {
        let first = records.first().map_or(next, |fetched| fetched.record.offset);
        let stale = self.sought.get(partition).is_some_and(|to| *to != first.0);
        if !stale {
            self.sought.remove(partition);
        }
        stale
    }
}

/// Adds records that arrived to the history.
pub(super) fn note(
    env: &mut Env<'_>,
    (group, run): (Option<String>, u64),
    partition: TopicPartition,
    records: &[Fetched],
    (next, end): (Offset, Option<Offset>),
) {
    let mut known = Vec::with_capacity(records.len());
    for fetched in records {
        let offset = fetched.record.offset.0;
        if let Some(number) = env.history.recognise(&partition, offset, fetched) {
            known.push((offset, number));
        }
    }
    env.trace.mark(&[env.now, next.0 as u64, known.len() as u64]);
    let (by, at) = ((env.user, env.life), env.now);
    env.history.polls.push(Poll {
        by,
        group,
        run,
        partition,
        at,
        records: known,
        next: next.0,
        end: end.map_or(-1, |end| end.0),
    });
}

impl Workload for AssignedConsumer {
    fn kind(&self) -> &'static str {
        "reader"
    }

    fn settings(&mut self, settings: &mut ClientSettings) {
        be_patient(settings, self.plan.wait_ms);
    }

    fn started(&mut self, env: &mut Env<'_>) {
        self.run += 1;
        self.sought.clear();
        env.commands.push(Command::Consumer(ConsumerSettings {
            max_wait_ms: self.plan.wait_ms,
            partition_max_bytes: self.plan.partition_bytes,
            reset: Reset::Earliest,
            rack: self.plan.rack.clone(),
            ..ConsumerSettings::default()
        }));
        let assign = self.plan.partitions.iter().map(|(topic, partition)| {
            let partition = TopicPartition::new(topic.as_str(), *partition);
            let start = self
                .at
                .get(&partition)
                .map_or(Start::Beginning, |(at, _)| Start::Offset(Offset(*at)));
            (partition, start)
        });
        env.commands.push(Command::Assign(assign.collect()));
        env.tick_about_ms(20);
    }

    fn tick(&mut self, env: &mut Env<'_>) {
        for partition in std::mem::take(&mut self.unreadable) {
            let at = self.at.get(&partition).map_or(0, |(at, _)| *at);
            self.seek(env, partition.clone(), at);
            // Nothing from before the seek is on its way, and compaction may have removed the
            // record at this offset.
            self.sought.remove(&partition);
        }
        let count = self.at.len() as u64;
        let some =
            self.at.iter().nth(env.rng.below(count) as usize).map(|(of, at)| (of.clone(), at.0));
        if let Some((of, next)) = some {
            self.maybe_seek(env, of, next);
        }
        env.commands.push(Command::Poll);
        env.tick_about_ms(if env.loading { 60 } else { 200 });
    }

    fn told(&mut self, env: &mut Env<'_>, event: Event) {
        match event {
            Event::Records { partition, records, next, .. }
                if self.is_stale(&partition, &records, next) =>
            {
                // Even skipped records must be as they were written.
                for fetched in &records {
                    env.history.recognise(&partition, fetched.record.offset.0, fetched);
                }
                env.commands.extend(records.first().map(|_| Command::Poll));
            }
            Event::Records { partition, records, next, end } => {
                self.at.insert(partition.clone(), (next.0, end.map_or(i64::MAX, |end| end.0)));
                note(env, (None, self.run), partition.clone(), &records, (next, end));
                if end.is_some_and(|end| next >= end) {
                    self.maybe_seek(env, partition, next.0);
                }
                if !records.is_empty() {
                    env.commands.push(Command::Poll);
                }
            }
            Event::Positioned { partition, offset, instead_of } => {
                if instead_of.is_some() {
                    self.run += 1;
                }
                self.sought.remove(&partition);
                self.at.insert(partition, (offset.0, i64::MAX));
            }
            Event::Unreadable { partition, failure } => {
                env.say(|| format!("{partition} cannot be read: {failure}"));
                self.unreadable.push(partition);
            }
            _ => {}
        }
    }

    fn ended(&mut self) {
        self.unreadable.clear();
    }

    fn is_at_rest(&self) -> bool {
        self.at.len() == self.plan.partitions.len() && self.at.values().all(|(at, end)| at >= end)
    }

    fn waits_for(&self) -> String {
        format!("the end of its partitions: it is at {:?} (offset, end)", self.at)
    }
}
