//! Tests of whole instances against a model of the brokers.

mod faults;
mod loss;
mod model;
mod requests;
mod rights;
mod takeover;
mod world;
