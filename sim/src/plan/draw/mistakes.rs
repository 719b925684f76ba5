//! Draws a mistake or a dangerous procedure of an operator, with the faults that make it matter. The
//! other faults of the plan interrupt it.

use super::{CLOCKS_AGREE_MS, pair, set};
use crate::plan::ServerPlan;
use crate::plan::fault::{Fault, FaultPlan};
use crate::plan::load_bursts::between;
use crate::plan::mistake::{CopyKind, Mistake};
use crate::rng::Rng;

/// The error of a wrong clock in milliseconds: more than a week, which is how long records are
/// kept.
const DAYS_MS: i64 = 864_000_000;

const RECOVERY_WAIT: &str = "quipu.quorum.recovery.wait.ms";

/// Draws one kind of mistake, which may be repeated.
pub(super) fn draw_mistakes(
    rng: &mut Rng,
    voters: &[usize],
    load_ms: u64,
    servers: &mut [ServerPlan],
    may_lose_data: bool,
) -> Vec<FaultPlan> {
    let server = rng.below(servers.len() as u64) as usize;
    let down_ms = 10 + rng.below(2_000);
    let at_ms = between(rng, load_ms / 5, load_ms / 2);
    let may_lose_voter = may_lose_data && voters.len() > 2;

    let mistake = match rng.below(12) {
        0 if may_lose_voter => return vec![planned(at_ms, Mistake::ReplaceDisks { down_ms })],
        1 if may_lose_voter => return lose_majority(rng, voters, at_ms, servers),
        3 if may_lose_voter => return restore_beside_stale_voter(rng, voters, at_ms),
        4 if may_lose_data && voters != [server] => {
            set_on_all(servers, "quipu.directory.mark.interval.ms", 200 + rng.below(2_000));

            let kind = rng.pick(&[CopyKind::Snapshot, CopyKind::Snapshot, CopyKind::Files]);

            Mistake::OlderCopy {
                server,
                ms: between(rng, 500, 6_000),
                down_ms,
                runs: rng.percent(60),
                kind,
            }
        }
        5 if voters.len() > 1 => Mistake::ShorterList { server, lacks: rng.pick(voters), down_ms },
        6 if servers.iter().all(|server| server.off_ms.abs() <= CLOCKS_AGREE_MS) => {
            Mistake::WrongClock { server, by_ms: if rng.percent(70) { DAYS_MS } else { -DAYS_MS } }
        }
        7 if voters.len() > 2 => {
            // A quorum that cannot be reached for the whole wait is rightly recovered.
            set_on_all(servers, RECOVERY_WAIT, load_ms + 600_000);

            Mistake::NeedlessRecovery { server: rng.pick(voters), down_ms }
        }
        8 => Mistake::NeedlessSalvage { server, down_ms },
        9 if may_lose_data => {
            let name = rng.pick(&["log.retention.ms", "log.retention.bytes"]);

            Mistake::DifferingSetting { server, config: pair(name, 1), down_ms }
        }
        10 if may_lose_data && rng.percent(25) => {
            return restore_rolling_backups(rng, at_ms, servers);
        }
        10 | 11 => {
            let percent = rng.pick(&[50, 100]);
            let servers = (0..servers.len()).filter(|_| rng.percent(percent)).collect();

            Mistake::CopyDirectories { servers, kind: noticeable_copy(rng), down_ms }
        }
        _ => return Vec::new(),
    };

    let repeats = (0..rng.below(3)).map(|_| between(rng, at_ms, load_ms));

    repeats.chain([at_ms]).map(|at_ms| planned(at_ms, mistake.clone())).collect()
}

/// The voter that recovers the quorum has often been away before, and lacks the newest metadata.
/// Those that have it may return too late.
fn lose_majority(
    rng: &mut Rng,
    voters: &[usize],
    at_ms: u64,
    servers: &mut [ServerPlan],
) -> Vec<FaultPlan> {
    let voters = rotated(rng, voters);
    let (lost, left) = voters.split_at(voters.len() / 2 + 1);

    let mistake = Mistake::LoseMajority {
        lost: lost.to_vec(),
        recovering: left[0],
        down_ms: 10 + rng.below(4_000),
    };

    set_on_all(servers, RECOVERY_WAIT, between(rng, 1_000, 3_000));

    if rng.percent(50) {
        return vec![planned(at_ms, mistake)];
    }

    let away_ms = between(rng, 1_500, 4_000);
    let mut steps = vec![
        planned(at_ms, Mistake::Absence { server: left[0], ms: away_ms + 1 }),
        planned(at_ms + away_ms, mistake),
    ];

    if rng.percent(70) {
        let others = (0..servers.len()).filter(|at| *at != left[0] && !lost.contains(at));

        steps.extend(
            others.map(|server| planned(at_ms + away_ms, Mistake::Absence { server, ms: 6_000 })),
        );
    }

    steps
}

/// One voter misses some records, a second one loses them to a restore, and a third one returns late.
fn restore_beside_stale_voter(rng: &mut Rng, voters: &[usize], at_ms: u64) -> Vec<FaultPlan> {
    let voters = rotated(rng, voters);
    let ms = between(rng, 2_000, 4_000);
    let copy = Mistake::OlderCopy {
        server: voters[1],
        ms,
        down_ms: 10 + rng.below(500),
        runs: true,
        kind: noticeable_copy(rng),
    };
    let late = Mistake::Absence { server: voters[2], ms: between(rng, 8_000, 25_000) };

    vec![
        planned(at_ms, Mistake::Absence { server: voters[0], ms: ms + 100 }),
        planned(at_ms, copy),
        planned(at_ms + ms, late),
    ]
}

/// Backs the brokers up in turn, the voters in any place, and restores all of them.
fn restore_rolling_backups(
    rng: &mut Rng,
    mut at_ms: u64,
    servers: &mut [ServerPlan],
) -> Vec<FaultPlan> {
    let mut steps = Vec::new();

    set_on_all(servers, RECOVERY_WAIT, between(rng, 1_000, 3_000));

    for server in 0..servers.len() {
        steps.push(planned(at_ms, Mistake::BackUp { server, down_ms: between(rng, 10, 500) }));
        at_ms += between(rng, 200, 1_200);
    }

    steps.push(planned(at_ms, Mistake::RestoreBackups { kind: noticeable_copy(rng) }));

    steps
}

fn noticeable_copy(rng: &mut Rng) -> CopyKind {
    rng.pick(&[CopyKind::DeclaredSnapshot, CopyKind::Files])
}

fn rotated(rng: &mut Rng, voters: &[usize]) -> Vec<usize> {
    let mut rotated = voters.to_vec();

    rotated.rotate_left(rng.below(voters.len() as u64) as usize);

    rotated
}

fn planned(at_ms: u64, mistake: Mistake) -> FaultPlan {
    FaultPlan { at_ms, what: Fault::Mistake(mistake) }
}

fn set_on_all(servers: &mut [ServerPlan], name: &str, value: u64) {
    servers.iter_mut().for_each(|server| set(&mut server.configs, name, value));
}
