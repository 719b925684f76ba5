//! The order in which a round executes its operations. Those that need syncs of their own are
//! brought together, so that they can share them. The operations of each log stay in their order.

use std::collections::BTreeMap;

use quipu_protocol::ids::{LogId, WriteSequence};

use crate::ops::StoreOp;

/// The number of kinds of operations that [`kind`] distinguishes.
const KINDS: usize = 4;

/// Sorts a round into stages that each have operations of one kind.
pub(crate) fn group_by_kind(round: &mut Vec<(WriteSequence, StoreOp)>) {
    if round.iter().filter(|(_, op)| kind(op) > Some(0)).count() < 2 {
        return;
    }

    let mut barriers = 0;
    let mut stages: BTreeMap<LogId, usize> = BTreeMap::new();
    let mut staged = Vec::with_capacity(round.len());

    for (sequence, op) in round.drain(..) {
        if let Some((log, kind)) = op.log().filter(|log| *log != LogId::METADATA).zip(kind(&op)) {
            let stage = stages.entry(log).or_default();
            *stage += (KINDS + kind - *stage % KINDS) % KINDS;
            staged.push(((barriers, *stage), (sequence, op)));
        } else {
            staged.push(((barriers, usize::MAX), (sequence, op)));
            barriers += 1;
            stages.clear();
        }
    }

    staged.sort_by_key(|(stage, _)| *stage);
    round.extend(staged.into_iter().map(|(_, op)| op));
}

/// Returns the kind of an operation, or `None` if no other may pass it.
fn kind(op: &StoreOp) -> Option<usize> {
    match op {
        StoreOp::Create { .. }
        | StoreOp::Append { .. }
        | StoreOp::Trim { .. }
        | StoreOp::Producers { .. }
        | StoreOp::Compacted { .. } => Some(0),
        StoreOp::KeepTail { .. } => Some(1),
        StoreOp::Truncate { .. } => Some(2),
        StoreOp::Restart { .. } => Some(3),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use quipu_protocol::ids::{Offset, TopicId};

    use super::*;

    #[test]
    fn truncations_pass_only_the_appends_of_other_logs() {
        let log = |partition| LogId { topic: TopicId([1; 16]), partition };
        let append =
            |partition| StoreOp::Append { log: log(partition), batches: Vec::new(), roll: false };
        let truncate = |partition| StoreOp::Truncate { log: log(partition), to: Offset(0) };
        let checkpoint = StoreOp::Checkpoint { clean: false };

        let ops = [truncate(0), append(0), append(1), truncate(1), checkpoint, truncate(2)];
        let mut round: Vec<_> = (0..).map(WriteSequence).zip(ops).collect();
        group_by_kind(&mut round);

        assert_eq!(
            round.iter().map(|(sequence, _)| sequence.0).collect::<Vec<_>>(),
            [2, 0, 3, 1, 4, 5]
        );
    }
}
