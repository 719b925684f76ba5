//! Draws how brokers judge their disks, and in half of the plans faults that outlast the load. All
//! of it is drawn from its own random numbers, so the rest of the plan is the same with and without
//! it.

use super::pair;
use crate::plan::ServerPlan;
use crate::plan::fault::{Fault, FaultPlan, Shape};
use crate::plan::load_bursts::between;
use crate::rng::Rng;

/// The disk reserve of real brokers. Every disk that is drawn to be full is below it.
const USUAL_RESERVE: u64 = 64 << 20;

/// Draws the disk reserve, the disk timeout, a time without file descriptors, and the lasting
/// faults.
pub(super) fn draw_lasting_faults(
    seed: u64,
    load_ms: u64,
    servers: &mut [ServerPlan],
    faults: &mut Vec<FaultPlan>,
) {
    let mut rng = Rng::new(seed ^ 0x006c_6173_7469_6e67);
    let reserve = [0, 0, 1 + rng.below(10_000), USUAL_RESERVE][rng.below(4) as usize];
    let timeout_ms = if rng.percent(50) { between(&mut rng, 100, 5_000) } else { 5_000 };
    for server in &mut *servers {
        server.configs.push(pair("quipu.disk.reserve.bytes", reserve));
        server.configs.push(pair("quipu.disk.timeout.ms", timeout_ms));
    }

    if rng.percent(20) {
        let server = rng.below(servers.len() as u64) as usize;
        let what = Fault::FailOpens { server, ms: 50 + rng.below(4_000) };
        faults.push(FaultPlan { at_ms: rng.below(load_ms), what });
    }

    let count = match servers.len() {
        _ if rng.percent(50) => 0,
        5.. => 1 + rng.below(2),
        _ => 1,
    };
    for _ in 0..count {
        // It begins late, so that most of the load runs as in other plans.
        let ms = 1 + rng.below((load_ms / 4).min(8_000));
        let what = draw_fault(&mut rng, servers.len(), reserve, ms);
        faults.push(FaultPlan { at_ms: load_ms - ms, what });
    }
    faults.sort_by_key(|fault| fault.at_ms);
}

fn draw_fault(rng: &mut Rng, servers: usize, reserve: u64, ms: u64) -> Fault {
    let server = rng.below(servers as u64) as usize;
    match rng.below(if servers > 1 { 4 } else { 3 }) {
        0 => Fault::Stall { server, ms },
        // With the usual reserve, writes are refused long before the disk is out of space.
        1 if reserve == USUAL_RESERVE => Fault::Full { server, room: USUAL_RESERVE / 2, ms },
        1 => Fault::Full { server, room: rng.below(1_000), ms },
        2 => Fault::FailOpens { server, ms },
        _ => {
            let mut ways = draw_ways(rng, server, servers);
            if ways.len() > 1 && rng.percent(50) {
                ways.extend(ways.clone().into_iter().map(|(from, to)| (to, from)));
            }
            Fault::Part { shape: Shape::OneWay, ways, flaps_ms: 0, ms }
        }
    }
}

/// Draws one direction of the links between a broker and one other, or all others.
fn draw_ways(rng: &mut Rng, server: usize, servers: usize) -> Vec<(usize, usize)> {
    let mut others: Vec<usize> = (0..servers).filter(|other| *other != server).collect();
    if rng.percent(50) {
        others = vec![others[rng.below(others.len() as u64) as usize]];
    }

    let is_deaf = rng.percent(50);
    others
        .into_iter()
        .map(|other| if is_deaf { (other, server) } else { (server, other) })
        .collect()
}
