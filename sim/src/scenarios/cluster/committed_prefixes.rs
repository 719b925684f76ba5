//! Checks that brokers agree on the committed records of a partition, and that the whole ISR has
//! them.

use quipu_metadata::cluster::partition::PartitionState;
use quipu_protocol::ids::LogId;

use crate::batch::Written;
use crate::log_model::LogModel;
use crate::watch::Watch;

/// Compares every log with the same log of every other broker, up to the offset that both call
/// committed. For the metadata log, the simulator's claims M1 and M4 check more.
pub(super) fn agree(watch: &Watch) -> Result<(), String> {
    let held = || watch.models.iter().enumerate().filter(|(at, _)| !watch.damaged[*at]);
    for (one, model) in held() {
        for (other, with) in held().skip_while(|(at, _)| *at <= one) {
            for (id, log) in model.logs.iter().filter(|(id, _)| !watch.is_let_go(**id)) {
                if let Some(same) = with.logs.get(id)
                    && let Some((a, b)) = differ(log, same, compacted(watch, *id))
                {
                    let (one, other) = (one + 1, other + 1);
                    return Err(format!(
                        "{id:?}: broker {one} has {a:?}, broker {other} has {b:?}"
                    ));
                }
            }
        }
    }
    Ok(())
}

/// Checks that every replica that is in sync by the committed metadata, or eligible to lead, has
/// what any broker calls committed. The next leader is one of them.
pub(super) fn are_whole<'a>(
    watch: &Watch,
    partitions: impl Iterator<Item = (&'a LogId, &'a PartitionState)>,
) -> Result<(), String> {
    for (id, state) in partitions.filter(|(id, _)| !watch.is_let_go(**id)) {
        let logs = watch.models.iter().filter_map(|model| model.logs.get(id));
        let committed = logs.map(|log| log.committed).max().unwrap_or(0);
        for broker in state.isr.iter().chain(&state.elr) {
            let at = broker.0 as usize - 1;
            let end = watch.models[at].logs.get(id).map_or(0, LogModel::end);
            if end < committed && !watch.damaged[at] {
                return Err(format!(
                    "{id:?} is committed up to {committed}, and {broker} has it up to {end}"
                ));
            }
        }
    }
    Ok(())
}

/// Returns the offset below which some broker has compacted a log.
fn compacted(watch: &Watch, id: LogId) -> i64 {
    let logs = watch.models.iter().filter_map(|model| model.logs.get(&id));
    logs.map(|log| log.compacted).max().unwrap_or(0)
}

/// Returns the first committed batches that differ. Below `compacted`, claim S28 compares what the
/// logs add up to.
fn differ<'a>(
    one: &'a LogModel,
    other: &'a LogModel,
    compacted: i64,
) -> Option<(&'a Written, &'a Written)> {
    let (from, below) =
        (one.start.max(other.start).max(compacted), one.committed.min(other.committed));
    let committed = move |b: &&Written| b.base >= from && b.next <= below;
    let pairs = one.batches.iter().filter(committed).zip(other.batches.iter().filter(committed));
    pairs.into_iter().find(|(a, b)| a != b)
}
