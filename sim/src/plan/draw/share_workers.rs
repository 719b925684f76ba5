//! Gives some plans a share group that reads all topics. This is drawn from its own random numbers,
//! so all other plans are the same with and without it.

use super::pair;
use crate::plan::fault::{Fault, FaultPlan};
use crate::plan::mistake::Mistake;
use crate::plan::{Deeds, Plan, ServerPlan, UserPlan};
use crate::rng::Rng;
use crate::workload::share_worker::{DEAD_LETTER_TOPIC, ShareWorkerPlan};
use crate::workload::topic_plan::TopicPlan;

/// The most by which two clocks differ before they jump, with their drift, in milliseconds.
const CLOCKS_BEGIN_APART_MS: i64 = 3 * 3_600_000;

/// Draws the workers. In a long plan their sessions would end between any two requests.
pub(super) fn draw_share_workers(
    seed: u64,
    load_ms: u64,
    servers: &mut [ServerPlan],
    users: &mut Vec<UserPlan>,
) {
    let mut rng = Rng::new(seed ^ 0x6b69_7039_3332);
    let made = users.iter().filter_map(|user| {
        if let Deeds::Operate(plan) = &user.does { Some(&plan.topics) } else { None }
    });
    let topics: Vec<String> = made.flatten().map(|topic| topic.name.clone()).collect();
    if topics.is_empty() || load_ms > 120_000 || !rng.percent(40) {
        return;
    }
    let mut configs = vec![
        pair(
            "share.auto.offset.reset",
            ["earliest", "earliest", "latest", "by_duration:PT1S"][rng.below(4) as usize],
        ),
        pair(
            "share.isolation.level",
            if rng.percent(60) { "read_committed" } else { "read_uncommitted" },
        ),
    ];
    let mut dead_letter_topic = draw_dead_letters(seed, servers, &mut configs);

    let resets = rng.percent(15);
    for _ in 0..1 + rng.below(if resets { 2 } else { 4 }) {
        let (every_ms, fails_percent) = (10 + rng.below(200), rng.below(70));
        let plan = ShareWorkerPlan {
            topics: topics.clone(),
            configs: configs.clone(),
            every_ms,
            fails_percent,
            resets,
            dead_letter_topic: dead_letter_topic.take(),
        };
        users.push(UserPlan { drift_ppm: 0, off_ms: 0, does: Deeds::Share(plan), login: None });
    }
    draw_limits(&mut rng, servers);
}

impl Plan {
    /// Lets the dead-letter topic take the timestamps of every broker. No jump of a clock is healed,
    /// and a group waits for as long as its letters are refused.
    pub(super) fn with_writable_dead_letters(mut self) -> Plan {
        let jump_ms = |fault: &FaultPlan| match fault.what {
            Fault::Jump { by_ms, .. } | Fault::Mistake(Mistake::WrongClock { by_ms, .. }) => {
                by_ms.abs()
            }
            _ => 0,
        };
        let apart_ms = CLOCKS_BEGIN_APART_MS + self.faults.iter().map(jump_ms).sum::<i64>();
        let has_group = self.users.iter().any(|user| matches!(user.does, Deeds::Share(_)));

        for (name, value) in self.servers.iter_mut().flat_map(|server| &mut server.configs) {
            if has_group && name == "log.message.timestamp.after.max.ms" {
                *value = value.parse().unwrap_or(0).max(apart_ms).to_string();
            }
        }
        self
    }
}

/// Gives most groups a dead-letter topic. Returns it, unless the brokers create it.
fn draw_dead_letters(
    seed: u64,
    servers: &mut [ServerPlan],
    group_configs: &mut Vec<(String, String)>,
) -> Option<TopicPlan> {
    let mut rng = Rng::new(seed ^ 0x006b_6970_3131_3931);
    if rng.percent(30) {
        return None;
    }

    group_configs.push(pair("errors.deadletterqueue.topic.name", DEAD_LETTER_TOPIC));
    group_configs.push(pair("errors.deadletterqueue.copy.record.enable", rng.percent(60)));

    if rng.percent(30) {
        for server in servers {
            server.configs.extend([
                pair("errors.deadletterqueue.auto.create.topics.enable", true),
                pair("errors.deadletterqueue.topic.name.prefix", ""),
            ]);
        }
        return None;
    }

    let configs = vec![
        pair("errors.deadletterqueue.group.enable", true),
        pair("max.message.bytes", 2_000 + rng.below(100_000)),
        pair("compression.type", ["producer", "lz4"][rng.below(2) as usize]),
    ];
    let partitions = 1 + rng.below(3) as i32;
    let replicas = Some(2 + rng.below(2) as i16);

    Some(TopicPlan { name: DEAD_LETTER_TOPIC.into(), partitions, configs, replicas })
}

fn draw_limits(rng: &mut Rng, servers: &mut [ServerPlan]) {
    let configs = [
        pair("group.share.session.timeout.ms", 3_000),
        pair("group.share.record.lock.duration.ms", 300 + rng.below(3_000)),
        pair("group.share.partition.max.record.locks", 20 + rng.below(300)),
        pair("share.coordinator.state.topic.num.partitions", 1 + rng.below(2)),
        pair("share.coordinator.state.topic.segment.bytes", 5_000 + rng.below(50_000)),
    ];
    servers.iter_mut().for_each(|server| server.configs.extend(configs.clone()));
}
