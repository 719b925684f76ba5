//! The numbers of the removals of logs. A start compares them with the recovery point, to ignore
//! its entries for logs that were removed later.

use std::sync::{Arc, RwLock};

use crate::locks::write;

/// One lane's handle of the counter that all lanes share.
#[derive(Clone, Default)]
pub(crate) struct Removals {
    /// The number of the last removal by this lane or an earlier run.
    own_last: u64,
    /// The number of the last removal by any lane.
    shared_last: Arc<RwLock<u64>>,
}

impl Removals {
    /// Continues after the last removal of an earlier run.
    pub(crate) fn after(last: u64) -> Removals {
        Removals { own_last: last, ..Removals::default() }
    }

    /// Returns the number of the last removal by this lane or an earlier run.
    pub(crate) fn last(&self) -> u64 {
        self.own_last
    }

    /// Returns the number of the next removal.
    pub(crate) fn next(&mut self) -> u64 {
        let mut last = write(&self.shared_last);
        *last = self.own_last.max(*last) + 1;

        self.own_last = *last;
        self.own_last
    }
}
