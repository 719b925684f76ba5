//! The remote storage of a cluster, and what operators do with it.

use serde::{Deserialize, Serialize};

use super::fault::Fault;
use super::mistake::CopyKind;
use crate::bucket::BucketFaults;

/// The remote storage of a cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BucketPlan {
    /// Its faults.
    pub faults: BucketFaults,
    /// The times at which a restore is rehearsed, in milliseconds of true time.
    pub restores_at_ms: Vec<u64>,
    /// Whether a [`super::fault::Fault::RollBack`] of a single broker leaves its partitions as they are. Only
    /// the metadata goes back in time then, as in a cluster after `--recover-quorum`.
    #[serde(default)]
    pub keeps_partitions: bool,
    /// What else happens during the load, each with its time in milliseconds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub deeds: Vec<(u64, BucketDeed)>,
    /// The second cluster that runs after the first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sequel: Option<Sequel>,
}

/// An action of an operator, or a fault.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum BucketDeed {
    /// Sets these configs of a topic, to switch its tiering on or off.
    Switch(String, Vec<(String, String)>),
    /// Removes an object whose records are still on the disks.
    LoseObject,
    /// Takes the bucket over without need.
    TakeOver,
    /// Backs up the disks of all brokers.
    BackUp,
}

/// A second cluster, which gets the same load.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Sequel {
    /// It runs on the backups, or without any on the disks as the run has left them.
    Drill(CopyKind),
    /// It is restored from the bucket.
    Restore {
        /// Whether it goes on in the same bucket.
        takes_over: bool,
        /// Whether it is restored until the time of the last rehearsal.
        goes_back: bool,
        /// What an operator starts beside it, once it is idle.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        rehearsal: Option<Rehearsal>,
    },
}

/// A rehearsal that tries to take the bucket from a running cluster.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Rehearsal {
    /// A restore with a take-over.
    Restore,
    /// A clone on snapshots that were only just taken. Its operator does what its health advises.
    Clone,
}

/// Returns whether a fault may make a disk lose a deleted log, fail to read it, or need its room.
pub(crate) fn harms_undo(fault: &Fault) -> bool {
    match fault {
        Fault::Triggered { what, .. } => harms_undo(what),
        Fault::Full { .. }
        | Fault::FailReads { .. }
        | Fault::FailOpens { .. }
        | Fault::Volume { .. }
        | Fault::Mistake(_) => true,
        other => other.damages(),
    }
}
