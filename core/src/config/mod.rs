//! Kafka's configs as tables, and their values for this broker and for each topic.
//!
//! The tables contain every name that Kafka 4.3 knows: the configs that have an effect in Quipu,
//! and those that are accepted and ignored because they have no meaning here. Any other name is an
//! error that suggests the nearest match.

pub mod alter;
pub mod broker;
pub mod broker_table;
pub mod cleaner;
pub mod cluster;
pub mod consumer_groups;
pub mod cordon;
pub mod definition;
pub mod describe;
mod dynamic;
pub mod error;
pub mod group_table;
pub mod ignored_table;
mod list;
pub mod listener_security;
pub mod min_isr;
pub mod nearest;
mod overrides;
mod peers;
#[cfg(test)]
mod properties;
pub mod security;
pub mod settings;
pub mod throttle;
pub mod topic;
pub mod topic_table;
pub mod transactions;
pub mod value;

pub use alter::{AlterOp, Unalterable, alter_broker, alter_topic};
pub use broker::{BrokerConfig, Durability, GroupSettings, Limits};
pub use cluster::ClusterConfig;
pub use definition::{ConfigDef, ConfigEffect, Kind};
pub use describe::{ConfigEntry, describe_broker, describe_topic};
pub use error::ConfigError;
pub use overrides::validate_overrides;
pub use settings::{Settings, Source};
pub use throttle::ThrottledReplicas;
pub use topic::{TopicConfig, TopicOverrides, Validation, validate_topic};
pub use transactions::TransactionSettings;
