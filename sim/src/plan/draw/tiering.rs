//! Gives a plan a faulty bucket, tiered topics, and copies for a restore. The rest of the plan is that
//! of the same seed without them, except that uploads trigger faults, that a single broker may lose
//! metadata, that clocks mostly agree where there are transactions, and that some plans are about undo.

use quipu_base::config::remote::{DELETE_DELAY, UPLOAD_INTERVAL};

use super::fault_bursts::draw_faults_on;
use super::{CLOCKS_AGREE_MS, pair};
use crate::bucket::BucketFaults;
use crate::plan::bucket::{BucketDeed, Rehearsal, Sequel, harms_undo};
use crate::plan::fault::{Fault, FaultPlan};
use crate::plan::load_bursts::between;
use crate::plan::mistake::CopyKind;
use crate::plan::trigger::Trigger;
use crate::plan::{BucketPlan, Deeds, Plan, UserPlan};
use crate::rng::Rng;
use crate::workload::topic_operator::TopicOperatorPlan;
use crate::workload::topic_plan::TopicPlan;

const ENABLE: &str = "remote.storage.enable";

type Configs = Vec<(String, String)>;

impl Plan {
    /// Returns the plan with a remote storage.
    pub fn with_tiering(mut self) -> Plan {
        let mut rng = Rng::new(self.seed ^ 0x0074_6965_7273);

        let has_transactions = self.users.iter().any(|it| matches!(it.does, Deeds::Process(_)));
        let copies = rng.percent(70) || has_transactions;

        let configs = draw_broker_configs(&mut rng, self.load_ms, copies);
        self.servers.iter_mut().for_each(|server| server.configs.extend(configs.clone()));

        let creators = self.users.iter_mut().filter(|user| matches!(user.does, Deeds::Operate(_)));
        for topic in creators.flat_map(UserPlan::topics_mut).filter(|it| !is_compacted(it)) {
            if rng.percent(85) {
                tier(&mut rng, topic, self.load_ms);
            }
        }

        let restores = if copies { 4 } else { 0 };
        let restores_at_ms = (0..restores).map(|_| rng.below(self.load_ms)).collect();
        let faults = draw_faults(&mut rng, self.load_ms);
        let goes_back = self.servers.len() == 1 && rng.percent(40);
        let keeps_partitions = goes_back && rng.percent(70);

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

        let mut deeds = self.draw_deeds(&mut rng);
        let sequel = self.draw_sequel(&mut rng, &mut deeds);
        self.draw_cluster_settings(&mut rng);
        self.bucket = Some(BucketPlan { faults, restores_at_ms, keeps_partitions, deeds, sequel });

        if copies && rng.percent(20) {
            self.draw_undo(&mut rng);
        }
        self
    }

    /// Adds an operator who deletes topics by mistake, and makes the plan one in which an undo must be
    /// whole: it has a delete delay, good clocks, and disks that keep what they have.
    fn draw_undo(&mut self, rng: &mut Rng) {
        let first = self.users.iter().find(|user| matches!(user.does, Deeds::Operate(_)));
        let Some(first) = first.cloned() else { return };
        let does = Deeds::Operate(TopicOperatorPlan {
            topics: Vec::new(),
            every_ms: (self.load_ms / 100).max(500),
            trims_percent: 0,
            trimmed_topic: None,
            moves: None,
        });
        self.users.push(UserPlan { does, ..first });

        let delay = pair(DELETE_DELAY, between(rng, 20_000, 30_000));
        for server in &mut self.servers {
            server.configs.retain(|(name, _)| name != DELETE_DELAY);
            server.configs.push(delay.clone());
            server.drift_ppm %= 1_000;
        }

        self.let_clocks_agree();
        self.faults.retain(|fault| !harms_undo(&fault.what));

        let after_load_ms = self.load_ms + between(rng, 1_000, 6_000);
        self.bucket.iter_mut().for_each(|bucket| bucket.restores_at_ms.push(after_load_ms));
    }

    fn draw_deeds(&mut self, rng: &mut Rng) -> Vec<(u64, BucketDeed)> {
        let load_ms = self.load_ms;
        let mut deeds = Vec::new();

        let creators = self.users.iter_mut().filter(|user| matches!(user.does, Deeds::Operate(_)));
        for topic in creators.flat_map(UserPlan::topics_mut).filter(|it| may_expire(it)) {
            if value_of(topic, ENABLE).is_none() || !rng.percent(25) {
                continue;
            }

            // Half of them begin without the tier.
            topic.configs.push(pair("remote.log.delete.on.disable", true));
            let mut is_enabled = rng.percent(50);
            topic.configs.retain(|(name, _)| name != ENABLE);
            topic.configs.push(pair(ENABLE, is_enabled));

            let mut at_ms = 0;
            for _ in 0..=rng.below(3) {
                at_ms += rng.below(load_ms / 3);
                is_enabled = !is_enabled;
                deeds.push((
                    at_ms,
                    BucketDeed::Switch(topic.name.clone(), vec![pair(ENABLE, is_enabled)]),
                ));
            }
        }

        let losses = if rng.percent(40) { 1 + rng.below(4) } else { 0 };
        deeds.extend((0..losses).map(|_| (rng.below(load_ms), BucketDeed::LoseObject)));
        deeds.extend(rng.percent(15).then(|| (rng.below(load_ms), BucketDeed::TakeOver)));
        deeds
    }

    fn draw_sequel(&self, rng: &mut Rng, deeds: &mut Vec<(u64, BucketDeed)>) -> Option<Sequel> {
        match rng.below(100) {
            0..12 => {
                let at_ms = between(rng, self.load_ms / 2, self.load_ms);
                deeds.extend(rng.percent(60).then_some((at_ms, BucketDeed::BackUp)));

                Some(Sequel::Drill(rng.pick(&[
                    CopyKind::Snapshot,
                    CopyKind::DeclaredSnapshot,
                    CopyKind::Files,
                ])))
            }
            12..36 => {
                let takes_over = rng.percent(60);
                let goes_back = rng.percent(40);
                let rehearsals = [None, Some(Rehearsal::Restore), Some(Rehearsal::Clone)];
                let rehearsal = Rng::new(self.seed ^ 0x7269_7661_6c73).pick(&rehearsals);

                Some(Sequel::Restore { takes_over, goes_back, rehearsal })
            }
            _ => None,
        }
    }

    /// Draws the delete delay and the cache of downloads, and lets one broker lack the interval.
    fn draw_cluster_settings(&mut self, rng: &mut Rng) {
        let delay_ms = if rng.percent(50) { 0 } else { between(rng, 1_000, 20_000) };
        let mut configs = vec![pair("remote.log.reader.threads", between(rng, 1, 10))];
        configs.extend(rng.percent(50).then(|| pair("quipu.remote.read.memory.bytes", 1 << 20)));
        configs.extend(rng.percent(90).then(|| pair(DELETE_DELAY, delay_ms)));
        self.servers.iter_mut().for_each(|server| server.configs.extend(configs.clone()));

        // The only broker that is left would decide alone.
        let may_shrink =
            self.has_user(|it| matches!(it, Deeds::Replace(_) | Deeds::Decommission(_)));
        if self.servers.len() >= 3 && !may_shrink && rng.percent(30) {
            let odd = rng.below(self.servers.len() as u64) as usize;
            self.servers[odd].configs.retain(|(name, _)| name != UPLOAD_INTERVAL);
        }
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

/// Other clients count on all records of their topics.
fn may_expire(topic: &TopicPlan) -> bool {
    topic.name.strip_prefix('t').is_some_and(|rest| rest.parse::<u8>().is_ok())
}

fn tier(rng: &mut Rng, topic: &mut TopicPlan, load_ms: u64) {
    if may_expire(topic) && value_of(topic, "retention.bytes").is_none() && rng.percent(30) {
        topic.configs.push(pair("retention.bytes", between(rng, 5_000, 300_000)));
    }

    if value_of(topic, "retention.ms").is_none() && rng.percent(10) {
        topic.configs.push(pair("retention.ms", i64::MAX));
    }

    let total = |name| value_of(topic, name).and_then(|it| it.parse().ok()).unwrap_or(u64::MAX);
    let bytes = between(rng, 1, 30_000).min(total("retention.bytes"));
    let age_ms = between(rng, 1, load_ms / 4).min(total("retention.ms"));

    let mut configs = vec![pair(ENABLE, true)];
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
