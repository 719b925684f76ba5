//! The library of all integration tests: server processes, functions over librdkafka, checks that
//! no record is lost.

pub mod addresses;
pub mod chaos;
pub mod client_process;
pub mod cluster;
pub mod copier;
pub mod copies;
pub mod crowd;
pub mod environment;
pub mod failover;
pub mod figures;
pub mod fleet;
pub mod foreign;
pub mod kafka;
pub mod ledger;
pub mod line;
pub mod load;
pub mod members;
pub mod pipelines;
pub mod process;
pub mod pulse;
pub mod reader;
pub mod scene;
pub mod server;
pub mod story;
pub mod tally;
pub mod trial;
pub mod upgrade;
pub mod view;
pub mod witness;
