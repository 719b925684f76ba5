//! The log of a partition as a broker has it in memory ([`log`]), and the rules by which its replicas
//! copy it ([`replica`]). Nothing here knows the metadata of the cluster.

#![forbid(unsafe_code)]

pub mod log;
pub mod replica;
