//! Spreads the balancer's changes of leaders over time.
//!
//! A partition that changes its leader delays its records by up to half a second, while their producers
//! back off and refresh their metadata. If the partitions of a topic take turns over two minutes,
//! that is 0.4 % of its records, and their p99 stays as it is.

use std::collections::BTreeMap;
use std::time::Duration;

use quipu_base::config::balancer::BalancerConfig;
use quipu_protocol::ids::TopicId;
use quipu_protocol::time::Instant;

/// All partitions of a topic have a turn within so many of the balancer's intervals.
const INTERVALS: u32 = 8;
/// How long a turn is kept. Those of a large topic come more often than the balancer's ticks.
const KEPT: Duration = Duration::from_millis(200);

/// When the next partition of each topic may change its leader.
#[derive(Debug, Default)]
pub(crate) struct LeaderTurns(BTreeMap<TopicId, Instant>);

impl LeaderTurns {
    /// Takes the next turn of a topic with so many partitions. Returns false if it has not come.
    pub(crate) fn take(
        &mut self,
        config: &BalancerConfig,
        topic: TopicId,
        partitions: usize,
        now: Instant,
    ) -> bool {
        let next = self.0.entry(topic).or_insert(now);
        if *next > now {
            return false;
        }

        // A small topic must not make a drain look stuck.
        let interval = Duration::from_millis(config.interval_ms.unsigned_abs());
        let pause = (interval * INTERVALS / partitions.max(1) as u32).min(interval / 2);

        *next = (*next).max(now - KEPT) + pause;
        true
    }

    /// Forgets the topics whose turn has come.
    pub(crate) fn forget_past(&mut self, now: Instant) {
        self.0.retain(|_, next| *next > now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quipu_base::config::{BrokerConfig, Settings};

    /// Returns the turns that a topic gets in a minute, if it asks every 100 ms.
    fn turns(partitions: usize) -> usize {
        let config = BrokerConfig::new(Settings::new()).cluster.balancer;
        let mut turns = LeaderTurns::default();
        let mut taken = 0;

        for tick in 0..600 {
            let now = Instant(0).after_ms(1_000 + 100 * tick);
            while turns.take(&config, TopicId::ZERO, partitions, now) {
                taken += 1;
            }
        }
        taken
    }

    #[test]
    fn half_of_a_topic_has_its_turn_in_a_minute() {
        assert_eq!(turns(16), 8);
        assert!((4_950..=5_000).contains(&turns(10_000)));
    }

    #[test]
    fn small_topic_waits_half_an_interval() {
        assert_eq!(turns(1), 8);
    }
}
