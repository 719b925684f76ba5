//! Answers that wait for a commit, for more records, or for a new leader.

pub(super) mod delayed_answers;
pub(super) mod delayed_fetches;
pub(super) mod delayed_metadata;
pub(super) mod offset_lookups;
pub(super) mod unverified_writes;

use std::collections::VecDeque;
use std::sync::Arc;

use crate::broker::interface::{Caller, Client, Request};
use crate::broker::waiting::delayed_answers::Answers;
use crate::broker::waiting::delayed_fetches::Fetches;
use crate::broker::waiting::delayed_metadata::DelayedMetadata;
use crate::broker::waiting::offset_lookups::OffsetLookups;
use crate::broker::waiting::unverified_writes::UnverifiedWrites;
use crate::wire::version_flags::VersionFlags;

/// Requests that are not answered yet.
#[derive(Default)]
pub(crate) struct DelayedRequests {
    pub(crate) answers: Answers,
    pub(crate) fetches: Fetches,
    pub(crate) lookups: OffsetLookups,
    /// Requests that arrived before the broker was ready.
    pub(crate) held: VecDeque<HeldRequest>,
    pub(crate) metadata: DelayedMetadata,
    pub(crate) unverified: UnverifiedWrites,
}

/// A request as it arrived.
#[derive(Debug)]
pub(crate) struct HeldRequest {
    pub(crate) to: Caller,
    pub(crate) from: Arc<Client>,
    pub(crate) version_flags: VersionFlags,
    pub(crate) request: Request,
}
