//! The formats in which Kafka's users keep their credentials: keystores, JAAS, subjects and their
//! mapping rules.
//!
//! Nothing here reads a file or a setting, so that the fuzz targets can reach all of it.

pub mod jaas;
mod java_regex;
pub mod keystore;
pub mod mapping_rules;
pub mod subject;
