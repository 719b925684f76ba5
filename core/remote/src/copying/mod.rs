//! A broker's work in the remote storage: uploads, checks, manifests and the orders for sweeps.

pub(crate) mod checks;
pub(crate) mod claim;
pub(crate) mod completions;
pub(crate) mod copy_progress;
pub(crate) mod deleted_logs;
pub(crate) mod leader;
pub(crate) mod manifests;
pub(crate) mod problems;
pub(crate) mod proposals;
pub(crate) mod repairs;
pub(crate) mod retention;
pub(crate) mod status;
pub(crate) mod sweeps;
pub(crate) mod tasks;
pub(crate) mod upload_plan;
pub(crate) mod uploads;
