//! S36: when DeleteRecords is answered, every in-sync replica has deleted the records, so that they
//! do not come back with another leader (KIP-107).

use std::collections::BTreeSet;

use quipu_protocol::ids::LogId;
use quipu_protocol::wire::Response;
use quipu_step::interface::Effect;

use crate::claims::{Claim, Cluster, Verdict};
use crate::committed_partitions::place;
use crate::log_model::LogModel;
use crate::scene::Scene;

/// The claim.
#[derive(Default)]
pub struct DeletionsReachTheIsr {
    /// The brokers whose disks were damaged, emptied or replaced. Their logs may begin anywhere.
    excused: BTreeSet<usize>,
    has_judged: bool,
}

impl Claim for DeletionsReachTheIsr {
    fn id(&self) -> &'static str {
        "S36"
    }

    fn says(&self) -> &'static str {
        "records are reported as deleted only once all in-sync replicas have deleted them"
    }

    fn has_applied(&self) -> bool {
        self.has_judged
    }

    fn damaged(&mut self, server: usize) {
        self.excused.insert(server);
    }

    fn told_among(&mut self, scene: &Scene<'_>, cluster: &Cluster<'_>, effect: &Effect) -> Verdict {
        let Effect::Reply { response: Response::DeleteRecords(response), .. } = effect else {
            return Ok(());
        };

        for topic in &response.topics {
            let Some(known) = scene.broker.image().topic(&topic.name) else { continue };

            for part in topic.partitions.iter().filter(|part| part.error_code.is_none()) {
                let log = LogId { topic: known.id, partition: part.partition_index };
                self.check(scene, cluster, log, part.low_watermark)
                    .map_err(|why| format!("{}-{}: {why}", topic.name, log.partition))?;
            }
        }
        Ok(())
    }
}

impl DeletionsReachTheIsr {
    fn check(&mut self, scene: &Scene<'_>, cluster: &Cluster<'_>, log: LogId, low: i64) -> Verdict {
        // Every later leader of a tiered partition has its start from the metadata.
        if let Some(tier) = scene.broker.image().remote().tier(log) {
            let start = tier.start.0;
            return if start < low { Err(format!("its start is still {start}")) } else { Ok(()) };
        }

        let state = scene.broker.image().partition(log).filter(|_| scene.broker.leads(log));
        let others = state.into_iter().flat_map(|state| &state.isr).map(|member| place(*member));

        for member in others.filter(|member| *member != scene.server) {
            let model = &cluster.models[member];
            if self.excused.contains(&member) || model.damaged.contains(&log) || model.is_copy(log)
            {
                continue;
            }

            self.has_judged = true;
            if model.logs.get(&log).is_some_and(|replica| has_records_below(replica, low)) {
                let id = member + 1;
                return Err(format!("broker {id} is in sync, and still has records below {low}"));
            }
        }
        Ok(())
    }
}

fn has_records_below(replica: &LogModel, offset: i64) -> bool {
    replica.start < offset.min(replica.end())
}

#[test]
fn replica_must_have_deleted_all_that_it_had() {
    use crate::batch::Written;

    let mut replica = LogModel::of((0..5).map(|base| Written::one(base, 1, 7)).collect(), 5);
    replica.start = 2;

    assert!(has_records_below(&replica, 3));
    assert!(!has_records_below(&replica, 2));
    assert!(!has_records_below(&LogModel::default(), 3));
}
