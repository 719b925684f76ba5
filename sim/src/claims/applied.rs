//! The claims that have applied to a run: the run has given them something to judge, and no excuse
//! has covered it. A claim that holds in a run to which it did not apply is no evidence.

use std::collections::BTreeSet;

use quipu_base::topic_names::{GROUP_OFFSETS, TRANSACTION_STATE};

use super::history::{deleted_keys_stay_deleted, schema_ids_stay, transactions};
use crate::history::{Fate, History};
use crate::plan::Deeds;
use crate::world::World;

/// The row for runs in which H1 has covered every acknowledged record of every partition.
pub const DURABILITY: &str = "H1";
/// The row for runs in which H17 has judged a deleted key.
pub const DELETED_KEYS: &str = "H17";

/// Returns the ids of the claims that have applied to a finished run.
pub fn applied(world: &World) -> BTreeSet<&'static str> {
    let by_history = of_history(world).into_iter();
    let by_state = of_state(world).into_iter();

    by_history
        .chain(by_state)
        .filter(|(_, has_applied)| *has_applied)
        .flat_map(|(ids, _)| ids)
        .chain(&world.progress.applied)
        .chain(&world.watch.applied)
        .copied()
        .chain(world.watch.judged())
        .collect()
}

/// Claims that apply under the same condition, and whether it holds.
type Row = (&'static [&'static str], bool);

fn of_history(world: &World) -> Vec<Row> {
    let history = &world.history;
    let is_durable = is_fully_durable(world);
    let acknowledged = || history.sends.iter().filter(|sent| matches!(sent.fate, Fate::Done(_)));
    let idempotent =
        acknowledged().any(|sent| sent.idempotent && !history.is_impaired(&sent.partition));

    let commits =
        history.transactions.iter().any(|transaction| matches!(transaction.fate, Fate::Done(_)));
    let transacts = commits && !transactions::is_excused(history);
    let has_offsets = !history.is_topic_impaired(GROUP_OFFSETS);
    let sights = history
        .sightings
        .iter()
        .any(|seen| seen.offset >= 0 && !history.is_impaired(&seen.partition));

    vec![
        (&[DURABILITY], is_durable),
        (&["H12"], is_durable && world.lost_power),
        (&["H2", "H3"], transacts),
        (&["H6"], transacts && transactions::keeps_offsets(history)),
        (&["H5"], idempotent),
        (&["H7", "H8"], history.logs.values().any(|log| !log.records.is_empty())),
        (&["H9"], history.polls.iter().any(|poll| !poll.records.is_empty())),
        (&["H10"], history.lookups.iter().any(|lookup| !history.is_impaired(&lookup.partition))),
        (&["H13"], !history.alterations.is_empty() && !history.lost_metadata),
        (&["H14"], sights && has_offsets),
        (&["H15"], has_user(world, |does| matches!(does, Deeds::Trouble(_))) && has_offsets),
        (&["H16"], history.has_wrong_clock && !history.keeps.is_empty()),
        (&[DELETED_KEYS], deleted_keys_stay_deleted::applies(history)),
        (&["H18"], history.logs.keys().any(|of| !history.is_impaired(of))),
        (&["H19"], schema_ids_stay::applies(history)),
    ]
}

fn of_state(world: &World) -> Vec<Row> {
    let history = &world.history;
    let has_quorum = history.several && !history.lost_metadata;
    let intact = || history.sends.iter().filter(|sent| !history.is_impaired(&sent.partition));
    let writes = intact().any(|sent| matches!(sent.fate, Fate::Done(_)));
    let restarts = world.restarts() > 0;
    let has_groups = !history.members.is_empty() && !history.is_topic_impaired(GROUP_OFFSETS);
    let has_transactions =
        !history.transactions.is_empty() && !history.is_topic_impaired(TRANSACTION_STATE);
    let has_struck = |faults: &[&str]| faults.iter().any(|fault| world.struck.contains_key(fault));

    vec![
        (&["P1", "P8", "P11", "M6"], true),
        (&["S1", "S2", "S8", "S9", "S10", "S11", "S35", "P7"], writes),
        (&["S14", "S15", "P9"], intact().any(|sent| sent.idempotent)),
        (&["S3", "S4", "S5", "S6", "S7", "S24", "L3", "L4"], writes && has_quorum),
        (&["M1", "M2", "M3", "M4", "M5", "M8", "L5"], has_quorum),
        (&["S18"], has_transactions),
        (&["S19", "S21"], has_groups),
        (&["S23"], !history.trims.is_empty()),
        (&["S25"], has_user(world, |does| matches!(does, Deeds::Visit(_)))),
        (&["S26"], has_user(world, |does| matches!(does, Deeds::Beat(_)))),
        (
            &["S27"],
            has_user(world, |does| matches!(does, Deeds::Share(_))) && !history.has_losses(),
        ),
        (&["S28"], world.has_compacted_undamaged() && !history.has_losses()),
        (&["L9"], has_user(world, |does| matches!(does, Deeds::Move(_)))),
        (&["S29"], world.has_compacted()),
        (&["P3", "P14"], restarts),
        (&["P5"], has_struck(&["failed sync", "failed write", "one disk fails"])),
        (&["P12"], has_struck(&["shorter list of voters"])),
        (&["P13"], has_struck(&["orderly stop"])),
        (&["L"], !history.has_losses()),
    ]
}

/// Returns whether every partition was read to its end, and no acknowledged record was excused.
fn is_fully_durable(world: &World) -> bool {
    let History { logs, excused, sends, .. } = &world.history;
    let partitions = world.plan().partitions();

    let is_read =
        logs.len() == partitions.len() && logs.values().all(|log| log.unreadable.is_none());
    let is_excused = logs.keys().any(|of| excused.contains_key(of));
    let is_promised =
        sends.iter().any(|sent| matches!(sent.fate, Fate::Done(_)) && world.history.promises(sent));

    is_read && is_promised && !is_excused
}

fn has_user(world: &World, does: impl Fn(&Deeds) -> bool) -> bool {
    world.plan().users.iter().any(|user| does(&user.does))
}
