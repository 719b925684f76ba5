//! Where a share group begins in a partition that is new to it (`share.auto.offset.reset`).

use quipu_base::config::group_protocols::ShareRules;
use quipu_base::config::group_table::OffsetReset;
use quipu_metadata::Metadata;
use quipu_protocol::ids::LookupId;
use quipu_protocol::time::Timestamp;
use quipu_replicas::{CoordinatorLogs, Looked, Wanted};
use quipu_step::step_context::StepContext;
use quipu_storage::ops::Lookup;

use crate::Coordinators;
use crate::runtime::node::Node;
use crate::share_partitions::{Key, Shares};

impl Shares {
    /// Applies `share.auto.offset.reset` to a group that has no place in a partition yet.
    pub(crate) fn find_share_start(&mut self, node: &mut Node, key: &Key, rules: &ShareRules) {
        let replica = &node.replicas[key.0];
        let below = if rules.reads_committed {
            replica.log.last_stable_offset()
        } else {
            replica.log.high_watermark()
        };

        let start = match rules.reset {
            OffsetReset::Earliest => node.metadata.image().remote().log_start(&replica.log),
            _ if !replica.knows_end() || self.lookups.values().any(|(of, _)| of == key) => {
                return;
            }
            OffsetReset::Latest => below,
            OffsetReset::Ago(ms) => {
                let since = Timestamp(node.step.now.wall.0.saturating_sub(ms).max(0));

                let wanted = Wanted { log: key.0, what: Lookup::AtOrAfter(since), below };

                self.lookups.insert(
                    node.replicas.search_by_time(node.metadata, node.step, wanted),
                    (key.clone(), below),
                );
                return;
            }
        };

        self.records(key).into_iter().for_each(|records| records.skip(-1..start.0));
    }
}

impl Coordinators {
    /// Handles the result of such a search by time.
    pub fn share_start_found(
        &mut self,
        metadata: &Metadata,
        replicas: &mut dyn CoordinatorLogs,
        step: &mut StepContext,
        lookup: LookupId,
        result: Looked,
    ) {
        let node = &mut Node { metadata, replicas, step };
        let shares = &mut self.shares;
        let Some((key, end)) = shares.lookups.remove(&lookup) else { return };

        match (result, shares.records(&key).filter(|records| !records.has_begun())) {
            (Ok(found), Some(records)) => {
                records.skip(-1..found.map_or(end, |found| found.offset).0)
            }
            (other, _) => shares.share_read_failed(node, key, other.err()),
        }
    }
}
