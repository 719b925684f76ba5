//! Draws costs: moderate ones for some plans with faults, and plans whose subject is a heavy load.

use super::draw_early_end;
use crate::plan::Plan;
use crate::plan::costs::{Costs, Expectations, transfer_us};
use crate::plan::heavy_load::{BROKERS, Conditions, FAST, MB, USUAL};
use crate::plan::load_bursts::between;
use crate::rng::Rng;

/// The average size of a record in a batch of its own.
const RECORD_BYTES: u64 = 950;
/// About so many records make a run, so that it takes seconds.
const RECORDS: u64 = 8_000;
/// Bounds on bytes are this many times smaller than in production, so a disk with 150 kB/s stands
/// for 5 MB/s.
const SCALE: usize = 32;

const SMALL_TAIL: &[(&str, &str)] = &[("quipu.hot.tail.bytes", "20000")];
const SHORT_DISK_TIMEOUT: &[(&str, &str)] = &[("quipu.disk.timeout.ms", "2000")];

/// The size of a heavy load. Most of its cost is in the number of its partitions.
struct Size {
    partitions: &'static [i32],
    /// The number of partitions in the loads that need many.
    most_partitions: i32,
    /// The numbers of producers in an overload, and its longest time.
    producers: &'static [u64],
    most_seconds: u64,
}

const LARGE: Size = Size {
    partitions: &[12, 48, 200, 1_000],
    most_partitions: 1_000,
    producers: &[1, 8],
    most_seconds: 30,
};
const SMALL: Size = Size {
    partitions: &[3, 12, 48],
    most_partitions: 200,
    producers: &[1, 8, 32],
    most_seconds: 8,
};

/// Draws the costs of a plan with faults. This has its own random numbers, so the rest of the plan
/// does not change.
pub(super) fn draw_costs(seed: u64, brokers: usize) -> Option<Costs> {
    let rng = &mut Rng::new(seed ^ 0x0063_6f73_7473);

    rng.percent(15).then(|| Costs {
        round_trip_us: between(rng, 500, 20_000),
        link_bytes_per_s: between(rng, 5 * MB, FAST),
        sync_us: between(rng, 500, 10_000),
        disk_bytes_per_s: (0..brokers).map(|_| between(rng, 5 * MB, FAST)).collect(),
    })
}

impl Plan {
    /// Draws the plan of a seed for three brokers under heavy load.
    pub fn draw_heavy_load(seed: u64) -> Plan {
        Plan::draw_load_of(seed, &LARGE)
    }

    /// Draws a short heavy load on few partitions.
    pub(crate) fn draw_small_heavy_load(seed: u64) -> Plan {
        let ends_early = draw_early_end(&mut Rng::new(seed ^ 0x0073_6d61_6c6c));

        Plan { ends_early, ..Plan::draw_load_of(seed, &SMALL) }
    }

    fn draw_load_of(seed: u64, size: &Size) -> Plan {
        let rng = &mut Rng::new(seed ^ 0x6c6f_6164);
        let common = Conditions {
            seed,
            scale: SCALE,
            round_trip_ms: rng.pick(&[2, 20, 20, 100]),
            sync_ms: rng.pick(&[1, 2, 5, 10]),
            partitions: rng.pick(size.partitions),
            acks: rng.pick(&[-1, -1, 1]),
            configs: rng.pick(&[SMALL_TAIL, SMALL_TAIL, &[]]),
            operates_every_ms: 500,
            ..USUAL
        };

        let conditions = match rng.below(7) {
            0..3 => overload(rng, common, size),
            3..5 => absence(rng, common, size),
            5 => burst(rng, common, size),
            _ => slow_follower(rng, common),
        };
        Plan { power_loss_at_end: rng.percent(50), ..conditions.plan() }
    }
}

/// The producers are faster than all disks, or all links.
fn overload(rng: &mut Rng, common: Conditions, size: &Size) -> Conditions {
    // What each partition adds to messages and checkpoints does not shrink with the scale.
    let slowest = 150_000 + 1_000 * common.partitions as u64;
    let bytes_per_s = between(rng, slowest, 2 * MB);
    let records_per_s = bytes_per_s / RECORD_BYTES;
    let seconds = (RECORDS / records_per_s).clamp(6, size.most_seconds);

    // Each disk stores all records, and each link carries those of one leader.
    let is_disk_bound = rng.percent(70);
    let disk = if is_disk_bound { bytes_per_s } else { FAST };
    let link = if is_disk_bound { FAST } else { bytes_per_s / BROKERS as u64 };

    // Back-pressure keeps out what a disk cannot take, but followers lag by all that a link has not
    // carried yet.
    let in_flight = records_per_s * seconds / if is_disk_bound { 2 } else { 4 };

    let producers = rng.pick(size.producers);

    // The slowest disks need more than the short timeout for a whole backlog.
    let is_impatient = is_disk_bound && rng.percent(70);

    // The append journal writes small batches twice, and the last seconds of the load are not
    // acknowledged yet.
    let least_records = records_per_s * seconds / 4;

    Conditions {
        disk_bytes_per_s: [disk; BROKERS],
        link_bytes_per_s: link,
        producers: producers as usize,
        most_open: in_flight / producers,
        records_per_s: Some((2 * records_per_s / producers).next_multiple_of(200)),
        linger_ms: 200,
        configs: if is_impatient { SHORT_DISK_TIMEOUT } else { common.configs },
        seconds,
        expectations: Expectations {
            is_stable: true,
            least_records: Some(least_records),
            ..USUAL.expectations
        },
        ..common
    }
}

/// A producer has far more in flight than the hot tail holds, so leaders replicate from their
/// disks.
fn burst(rng: &mut Rng, common: Conditions, size: &Size) -> Conditions {
    let link_bytes_per_s = between(rng, 600_000, MB);
    let seconds = 4;
    let carried_records = BROKERS as u64 * link_bytes_per_s * seconds / RECORD_BYTES;

    Conditions {
        link_bytes_per_s,
        partitions: rng.pick(&[200, size.most_partitions]),
        acks: -1,
        most_open: RECORDS / 4,
        linger_ms: 40,
        seconds,
        configs: SMALL_TAIL,
        expectations: Expectations {
            is_stable: true,
            least_records: Some(carried_records / 3),
            ..USUAL.expectations
        },
        ..common
    }
}

/// A broker is away for a while, and the load goes on.
fn absence(rng: &mut Rng, common: Conditions, size: &Size) -> Conditions {
    let records_per_s = rng.pick(&[200, 400, 800]);
    let away_ms = between(rng, 2_500, 5_000);
    let bytes_per_s = between(rng, 8 * MB, FAST);

    // The broker needs some round trips and syncs to register, and each fetch that is refused
    // meanwhile has a backoff.
    let missed_bytes = records_per_s * RECORD_BYTES * away_ms / 1_000;
    let catch_up_ms = 3_000
        + 50 * (common.round_trip_ms + common.sync_ms)
        + 4 * transfer_us(missed_bytes, bytes_per_s) / 1_000;

    let mut conditions = Conditions {
        disk_bytes_per_s: [bytes_per_s; BROKERS],
        link_bytes_per_s: bytes_per_s,
        partitions: rng.pick(&[common.partitions, size.most_partitions]),
        acks: -1,
        most_open: RECORDS,
        records_per_s: Some(records_per_s),
        linger_ms: 40,
        seconds: (away_ms + catch_up_ms) / 1_000 + 2,
        away_ms: Some(away_ms),
        loses_power: rng.percent(50),
        ..common
    };
    conditions.expectations.in_sync_at_ms =
        conditions.returns_at_ms().map(|at_ms| at_ms + catch_up_ms);
    conditions
}

/// One disk is much slower than the load, and than its links.
fn slow_follower(rng: &mut Rng, common: Conditions) -> Conditions {
    let mut disk_bytes_per_s = [FAST; BROKERS];
    disk_bytes_per_s[rng.below(BROKERS as u64) as usize] = between(rng, 300_000, MB);

    Conditions {
        disk_bytes_per_s,
        partitions: 12,
        acks: 1,
        most_open: RECORDS,
        records_per_s: Some(3_000),
        linger_ms: 40,
        seconds: 4,
        ..common
    }
}
