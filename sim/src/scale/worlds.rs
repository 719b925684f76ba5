//! The worlds of `quipu-sim scale`: idle clusters in three racks with the default timeouts, round
//! trips of 2 ms and syncs of 2 ms. Only voters keep many of the newest records in memory.

use crate::plan::costs::Costs;
use crate::plan::heavy_load::{FAST, USUAL};
use crate::plan::{Deeds, Plan, ServerPlan};
use crate::workload::topic_operator::TopicOperatorPlan;
use crate::workload::topic_plan::TopicPlan;
use crate::world::address::peer_address;

pub(super) const RACKS: usize = 3;
pub(super) const REPLICAS: usize = 3;
/// The partitions of each topic.
const PARTITIONS: usize = 1_000;

/// The size of a cluster.
#[derive(Clone, Copy, Debug)]
pub(super) struct Size {
    pub(super) name: &'static str,
    pub(super) brokers: usize,
    pub(super) partitions: usize,
}

/// The first two have the same number of partitions for each broker.
pub(super) const WORLDS: [Size; 3] = [
    Size { name: "100-brokers", brokers: 100, partitions: 1_000 },
    Size { name: "1000-brokers", brokers: 1_000, partitions: 10_000 },
    Size { name: "200000-partitions", brokers: 30, partitions: 200_000 },
];

impl Size {
    /// Returns the client that creates the topics.
    pub(super) fn operator(&self) -> Deeds {
        let topic = |nth: usize| TopicPlan {
            name: format!("t{nth}"),
            partitions: PARTITIONS as i32,
            configs: Vec::new(),
            replicas: Some(REPLICAS as i16),
        };
        Deeds::Operate(TopicOperatorPlan {
            topics: (0..self.partitions / PARTITIONS).map(topic).collect(),
            every_ms: 0,
            trims_percent: 0,
            trimmed_topic: None,
            moves: None,
        })
    }

    /// Returns the plan, which has no clients and no end.
    pub(super) fn plan(&self) -> Plan {
        let costs = Costs {
            round_trip_us: 2_000,
            link_bytes_per_s: FAST,
            sync_us: 2_000,
            disk_bytes_per_s: vec![FAST; self.brokers],
        };

        Plan {
            load_ms: u64::from(u32::MAX),
            servers: (1..=self.brokers).map(server).collect(),
            users: Vec::new(),

            costs: Some(costs),
            expectations: None,
            bucket: None,
            ends_early: false,
            salvages: false,
            ..USUAL.plan()
        }
    }
}

fn server(id: usize) -> ServerPlan {
    let voters: Vec<String> = (1..=RACKS).map(|id| format!("{id}@{}", peer_address(id))).collect();
    let configs = [
        ("node.id", id.to_string()),
        ("quipu.voters", voters.join(",")),
        ("quipu.peer.listen", peer_address(id)),
        ("advertised.listeners", format!("PLAINTEXT://broker-{id}:9092")),
        ("broker.rack", format!("r{}", (id - 1) % RACKS)),
        ("quipu.balancer", "on".to_owned()),
        ("quipu.hot.tail.bytes", if id <= RACKS { 16 << 20 } else { 100_000 }.to_string()),
    ];

    ServerPlan::new(configs.map(|(name, value)| (name.to_owned(), value)).into(), (0, 0), None)
}
