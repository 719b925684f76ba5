//! Which clients must wait because the disk is behind.

use quipu_metadata::Metadata;
use quipu_step::interface::Backpressure;

use crate::Replicas;

/// The part of the followers' backlog that producers get while in-sync replicas wait for the disk:
/// a quarter. With up to five replicas, a broker has to copy at most four times as much as it
/// leads.
const PRODUCERS_SHARE: usize = 4;

impl Replicas {
    /// Returns which clients must wait for the disk.
    pub fn backpressure(&self, metadata: &Metadata) -> Option<Backpressure> {
        let lanes = &self.lanes;
        let bounds = metadata.bounds();

        let queued = lanes.queued_bytes();
        let own_bytes = queued.all.saturating_sub(queued.fetched);
        let share = self.follower_backlog_bytes(metadata).div_ceil(PRODUCERS_SHARE);

        // A follower that has paused for its disk gets new records only a round trip after the disk
        // is done.
        let copies_much = own_bytes >= share && lanes.recently_fetched_in_sync() >= share;
        let own_limit = if copies_much { share } else { 2 * self.round_bytes(metadata) };

        if metadata.is_dead() {
            None
        } else if queued.all >= bounds.disk_backlog_bytes {
            Some(Backpressure::Writers)
        } else {
            (own_bytes >= own_limit).then_some(Backpressure::Producers)
        }
    }

    /// Returns the bytes from leaders that may wait for the disk at its current speed.
    pub fn follower_backlog_bytes(&self, metadata: &Metadata) -> usize {
        let bounds = metadata.bounds();

        self.lanes.speeds.slowest().scale(bounds.follower_backlog_bytes, bounds.round_bytes)
    }

    /// Returns the bytes that a lane may take into [one
    /// round](quipu_storage::lanes::round_length).
    pub fn round_bytes(&self, metadata: &Metadata) -> usize {
        self.lanes.speeds.slowest().round_bytes(metadata.bounds().round_bytes)
    }
}
