//! The requests of a workload that have no response yet, each with its purpose.

use std::collections::BTreeMap;

use quipu_client::{Command, Target};
use quipu_protocol::wire::Request;

use super::Env;

/// The requests without a response, each with its purpose.
pub(super) struct PendingRequests<For> {
    open: BTreeMap<u64, For>,
    tags: u64,
}

impl<For> PendingRequests<For> {
    /// Creates an empty list.
    pub(super) fn new() -> PendingRequests<For> {
        PendingRequests { open: BTreeMap::new(), tags: 0 }
    }

    /// Sends a request.
    pub(super) fn ask(
        &mut self,
        env: &mut Env<'_>,
        what_for: For,
        target: Target,
        request: Request,
    ) {
        self.tags += 1;
        self.open.insert(self.tags, what_for);
        env.commands.push(Command::Call { tag: self.tags, target, request, timeout_ms: 10_000 });
    }

    /// Removes the request with this tag, which was answered, and returns its purpose.
    pub(super) fn answered(&mut self, tag: u64) -> Option<For> {
        self.open.remove(&tag)
    }

    /// Returns the purposes of all pending requests.
    pub(super) fn open(&self) -> impl ExactSizeIterator<Item = &For> {
        self.open.values()
    }

    /// Returns the number of requests sent so far.
    pub(super) fn count(&self) -> u64 {
        self.tags
    }

    /// Drops all pending requests.
    pub(super) fn forget(&mut self) {
        self.open.clear();
    }

    /// Returns whether all requests were answered.
    pub(super) fn is_over(&self) -> bool {
        self.open.is_empty()
    }

    /// Describes the pending requests, for messages.
    pub(super) fn waits_for(&self) -> String {
        format!("{} answers", self.open.len())
    }
}
