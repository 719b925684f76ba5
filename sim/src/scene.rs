//! The view of one broker that claims and models get after each of its steps.

use quipu_core::broker::Broker;
use quipu_log::log::Log;
use quipu_protocol::ids::LogId;
use quipu_protocol::time::Now;

use crate::batch::Written;
use crate::disk::SimDisk;
use crate::log_model::BrokerModel;

/// The number of logs that are checked after each step on average.
const LOOKED_AT: usize = 64;

/// The state of a broker after a step.
pub struct Scene<'a> {
    /// The index of the broker.
    pub server: usize,
    /// The broker's state machine.
    pub broker: &'a Broker,
    /// Its disk.
    pub disk: &'a SimDisk,
    /// The time on its clocks.
    pub now: Now,
    /// The number of steps it has taken.
    pub turn: u64,
    /// Whether any file on its disk may be damaged. The disk may then hold, and the broker may
    /// refuse, any excused data.
    pub damaged: bool,
    /// The batches that the current effect appends, parsed once for all claims. Invalid batches are
    /// left out.
    pub written: &'a [Written],
}

impl Scene<'_> {
    /// Returns whether the files of a log on this broker, whose model this is, may ever have been
    /// damaged.
    pub fn is_damaged(&self, model: &BrokerModel, log: LogId) -> bool {
        self.damaged || model.damaged.contains(&log)
    }

    /// Returns the broker's logs, each with the name of its topic and whether it is offline. If
    /// there are thousands, which a flooding client may create, it returns them after some steps
    /// only. Otherwise the checks would take longer than the run.
    pub fn logs(&self) -> impl Iterator<Item = (&Log, &str, bool)> {
        let all = self.broker.logs();
        let (count, most) = all.size_hint();
        assert_eq!(most, Some(count), "the claims would look at only some logs");

        let every = (count / LOOKED_AT).max(1) as u64;
        all.take(if self.turn.is_multiple_of(every) { count } else { 0 })
    }
}
