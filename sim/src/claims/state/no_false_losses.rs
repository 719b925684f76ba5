//! P14: a start reports lost records only for a log whose disk has lost some. A false report makes
//! elections wait for brokers that may never return.

use quipu_protocol::ids::LogId;
use quipu_storage::ops::{Recovered, RecoveredLog, TailKind};

use crate::claims::{Claim, Verdict};
use crate::coverage::sometimes;
use crate::disk::SimDisk;
use crate::log_model::BrokerModel;

/// The claim.
pub struct NoFalseLosses;

impl Claim for NoFalseLosses {
    fn id(&self) -> &'static str {
        "P14"
    }

    fn says(&self) -> &'static str {
        "a start reports lost records only if its disk has lost some"
    }

    fn started(
        &mut self,
        _: usize,
        before: &BrokerModel,
        _: &SimDisk,
        found: &Recovered,
        damaged: bool,
    ) -> Verdict {
        if !found.lost_ends.is_empty() {
            sometimes("damage: a start misses synced records");
        }

        if damaged {
            return Ok(());
        }

        // A salvage calls every tail damaged.
        let has_damaged_tail = |log: &&RecoveredLog| {
            !log.is_salvaged
                && log.truncated.as_ref().is_some_and(|it| it.kind == TailKind::Damaged)
        };
        let with_damaged_tails = found.logs.iter().filter(has_damaged_tail).map(|found| &found.log);

        found
            .lost_ends
            .keys()
            .chain(with_damaged_tails)
            .try_for_each(|log| was_damaged(before, *log))?;
        match &found.damaged_journal {
            Some(file) if before.damaged.is_empty() => {
                Err(format!("the journal is kept in {file}, but no file was damaged"))
            }
            _ => Ok(()),
        }
    }
}

fn was_damaged(model: &BrokerModel, log: LogId) -> Verdict {
    if model.damaged.contains(&log) {
        Ok(())
    } else {
        Err(format!(
            "{log:?} is reported to have lost synced records, but its files were not damaged"
        ))
    }
}

#[test]
fn only_a_damaged_log_may_lose_synced_records() {
    let other = LogId { partition: 1, ..LogId::METADATA };
    let mut model = BrokerModel::default();
    model.damaged.insert(other);

    assert!(was_damaged(&model, other).is_ok());
    assert!(was_damaged(&model, LogId::METADATA).is_err());
}
