//! The library of the end-to-end tests: server processes, functions over librdkafka, and checks
//! that no record is lost.

pub mod ack_tracker;
pub mod chaos;
pub mod client_process;
pub mod cluster;
pub mod copier;
pub mod copies;
mod directory;
pub mod environment;
pub mod failover;
pub mod failover_probe;
pub mod figures;
pub mod foreign;
pub mod kafka;
pub mod ledger;
pub mod line;
pub mod load;
pub mod loaded_cluster;
pub mod manual_cluster;
pub mod many_connections;
pub mod members;
pub mod pipelines;
pub mod process;
pub mod reader;
pub mod route;
pub mod sent_records;
pub mod server;
pub mod tally;
pub mod test_topic;
pub mod upgrade;
pub mod view;
