//! Tiered storage, and the copies for a restore. The leader of a partition uploads its records and
//! proposes each change of its remote log. One broker, the keeper, stores the manifests and sweeps.

mod checks;
mod claim;
pub(super) mod commit_links;
pub(super) mod completions;
mod copy_progress;
mod leader;
pub(super) mod lost_history;
mod manifests;
pub(super) mod problems;
pub(super) mod producers;
mod proposals;
pub(super) mod purpose;
pub(super) mod reads;
mod repairs;
mod retention;
pub(super) mod state;
pub(super) mod status;
mod sweeps;
pub(super) mod tasks;
pub(super) mod time_search;
mod upload_plan;
mod uploads;
