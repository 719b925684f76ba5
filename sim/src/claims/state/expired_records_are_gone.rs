//! S45: once all records of a partition are deleted, the next checkpoint leaves none in a segment.
//!
//! That takes a new file, so a disk that lacks room or descriptors in between is excused. A log that is
//! being copied anew is judged by the trim that follows its copy.

use std::collections::{BTreeMap, BTreeSet};

use quipu_core::broker::Broker;
use quipu_protocol::ids::{LaneId, LogId, WriteSequence};
use quipu_step::interface::{Effect, Input};
use quipu_storage::ops::StoreOp;

use crate::claims::{Claim, Verdict};
use crate::log_model::BrokerModel;
use crate::scene::Scene;

/// The claim.
pub struct ExpiredRecordsAreGone {
    lives: Vec<Life>,
    has_applied: bool,
}

/// The state of a broker's process.
#[derive(Clone, Default)]
struct Life {
    /// The logs that were trimmed to their ends.
    emptied: BTreeMap<LogId, Emptied>,
    /// Those whose checkpoint has ended with this step's input.
    due: Vec<(LogId, Emptied)>,
    copying: BTreeSet<LogId>,
}

#[derive(Clone, Copy)]
struct Emptied {
    lane: LaneId,
    /// The first checkpoint since.
    checkpoint: Option<WriteSequence>,
    /// The disk's shortages until then.
    shortages: u64,
}

impl ExpiredRecordsAreGone {
    /// Returns the claim for `servers` brokers.
    pub fn new(servers: usize) -> ExpiredRecordsAreGone {
        ExpiredRecordsAreGone { lives: vec![Life::default(); servers], has_applied: false }
    }
}

impl Claim for ExpiredRecordsAreGone {
    fn id(&self) -> &'static str {
        "S45"
    }

    fn says(&self) -> &'static str {
        "a partition without records keeps none in its segments"
    }

    fn has_applied(&self) -> bool {
        self.has_applied
    }

    fn asking(&mut self, server: usize, _: &Broker, input: &Input) {
        let Input::Stored { lane, result: Ok(stored) } = input else { return };
        let life = &mut self.lives[server];

        let is_over = |_: &LogId, it: &mut Emptied| {
            it.lane == *lane && it.checkpoint.is_some_and(|mark| mark <= stored.done)
        };
        life.due.extend(life.emptied.extract_if(.., is_over));
    }

    fn told(&mut self, scene: &Scene<'_>, _: &BrokerModel, effect: &Effect) -> Verdict {
        let life = &mut self.lives[scene.server];

        match effect {
            Effect::Store { lane, op: StoreOp::Trim { log, start }, .. }
                if scene.broker.log(*log).is_some_and(|it| it.end() == *start) =>
            {
                if let Some(shortages) = scene.disk.past_shortages()
                    && !life.copying.contains(log)
                {
                    life.emptied.insert(*log, Emptied { lane: *lane, checkpoint: None, shortages });
                }
            }
            Effect::Store { lane, mark, op: StoreOp::Checkpoint { clean: false } } => {
                for it in life.emptied.values_mut().filter(|it| it.lane == *lane) {
                    it.checkpoint.get_or_insert(*mark);
                }
            }
            Effect::Store { op: StoreOp::Producers { .. }, .. } => {}
            Effect::Store { op, .. } => {
                life.emptied.retain(|log, _| Some(*log) != op.log());

                match op {
                    StoreOp::BeginCopy { log } => drop(life.copying.insert(*log)),
                    StoreOp::FinishCopy { log } | StoreOp::AbandonCopy { log } => {
                        life.copying.remove(log);
                    }
                    _ => {}
                }
            }
            Effect::Placed { log, .. } => drop(life.emptied.remove(log)),
            _ => {}
        }
        Ok(())
    }

    fn stepped(&mut self, scene: &Scene<'_>, model: &BrokerModel) -> Verdict {
        let life = &mut self.lives[scene.server];

        for (log, emptied) in life.due.drain(..).filter(|(log, _)| *log != LogId::METADATA) {
            let is_excused = scene.is_damaged(model, log)
                || scene.disk.past_shortages() != Some(emptied.shortages);

            if !is_excused {
                self.has_applied = true;
                has_no_records(&scene.disk.paths_of(log))?;
            }
        }
        Ok(())
    }

    fn ended(&mut self, server: usize, _: bool) {
        self.lives[server] = Life::default();
    }
}

/// Checks the files of a log, with their lengths.
fn has_no_records(files: &BTreeMap<String, u64>) -> Verdict {
    let is_segment = |path: &str| path.rsplit_once('.').is_some_and(|(_, ending)| ending == "log");

    match files.iter().find(|(path, bytes)| is_segment(path) && **bytes > 0) {
        Some((path, bytes)) => Err(format!("{path} still has {bytes} bytes of deleted records")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn holds(files: &[(&str, u64)]) -> bool {
        has_no_records(&files.iter().map(|(path, bytes)| (path.to_string(), *bytes)).collect())
            .is_ok()
    }

    #[test]
    fn segment_with_deleted_records_breaks_the_claim() {
        assert!(!holds(&[("t-0/0.log", 70), ("t-0/5.log", 0)]));
    }

    #[test]
    fn empty_segment_and_other_files_may_stay() {
        assert!(holds(&[("t-0/0.log.deleted", 70), ("t-0/5.log", 0), ("t-0/5.producers", 30)]));
    }
}
