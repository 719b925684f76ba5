//! The requests that are not answered yet (Kafka: the purgatories).

use std::collections::VecDeque;

use crate::broker::waiting::delayed_answers::Answers;
use crate::broker::waiting::delayed_metadata::DelayedMetadata;
use crate::broker::waiting::held_request::HeldRequest;
use crate::broker::waiting::offset_lookups::OffsetLookups;
use crate::broker::waiting::parked_fetch_table::Fetches;
use crate::broker::waiting::unverified_writes::UnverifiedWrites;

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
