//! Tests of whole instances against a model of the brokers.

mod faults;
mod loss;
mod model;
mod requests;
mod reserved_ids;
mod rights;
mod takeover;
mod world;
