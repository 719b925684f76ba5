//! Kafka's configs as tables, and their values for this broker and for each topic.
//!
//! The tables contain every name that Kafka 4.4 knows: the configs that have an effect in Quipu,
//! and those that are accepted and ignored because they have no meaning here. Any other name is an
//! error that suggests the nearest match.

pub mod alter;
pub mod balancer;
pub mod broker;
pub mod broker_table;
pub mod cleaner;
pub mod client_metrics;
pub mod cluster;
pub mod cordon;
pub mod definition;
pub mod describe;
pub mod disks;
pub mod error;
pub mod group_protocols;
pub mod group_table;
mod ignored_flags;
pub mod ignored_table;
mod list;
pub mod listener_security;
pub mod log_levels;
pub mod min_isr;
pub mod nearest;
mod peers;
mod precedence;
#[cfg(test)]
mod property_tests;
pub mod remote;
pub mod security;
pub mod settings;
pub mod throttled_replicas;
pub mod topic;
pub mod topic_defaults;
mod topic_overrides;
pub mod topic_table;
pub mod transactions;
pub mod value_validation;

pub use alter::{AlterOp, Unalterable, alter_broker, alter_topic};
pub use broker::{BrokerConfig, Durability, GroupSettings, Limits};
pub use cluster::ClusterConfig;
pub use definition::{ConfigDef, ConfigEffect, Kind};
pub use describe::{ConfigEntry, describe_broker, describe_topic};
pub use error::ConfigError;
pub use settings::{Settings, Source};
pub use throttled_replicas::ThrottledReplicas;
pub use topic::{TopicConfig, TopicOverrides, Validation, validate_topic};
pub use topic_overrides::{validate_overrides, validate_tiering_change};
pub use transactions::TransactionSettings;
