//! The schema registry on the command line: `quipu schema`, and records with a schema in `consume`,
//! `produce` and `audit`. It may be any registry with Confluent's interface.

pub(crate) mod commands;
pub(crate) mod decoding;
pub(crate) mod encoding;
pub mod error;
mod file;
pub mod location;
