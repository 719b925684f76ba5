//! Tests of nodes that are deployed as in containers: set up by Kafka's variables, and watched over
//! HTTP.

mod authorization;
mod certificates;
mod client_files;
mod denials;
mod doctor;
mod dynamic_stores;
mod former_spelling;
mod monitoring;
mod node;
mod outages;
mod production;
mod quorum;
mod reassignments;
mod reference;
mod secrets;
mod security;
