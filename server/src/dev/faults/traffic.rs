//! What all proxies share.

use std::rc::Rc;

use super::links::Links;
use super::request_rules::RequestRules;
use crate::dev::journal::Journal;

/// The faults that strike the bytes between clients and brokers.
pub(in crate::dev) struct Traffic {
    pub(super) links: Links,
    pub(super) rules: RequestRules,
}

impl Traffic {
    pub(super) fn new(journal: Rc<Journal>) -> Traffic {
        Traffic { links: Links::default(), rules: RequestRules::new(journal) }
    }

    /// Describes the faults that no request has met, also those that were ended.
    pub(super) fn never_struck(&self) -> Vec<String> {
        [self.rules.never_struck(), self.links.never_struck()].concat()
    }
}
