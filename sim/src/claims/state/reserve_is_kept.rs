//! S41: no records of clients are written to a disk that is known to have less than a quarter of its
//! reserve left. That space is for the metadata and for deletions.

use std::collections::BTreeMap;

use quipu_base::topic_names;
use quipu_core::broker::Broker;
use quipu_protocol::ids::{LogDirId, LogId};
use quipu_step::interface::{Effect, Input};
use quipu_storage::ops::StoreOp;

use crate::claims::{Claim, Verdict};
use crate::log_model::BrokerModel;
use crate::scene::Scene;

/// The claim.
#[derive(Default)]
pub struct ReserveIsKept {
    /// The free bytes that each directory of each broker has last reported.
    free: BTreeMap<(usize, LogDirId), u64>,
    has_met_reserve: bool,
}

impl Claim for ReserveIsKept {
    fn id(&self) -> &'static str {
        "S41"
    }

    fn says(&self) -> &'static str {
        "records leave the end of a disk's reserve to the metadata"
    }

    fn has_applied(&self) -> bool {
        self.has_met_reserve
    }

    fn asking(&mut self, server: usize, broker: &Broker, input: &Input) {
        if let Input::Stored { lane, result: Ok(stored) } = input {
            self.free.insert((server, broker.lanes().dir_of(*lane)), stored.free_bytes);
            self.has_met_reserve |= stored.free_bytes < broker.disk_reserve_bytes();
        }
    }

    fn told(&mut self, scene: &Scene<'_>, _: &BrokerModel, effect: &Effect) -> Verdict {
        let Effect::Store { lane, op: StoreOp::Append { log, .. }, .. } = effect else {
            return Ok(());
        };

        let broker = scene.broker;
        let free = self.free.get(&(scene.server, broker.lanes().dir_of(*lane)));
        let Some(free) = free.filter(|free| is_too_little(**free, broker.disk_reserve_bytes()))
        else {
            return Ok(());
        };

        // Markers end transactions that were accepted before. Writes that have waited for a move
        // between disks were accepted before, too.
        let has_records = scene.written.iter().any(|batch| !batch.is_marker);
        match has_records && is_of_clients(broker, *log) && broker.lanes().dirs == 1 {
            true => Err(format!("records of {log:?} are appended while {free} bytes are free")),
            false => Ok(()),
        }
    }

    fn ended(&mut self, server: usize, _: bool) {
        self.free.retain(|(at, _), _| *at != server);
    }
}

fn is_too_little(free_bytes: u64, reserve_bytes: u64) -> bool {
    free_bytes < reserve_bytes / 4
}

fn is_of_clients(broker: &Broker, log: LogId) -> bool {
    broker.image().topic_by_id(log.topic).is_some_and(|it| !topic_names::is_internal(&it.name))
}

#[test]
fn only_the_last_quarter_of_the_reserve_is_kept() {
    assert!(is_too_little(24, 100));
    assert!(!is_too_little(25, 100));
    assert!(!is_too_little(0, 0));
}
