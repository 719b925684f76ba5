//! Varies, in some plans, the configs and internal limits that no other part of a plan depends on,
//! down to tiny values (FoundationDB: `BUGGIFY`). All of it is drawn from its own random numbers,
//! after the rest of the plan, and never replaces a config that the plan has.

#[cfg(test)]
mod tests;

use quipu_metadata::bounds::Bounds;

use super::pair;
use crate::history::COMPACTED;
use crate::plan::fault::Fault;
use crate::plan::limits::Limits;
use crate::plan::load_bursts::between;
use crate::plan::{Deeds, Plan, UserPlan};
use crate::rng::Rng;
use crate::workload::topic_plan::TopicPlan;

/// The percentage of plans that are tuned.
const TUNED_PERCENT: u64 = 40;
/// In longer plans, timers keep their defaults: short ones would be most of the work.
const SHORT_MS: u64 = 120_000;

type Configs = Vec<(String, String)>;

impl Plan {
    /// Returns the plan with drawn configs and limits.
    pub(super) fn tuned(mut self) -> Plan {
        let mut rng = Rng::new(self.seed ^ 0x7475_6e69_6e67);
        if !rng.percent(TUNED_PERCENT) {
            return self;
        }

        // Tiny values hide each other, so some plans have few of them.
        let percent = [20, 50, 90][rng.below(3) as usize];
        let mut tuner = Tuner { rng, percent };

        let mut common = tuner.of_clients(&self);
        common.extend(tuner.of_internal_topics(&self));
        common.extend(tuner.of_cleaners(&self));
        let is_short = self.load_ms <= SHORT_MS;
        for server in &mut self.servers {
            add(&mut server.configs, common.clone());
            add(&mut server.configs, tuner.of_replication(is_short));
            server.limits = tuner.limits();
        }

        // Users with plans for the same topic only read its name and size.
        let creators = self.users.iter_mut().filter(|user| matches!(user.does, Deeds::Operate(_)));
        for topic in creators.flat_map(UserPlan::topics_mut).filter(|topic| topic.name != COMPACTED)
        {
            let configs = tuner.of_topic(topic, is_short);
            add(&mut topic.configs, configs);
        }

        tuner.cordon(&mut self);
        self
    }

    pub(crate) fn has_user(&self, is: impl Fn(&Deeds) -> bool) -> bool {
        self.users.iter().any(|user| is(&user.does))
    }

    /// Returns true if all brokers hold replicas from the start, and none loses what it has stored.
    pub(super) fn keeps_its_brokers(&self) -> bool {
        let is_special =
            |(name, _): &(String, String)| name == "process.roles" || name == "quipu.durability";

        !self.damages()
            && !self.faults.iter().any(|fault| matches!(fault.what, Fault::Mistake(_)))
            && !self.servers.iter().flat_map(|server| &server.configs).any(is_special)
    }
}

/// Adds the configs that are not set yet.
fn add(configs: &mut Configs, more: Configs) {
    for (name, value) in more {
        if configs.iter().all(|(set, _)| *set != name) {
            configs.push((name, value));
        }
    }
}

/// Draws values, each with the same chance.
struct Tuner {
    rng: Rng,
    percent: u64,
}

impl Tuner {
    fn varies(&mut self) -> bool {
        self.rng.percent(self.percent)
    }

    /// Sometimes returns a config with a number. Each order of magnitude is equally likely.
    fn number(&mut self, name: &str, least: u64, most: u64) -> Option<(String, String)> {
        self.varies().then(|| pair(name, between(&mut self.rng, least, most)))
    }

    /// Sometimes returns a config with one of these values.
    fn one_of(&mut self, name: &str, values: &[&str]) -> Option<(String, String)> {
        self.varies().then(|| pair(name, values[self.rng.below(values.len() as u64) as usize]))
    }

    /// Returns the usual value of a limit, or sometimes one from 1 to `most`.
    fn tiny(&mut self, usual: usize, most: u64) -> usize {
        if self.varies() { between(&mut self.rng, 1, most) as usize } else { usual }
    }

    /// Draws the broker configs that clients notice.
    fn of_clients(&mut self, plan: &Plan) -> Configs {
        let mut configs = Configs::new();
        configs.extend(self.number("fetch.max.bytes", 1_024, 30_000));
        configs.extend(self.one_of("max.incremental.fetch.session.cache.slots", &["0", "1", "3"]));
        configs.extend(self.number("max.request.partition.size.limit", 1, 4));
        configs.extend(self.number("offsets.commit.timeout.ms", 200, 10_000));
        configs.extend(self.one_of("offsets.topic.compression.codec", &["2", "3"]));
        configs.extend(
            self.one_of("group.consumer.assignors", &["range", "range,uniform", "uniform"]),
        );
        configs.extend(self.one_of("auto.leader.rebalance.enable", &["false"]));

        // A hostile client expects that its malformed records are refused.
        if !plan.has_user(|does| matches!(does, Deeds::Trouble(_))) {
            configs.extend(self.one_of("quipu.validate.records", &["header"]));
        }

        if plan.load_ms <= SHORT_MS {
            configs.extend(self.number("transactional.id.expiration.ms", 2_000, 60_000));
            configs.extend(self.number(
                "transaction.remove.expired.transaction.cleanup.interval.ms",
                200,
                5_000,
            ));
        }
        configs
    }

    /// Draws the replicas of the coordinators' topics. A configured factor waits for that many
    /// brokers.
    fn of_internal_topics(&mut self, plan: &Plan) -> Configs {
        let brokers = plan.servers.len() as u64;
        let mut configs = Configs::new();
        if brokers == 1 || !plan.keeps_its_brokers() {
            return configs;
        }

        configs.extend(self.number("offsets.topic.replication.factor", 2, brokers));
        for topic in ["transaction.state.log", "share.coordinator.state.topic"] {
            configs.extend(self.number(&format!("{topic}.replication.factor"), 2, brokers));
            configs.extend(self.number(&format!("{topic}.min.isr"), 1, 2));
        }
        configs
    }

    /// Draws when logs are compacted. Plans with a compacted topic keep their cleaners.
    fn of_cleaners(&mut self, plan: &Plan) -> Configs {
        let mut configs = Configs::new();
        configs.extend(self.number("log.cleaner.min.compaction.lag.ms", 1, 1_000));

        if plan.load_ms <= SHORT_MS {
            configs.extend(self.number("log.cleaner.max.compaction.lag.ms", 1_000, 20_000));
        }
        if plan.partitions().iter().all(|(topic, _)| topic != COMPACTED) {
            configs.extend(self.one_of("log.cleaner.enable", &["false"]));
        }
        configs
    }

    /// Draws how one broker follows its leaders.
    fn of_replication(&mut self, is_short: bool) -> Configs {
        let mut configs = Configs::new();
        configs.extend(self.number("replica.fetch.response.max.bytes", 1_024, 60_000));
        configs.extend(self.number("quipu.voter.crash.wait.ms", 5_000, 10_000));
        configs.extend(self.number("quipu.replica.crash.wait.ms", 1, 6_000));
        if is_short {
            configs.extend(self.number("replica.fetch.wait.max.ms", 50, 500));
            configs.extend(self.number("replica.socket.timeout.ms", 600, 5_000));
            configs.extend(self.number("replica.fetch.backoff.ms", 10, 400));
            configs.extend(self.number("quipu.scrub.interval.ms", 2_000, 30_000));
            configs.extend(self.number("quipu.scrub.bytes.per.second", 100_000, 10_000_000));
            configs.extend(self.number(
                "replica.high.watermark.checkpoint.interval.ms",
                100,
                60_000,
            ));
        }
        configs
    }

    fn of_topic(&mut self, topic: &TopicPlan, is_short: bool) -> Configs {
        let mut configs = Configs::new();
        if is_short {
            configs.extend(self.number("segment.ms", 200, 20_000));
        }
        configs.extend(self.number("segment.jitter.ms", 1, 60_000));

        let has_codec = |codec: &str| topic.configs.contains(&pair("compression.type", codec));
        if has_codec("gzip") {
            configs.extend(self.number("compression.gzip.level", 1, 9));
        }
        if has_codec("zstd") {
            configs.extend(self.one_of("compression.zstd.level", &["-100", "1", "5"]));
        }
        configs
    }

    /// Starts one broker with a cordon, if the others are enough for every topic.
    fn cordon(&mut self, plan: &mut Plan) {
        let others = plan.servers.len() - 1;
        let topics = plan.users.iter_mut().flat_map(UserPlan::topics_mut);
        let widest = topics.map(|topic| topic.replicas.unwrap_or(1) as usize).max().unwrap_or(1);
        let names_a_factor =
            plan.servers[0].configs.iter().any(|(name, _)| name.ends_with("replication.factor"));

        if widest <= others && !names_a_factor && plan.keeps_its_brokers() && self.varies() {
            let server = self.rng.below(others as u64 + 1) as usize;
            plan.servers[server].configs.push(pair("cordoned.log.dirs", "*"));
        }
    }

    /// Draws the limits of one broker. No field is left to its default, so a new limit must be
    /// drawn here.
    fn limits(&mut self) -> Limits {
        let usual = Limits::default();
        Limits {
            bounds: self.bounds(),
            max_open_files: self.tiny(usual.max_open_files, 8),
            index_cache_bytes: self.tiny(usual.index_cache_bytes, 4_000),
            ahead_bytes: self.tiny(usual.ahead_bytes as usize, 20_000) as u64,
            journal_bytes: self.tiny(usual.journal_bytes as usize, 200_000) as u64,
            early_bytes: self.tiny(usual.early_bytes, 100_000),
        }
    }

    fn bounds(&mut self) -> Bounds {
        let usual = Bounds::default();
        let checkpoint_bytes = self.tiny(usual.checkpoint_bytes, 200_000).max(1_000);
        let replay_bytes = self.tiny(usual.replay_bytes, 30_000);

        Bounds {
            checkpoint_bytes,
            replay_bytes,
            // These share a draw, in the proportions of their defaults.
            disk_backlog_bytes: replay_bytes * 64,
            follower_backlog_bytes: replay_bytes * 16,
            round_bytes: replay_bytes.max(1_000) * 16,
            metadata_fetch_bytes: self.tiny(usual.metadata_fetch_bytes, 10_000),
            fetch_from_disk_bytes: self.tiny(usual.fetch_from_disk_bytes, 30_000),
            share_read_bytes: self.tiny(usual.share_read_bytes, 30_000),
            session_partitions: self.tiny(usual.session_partitions, 16),
            records_in_a_batch: self.tiny(usual.records_in_a_batch, 8),
            logs_per_wake: self.tiny(usual.logs_per_wake, 8),
            elections_at_once: self.tiny(usual.elections_at_once, 4),
            extensions_at_once: self.tiny(usual.extensions_at_once, 2),
            damaged_at_once: self.tiny(usual.damaged_at_once, 2),
            reports_at_once: self.tiny(usual.reports_at_once, 2),
            forwarded_requests: self.tiny(usual.forwarded_requests, 8),
            broker_requests: self.tiny(usual.broker_requests, 16),
            transaction_requests: self.tiny(usual.transaction_requests, 2),
            metadata_requests: self.tiny(usual.metadata_requests, 4),
        }
    }
}
