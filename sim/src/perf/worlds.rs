//! The fixed worlds of `quipu-sim perf`: three brokers, one topic with three replicas, and one
//! producer.
//!
//! Bandwidths and the bounds on queued bytes are about an eighth of those in a cloud, so that a run
//! takes seconds. Round trips, syncs and timeouts have their real lengths, unless a world says
//! otherwise.

use crate::plan::heavy_load::{BROKERS, Conditions, FAST, MB, USUAL};

/// Overload needs several times this to show, so it is shorter than in production.
const SHORT_LAG: &[(&str, &str)] = &[("replica.lag.time.max.ms", "2000")];

/// All worlds.
pub(super) const WORLDS: [Conditions; 11] = [
    // One record at a time needs one round trip and one sync.
    Conditions { name: "back-to-back", partitions: 1, linger_ms: 0, ..USUAL },
    // Rounds overlap, so a steady stream needs little more than that, too.
    Conditions {
        name: "steady-stream",
        round_trip_ms: 0,
        sync_ms: 10,
        partitions: 1,
        linger_ms: 0,
        most_open: 4,
        records_per_s: Some(200),
        seconds: 6,
        ..USUAL
    },
    // 1.5 MB in flight allow 15 MB/s.
    Conditions {
        name: "far",
        round_trip_ms: 100,
        most_open: 1_800,
        linger_ms: 20,
        seconds: 4,
        ..USUAL
    },
    // These two should have the same latency.
    Conditions {
        name: "16-partitions",
        sync_ms: 10,
        most_open: 5_000,
        records_per_s: Some(4_000),
        ..USUAL
    },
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
        configs: &[("quipu.hot.tail.bytes", "100000")],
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
