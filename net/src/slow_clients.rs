//! Closes the connections of slow clients, but only as far as others need what they hold.

use std::cmp::Reverse;
use std::sync::Arc;

use crate::budget::Budget;
use crate::connection::close_reason::CloseReason;
use crate::connection::state::Connection;
use crate::connection::timeouts::Held;
use crate::shell::Shell;

/// A connection whose request or response takes long.
pub(crate) struct SlowClient {
    pub(crate) conn: Arc<Connection>,
    pub(crate) held: Held,
}

/// Closes as many of the connections as other clients need.
pub(crate) fn make_room(shell: &Shell, mut slow: Vec<SlowClient>) {
    let requests = "its memory (queued.max.request.bytes)";
    free(&mut slow, &shell.queued, |held| held.requests, requests);
    free(&mut slow, &shell.answers, |held| held.responses, "the memory of its responses");
    free(&mut slow, &shell.large, |held| held.large, "the memory of its large request");

    for client in slow.iter().take(shell.admission.take_refused()) {
        client.conn.end(&CloseReason::InTheWay("its connection (max.connections)").into());
    }
}

/// Closes the connections that hold the most of a budget, until the others hold no more than slow
/// clients may.
fn free(
    slow: &mut Vec<SlowClient>,
    budget: &Budget,
    bytes_of: fn(Held) -> usize,
    resource: &'static str,
) {
    // Waiting alone is no reason: under overload, requests wait for the disk.
    let needed = budget.largest_wait().map_or(0, |bytes| bytes.max(budget.size() / 2));
    let allowed = budget.size() - needed;

    let mut held: usize = slow.iter().map(|client| bytes_of(client.held)).sum();
    slow.sort_by_key(|client| Reverse(bytes_of(client.held)));

    slow.retain(|client| {
        let stays = held <= allowed;
        if !stays {
            held -= bytes_of(client.held);
            client.conn.end(&CloseReason::InTheWay(resource).into());
        }
        stays
    });
}
