//! S1: committed records are never truncated or changed, and a restart finds them byte for byte.

use std::collections::BTreeSet;

use quipu_base::topic_names::CLUSTER_METADATA;
use quipu_protocol::ids::LogId;
use quipu_step::interface::Effect;
use quipu_storage::ops::{Recovered, StoreOp};

use crate::batch::Written;
use crate::claims::{Claim, Verdict};
use crate::disk::SimDisk;
use crate::log_model::{self, BrokerModel, LogModel};
use crate::scene::Scene;

/// The claim.
pub struct CommittedRecordsStay {
    /// True if a cluster has lost committed metadata. Partitions may then get leaders that lack
    /// records.
    is_excused: bool,
    several: bool,
    /// Logs of which all in-sync replicas have lost some records.
    lost: BTreeSet<LogId>,
}

impl CommittedRecordsStay {
    /// Returns the claim for `servers` brokers.
    pub fn new(servers: usize) -> CommittedRecordsStay {
        CommittedRecordsStay { is_excused: false, several: servers > 1, lost: BTreeSet::new() }
    }
}

impl Claim for CommittedRecordsStay {
    fn id(&self) -> &'static str {
        "S1"
    }

    fn says(&self) -> &'static str {
        "the committed prefix of a log never changes"
    }

    fn forgets(&mut self, _: usize) {
        // Whether metadata may be truncated is checked by M4.
        self.lost.extend(self.several.then_some(LogId::METADATA));
    }

    fn impaired(&mut self, topic: &str) {
        self.is_excused |= self.several && topic == CLUSTER_METADATA;
    }

    fn lost(&mut self, log: LogId) {
        self.lost.insert(log);
    }

    fn told(&mut self, _: &Scene<'_>, before: &BrokerModel, effect: &Effect) -> Verdict {
        // A log that is restarted at an offset must not lose committed records either.
        let Effect::Store {
            op: StoreOp::Truncate { log, to } | StoreOp::Restart { log, at: to, .. },
            ..
        } = effect
        else {
            return Ok(());
        };
        if self.is_excused || self.lost.contains(log) {
            return Ok(());
        }
        match before.logs.get(log) {
            Some(model) if to.0 < model.committed => {
                Err(format!("{log:?} is truncated to {to}, but {} was committed", model.committed))
            }
            _ => Ok(()),
        }
    }

    fn started(
        &mut self,
        _: usize,
        before: &BrokerModel,
        disk: &SimDisk,
        found: &Recovered,
        damaged: bool,
    ) -> Verdict {
        if damaged {
            // Damaged records are wrong on the disk. S9 and H8 check that they are not served.
            return Ok(());
        }
        let files = disk.paths();
        let is_claimed = |id: &LogId| {
            !self.is_excused
                && !self.lost.contains(id)
                && !before.damaged.contains(id)
                && !log_model::is_in_offline_dir(found, *id)
        };
        for (id, model) in
            before.logs.iter().filter(|(id, _)| is_claimed(id) && !before.is_copy(**id))
        {
            let Some(log) = found.logs.iter().find(|l| l.log == *id) else {
                // The log may have been removed on order, although the process was killed before it
                // could report that.
                lost_whole(*id, model)?;
                continue;
            };
            if let Some(damage) = &log.damage {
                return Err(format!("{id:?} is offline, but its disk was not damaged: {damage}"));
            }
            let now = log_model::on_disk(disk, &files, *id);
            same(*id, model, log.start.0, &now)?;
            if log.end.0 < model.committed {
                return Err(format!(
                    "{id:?}: a start found the end at {}, but everything below {} was committed",
                    log.end, model.committed
                ));
            }
        }
        Ok(())
    }
}

fn lost_whole(id: LogId, model: &LogModel) -> Verdict {
    let below =
        model.batches.iter().filter(|b| b.next <= model.committed && b.next > model.start).count();
    if below == 0 {
        return Ok(());
    }
    Err(format!("{id:?} is gone, with {below} committed batches below {}", model.committed))
}

/// Checks that all committed batches from `start` on are in `now`.
pub(crate) fn same(id: LogId, model: &LogModel, start: i64, now: &[Written]) -> Verdict {
    let wanted = model
        .batches
        .iter()
        .filter(|b| b.next <= model.committed && b.next > start.max(model.start));
    for batch in wanted {
        match now.iter().find(|b| b.base == batch.base) {
            found if model.may_be(batch, found) => {}
            Some(found) => {
                return Err(format!("{id:?}: the committed batch {batch:?} is now {found:?}"));
            }
            None => return Err(format!("{id:?}: the committed batch {batch:?} is gone")),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use quipu_protocol::ids::TopicId;

    use super::*;

    const LOG: LogId = LogId { topic: TopicId([1; 16]), partition: 0 };

    fn batch(base: i64, hash: u64) -> Written {
        Written { next: base + 2, count: 2, ..Written::one(base, 0, hash) }
    }

    fn model(committed: i64) -> LogModel {
        LogModel::of(vec![batch(0, 1), batch(2, 2), batch(4, 3)], committed)
    }

    #[test]
    fn lost_committed_batch_breaks_the_claim() {
        assert!(same(LOG, &model(4), 0, &[batch(0, 1)]).is_err(), "missing");
        assert!(same(LOG, &model(4), 0, &[batch(0, 1), batch(2, 9)]).is_err(), "different");
        assert!(same(LOG, &model(6), 0, &[batch(0, 1), batch(2, 2)]).is_err(), "the last one");
        assert!(lost_whole(LOG, &model(2)).is_err());
    }

    #[test]
    fn uncommitted_and_deleted_batches_may_go() {
        assert!(same(LOG, &model(4), 0, &[batch(0, 1), batch(2, 2)]).is_ok(), "not committed");
        assert!(same(LOG, &model(6), 2, &[batch(2, 2), batch(4, 3)]).is_ok(), "below the start");
        assert!(lost_whole(LOG, &model(0)).is_ok());
    }
}
