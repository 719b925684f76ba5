//! The mistakes of operators, and their actions at bad moments. No acknowledged record may be lost
//! by them.

use serde::{Deserialize, Serialize};

/// An action of an operator. Times are in milliseconds of true time.
#[allow(missing_docs, reason = "the fields say what they are, and each mistake what it does")]
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Mistake {
    /// The data directory of a broker is copied, while the broker is stopped for that or, with
    /// `runs`, while it runs. After `ms`, the broker is started on the copy.
    OlderCopy {
        server: usize,
        ms: u64,
        down_ms: u64,
        #[serde(default)]
        runs: bool,
    },
    /// A broker is started with a list of voters that lacks one, and then with the right list.
    ShorterList { server: usize, lacks: usize, down_ms: u64 },
    /// A broker's wall clock is wrong by days from now on.
    WrongClock { server: usize, by_ms: i64 },
    /// The disks of all brokers are replaced with empty ones, one after the other, each once the
    /// cluster is healthy again.
    ReplaceDisks { down_ms: u64 },
    /// A broker is removed permanently with its disk, once the cluster is healthy. Another one with
    /// its own id takes its place.
    ReplaceBroker { old: usize },
}

impl Mistake {
    /// Returns its name in counts.
    pub fn name(&self) -> &'static str {
        match self {
            Mistake::OlderCopy { .. } => "older copy",
            Mistake::ShorterList { .. } => "shorter list of voters",
            Mistake::WrongClock { .. } => "wrong clock",
            Mistake::ReplaceDisks { .. } => "disks replaced in turn",
            Mistake::ReplaceBroker { .. } => "broker replaced under another id",
        }
    }
}
