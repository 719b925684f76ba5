//! A small bucket with every kind of object, for the fuzzer.

use quipu_base::config::remote::DELETE_DELAY;

use crate::bucket::{BucketFaults, SimBucket};
use crate::plan::brokers::Brokers;
use crate::plan::{BucketPlan, Deeds, Plan};
use crate::world::World;

/// The most objects that it has.
const MOST_OBJECTS: usize = 40;

/// Returns the bucket of the first small plan with transactions, after a run without faults.
pub fn sample_bucket() -> SimBucket {
    let fits = |plan: &Plan| {
        plan.servers.len() == 1
            && plan.load_ms < 10_000
            && plan.config(DELETE_DELAY, 1) == 0
            && plan.users.iter().any(|user| matches!(user.does, Deeds::Process(_)))
    };
    let has_every_kind = |bucket: &SimBucket| {
        let segments = || bucket.keys().into_iter().filter(|key| key.contains("/segments/"));

        bucket.keys().len() <= MOST_OBJECTS
            && segments().any(|key| key.contains("/shared/"))
            && segments().any(|key| !key.contains("/shared/"))
    };

    let plans = (0..).map(|seed| Brokers::Tiered.plan(seed)).filter(fits);
    plans.filter_map(run_without_faults).find(has_every_kind).expect("seeds do not end")
}

fn run_without_faults(plan: Plan) -> Option<SimBucket> {
    let bucket = BucketPlan {
        faults: BucketFaults::default(),
        restores_at_ms: Vec::new(),
        keeps_partitions: false,
        deeds: Vec::new(),
        sequel: None,
    };
    let mut world = World::new(Plan { faults: Vec::new(), bucket: Some(bucket), ..plan }, false);

    world.run();
    world.watch.catalog.map(|catalog| catalog.bucket)
}
