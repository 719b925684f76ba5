//! Tests of replicas: the rules for one replica, and a simulated cluster with faults of the network
//! and disks.

mod broker;
mod checks;
mod controller;
mod deletions;
mod following;
mod gaps;
mod history;
mod links;
mod nemesis;
mod node;
mod overload;
mod quota;
mod rules;
mod stories;
mod throttle;
mod windows;
mod world;
