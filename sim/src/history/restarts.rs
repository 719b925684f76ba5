//! The restarts that operators among the clients ask of the world.

/// An orderly restart of a broker.
#[derive(Clone, Copy, Debug)]
pub struct Restart {
    /// The id of the broker.
    pub broker: i32,
    /// How long it stays down, in milliseconds.
    pub down_ms: u64,
    /// What the operator changes meanwhile.
    pub change: Option<DiskChange>,
}

/// A change of `log.dirs`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskChange {
    /// The last directory of the plan is listed.
    Add,
    /// It is left out.
    Remove,
}
