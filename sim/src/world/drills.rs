//! P15: a backup that is started beside its original, with other addresses, calls no node of the
//! original cluster.
//!
//! The copy runs in a small world of its own, and no other claim looks at it.

use super::address::peer_address;
use super::event::Event;
use super::event_queue::{EventQueue, Moment};
use super::network::Network;
use super::server::{Around, Server, Started};
use crate::claims::of_runs::SPARES_ORIGINAL;
use crate::plan::Plan;
use crate::plan::mistake::CopyKind;
use crate::trace::Trace;
use crate::watch::Watch;

/// How long the copy runs, in microseconds.
const RUNS_FOR: Moment = 3_000_000;

/// Starts a copy of a broker's disk beside the cluster, and checks claim P15.
pub(super) fn try_backup(
    plan: &Plan,
    original: &Server,
    kind: CopyKind,
    now: Moment,
    claims: &mut Watch,
) {
    let mut copy = copy_of(plan, original, kind);
    let disks = vec![copy.disk.clone(); plan.servers.len()];
    let mut watch = Watch::new(Trace::new(false), disks, 0);
    let mut queue = EventQueue::default();
    let mut network = Network::new(0);

    watch.switch_off();
    queue.plan(now, Event::Look);
    queue.pop();

    let around = &mut Around { queue: &mut queue, network: &mut network, watch: &mut watch };
    if !matches!(copy.start(around), Started::Up) {
        return;
    }
    claims.applied.insert(SPARES_ORIGINAL.0);

    while let Some(event) = around.queue.pop().filter(|_| around.queue.now() < now + RUNS_FOR) {
        if let Event::Server { what, .. } = event {
            copy.happen(around, what);
        }

        let mut originals = (1..=plan.servers.len()).map(peer_address);
        if let Some(address) = originals.find(|address| copy.calls(address)) {
            let story = format!("the copy of broker {} calls {address}", original.id + 1);
            return claims.check(SPARES_ORIGINAL, Err(story));
        }
    }
}

/// Returns another machine with a copy of a broker's disk, and other addresses in its configs.
fn copy_of(plan: &Plan, original: &Server, kind: CopyKind) -> Server {
    let id = original.id;
    let mut copy = Server::new(id, plan.seed, original.clock.clone(), &plan.servers[id], 0);
    let moved =
        |(name, value): &(String, String)| (name.clone(), value.replace("broker-", "drill-"));

    copy.configs = original.configs.iter().map(moved).collect();
    copy.disk = original.disk.fork();
    copy.disk.calm();
    copy.volumes.replaced.clone_from(&original.volumes.replaced);

    match kind {
        CopyKind::Snapshot => {}
        CopyKind::DeclaredSnapshot => copy.flags.restored = true,
        CopyKind::Files => copy.disk.renew_identities(),
    }
    copy
}
