//! The fixed worlds of `quipu-sim perf`: three brokers, one topic with three replicas, and one producer.
//!
//! Bandwidths and the bounds on queued bytes are about an eighth of those in a cloud, so that a run takes seconds.
//! Round trips, syncs and timeouts have their real lengths, unless a world says otherwise.

use quipu_core::broker::bounds::Bounds;
use quipu_core::storage::StoreOptions;

use crate::plan::costs::Costs;
use crate::plan::fault::{Fault, FaultPlan};
use crate::plan::limits::Limits;
use crate::plan::{Deeds, Plan, ServerPlan, UserPlan};
use crate::workload::bulk_producer::BulkProducerPlan;
use crate::workload::topic_operator::{TopicOperatorPlan, TopicPlan};
use crate::world::network::Weather;
use crate::world::server::peer_address;

/// The topic of every world.
pub(super) const TOPIC: &str = "t";
/// The time at which the cluster has formed and the producer starts, in milliseconds.
pub(super) const STARTS_AT_MS: u64 = 4_000;
pub(super) const BROKERS: usize = 3;

const SCALE: usize = 8;
const MB: u64 = 1_000_000;
const FAST: u64 = 100 * MB;

/// The conditions of one world.
#[derive(Clone, Copy, Debug)]
pub(super) struct Conditions {
    pub(super) name: &'static str,
    round_trip_ms: u64,
    link_bytes_per_s: u64,
    sync_ms: u64,
    disk_bytes_per_s: [u64; BROKERS],
    partitions: i32,
    acks: i8,
    most_open: u64,
    linger_ms: i64,
    records_per_s: Option<u64>,
    pub(super) seconds: u64,
    /// For how long the third broker is down, from a second after the start of the load.
    away_ms: Option<u64>,
    configs: &'static [(&'static str, &'static str)],
}

const USUAL: Conditions = Conditions {
    name: "",
    round_trip_ms: 20,
    link_bytes_per_s: FAST,
    sync_ms: 2,
    disk_bytes_per_s: [FAST; BROKERS],
    partitions: 16,
    acks: -1,
    most_open: 1,
    linger_ms: 10,
    records_per_s: None,
    seconds: 2,
    away_ms: None,
    configs: &[],
};

/// Overload needs several times this to show, so it is shorter than in production.
const SHORT_LAG: &[(&str, &str)] = &[("replica.lag.time.max.ms", "2000")];

/// All worlds.
pub(super) const WORLDS: [Conditions; 10] = [
    // One record at a time needs one round trip and one sync.
    Conditions { name: "back-to-back", partitions: 1, linger_ms: 0, ..USUAL },
    // 1.5 MB in flight allow 15 MB/s.
    Conditions { name: "far", round_trip_ms: 100, most_open: 1_800, linger_ms: 20, seconds: 4, ..USUAL },
    // These two should have the same latency.
    Conditions { name: "16-partitions", sync_ms: 10, most_open: 5_000, records_per_s: Some(4_000), ..USUAL },
    Conditions {
        name: "1000-partitions",
        sync_ms: 10,
        partitions: 1_000,
        most_open: 5_000,
        records_per_s: Some(4_000),
        ..USUAL
    },
    // More is in flight than the leader keeps in memory.
    Conditions {
        name: "burst",
        disk_bytes_per_s: [10 * MB; BROKERS],
        most_open: 4_000,
        linger_ms: 80,
        seconds: 4,
        configs: &[("quipu.hot.tail.bytes", "100000")],
        ..USUAL
    },
    Conditions {
        name: "rejoin",
        partitions: 500,
        most_open: 20_000,
        records_per_s: Some(1_400),
        seconds: 7,
        away_ms: Some(3_000),
        ..USUAL
    },
    // One follower is slower than its peers. It must leave the ISR, with a bounded backlog.
    Conditions {
        name: "slow-follower",
        disk_bytes_per_s: [MB, FAST, FAST],
        partitions: 1,
        acks: 1,
        most_open: 8_000,
        records_per_s: Some(4_000),
        seconds: 8,
        configs: SHORT_LAG,
        ..USUAL
    },
    // In the last three, all replicas share the overload, and none may leave the ISR.
    Conditions {
        name: "slow-disks",
        disk_bytes_per_s: [4 * MB; BROKERS],
        partitions: 48,
        acks: 1,
        most_open: 6_000,
        linger_ms: 100,
        seconds: 10,
        configs: SHORT_LAG,
        ..USUAL
    },
    Conditions {
        name: "slow-links",
        link_bytes_per_s: MB,
        partitions: 3,
        acks: 1,
        most_open: 200,
        records_per_s: Some(7_000),
        seconds: 10,
        configs: SHORT_LAG,
        ..USUAL
    },
    Conditions {
        name: "slow-links-acks-all",
        link_bytes_per_s: MB,
        partitions: 48,
        most_open: 10_000,
        linger_ms: 1_000,
        seconds: 10,
        configs: SHORT_LAG,
        ..USUAL
    },
];

impl Conditions {
    /// Returns when the broker that is away is started again, in milliseconds.
    pub(super) fn returns_at_ms(&self) -> Option<u64> {
        self.away_ms.map(|away_ms| STARTS_AT_MS + 1_000 + away_ms)
    }

    pub(super) fn plan(&self) -> Plan {
        let away = self.away_ms.map(|down_ms| FaultPlan {
            at_ms: STARTS_AT_MS + 1_000,
            what: Fault::Stop { server: BROKERS - 1, down_ms },
        });
        let costs = Costs {
            round_trip_us: self.round_trip_ms * 1_000,
            link_bytes_per_s: self.link_bytes_per_s,
            sync_us: self.sync_ms * 1_000,
            disk_bytes_per_s: self.disk_bytes_per_s.into(),
        };

        Plan {
            seed: 1,
            load_ms: STARTS_AT_MS + self.seconds * 1_000,
            tides: Vec::new(),
            metadata_max_age_ms: 10_000,
            servers: (1..=BROKERS).map(|id| self.server(id)).collect(),
            users: self.deeds().map(|does| UserPlan { drift_ppm: 0, off_ms: 0, does }).into(),
            weather: Weather::FAIR,
            faults: away.into_iter().collect(),
            power_loss_at_end: false,
            echoes_per_mille: 0,
            first_record_due_ms: None,
            costs: Some(costs),
        }
    }

    fn deeds(&self) -> [Deeds; 2] {
        let topic = TopicPlan {
            name: TOPIC.to_owned(),
            partitions: self.partitions,
            configs: Vec::new(),
            replicas: Some(BROKERS as i16),
        };
        let operator = TopicOperatorPlan {
            topics: vec![topic],
            every_ms: 0,
            trims_percent: 0,
            trimmed_topic: None,
            moves: None,
        };
        let producer = BulkProducerPlan {
            topic: TOPIC.to_owned(),
            partitions: self.partitions,
            acks: self.acks,
            starts_at_ms: STARTS_AT_MS,
            most_open: self.most_open,
            linger_ms: self.linger_ms,
            records_per_s: self.records_per_s,
        };

        [Deeds::Operate(operator), Deeds::Bulk(producer)]
    }

    fn server(&self, id: usize) -> ServerPlan {
        let voters: Vec<String> = (1..=BROKERS).map(|id| format!("{id}@{}", peer_address(id))).collect();
        let own = [
            ("node.id", id.to_string()),
            ("quipu.voters", voters.join(",")),
            ("advertised.listeners", format!("PLAINTEXT://broker-{id}:9092")),
            ("offsets.topic.num.partitions", "1".to_owned()),
            ("replica.fetch.response.max.bytes", ((4 << 20) / SCALE).to_string()),
        ];
        let shared = self.configs.iter().map(|(name, value)| (*name, (*value).to_owned()));
        let configs = own.into_iter().chain(shared).map(|(name, value)| (name.to_owned(), value));

        ServerPlan { limits: limits(), ..ServerPlan::new(configs.collect(), (0, 0), None) }
    }
}

/// Returns the limits of production, with smaller backlogs.
fn limits() -> Limits {
    let bounds = Bounds::default();
    let store = StoreOptions::default();

    Limits {
        bounds: Bounds {
            disk_backlog_bytes: bounds.disk_backlog_bytes / SCALE,
            follower_backlog_bytes: bounds.follower_backlog_bytes / SCALE,
            ..bounds
        },
        max_open_files: store.max_open_files,
        index_cache_bytes: store.index_cache_bytes,
        ahead_bytes: store.ahead_bytes,
        journal_bytes: store.journal_bytes,
        early_bytes: store.early_bytes,
    }
}
