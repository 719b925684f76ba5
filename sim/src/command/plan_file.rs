//! Reads and writes plans as JSON files.

use std::path::Path;

use crate::plan::Plan;
use crate::plan::brokers::Brokers;

/// Returns the plan of a seed, or the one in a file.
pub(super) fn plan_of(seed: Option<(u64, Brokers)>, file: Option<&Path>) -> Result<Plan, String> {
    match (file, seed) {
        (Some(path), _) => {
            let text = std::fs::read_to_string(path)
                .map_err(|e| format!("the plan {} cannot be read: {e}", path.display()))?;
            serde_json::from_str(&text).map_err(|e| format!("{} is no plan: {e}", path.display()))
        }
        (None, Some((seed, brokers))) => Ok(brokers.plan(seed)),
        (None, None) => Err("a seed or a plan is needed: --seed N or --plan FILE".to_string()),
    }
}

/// Returns a plan as it is written to files.
pub(super) fn to_json(plan: &Plan) -> String {
    serde_json::to_string_pretty(plan).expect("a plan can be written")
}
