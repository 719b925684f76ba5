//! One replica of one partition: its log, its role as leader or follower, and the requests that
//! wait for its high watermark.
//!
//! Replication is decided here, too. [`leader`] and [`follower`] are the two roles of a replica.
//! [`replica_fetcher`] and [`leader_parked_fetches`] are the two ends of a link: a follower has one
//! session at each leader, for all partitions that they share. These state machines read logs and
//! never change them; they return what is to be done as values. Four rules, from Kafka's TLA+
//! specification (KIP-320, KIP-497, KIP-966), keep replicas consistent:
//!
//! - In every epoch, a follower first finds out where its log diverges from the leader's. Nothing
//!   that it has counts before that.
//! - A follower truncates only on the word of the leader of its own epoch, in an answer about its
//!   current log end.
//! - The high watermark is the offset up to which every member of the *maximal* ISR (committed and
//!   proposed) has flushed and reported this in the leader's epoch. The leader is one of the
//!   members.
//! - A replica joins the ISR only if it has flushed up to the high watermark and up to the start of
//!   the leader's epoch.
//!
//! The same holds for log starts. The low watermark is the lowest log start that is durable at
//! every member of the maximal ISR, and a replica joins the ISR only if its log starts no lower.

pub mod byte_rate;
pub mod copy_pace;
pub mod divergence;
mod fetch_session;
pub mod follower;
pub mod follower_read;
mod follower_truncation;
mod high_watermark;
pub mod isr;
mod isr_shrink_expand;
pub mod leader;
pub mod leader_parked_fetches;
pub mod log_copy;
pub mod messages;
pub mod offset_queue;
pub mod overload;
pub mod progress;
pub mod refused_batches;
pub mod replica_fetcher;
mod window;

#[cfg(test)]
mod tests;

use crate::replica::follower::Following;
use crate::replica::leader::Leading;

/// The role of this broker for a partition.
#[derive(Debug, Default)]
pub enum Role {
    /// No leader is known here, or this is the metadata log, whose leader the quorum elects.
    #[default]
    Idle,
    /// This broker leads the partition.
    Leads(Leading),
    /// This broker follows another one.
    Follows(Following),
}
