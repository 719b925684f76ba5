//! A topic that a plan creates for its load.

use serde::{Deserialize, Serialize};

/// A topic of a plan.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TopicPlan {
    /// Its name.
    pub name: String,
    /// The number of partitions.
    pub partitions: i32,
    /// Its configs.
    pub configs: Vec<(String, String)>,
    /// Its replication factor; the brokers' default if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicas: Option<i16>,
}
