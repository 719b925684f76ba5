//! Draws a plan from a seed, as swarm testing does: each seed leaves out some kinds of faults and
//! has more of others.

mod administrators;
mod balancing;
mod cluster;
mod compaction;
mod compaction_races;
mod costs;
mod damage;
pub(super) mod default_configs;
mod dense;
mod disks;
mod fault_bursts;
mod faults;
mod guests;
mod heartbeat_members;
pub(super) mod lag_watchers;
mod lasting_faults;
mod logins;
mod mistakes;
pub(super) mod narrow;
pub(super) mod omissions;
mod operators;
mod outages;
pub(super) mod procedures;
mod racks;
mod retention_races;
mod roles;
pub(super) mod schema_registry;
mod share_workers;
mod slips;
pub(super) mod small_balancer;
pub(super) mod steady_troubles;
mod strict_limits;
mod throttles;
mod tiering;
mod transactions;
mod tuning;

use super::fault::{Fault, FaultPlan};
use super::load_bursts::{Course, between};
use super::{Deeds, Plan, ServerPlan, UserPlan};
use crate::rng::Rng;
use crate::workload::assigned_consumer::AssignedConsumerPlan;
use crate::workload::fenced_producer::FencedProducerPlan;
use crate::workload::group_member::MemberPlan;
use crate::workload::hostile_client::HostileClientPlan;
use crate::workload::offset_auditor::OffsetAuditorPlan;
use crate::workload::producer::ProducerPlan;
use crate::workload::topic_operator::TopicOperatorPlan;
use crate::workload::topic_plan::TopicPlan;
use crate::workload::wraparound_producer::WraparoundProducerPlan;
use crate::world::network::Weather;

/// The length of a load and its main topics, from which the size of a plan follows.
struct Scope {
    course: Course,
    topics: Vec<TopicPlan>,
    allows: Allowed,
}

/// The features with topics or clients of their own that a plan may draw.
#[derive(Clone, Copy)]
struct Allowed {
    transactions: bool,
    compaction: bool,
    guests: bool,
}

impl Allowed {
    const ALL: Allowed = Allowed { transactions: true, compaction: true, guests: true };
}

impl Plan {
    /// Draws the large plan of a seed for one broker.
    pub fn draw(seed: u64) -> Plan {
        let mut rng = Rng::new(seed ^ 0x706c_616e);
        let course = Course::draw(&mut rng);
        let topics = draw_topics(&mut rng, &course);
        let scope = Scope { course, topics, allows: Allowed::ALL };

        Plan::draw_single_with(seed, &mut rng, scope).with_drawn_settings()
    }

    /// Draws one broker, its clients and its faults.
    fn draw_single_with(seed: u64, rng: &mut Rng, scope: Scope) -> Plan {
        let Scope { course, topics, allows } = scope;
        let mut users = draw_users(rng, &topics, &course);
        let mut faults = faults::draw(rng, &course, users.len());
        users.extend(draw_hostile(seed, &users));
        let forgets = forgets(rng, &course, &users, &faults);
        let mut servers = vec![draw_server(rng, &course, forgets)];
        administrators::draw_administrator(seed, &mut users, &mut servers);
        if allows.transactions {
            transactions::draw_transactions(seed, &mut users, &mut servers);
        }
        if allows.compaction {
            let load_ms = course.load_ms;
            compaction::draw_compaction(seed, load_ms, &mut users, &mut servers, &mut faults);
        }
        share_workers::draw_share_workers(seed, course.load_ms, &mut servers, &mut users);
        lasting_faults::draw_lasting_faults(seed, course.load_ms, &mut servers, &mut faults);
        Plan {
            seed,
            load_ms: course.load_ms,
            metadata_max_age_ms: (course.load_ms / 100).clamp(10_000, 300_000) as i64,
            tides: course.tides,
            servers,
            users,
            weather: Weather {
                least_us: 20 + rng.below(200),
                spread_us: 1 + rng.below(2_000),
                lost_per_mille: 0,
            },
            faults,
            power_loss_at_end: rng.percent(50),
            echoes_per_mille: 0,
            first_record_due_ms: None,
            costs: None,
            expectations: None,
            bucket: None,
            ends_early: false,
            salvages: false,
        }
    }

    /// Returns the plan with drawn configs, limits, logins and disks.
    fn with_drawn_settings(self) -> Plan {
        self.tuned().with_writable_dead_letters().with_strict_limits().with_logins().with_disks()
    }
}

impl UserPlan {
    /// Returns the topics that this user creates or administers.
    fn topics_mut(&mut self) -> &mut [TopicPlan] {
        match &mut self.does {
            Deeds::Operate(plan) => &mut plan.topics,
            Deeds::Administer(plan) => &mut plan.topics,
            _ => &mut [],
        }
    }
}

/// The largest error of a wall clock that still counts as right, in milliseconds.
const CLOCKS_AGREE_MS: i64 = 2_000;
/// How long group offsets are kept unless the plan says otherwise: a week, as in Kafka.
const OFFSETS_KEPT_MINUTES: u64 = 10_080;
/// How long idle producers are kept: a day, as in Kafka.
const PRODUCERS_KEPT_MS: u64 = 86_400_000;
/// The percentage of small plans whose cluster is watched for long after it has converged.
const LONG_WATCH_PERCENT: u64 = 10;

/// Draws whether a small plan ends as soon as its cluster has converged.
fn draw_early_end(rng: &mut Rng) -> bool {
    !rng.percent(LONG_WATCH_PERCENT)
}

fn pair(name: &str, value: impl ToString) -> (String, String) {
    (name.to_string(), value.to_string())
}

/// Sets a config, in place of any earlier value.
fn set(configs: &mut Vec<(String, String)>, name: &str, value: u64) {
    configs.retain(|(other, _)| other != name);
    configs.push(pair(name, value));
}

/// Returns the time after which group offsets expire, in minutes, and producers, in milliseconds.
/// It is Kafka's default of days, or shorter than a long load. It is never short if wall clocks
/// jump, since then anything may look old. For producers, it is also not short if clocks are far
/// apart, or if a client retries a batch for ever: once its producer has expired, the batch would
/// rightly be written again.
fn forgets(rng: &mut Rng, course: &Course, users: &[UserPlan], faults: &[FaultPlan]) -> (u64, u64) {
    let (offsets, producers) = (rng.percent(50), rng.percent(50));
    let jumps = faults.iter().any(|f| matches!(f.what, Fault::Jump { .. }));
    let apart = users.iter().any(|u| {
        u.off_ms.abs() > CLOCKS_AGREE_MS || matches!(u.does, Deeds::Wrap(_) | Deeds::Haunt(_))
    });
    let steady = course.is_long() && !jumps;
    let minutes = if steady && offsets {
        1 + rng.below(course.load_ms / 400_000)
    } else {
        OFFSETS_KEPT_MINUTES
    };
    let silent_ms = if steady && producers && !apart {
        between(rng, 130_000, 1_800_000)
    } else {
        PRODUCERS_KEPT_MS
    };
    (minutes, silent_ms)
}

fn draw_server(rng: &mut Rng, course: &Course, (minutes, silent_ms): (u64, u64)) -> ServerPlan {
    let mut often = |least| course.interval(rng, (least, 5_000), 300_000);
    let (checkpoints, retention, expiry) = (often(200), often(500), often(200));
    let configs = vec![
        pair("log.flush.offset.checkpoint.interval.ms", checkpoints),
        pair("log.retention.check.interval.ms", retention),
        pair("offsets.topic.num.partitions", 1 + rng.below(3)),
        pair("offsets.retention.check.interval.ms", expiry),
        pair("offsets.topic.segment.bytes", 2_000 + rng.below(30_000)),
        pair("group.initial.rebalance.delay.ms", rng.below(1_000)),
        pair("group.min.session.timeout.ms", 500),
        // The clocks of a client and a broker may be two hours apart, and may then jump.
        pair("log.message.timestamp.after.max.ms", 4 * 3_600_000),
        pair("quipu.hot.tail.bytes", [0, 4_000, 100_000, 64 << 20][rng.below(4) as usize]),
        pair("offsets.retention.minutes", minutes),
        pair("producer.id.expiration.ms", silent_ms),
        pair("producer.id.expiration.check.interval.ms", checkpoints.max(1_000)),
        pair(
            "metadata.log.max.record.bytes.between.snapshots",
            [1, 500, 5_000, 1 << 20][rng.below(4) as usize],
        ),
    ];
    let few = rng.percent(50).then(|| 1 + rng.below(8) as usize);
    ServerPlan::new(configs, (draw_drift(rng), draw_off(rng)), few)
}

fn draw_drift(rng: &mut Rng) -> i64 {
    rng.below(100_001) as i64 - 50_000
}

fn draw_off(rng: &mut Rng) -> i64 {
    if rng.percent(70) {
        rng.below(2_000) as i64 - 1_000
    } else {
        rng.below(7_200_000) as i64 - 3_600_000
    }
}

fn draw_topics(rng: &mut Rng, course: &Course) -> Vec<TopicPlan> {
    let count = 1 + rng.below(3);
    (0..count)
        .map(|i| {
            // Some segments are so small that a round of writes often begins several.
            let segment =
                if rng.percent(30) { 300 + rng.below(4_000) } else { 2_000 + rng.below(60_000) };
            let mut configs = vec![
                pair("internal.segment.bytes", segment),
                pair("index.interval.bytes", 1 + rng.below(8_000)),
            ];
            if rng.percent(25) {
                configs.push(pair("message.timestamp.type", "LogAppendTime"));
            }
            if rng.percent(5) {
                let codecs = ["gzip", "snappy", "lz4", "zstd", "uncompressed"];
                configs.push(pair("compression.type", codecs[rng.below(5) as usize]));
            }
            if course.is_long() && rng.percent(30) {
                configs.push(pair(
                    "retention.ms",
                    between(rng, course.load_ms / 100, course.load_ms / 2),
                ));
                configs
                    .push(pair("segment.ms", between(rng, course.load_ms / 100, course.load_ms)));
            }
            if rng.percent(15) {
                configs.push(pair("retention.bytes", between(rng, 5_000, 1_000_000)));
            }
            TopicPlan {
                name: format!("t{i}"),
                partitions: 1 + rng.below(3) as i32,
                configs,
                replicas: None,
            }
        })
        .collect()
}

fn draw_users(rng: &mut Rng, topics: &[TopicPlan], course: &Course) -> Vec<UserPlan> {
    let all: Vec<(String, i32)> =
        topics.iter().flat_map(|t| (0..t.partitions).map(|p| (t.name.clone(), p))).collect();
    let mut deeds = vec![Deeds::Operate(draw_operator(rng, topics))];
    for _ in 0..1 + rng.below(3) {
        deeds.push(Deeds::Produce(draw_producer(rng, &all)));
    }
    if rng.percent(25) {
        deeds.push(Deeds::Wrap(WraparoundProducerPlan {
            partition: all[rng.below(all.len() as u64) as usize].clone(),
            left: rng.below(40) as i32,
            batch: 1 + rng.below(4),
            in_flight: 1 + rng.below(5) as usize,
            every_ms: 20 + rng.below(200),
        }));
    }
    if rng.percent(25) {
        let partition = all[rng.below(all.len() as u64) as usize].clone();
        deeds.push(Deeds::Haunt(FencedProducerPlan { partition, every_ms: 20 + rng.below(300) }));
    }
    for _ in 0..rng.below(3) {
        deeds.push(Deeds::Read(AssignedConsumerPlan {
            partitions: all.clone(),
            seeks_per_mille: if rng.percent(50) { rng.below(200) } else { 0 },
            partition_bytes: [1, 3_000, 1 << 20][rng.below(3) as usize],
            wait_ms: course.interval(rng, (0, 1_000), 60_000) as i32,
            rack: String::new(),
        }));
    }
    let groups = draw_members(rng, topics, &mut deeds, course);
    let every_ms = 50 + rng.below(500);
    deeds.push(Deeds::Audit(OffsetAuditorPlan { partitions: all, groups, every_ms }));
    deeds
        .into_iter()
        .map(|does| UserPlan {
            drift_ppm: draw_drift(rng),
            off_ms: draw_off(rng),
            does,
            login: None,
        })
        .collect()
}

fn draw_operator(rng: &mut Rng, topics: &[TopicPlan]) -> TopicOperatorPlan {
    TopicOperatorPlan {
        topics: topics.to_vec(),
        every_ms: if rng.percent(50) { 300 + rng.below(3_000) } else { 0 },
        trims_percent: if rng.percent(40) { rng.below(60) } else { 0 },
        trimmed_topic: None,
        moves: None,
    }
}

/// Adds a hostile client to some plans. It is drawn from its own random numbers, so the rest of the
/// plan is the same with and without it.
fn draw_hostile(seed: u64, users: &[UserPlan]) -> Option<UserPlan> {
    let mut rng = Rng::new(seed ^ 0x0068_6f73_7469_6c65);
    let audit = users
        .iter()
        .find_map(|u| if let Deeds::Audit(plan) = &u.does { Some(plan) } else { None })?;
    let does = Deeds::Trouble(HostileClientPlan {
        partitions: audit.partitions.clone(),
        groups: audit.groups.clone(),
        every_ms: 20 + rng.below(300),
        flood: rng.below(100),
        trims: rng.percent(30),
    });
    rng.percent(40).then(|| UserPlan {
        drift_ppm: draw_drift(&mut rng),
        off_ms: draw_off(&mut rng),
        does,
        login: None,
    })
}

fn draw_producer(rng: &mut Rng, all: &[(String, i32)]) -> ProducerPlan {
    let idempotent = rng.percent(60);
    let acks = if idempotent { -1 } else { [0, 1, -1][rng.below(3) as usize] };
    ProducerPlan {
        partitions: all.to_vec(),
        acks,
        idempotent,
        in_flight: 1 + rng.below(5) as usize,
        repeats: !idempotent && rng.percent(50),
        codec: draw_codec(rng),
        every_ms: 5 + rng.below(100),
        burst: 1 + rng.below(6),
        timeout_ms: 3_000 + rng.below(60_000) as i64,
    }
}

/// Draws a codec, which is none for most producers. Compression costs more than all the rest, and
/// is the same under any fault. When 40 % of the producers used it, it took a quarter of all the
/// time.
fn draw_codec(rng: &mut Rng) -> u8 {
    if rng.percent(92) { 0 } else { 1 + rng.below(4) as u8 }
}

fn draw_members(
    rng: &mut Rng,
    topics: &[TopicPlan],
    deeds: &mut Vec<Deeds>,
    course: &Course,
) -> Vec<String> {
    let groups: Vec<String> = (0..rng.below(3)).map(|i| format!("g{i}")).collect();
    let names: Vec<String> = topics.iter().map(|t| t.name.clone()).collect();
    for group in &groups {
        let statics = rng.percent(30);
        let session_ms = course.interval(rng, (1_000, 5_000), 300_000).max(1_000) as i32;
        for member in 0..1 + rng.below(3) {
            deeds.push(Deeds::Join(MemberPlan {
                group: group.clone(),
                topics: names.clone(),
                instance: statics.then(|| format!("{group}-{member}")),
                session_ms,
                wait_ms: course.interval(rng, (500, 1), 60_000) as i32,
                rack: String::new(),
                commit_ms: 30 + rng.below(1_000),
                leaves_percent: if rng.percent(50) { rng.below(10) } else { 0 },
            }));
        }
    }
    groups
}
