//! The disk of a broker in a cluster for tests. `quipu serve` has no way to switch this on.

use std::path::PathBuf;
use std::sync::OnceLock;

use clap::Args;

static TEST_MODE: OnceLock<TestMode> = OnceLock::new();

/// How the disk differs from the real one.
#[derive(Args, Debug)]
pub struct TestMode {
    /// Never sync: the data is not meant to outlast the machine
    #[arg(long)]
    no_syncs: bool,

    /// Report no free space while this file exists
    #[arg(long, value_name = "FILE")]
    full_while: PathBuf,
}

impl TestMode {
    /// Applies the mode to all disks of this process.
    pub fn enter(self) {
        TEST_MODE.get_or_init(|| self);
    }
}

/// Returns true if the disks of this process never sync.
pub fn skips_syncs() -> bool {
    TEST_MODE.get().is_some_and(|mode| mode.no_syncs)
}

pub(crate) fn is_full() -> bool {
    TEST_MODE.get().is_some_and(|mode| mode.full_while.exists())
}
