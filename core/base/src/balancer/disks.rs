//! The limit on how full a disk may be: which brokers can take a replica, and the relief of those
//! above the limit.

use std::collections::BTreeSet;

use crate::balancer::layout::{Layout, Load};
use crate::balancer::plan::DiskUsage;
use crate::balancer::reasons::Reason;

/// Disks are relieved, and filled, to this many points below the limit. So a little growth causes
/// no move.
const MARGIN_PERCENT: u64 = 5;

impl Load {
    /// Returns the use of its disks after the moves so far, and with `more` bytes.
    fn disk_with(&self, more: u64) -> Option<DiskUsage> {
        let disk = self.disk?;

        // Logs may add up to more than the disk reports: a file system may compress them.
        let with_arrivals = disk.used_bytes.saturating_add(self.now.bytes).saturating_add(more);
        Some(DiskUsage { used_bytes: with_arrivals.saturating_sub(self.before.bytes), ..disk })
    }
}

impl DiskUsage {
    /// Returns the bytes that moves may add to a broker whose logs have `own_bytes`: up to the limit.
    /// On a disk that other files fill, its logs may also grow until they are as large as the free
    /// space.
    pub fn room_bytes(self, own_bytes: u64, limit_percent: u64) -> u64 {
        let part = |percent: u64| (u128::from(self.total_bytes) * u128::from(percent) / 100) as u64;
        let free = part(99).saturating_sub(self.used_bytes);
        let below_limit = part(limit_percent.min(99)).saturating_sub(self.used_bytes);

        below_limit.max(free.saturating_sub(own_bytes) / 2)
    }
}

impl Layout {
    /// Returns whether a broker can take so many more bytes, and keep room for its producers.
    pub(super) fn has_room(&self, broker: usize, bytes: u64) -> bool {
        let load = &self.brokers[broker];
        let room = |disk: DiskUsage| disk.room_bytes(load.now.bytes, self.tolerances.disk_percent);

        bytes <= load.largest_replica_bytes
            && load.disk_with(0).is_none_or(|disk| bytes <= room(disk))
    }

    /// Returns whether a broker stays well below the limit with so many more bytes.
    pub(super) fn stays_below_limit(&self, broker: usize, bytes: u64) -> bool {
        let load = &self.brokers[broker];

        bytes <= load.largest_replica_bytes
            && load
                .disk_with(bytes)
                .is_none_or(|disk| disk.percent() + MARGIN_PERCENT <= self.tolerances.disk_percent)
    }

    /// Returns whether bytes may move to even the cluster out. Above the limit they may if the target
    /// is hardly fuller than the source, as when all brokers share one volume.
    pub(super) fn disk_allows(&self, from: usize, to: usize, bytes: u64) -> bool {
        let source = self.brokers[from].disk.map_or(0, DiskUsage::percent);
        let target = self.brokers[to].disk_with(bytes).map_or(0, DiskUsage::percent);

        self.stays_below_limit(to, bytes) || target <= source + 1 && self.has_room(to, bytes)
    }
}

/// Returns the brokers above the limit. Those whose logs are a tiny part of their disks are left
/// out, since no move would help.
pub(super) fn too_full(layout: &Layout) -> BTreeSet<usize> {
    let is_too_full = |load: &Load| {
        load.disk.is_some_and(|disk| {
            disk.percent() > layout.tolerances.disk_percent
                && load.before.bytes >= disk.total_bytes / 100
        })
    };

    (0..layout.brokers.len()).filter(|broker| is_too_full(&layout.brokers[*broker])).collect()
}

/// Moves a replica off a disk that is too full, if it is at least one `part` of the excess.
pub(super) fn relieve(
    layout: &mut Layout,
    too_full: &BTreeSet<usize>,
    partition: usize,
    part: u64,
) -> bool {
    let placed = &layout.partitions[partition];
    if placed.bytes == 0 || !placed.may_move_for(Reason::Disk) {
        return false;
    }

    let helps = |from: &usize| {
        let excess = excess_bytes(layout, *from);
        too_full.contains(from) && excess > 0 && placed.bytes >= excess / part
    };
    let Some(from) = placed.now.iter().copied().find(helps) else { return false };

    let can_take = |(to, load): &(usize, &Load)| {
        load.disk.is_some()
            && !too_full.contains(to)
            && layout.stays_below_limit(*to, placed.bytes)
            && layout.keeps_racks(partition, from, *to)
    };
    let fullness = |(_, load): &(usize, &Load)| {
        (load.disk_with(placed.bytes).map(DiskUsage::percent), load.replicas_of(placed.topic))
    };
    let Some((to, _)) = layout.open().filter(can_take).min_by_key(fullness) else { return false };

    layout.relocate(partition, from, to, Reason::Disk);
    true
}

fn excess_bytes(layout: &Layout, broker: usize) -> u64 {
    let goal_percent = layout.tolerances.disk_percent.saturating_sub(MARGIN_PERCENT);
    let disk = layout.brokers[broker].disk_with(0);

    disk.map_or(0, |disk| disk.used_bytes.saturating_sub(disk.total_bytes / 100 * goal_percent))
}

#[test]
fn moves_stop_at_the_limit_unless_other_files_fill_the_disk() {
    let disk = |used_bytes| DiskUsage { used_bytes, total_bytes: 1_000 };

    assert_eq!(disk(730).room_bytes(730, 80), 70);
    assert_eq!(disk(850).room_bytes(850, 80), 0);
    assert_eq!(disk(850).room_bytes(10, 80), 65);
}
