//! The health of a cluster: the typed status that each broker reports, and the one function that
//! judges these. The command line, the console, the metrics and the simulator all use it.

mod brokers;
mod causes;
pub mod code;
mod damage;
mod denials;
pub mod finding;
pub mod hidden_topics;
pub mod losses;
pub mod observations;
mod partitions;
pub mod problem;
pub mod redaction;
mod reported_problems;
pub mod service;
pub mod status;
pub mod verdict;
mod voter_lists;
pub mod voters;
