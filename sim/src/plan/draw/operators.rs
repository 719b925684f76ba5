//! Adds the actions of operators to some plans: brokers that start late or are upgraded one by one,
//! changes of the voters, and mistakes. They are drawn from their own random numbers, so the rest
//! of the plan is the same with and without them.

use super::mistakes::draw_mistakes;
use super::pair;
use crate::plan::fault::{Fault, FaultPlan};
use crate::plan::load_bursts::between;
use crate::plan::mistake::{CopyKind, Mistake};
use crate::plan::{Deeds, ServerPlan, UserPlan};
use crate::rng::Rng;
use crate::workload::broker_replacer::BrokerReplacerPlan;
use crate::world::address::peer_address;

/// The percentage of plans in which one broker has `quipu.durability=none`. The others do not know
/// it.
const UNSYNCED_PERCENT: u64 = 10;

/// The percentage of plans in which a backup is started beside its original.
const DRILL_PERCENT: u64 = 15;

/// Adds operators' actions. `voters` are the brokers that vote, and `load_ms` is the length of the
/// load in milliseconds.
pub(super) fn draw_operators(
    seed: u64,
    (voters, load_ms): (&[usize], u64),
    servers: &mut [ServerPlan],
    users: &mut Vec<UserPlan>,
    faults: &mut Vec<FaultPlan>,
) {
    let mut rng = Rng::new(seed ^ 0x6f70_6572_6174_6f72);
    // Together with a damaged disk, another loss would often leave no majority.
    let may_lose_data = !faults.iter().any(|fault| fault.what.damages());

    if rng.percent(15) {
        servers.iter_mut().for_each(|server| server.starts_at_ms = rng.below(6_000));
    }

    if rng.percent(18) {
        upgrade_in_turn(&mut rng, load_ms, servers, faults);
    }

    if rng.percent(5) && may_lose_data {
        draw_replacement(&mut rng, (voters, load_ms), servers, users, faults);

        return faults.sort_by_key(|fault| fault.at_ms);
    }

    let has_mistake = rng.percent(45);

    if has_mistake {
        faults.extend(draw_mistakes(&mut rng, voters, load_ms, servers, may_lose_data));
    }

    if rng.percent(35) && !faults.iter().any(|fault| needs_the_voters(&fault.what)) {
        let_votes_change(&mut rng, voters, servers, users);
    }
    if rng.percent(DRILL_PERCENT) {
        let server = rng.below(servers.len() as u64) as usize;
        let kind = rng.pick(&[CopyKind::Snapshot, CopyKind::DeclaredSnapshot, CopyKind::Files]);
        let what = Fault::Mistake(Mistake::TryBackup { server, kind });

        faults.push(FaultPlan { at_ms: rng.below(load_ms), what });
    }
    if rng.percent(UNSYNCED_PERCENT) && may_lose_data && !has_mistake {
        let server = rng.below(servers.len() as u64) as usize;
        servers[server].configs.push(pair("quipu.durability", "none"));
    }
    faults.sort_by_key(|fault| fault.at_ms);
}

fn upgrade_in_turn(
    rng: &mut Rng,
    load_ms: u64,
    servers: &mut [ServerPlan],
    faults: &mut Vec<FaultPlan>,
) {
    let mut at_ms = rng.below(load_ms / 2);
    for (server, plan) in servers.iter_mut().enumerate() {
        plan.upgraded_at_ms = at_ms;
        faults.push(FaultPlan {
            at_ms,
            what: Fault::Stop { server, down_ms: 10 + rng.below(2_000) },
        });
        at_ms += rng.below(load_ms / 4);
    }
}

/// Removes a broker permanently. Another one, which starts at that time, takes its place.
fn draw_replacement(
    rng: &mut Rng,
    (voters, load_ms): (&[usize], u64),
    servers: &mut [ServerPlan],
    users: &mut Vec<UserPlan>,
    faults: &mut Vec<FaultPlan>,
) {
    let count = servers.len();
    // The only voter can neither start late nor be removed.
    let may: Vec<usize> =
        (0..count).filter(|at| voters.len() > 2 || !voters.contains(at)).collect();
    let old = rng.below(may.len() as u64) as usize;
    let new = (old + 1 + rng.below(may.len() as u64 - 1) as usize) % may.len();
    let (old, new, at_ms) = (may[old], may[new], between(rng, load_ms / 5, load_ms / 2));
    servers[new].starts_at_ms = at_ms;
    // Until then, a topic cannot have more replicas. With one replica, its records would be lost
    // with the broker.
    for topic in users.iter_mut().flat_map(UserPlan::topics_mut) {
        topic.replicas = topic.replicas.map(|some| some.clamp(2, count as i16 - 1));
    }
    faults.push(FaultPlan { at_ms, what: Fault::Mistake(Mistake::ReplaceBroker { old }) });
    let plan = BrokerReplacerPlan {
        old: old as i32 + 1,
        new: new as i32 + 1,
        every_ms: 50 + rng.below(500),
    };
    users.push(UserPlan { drift_ppm: 0, off_ms: 0, does: Deeds::Replace(plan), login: None });
}

/// Returns whether a fault counts on the first voters, to outvote a disk or a flag.
pub(super) fn needs_the_voters(fault: &Fault) -> bool {
    fault.loses_data()
        || matches!(
            fault,
            Fault::Mistake(Mistake::ShorterList { .. } | Mistake::NeedlessRecovery { .. })
        )
}

/// Lets the administrator remove voters, and add them or brokers that have joined.
fn let_votes_change(
    rng: &mut Rng,
    voters: &[usize],
    servers: &mut [ServerPlan],
    users: &mut [UserPlan],
) {
    for (_, server) in servers.iter_mut().enumerate().filter(|(at, _)| !voters.contains(at)) {
        server.configs.push(pair("quipu.join", peer_address(voters[0] + 1)));
    }

    for user in users {
        if let Deeds::Administer(plan) = &mut user.does {
            plan.votes_percent = 5 + rng.below(30);
            plan.voters = (1..=servers.len() as i32).collect();
        }
    }
}

#[test]
fn operators_lose_data_only_without_disk_damage() {
    let plans: Vec<_> = (0..200).map(|seed| crate::plan::Plan::draw_cluster(seed, 3)).collect();
    let errs = |plan: &&crate::plan::Plan| {
        plan.faults.iter().any(|fault| matches!(&fault.what, Fault::Mistake(it) if it.loses_data()))
    };
    let count = plans.iter().filter(errs).count();
    assert!((20..80).contains(&count), "{count} of 200");
    assert!(plans.iter().filter(errs).all(|plan| !plan.damages()));
    assert!(plans.iter().any(|plan| plan.servers.iter().any(|server| server.upgraded_at_ms > 0)));
    assert!(plans.iter().any(|plan| plan.servers.iter().any(|server| server.starts_at_ms > 0)));
    let is_unsynced = |(name, _): &(String, String)| name == "quipu.durability";
    let unsynced = |plan: &&crate::plan::Plan| {
        plan.servers.iter().filter(|server| server.configs.iter().any(is_unsynced)).count() == 1
    };
    assert!((3..30).contains(&plans.iter().filter(unsynced).count()));
}
