//! The time that packets between brokers take in a plan with costs.

use std::collections::BTreeMap;

use super::address::Place;
use super::event_queue::Moment;
use crate::plan::costs::{Costs, transfer_us};

/// The connections of a path share its bandwidth fairly, so a packet up to this size does not wait
/// for the large ones of another connection.
const SMALL_BYTES: u64 = 4 << 10;

/// The paths between brokers, each with the moment until which it is busy.
pub(super) struct LinkCosts {
    one_way_us: u64,
    bytes_per_s: u64,
    busy_until: BTreeMap<(Place, Place), Moment>,
}

impl LinkCosts {
    pub(super) fn new(costs: &Costs) -> LinkCosts {
        LinkCosts {
            one_way_us: costs.round_trip_us / 2,
            bytes_per_s: costs.link_bytes_per_s,
            busy_until: BTreeMap::new(),
        }
    }

    /// Sends so many bytes, and returns the microseconds until they arrive.
    pub(super) fn send(&mut self, now: Moment, path: (Place, Place), bytes: u64) -> u64 {
        if !matches!(path, (Place::Server(_), Place::Server(_))) {
            return 0;
        }

        let transfer = transfer_us(bytes, self.bytes_per_s);
        let busy_until = self.busy_until.entry(path).or_default();
        *busy_until = now.max(*busy_until) + transfer;

        self.one_way_us + if bytes <= SMALL_BYTES { transfer } else { *busy_until - now }
    }
}
