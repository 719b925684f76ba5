//! This broker as a member of its cluster: it starts, registers, sends heartbeats, and stops.

pub(super) mod clock_check;
pub(super) mod clock_verdict;
pub(super) mod cluster_id;
pub(super) mod controller_responses;
pub(super) mod cordon;
pub(super) mod cut_off;
pub(super) mod disk_reports;
pub(super) mod failure;
pub(super) mod handshakes;
pub(super) mod heartbeats;
pub(super) mod incarnations;
pub(super) mod own_pauses;
pub(super) mod peer_identities;
pub(super) mod phase;
pub(super) mod registration;
pub(super) mod self_fencing;
pub(super) mod shutdown;
pub(super) mod standalone;
pub(super) mod startup;
pub(super) mod state;
pub(super) mod stored_runs;
