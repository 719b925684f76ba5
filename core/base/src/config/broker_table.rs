//! The table of the broker configs that have an effect. The rows are in one file for each subject.
//! Quipu's own configs begin with `quipu.`.

mod groups;
mod logs;
mod node;
mod remote;
mod replication;
mod security;
mod transactions;

use super::definition::ConfigDef;
use super::ignored_table::KNOWN_CONFIGS;

pub use replication::RACK_SELECTOR;

/// Every broker config with an effect. If Kafka has another default, the description says so.
pub const BROKER_CONFIGS: &[ConfigDef] = &concat::<{ count(SECTIONS) }>(SECTIONS);

/// All configs, sorted by the lengths of their names. Building a broker's config looks up hundreds
/// of them, at the start and after every change, and the names share long prefixes.
static BY_LENGTH: [&ConfigDef; BROKER_CONFIGS.len() + KNOWN_CONFIGS.len()] = sort_by_length();

/// The parts of the table, in order.
const SECTIONS: &[&[ConfigDef]] = &[
    node::IDENTITY,
    logs::TOPICS,
    replication::QUORUM,
    logs::COMPACTION,
    transactions::PRODUCERS,
    groups::CLASSIC,
    transactions::TRANSACTIONS,
    node::REQUESTS,
    node::RESOURCES,
    replication::REPLICAS,
    replication::BALANCER,
    remote::STORE,
    remote::TIERING,
    node::ENDPOINTS,
    groups::STREAMS,
    groups::SHARE,
    groups::CONSUMER,
    security::SECURITY,
    logs::FLUSH,
];

/// Returns the broker config with this name, whether it has an effect or not.
pub fn broker_def(name: &str) -> Option<&'static ConfigDef> {
    broker_configs().find(|def| def.name == name)
}

/// Returns every broker config, those with an effect first.
pub fn broker_configs() -> impl Iterator<Item = &'static ConfigDef> {
    BROKER_CONFIGS.iter().chain(KNOWN_CONFIGS)
}

/// Returns the config with exactly this name.
pub(super) fn find_exact(name: &str) -> Option<&'static ConfigDef> {
    let first = BY_LENGTH.partition_point(|def| def.name.len() < name.len());
    let mut same_length = BY_LENGTH[first..].iter().take_while(|def| def.name.len() == name.len());

    same_length.find(|def| def.name == name).copied()
}

/// Sorts by insertion, since the standard library cannot sort at compile time.
const fn sort_by_length<const N: usize>() -> [&'static ConfigDef; N] {
    let mut sorted = [&BROKER_CONFIGS[0]; N];

    let mut count = 0;
    while count < N {
        let def = match count.checked_sub(BROKER_CONFIGS.len()) {
            Some(known) => &KNOWN_CONFIGS[known],
            None => &BROKER_CONFIGS[count],
        };

        let mut at = count;
        while at > 0 && sorted[at - 1].name.len() > def.name.len() {
            sorted[at] = sorted[at - 1];
            at -= 1;
        }
        sorted[at] = def;
        count += 1;
    }

    sorted
}

/// Returns the number of rows in all sections.
const fn count(sections: &[&[ConfigDef]]) -> usize {
    match sections {
        [] => 0,
        [first, rest @ ..] => first.len() + count(rest),
    }
}

/// Joins the sections at compile time. They must have `N` rows in all.
const fn concat<const N: usize>(mut sections: &[&[ConfigDef]]) -> [ConfigDef; N] {
    let mut table = [sections[0][0]; N];
    let mut free = table.as_mut_slice();

    while let [section, later @ ..] = sections {
        let (rows, rest) = free.split_at_mut(section.len());
        rows.copy_from_slice(section);
        free = rest;
        sections = later;
    }

    assert!(free.is_empty(), "the sections fill the table");
    table
}

#[cfg(test)]
mod tests;
