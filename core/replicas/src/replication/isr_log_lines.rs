//! Log messages about ISR changes: which replicas join or leave, and why.

use std::collections::BTreeSet;

use quipu_log::replica::Role;
use quipu_log::replica::isr::Proposal;
use quipu_log::replica::progress::Progress;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::time::Instant;

use crate::replica::Replica;

/// Describes the proposed ISR. For each replica that joins or leaves it, names the end of its log
/// and of what is on its disk, when it last had everything, and when it last fetched.
pub(crate) fn describe(now: Instant, partition: &Replica, proposal: &Proposal) -> String {
    let Role::Leads(leading) = &partition.role else { return String::new() };
    let next: BTreeSet<BrokerId> = proposal.isr.iter().map(|(id, _)| *id).collect();
    let isr: Vec<String> = next.iter().map(ToString::to_string).collect();
    let goes = leading.isr().difference(&next).map(|id| (*id, "is removed"));
    let comes = next.difference(leading.isr()).map(|id| (*id, "is added"));
    let known =
        |id: BrokerId| leading.progress().find(|(of, _)| *of == id).map(|(_, progress)| progress);
    let why: Vec<String> = goes
        .chain(comes)
        .map(|(id, what)| format!("; {id} {what}: {}", of(now, known(id))))
        .collect();

    format!(
        "{partition}: proposing in-sync replicas {} (log end {}, flushed {}, high watermark {}){}",
        isr.join(", "),
        partition.log.end(),
        partition.log.flushed(),
        partition.log.high_watermark(),
        why.concat()
    )
}

fn of(now: Instant, progress: Option<&Progress>) -> String {
    let Some(progress) = progress else {
        return "it has not fetched in this leader epoch".to_owned();
    };

    let ago = |then: Instant| format!("{} ms ago", now.since(then).as_millis());
    let records = progress.records();
    let disk = progress.disk();
    let all = disk.caught_up().map(|then| format!("it was caught up {}", ago(then)));
    let all =
        all.unwrap_or("it has not caught up since its last removal or the election".to_owned());

    format!(
        "its log end is {}, flushed {}, {all}, it fetched {}",
        records.at(),
        disk.at(),
        ago(progress.last_fetch())
    )
}
