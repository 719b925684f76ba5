//! Where a share group begins in a partition that is new to it (`share.auto.offset.reset`).

use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::remote::time_search::{self, Wanted};
use crate::broker::shares::state::{Key, Shares};
use crate::broker::step_context::StepContext;
use crate::broker::waiting::state::DelayedRequests;
use crate::config::group_protocols::ShareRules;
use crate::config::group_table::OffsetReset;
use crate::storage::ops::Lookup;
use crate::time::Timestamp;

/// Applies `share.auto.offset.reset` to a group that has no place in a partition yet.
pub(crate) fn find_share_start(
    metadata: &Metadata,
    logs: &Logs,
    waiting: &mut DelayedRequests,
    shares: &mut Shares,
    step: &mut StepContext,
    key: &Key,
    rules: &ShareRules,
) {
    let replica = &logs.partitions[&key.0];
    let below = if rules.reads_committed {
        replica.log.last_stable_offset()
    } else {
        replica.log.high_watermark()
    };

    let start = match rules.reset {
        OffsetReset::Earliest => metadata.image().remote().log_start(&replica.log),
        _ if !replica.knows_end() || shares.lookups.values().any(|(of, _)| of == key) => {
            return;
        }
        OffsetReset::Latest => below,
        OffsetReset::Ago(ms) => {
            let lookup = waiting.lookups.next_id();
            let since = Timestamp(step.now.wall.0.saturating_sub(ms).max(0));
            shares.lookups.insert(lookup, (key.clone(), below));

            let wanted = Wanted { log: key.0, what: Lookup::AtOrAfter(since), below };
            return time_search::begin(metadata, logs, &mut waiting.lookups, step, lookup, wanted);
        }
    };

    shares.records(key).into_iter().for_each(|records| records.skip(-1..start.0));
}
