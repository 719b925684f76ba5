//! Tests of the quorum: a simulated quorum with faults of the network and disks, random faults, and
//! scenarios.

mod checks;
mod exhaustive;
mod model;
mod nemesis;
mod node;
mod pieces;
mod rules;
mod scenarios;
mod snapshots;
mod world;
