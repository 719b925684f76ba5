//! Figures over time: the traffic of the cluster, the rates of topics and the lags of groups.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use quipu_client::TopicPartition;
use quipu_transport::histogram::Durations;
use quipu_transport::traffic::Traffic;

use crate::cluster::series::Series;

/// The most groups whose lag is followed.
pub(crate) const FOLLOWED_GROUPS: usize = 50;
/// The least time over which a rate is computed.
const RATE_SPAN: Duration = Duration::from_millis(900);
/// The most logs whose last end is kept for when their broker is gone.
const LAST_ENDS: usize = 2_000;

/// The samples of one login.
#[derive(Default)]
pub(crate) struct Samples {
    pub(crate) records: Series,
    pub(crate) bytes_in: Series,
    pub(crate) bytes_out: Series,
    /// The times until produce requests were answered, in milliseconds.
    pub(crate) median_ms: Series,
    pub(crate) p99_ms: Series,
    last_traffic: Option<(Instant, BTreeMap<i32, Traffic>)>,
    rates: BTreeMap<String, Rate>,
    /// The groups whose lag is followed. The one that was last looked at is last.
    lags: VecDeque<(Arc<str>, Series)>,
    last_ends: BTreeMap<(TopicPartition, i32), i64>,
}

struct Rate {
    at: Instant,
    /// The sum of the topic's high watermarks.
    end: i64,
    per_second: Option<f64>,
}

impl Samples {
    /// Takes the counters that the brokers had at a time.
    pub(crate) fn note_traffic(&mut self, at: Instant, brokers: &BTreeMap<i32, Traffic>) {
        let Some((before, earlier)) = self.last_traffic.replace((at, brokers.clone())) else {
            return;
        };

        let added = brokers.iter().filter_map(|(id, traffic)| traffic.since(earlier.get(id)?));
        let added = added.reduce(|mut sum, traffic| {
            sum.add(&traffic);
            sum
        });

        let seconds = at.duration_since(before).max(RATE_SPAN).as_secs_f64();
        self.bytes_in.note(added.map(|sum| sum.bytes_in as f64 / seconds));
        self.bytes_out.note(added.map(|sum| sum.bytes_out as f64 / seconds));

        let produce = added.map(|sum| sum.produce).filter(|produce| produce.count() > 0);
        let ms = |share| produce.map(|it| it.quantile_us(&Durations::default(), share) / 1_000.0);
        self.median_ms.note(ms(0.5));
        self.p99_ms.note(ms(0.99));
    }

    /// Takes the sum of a topic's high watermarks. Returns its records a second, once it has two.
    pub(crate) fn rate(&mut self, topic: &str, end: i64) -> Option<f64> {
        let at = Instant::now();
        let rate = self.rates.entry(topic.to_owned()).or_insert(Rate { at, end, per_second: None });

        let span = at.duration_since(rate.at);
        if span >= RATE_SPAN {
            // A topic that was created again begins at 0.
            let added = end.checked_sub(rate.end).filter(|added| *added >= 0);
            *rate = Rate { at, end, per_second: added.map(|it| it as f64 / span.as_secs_f64()) };
        }
        rate.per_second
    }

    /// Forgets the topics that do not exist any more.
    pub(crate) fn keep_topics(&mut self, exists: impl Fn(&str) -> bool) {
        self.rates.retain(|topic, _| exists(topic));
    }

    /// Follows the lag of a group from now on, if need be in place of the one that was looked at
    /// longest ago. Returns its samples.
    pub(crate) fn follow(&mut self, group: &str) -> &mut Series {
        let known = self.lags.iter().position(|(id, _)| **id == *group);
        let followed = known.and_then(|at| self.lags.remove(at));
        self.lags.drain(..self.lags.len().saturating_sub(FOLLOWED_GROUPS - 1));

        &mut self.lags.push_back_mut(followed.unwrap_or((group.into(), Series::default()))).1
    }

    pub(crate) fn followed(&self) -> Vec<Arc<str>> {
        self.lags.iter().map(|(id, _)| id.clone()).collect()
    }

    pub(crate) fn lag_of(&mut self, group: &str) -> Option<&mut Series> {
        self.lags.iter_mut().find(|(id, _)| **id == *group).map(|(_, series)| series)
    }

    /// Remembers the end of a broker's log if it is known. Returns the last one that was.
    pub(crate) fn last_end(
        &mut self,
        partition: &TopicPartition,
        broker: i32,
        end: Option<i64>,
    ) -> Option<i64> {
        if self.last_ends.len() > LAST_ENDS {
            self.last_ends.clear();
        }

        let log = (partition.clone(), broker);
        self.last_ends.extend(end.map(|end| (log.clone(), end)));
        self.last_ends.get(&log).copied()
    }
}
