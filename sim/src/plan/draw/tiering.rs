//! Gives a plan a faulty bucket, tiered topics, and copies for a restore. The rest of the plan is that
//! of the same seed without them, except that uploads trigger faults, that a single broker may lose
//! metadata, and that clocks mostly agree where there are transactions.

use quipu_core::cluster::features::FeatureLevel;

use super::fault_bursts::draw_faults_on;
use super::{CLOCKS_AGREE_MS, pair};
use crate::bucket::BucketFaults;
use crate::plan::fault::{Fault, FaultPlan};
use crate::plan::load_bursts::between;
use crate::plan::trigger::Trigger;
use crate::plan::{BucketPlan, Deeds, Plan, UserPlan};
use crate::rng::Rng;
use crate::workload::topic_plan::TopicPlan;

type Configs = Vec<(String, String)>;

impl Plan {
    /// Returns the plan with a remote storage.
    pub fn with_tiering(mut self) -> Plan {
        let mut rng = Rng::new(self.seed ^ 0x0074_6965_7273);

        // Older releases refuse tiered topics.
        let tiers = self.first_level() >= FeatureLevel::REMOTE_STORAGE;
        let has_transactions = self.users.iter().any(|it| matches!(it.does, Deeds::Process(_)));
        let copies = !tiers || rng.percent(70) || has_transactions;

        let configs = draw_broker_configs(&mut rng, self.load_ms, copies);
        self.servers.iter_mut().for_each(|server| server.configs.extend(configs.clone()));

        let creators = self.users.iter_mut().filter(|user| matches!(user.does, Deeds::Operate(_)));
        for topic in creators.flat_map(UserPlan::topics_mut).filter(|it| tiers && !is_compacted(it))
        {
            if rng.percent(85) {
                tier(&mut rng, topic, self.load_ms);
            }
        }

        let restores = if copies { 4 } else { 0 };
        let restores_at_ms = (0..restores).map(|_| rng.below(self.load_ms)).collect();
        let faults = draw_faults(&mut rng, self.load_ms);
        let goes_back = self.servers.len() == 1 && rng.percent(40);
        let keeps_partitions = goes_back && rng.percent(70);
        self.bucket = Some(BucketPlan { faults, restores_at_ms, keeps_partitions });

        if goes_back {
            let at_ms = rng.below(self.load_ms / 2);
            let ms = between(&mut rng, self.load_ms / 10, self.load_ms / 2);
            let down_ms = between(&mut rng, 10, 2_000);
            let what = Fault::RollBack { server: 0, ms, down_ms, is_silent: rng.percent(50) };
            self.faults.push(FaultPlan { at_ms, what });
        }
        if has_transactions && rng.percent(85) {
            self.let_clocks_agree();
        }

        draw_faults_on(&mut rng, &mut self, Trigger::Upload);
        self
    }

    /// A restore promises whole transactions only then.
    fn let_clocks_agree(&mut self) {
        self.servers.iter_mut().for_each(|server| server.off_ms %= CLOCKS_AGREE_MS);
        self.faults.retain(|fault| !matches!(fault.what, Fault::Jump { .. }));
    }
}

fn draw_broker_configs(rng: &mut Rng, load_ms: u64, copies: bool) -> Configs {
    let task_ms = between(rng, 100, 2_000).max(load_ms / 1_000).min(10_000);
    let interval_ms = between(rng, 1_000, 6_000).max(load_ms / 200).min(30_000);

    let mut configs = vec![
        pair("quipu.remote.storage.url", "s3://simulated"),
        pair("remote.log.manager.task.interval.ms", task_ms),
        pair("remote.log.manager.copier.thread.pool.size", between(rng, 1, 10)),
        pair("quipu.remote.object.bytes", between(rng, 4_000, 2_000_000)),
    ];
    configs.extend(copies.then(|| pair("quipu.remote.upload.interval.ms", interval_ms)));

    if rng.percent(20) {
        let rate = between(rng, 200_000, 5_000_000);
        configs.push(pair("remote.log.manager.copy.max.bytes.per.second", rate));
    }
    configs
}

fn is_compacted(topic: &TopicPlan) -> bool {
    value_of(topic, "cleanup.policy").is_some_and(|policy| policy.contains("compact"))
}

fn value_of<'a>(topic: &'a TopicPlan, config: &str) -> Option<&'a str> {
    topic.configs.iter().find(|(name, _)| name == config).map(|(_, value)| value.as_str())
}

fn tier(rng: &mut Rng, topic: &mut TopicPlan, load_ms: u64) {
    // Other clients count on all records of their topics.
    let may_expire = topic.name.strip_prefix('t').is_some_and(|rest| rest.parse::<u8>().is_ok());
    if may_expire && value_of(topic, "retention.bytes").is_none() && rng.percent(30) {
        topic.configs.push(pair("retention.bytes", between(rng, 5_000, 300_000)));
    }

    if value_of(topic, "retention.ms").is_none() && rng.percent(10) {
        topic.configs.push(pair("retention.ms", i64::MAX));
    }

    let total = |name| value_of(topic, name).and_then(|it| it.parse().ok()).unwrap_or(u64::MAX);
    let bytes = between(rng, 1, 30_000).min(total("retention.bytes"));
    let age_ms = between(rng, 1, load_ms / 4).min(total("retention.ms"));

    let mut configs = vec![pair("remote.storage.enable", true)];
    configs.extend(rng.percent(80).then(|| pair("local.retention.bytes", bytes)));
    configs.extend(rng.percent(40).then(|| pair("local.retention.ms", age_ms)));
    configs.extend(rng.percent(10).then(|| pair("remote.copy.lag.ms", -1)));
    configs.extend(rng.percent(10).then(|| pair("remote.copy.lag.bytes", bytes / 2)));
    topic.configs.extend(configs);
}

fn draw_faults(rng: &mut Rng, load_ms: u64) -> BucketFaults {
    let outage = |rng: &mut Rng| {
        let from = rng.below(load_ms);
        from..from + between(rng, 100, load_ms / 4)
    };

    BucketFaults {
        delay_us: between(rng, 1_000, 500_000),
        errors_per_mille: if rng.percent(70) { between(rng, 1, 100) } else { 0 },
        late_ms: between(rng, 1, 30_000),
        garbled_per_mille: if rng.percent(40) { between(rng, 1, 50) } else { 0 },
        outages: (0..rng.below(3)).map(|_| outage(rng)).collect(),
    }
}
