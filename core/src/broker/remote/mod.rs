//! Tiered storage, and the copies for a restore. The leader of a partition uploads its records and
//! proposes each change of its remote log. One broker writes the manifests and deletes garbage.

pub(super) mod commit_links;
pub(super) mod completions;
mod leader;
pub(super) mod lost_history;
pub(super) mod problems;
pub(super) mod producers;
mod proposals;
pub(super) mod purpose;
pub(super) mod reads;
mod repairs;
mod retention;
pub(super) mod state;
mod strays;
pub(super) mod tasks;
pub(super) mod time_search;
mod upkeep;
mod upload_plan;
mod uploads;
