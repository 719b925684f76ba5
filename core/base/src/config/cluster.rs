//! The configs that concern a broker's part in a cluster.

use std::time::Duration;

use super::broker_table::RACK_SELECTOR;
use super::settings::Settings;
use super::value_validation::words;
use crate::config::balancer::BalancerConfig;

/// The config with a broker's rack. An empty value removes it.
pub const RACK: &str = "broker.rack";

/// The configs for heartbeats, replication and leader balancing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterConfig {
    /// `quipu.cluster.id`.
    pub id: Option<String>,
    /// `process.roles=controller`: this node holds no partitions and serves no clients.
    pub is_controller_only: bool,
    /// `broker.heartbeat.interval.ms`.
    pub heartbeat_ms: i64,
    /// `quipu.directory.mark.interval.ms`.
    pub mark_ms: i64,
    /// `quipu.voter.crash.wait.ms`.
    pub crash_wait: Duration,
    /// `quipu.quorum.recovery.wait.ms`.
    pub recovery_wait: Duration,
    /// `quipu.replica.crash.wait.ms`.
    pub replica_crash_wait_ms: i64,
    /// `broker.session.timeout.ms`.
    pub session_ms: i64,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// `replica.selector.class`: whether consumers are directed to a replica in their own rack.
    pub reads_in_rack: bool,
    /// `replica.lag.time.max.ms`.
    pub lag_max: Duration,
    /// `replica.fetch.wait.max.ms`.
    pub fetch_wait: Duration,
    /// `replica.fetch.response.max.bytes`.
    pub fetch_bytes: u32,
    /// `replica.fetch.backoff.ms`.
    pub fetch_backoff: Duration,
    /// `replica.socket.timeout.ms`.
    pub fetch_patience: Duration,
    /// `leader.replication.throttled.rate`; `None` for no limit.
    pub leader_rate: Option<u64>,
    /// `follower.replication.throttled.rate`; `None` for no limit.
    pub follower_rate: Option<u64>,
    /// `auto.leader.rebalance.enable`.
    pub balance: bool,
    /// `leader.imbalance.check.interval.seconds`, in milliseconds.
    pub balance_ms: i64,
    /// `leader.imbalance.per.broker.percentage`.
    pub imbalance_percent: u32,
    /// `quipu.clock.max.offset.ms`.
    pub clock_offset_ms: i64,
    /// `replica.high.watermark.checkpoint.interval.ms`.
    pub keep_marks_ms: i64,
    /// `quipu.join`: the voters were learned from a member, and were not configured.
    pub has_joined: bool,
    /// The configs of the balancer.
    pub balancer: BalancerConfig,
}

impl ClusterConfig {
    pub(super) fn new(s: &Settings) -> ClusterConfig {
        let ms = |name| Duration::from_millis(s.number(name));
        let rate = |name| Some(s.number(name)).filter(|rate| *rate < i64::MAX as u64);
        ClusterConfig {
            id: s.get("quipu.cluster.id").filter(|id| !id.is_empty()).map(str::to_string),
            is_controller_only: words(s.get("process.roles").unwrap_or_default())
                .eq(["controller"]),
            leader_rate: rate("leader.replication.throttled.rate"),
            follower_rate: rate("follower.replication.throttled.rate"),
            heartbeat_ms: s.number("broker.heartbeat.interval.ms"),
            mark_ms: s.number("quipu.directory.mark.interval.ms"),
            replica_crash_wait_ms: s.number("quipu.replica.crash.wait.ms"),
            recovery_wait: ms("quipu.quorum.recovery.wait.ms"),
            crash_wait: ms("quipu.voter.crash.wait.ms"),
            session_ms: s.number("broker.session.timeout.ms"),
            rack: s.get(RACK).filter(|rack| !rack.is_empty()).map(str::to_string),
            reads_in_rack: s.get("replica.selector.class") == Some(RACK_SELECTOR),
            lag_max: ms("replica.lag.time.max.ms"),
            fetch_wait: ms("replica.fetch.wait.max.ms"),
            fetch_bytes: s.number("replica.fetch.response.max.bytes"),
            fetch_backoff: ms("replica.fetch.backoff.ms"),
            fetch_patience: ms("replica.socket.timeout.ms"),
            balance: s.flag("auto.leader.rebalance.enable"),
            balance_ms: s
                .number::<i64>("leader.imbalance.check.interval.seconds")
                .saturating_mul(1000),
            imbalance_percent: s.number("leader.imbalance.per.broker.percentage"),
            clock_offset_ms: s.number("quipu.clock.max.offset.ms"),
            keep_marks_ms: s.number("replica.high.watermark.checkpoint.interval.ms"),
            has_joined: s.get("quipu.join").is_some_and(|members| !members.is_empty()),
            balancer: BalancerConfig::new(s),
        }
    }

    /// Returns the contradictions between these configs, one sentence each.
    pub(super) fn check(&self) -> Vec<String> {
        let mut wrong = Vec::new();
        if self.session_ms < self.heartbeat_ms.saturating_mul(2) {
            wrong.push(format!(
                "broker.session.timeout.ms ({}) must be at least twice \
                 broker.heartbeat.interval.ms ({})",
                self.session_ms, self.heartbeat_ms
            ));
        }

        if self.fetch_patience <= self.fetch_wait {
            wrong.push(
                "replica.socket.timeout.ms must be greater than replica.fetch.wait.max.ms"
                    .to_string(),
            );
        }

        wrong
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_shorter_than_two_heartbeats_and_a_follower_that_gives_up_before_it_is_answered_are_refused()
     {
        let of = |name: &str, value: &str| {
            let mut settings = Settings::new();
            settings.set(name, value).unwrap();
            ClusterConfig::new(&settings).check()
        };

        assert!(of("broker.session.timeout.ms", "9000").is_empty());
        assert!(of("broker.session.timeout.ms", "300")[0].contains("at least twice"));
        assert!(
            of("replica.socket.timeout.ms", "500")[0]
                .contains("greater than replica.fetch.wait.max.ms")
        );
    }
}
