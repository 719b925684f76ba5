//! A client of any schema registry with Confluent's interface, for the command line and the console.
//!
//! It connects only to the URL that it was given, and follows no redirect.

pub mod error;
mod exchange;
pub mod options;
pub mod requests;
