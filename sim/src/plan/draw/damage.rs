//! Shapes the plans of clusters in which a disk loses data: most topics get enough in-sync replicas
//! to survive it, and the damage often meets a crash of all brokers. This is drawn from its own
//! random numbers.

use super::pair;
use crate::plan::fault::{Fault, FaultPlan};
use crate::plan::{Deeds, ServerPlan, UserPlan};
use crate::rng::Rng;
use crate::workload::reassignments::ReassignmentsPlan;

/// The percentage of such plans whose topics survive. In the others, a damaged disk may have the
/// only copy of a record.
const SURVIVES_PERCENT: u64 = 90;
/// The percentage of the other plans in which a committed record is damaged.
const DAMAGED_RECORD_PERCENT: u64 = 15;
/// The percentage of the remaining plans in which several replicas lose their last records.
const LOST_TAILS_PERCENT: u64 = 25;
/// The percentage of plans with a restore, or a recovery on a stale voter, that have single replicas.
const FEW_REPLICAS_PERCENT: u64 = 60;
/// The percentage of plans with a damaged record in which replication factors change often.
const MOVED_DAMAGE_PERCENT: u64 = 15;

/// Adds replicas and crashes to a plan in which a disk is damaged or not synced.
pub(super) fn draw_damage(
    seed: u64,
    servers: &[ServerPlan],
    users: &mut [UserPlan],
    faults: &mut Vec<FaultPlan>,
) {
    let mut rng = Rng::new(seed ^ 0x6461_6d61_6765);
    let damages = faults.iter().any(|fault| fault.what.loses_data());
    let is_complete =
        !faults.iter().any(|fault| fault.what.name() == "broker replaced under another id");
    if (damages || servers.iter().any(is_unsynced)) && is_complete && rng.percent(SURVIVES_PERCENT)
    {
        add_replicas(&mut rng, servers, users);
    }

    // Metadata that is older than the logs matters most where replicas are few, and have moved.
    let restores = has_fault(faults, "backups restored");
    if (restores || forgets_moves(faults)) && rng.percent(FEW_REPLICAS_PERCENT) {
        for topic in users.iter_mut().flat_map(UserPlan::topics_mut) {
            topic.replicas = Some(1);
            topic.configs.retain(|(name, _)| name != "min.insync.replicas");
        }

        // A restore owes only the partitions that have stayed.
        if !restores {
            move_often(servers.len(), None, users);
        }
    }

    let mut crashes = Vec::new();
    for fault in faults
        .iter()
        .filter(|fault| matches!(fault.what, Fault::Flip { .. } | Fault::BetrayWrite { .. }))
    {
        if rng.percent(50) {
            let what = Fault::AllDown { power: rng.percent(70), down_ms: 10 + rng.below(1_500) };
            crashes.push(FaultPlan { at_ms: fault.at_ms + 1 + rng.below(300), what });
        }
    }
    faults.extend(crashes);
    faults.sort_by_key(|fault| fault.at_ms);
}

/// Damages a record that consumers will read, in some plans whose disks lose nothing else. Other
/// flips seldom hit one. In half of them it is a recent record, and all brokers crash at once. In
/// some, one disk keeps damaging records while an operator keeps lowering factors to its replica.
pub(super) fn draw_damaged_record(
    seed: u64,
    load_ms: u64,
    servers: &[ServerPlan],
    users: &mut [UserPlan],
    faults: &mut Vec<FaultPlan>,
) {
    let mut rng = Rng::new(seed ^ 0x7265_636f_7264);
    if !rng.percent(DAMAGED_RECORD_PERCENT) || loses_data(servers, faults) {
        return;
    }

    let server = rng.below(servers.len() as u64) as usize;
    let draw = rng.bits();
    let late_ms = load_ms / 2 + rng.below(load_ms / 2);
    let all_down_ms = rng.percent(50).then(|| 10 + rng.below(1_500));

    // This one needs time to wait for a recent record.
    let at_ms = if all_down_ms.is_some() { late_ms / 3 } else { late_ms };
    faults.push(FaultPlan { at_ms, what: Fault::FlipRecord { server, draw, all_down_ms } });

    if rng.percent(MOVED_DAMAGE_PERCENT) {
        for _ in 0..10 {
            let what = Fault::FlipRecord { server, draw: rng.bits(), all_down_ms: None };
            faults.push(FaultPlan { at_ms: rng.below(load_ms), what });
        }
        move_often(servers.len(), Some(server as i32 + 1), users);
    }
    faults.sort_by_key(|fault| fault.at_ms);
}

/// Leaves only one replica of a partition with its last records, in some plans whose disks lose
/// nothing else. That replica often returns after the others have stopped waiting for a crashed
/// broker.
pub(super) fn draw_lost_tails(
    seed: u64,
    load_ms: u64,
    servers: &[ServerPlan],
    faults: &mut Vec<FaultPlan>,
) {
    let mut rng = Rng::new(seed ^ 0x0074_6169_6c73);
    if !rng.percent(LOST_TAILS_PERCENT) || loses_data(servers, faults) {
        return;
    }

    let what = Fault::LoseTails { draw: rng.bits(), late_ms: 5_000 + rng.below(20_000) };
    faults.push(FaultPlan { at_ms: rng.below(load_ms * 2 / 3), what });
    faults.sort_by_key(|fault| fault.at_ms);
}

/// Returns whether the quorum is recovered while brokers with newer metadata are kept away.
fn forgets_moves(faults: &[FaultPlan]) -> bool {
    has_fault(faults, "majority lost") && has_fault(faults, "broker kept away")
}

fn has_fault(faults: &[FaultPlan], name: &str) -> bool {
    faults.iter().any(|fault| fault.what.name() == name)
}

/// Lets the operator do nothing but move replicas.
fn move_often(brokers: usize, favourite: Option<i32>, users: &mut [UserPlan]) {
    for user in users {
        if let Deeds::Operate(plan) = &mut user.does {
            plan.every_ms = 200;
            plan.moves =
                Some(ReassignmentsPlan { brokers, percent: 100, others_percent: 0, favourite });
        }
    }
}

fn loses_data(servers: &[ServerPlan], faults: &[FaultPlan]) -> bool {
    faults.iter().any(|fault| fault.what.loses_data()) || servers.iter().any(is_unsynced)
}

fn is_unsynced(server: &ServerPlan) -> bool {
    server.configs.contains(&pair("quipu.durability", "none"))
}

/// Lets every record be committed on more brokers than may be damaged.
fn add_replicas(rng: &mut Rng, servers: &[ServerPlan], users: &mut [UserPlan]) {
    let is_broker =
        |server: &&ServerPlan| !server.configs.contains(&pair("process.roles", "controller"));
    let brokers = servers.iter().filter(is_broker).count();
    let in_sync = ((servers.len() - 1) / 2 + 1).min(brokers);

    for topic in users.iter_mut().flat_map(UserPlan::topics_mut) {
        let replicas = if rng.percent(70) { brokers } else { in_sync };

        topic.replicas = Some(replicas as i16);
        topic.configs.retain(|(name, _)| name != "min.insync.replicas");
        topic.configs.push(pair("min.insync.replicas", in_sync));
    }
}
