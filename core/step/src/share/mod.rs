//! What share groups exchange with other brokers and with the shell.

pub mod dead_letters;
pub mod snapshot;
