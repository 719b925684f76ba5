//! Plans with a heavy load: three brokers with costs, one topic with three replicas, and producers.

use quipu_metadata::bounds::Bounds;
use quipu_storage::StoreOptions;

use crate::plan::costs::{Costs, Expectations};
use crate::plan::fault::{Fault, FaultPlan};
use crate::plan::limits::Limits;
use crate::plan::{Deeds, Plan, ServerPlan, UserPlan};
use crate::workload::bulk_producer::BulkProducerPlan;
use crate::workload::topic_operator::TopicOperatorPlan;
use crate::workload::topic_plan::TopicPlan;
use crate::world::address::peer_address;
use crate::world::network::Weather;

/// The topic of every world.
pub(crate) const TOPIC: &str = "t";
/// The time at which the cluster has formed and the producer starts, in milliseconds.
pub(crate) const STARTS_AT_MS: u64 = 4_000;
pub(crate) const BROKERS: usize = 3;

pub(crate) const MB: u64 = 1_000_000;
pub(crate) const FAST: u64 = 100 * MB;

/// The conditions of one world.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Conditions {
    pub(crate) name: &'static str,
    pub(crate) seed: u64,
    /// How many times smaller than in production the bounds on queued bytes are.
    pub(crate) scale: usize,
    pub(crate) round_trip_ms: u64,
    pub(crate) link_bytes_per_s: u64,
    pub(crate) sync_ms: u64,
    pub(crate) disk_bytes_per_s: [u64; BROKERS],
    pub(crate) partitions: i32,
    /// The number of producers. The next four fields apply to each.
    pub(crate) producers: usize,
    pub(crate) acks: i8,
    pub(crate) most_open: u64,
    pub(crate) linger_ms: i64,
    pub(crate) records_per_s: Option<u64>,
    pub(crate) seconds: u64,
    /// For how long the third broker is down, from a second after the start of the load.
    pub(crate) away_ms: Option<u64>,
    /// Whether it loses power then, instead of stopping in order.
    pub(crate) loses_power: bool,
    /// How often other topics are created, written to or deleted, or 0.
    pub(crate) operates_every_ms: u64,
    pub(crate) expectations: Expectations,
    pub(crate) configs: &'static [(&'static str, &'static str)],
}

pub(crate) const USUAL: Conditions = Conditions {
    name: "",
    seed: 1,
    scale: 8,
    round_trip_ms: 20,
    link_bytes_per_s: FAST,
    sync_ms: 2,
    disk_bytes_per_s: [FAST; BROKERS],
    partitions: 16,
    producers: 1,
    acks: -1,
    most_open: 1,
    linger_ms: 10,
    records_per_s: None,
    seconds: 2,
    away_ms: None,
    loses_power: false,
    operates_every_ms: 0,
    expectations: Expectations {
        is_stable: false,
        in_sync_at_ms: None,
        least_records: None,
        healed_at_ms: None,
    },
    configs: &[],
};

impl Conditions {
    /// Returns when the broker that is away is started again, in milliseconds.
    pub(crate) fn returns_at_ms(&self) -> Option<u64> {
        self.away_ms.map(|away_ms| STARTS_AT_MS + 1_000 + away_ms)
    }

    pub(crate) fn plan(&self) -> Plan {
        let server = BROKERS - 1;
        let away = self.away_ms.map(|down_ms| FaultPlan {
            at_ms: STARTS_AT_MS + 1_000,
            what: if self.loses_power {
                Fault::PowerLoss { server, down_ms }
            } else {
                Fault::Stop { server, down_ms }
            },
        });
        let costs = Costs {
            round_trip_us: self.round_trip_ms * 1_000,
            link_bytes_per_s: self.link_bytes_per_s,
            sync_us: self.sync_ms * 1_000,
            disk_bytes_per_s: self.disk_bytes_per_s.into(),
        };

        Plan {
            seed: self.seed,
            load_ms: STARTS_AT_MS + self.seconds * 1_000,
            tides: Vec::new(),
            metadata_max_age_ms: 10_000,
            servers: (1..=BROKERS).map(|id| self.server(id)).collect(),
            users: self
                .deeds()
                .map(|does| UserPlan { drift_ppm: 0, off_ms: 0, does, login: None })
                .collect(),
            weather: Weather::FAIR,
            faults: away.into_iter().collect(),
            power_loss_at_end: false,
            echoes_per_mille: 0,
            first_record_due_ms: None,
            costs: Some(costs),
            expectations: Some(self.expectations),
            bucket: None,
            ends_early: false,
            salvages: false,
        }
    }

    fn deeds(&self) -> impl Iterator<Item = Deeds> {
        let topic = TopicPlan {
            name: TOPIC.to_owned(),
            partitions: self.partitions,
            configs: Vec::new(),
            replicas: Some(BROKERS as i16),
        };
        let operator = TopicOperatorPlan {
            topics: vec![topic],
            every_ms: self.operates_every_ms,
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

        [Deeds::Operate(operator)]
            .into_iter()
            .chain(std::iter::repeat_n(Deeds::Bulk(producer), self.producers))
    }

    fn server(&self, id: usize) -> ServerPlan {
        let voters: Vec<String> =
            (1..=BROKERS).map(|id| format!("{id}@{}", peer_address(id))).collect();
        let own = [
            ("node.id", id.to_string()),
            ("quipu.voters", voters.join(",")),
            ("advertised.listeners", format!("PLAINTEXT://broker-{id}:9092")),
            ("offsets.topic.num.partitions", "1".to_owned()),
            ("replica.fetch.response.max.bytes", ((4 << 20) / self.scale).to_string()),
        ];
        let shared = self.configs.iter().map(|(name, value)| (*name, (*value).to_owned()));
        let configs = own.into_iter().chain(shared).map(|(name, value)| (name.to_owned(), value));

        ServerPlan {
            limits: limits(self.scale),
            ..ServerPlan::new(configs.collect(), (0, 0), None)
        }
    }
}

/// Returns the limits of production, with smaller backlogs.
fn limits(scale: usize) -> Limits {
    let bounds = Bounds::default();
    let store = StoreOptions::default();

    Limits {
        bounds: Bounds {
            disk_backlog_bytes: bounds.disk_backlog_bytes / scale,
            follower_backlog_bytes: bounds.follower_backlog_bytes / scale,
            round_bytes: bounds.round_bytes / scale,
            ..bounds
        },
        max_open_files: store.max_open_files,
        index_cache_bytes: store.index_cache_bytes,
        ahead_bytes: store.ahead_bytes,
        journal_bytes: store.journal_bytes,
        early_bytes: store.early_bytes,
    }
}
