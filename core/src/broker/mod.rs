//! The broker state machine. [`Broker::step`] routes each input to the module that handles it.

mod api;
mod audit_log;
mod authorization;
pub mod bounds;
mod client_metrics;
mod controller;
mod coordinators;
mod counters;
mod dispatch;
pub mod history;
pub mod interface;
mod lifecycle;
mod listener_stores;
pub mod log_line;
mod loggers;
mod metadata;
mod metadata_log;
pub mod metrics;
pub mod observations;
mod own_status;
mod partitions;
mod parts;
mod peers;
mod pending_replies;
mod periodic_tasks;
mod read_completions;
mod remote;
mod repeated_names;
mod replication;
mod reply;
mod request_context;
mod requests;
mod settle;
mod shares;
pub mod startup_checks;
pub mod status_configs;
mod step_context;
mod timers;
pub mod view;
mod waiting;
mod warning_limits;

pub use authorization::refusals::refusal;
pub use authorization::request_parts::names_topic;
pub use listener_stores::StoreChange;
pub use remote::reads::Location;

#[cfg(test)]
mod tests;

use crate::broker::bounds::Bounds;
use crate::broker::interface::{Effect, Input};
use crate::broker::lifecycle::{handshakes, shutdown};

use crate::broker::partitions::{compaction, write_completions};
use crate::broker::parts::Parts;
use crate::broker::shares::{dead_letter_writes, reads};
use crate::broker::startup_checks::StartOptions;
use crate::broker::step_context::{Outbox, StepContext};
use crate::broker::waiting::held_request::HeldRequest;
use crate::cluster::features::FeatureLevel;
use crate::cluster::registered_broker::Endpoint;
use crate::config::BrokerConfig;
use crate::config::log_levels::LogLevels;
use crate::ids::{BrokerId, LeaderEpoch, LogId};
use crate::storage::lanes::LaneLayout;
use crate::storage::ops::Recovered;
use crate::time::{Instant, Now};

/// The broker state machine. See [`Broker::step`].
pub struct Broker {
    parts: Parts,
    outbox: Outbox,
}

/// The state of a broker, for status pages and tests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// True if the broker answers clients.
    pub ready: bool,
    /// Why the log directory has failed, if it has.
    pub dead: Option<String>,
    /// The number of partitions on this broker, including the metadata log.
    pub partitions: usize,
    /// The offline partitions, each with the reason.
    pub offline: Vec<(LogId, String)>,
    /// The number of topics.
    pub topics: usize,
    /// The size in bytes of the newest records that are kept in memory.
    pub tail_bytes: usize,
    /// The cluster id, once the broker belongs to a cluster.
    pub cluster_id: Option<String>,
    /// The epoch of the metadata quorum and its leader, as far as the broker knows. `None` before
    /// it has joined the quorum.
    pub quorum: Option<(LeaderEpoch, Option<BrokerId>)>,
}

impl Broker {
    /// Creates a broker from what a start found on disk. `seed` is fresh entropy: every id that
    /// this run draws comes from it.
    pub fn new(config: BrokerConfig, seed: u64, found: Recovered) -> Broker {
        let parts = Parts::new(config, seed, found);
        let outbox = Outbox::new(parts.metadata.me(), seed);

        Broker { parts, outbox }
    }

    /// Handles one input completely: no partial state remains after a step. Appends the effects to
    /// `out`.
    pub fn step(&mut self, now: Now, input: Input, out: &mut Vec<Effect>) {
        let parts = &mut self.parts;
        let step = &mut StepContext::new(now, &mut self.outbox, out);
        parts.lifecycle.notice_pause(&parts.metadata, now.mono);
        step.corrected_wall = parts.lifecycle.corrected_wall(&parts.metadata, now);

        match input {
            Input::Request { to, from, version_flags, request } => requests::receive(
                parts,
                step,
                HeldRequest { to: to.into(), from, version_flags, request },
            ),
            Input::Gone { conn } => timers::connection_closed(parts, step, conn),

            Input::Greeted { by } => handshakes::handshake_completed(parts, step, by),
            Input::Peer { from, message } => peers::messages::receive(parts, step, from, message),
            Input::Absent { broker } => peers::messages::absent(parts, step, broker),
            Input::Unlinked { broker } => peers::messages::peer_link_broken(parts, step, broker),
            Input::Arriving { from, channel } => {
                peers::messages::arriving(parts, step, from, channel)
            }

            Input::Stored { lane, result } => write_completions::stored(parts, step, lane, result),
            Input::Loaded { load, result } => read_completions::loaded(parts, step, load, result),
            Input::Read { load, result } => {
                let Parts { metadata, lifecycle, logs, shares, .. } = parts;
                reads::share_read(metadata, lifecycle, logs, shares, step, load, result);
            }
            Input::DeadLettersBuilt { load, result } => {
                dead_letter_writes::dead_letters_built(parts, step, load, result)
            }
            Input::Looked { lookup, result } => {
                read_completions::looked(parts, step, lookup, result)
            }
            Input::RemoteDone { job, result } => {
                let Parts { metadata, lifecycle, logs, remote, .. } = parts;
                remote.job_ended(metadata, lifecycle, logs, step, job, result)
            }
            Input::Swept(swept) => parts.remote.swept(&parts.metadata, step, *swept),
            Input::Downloaded { object, position, result } => {
                parts.remote.downloaded(&parts.metadata, step, &object, position, result)
            }
            Input::Cleaned { result } => compaction::cleaned(parts, step, result),
            Input::Damaged { log, why } => {
                parts.logs.log_damaged(&mut parts.lifecycle, step, log, &why)
            }
            Input::Unreadable { log, why } => {
                parts.logs.read_failed(&parts.metadata, step, log, &why)
            }

            Input::Wake => timers::wake(parts, step),
            Input::Stop => shutdown::stop(parts, step),
        }

        settle::settle(parts, step);
    }

    /// Returns the moment at which [`Input::Wake`] is needed next.
    pub fn next_wake(&self) -> Option<Instant> {
        timers::next_deadline(&self.parts)
    }

    /// Returns the broker's current state.
    pub fn status(&self) -> Status {
        let Parts { metadata, metadata_log, lifecycle, logs, .. } = &self.parts;
        let offline = logs
            .partitions
            .iter()
            .filter_map(|(log, partition)| Some((*log, partition.offline.clone()?)));

        Status {
            ready: logs.is_ready(),
            dead: logs.phase.failure().map(str::to_owned),
            partitions: logs.partitions.len(),
            offline: offline.collect(),
            topics: metadata.image().topics().count(),
            tail_bytes: logs.tails.used(),
            cluster_id: lifecycle.cluster_id().map(str::to_owned),
            quorum: metadata_log.quorum().map(|quorum| (quorum.epoch(), quorum.leader())),
        }
    }

    /// Returns the lanes of the disk.
    pub fn lanes(&self) -> LaneLayout {
        self.parts.logs.lanes.layout
    }
}

/// Settings that are no configs. They are made before the first step.
impl Broker {
    /// Sets the operator's options for this start.
    #[must_use]
    pub fn started_with(mut self, options: StartOptions) -> Broker {
        self.parts.metadata_log.set_options(options);
        self
    }

    /// Sets the endpoints that the broker registers for clients. Without them, clients are told
    /// port 9092 of the host that the other brokers connect to. A dedicated controller registers
    /// none.
    #[must_use]
    pub fn reached_at(mut self, endpoints: Vec<Endpoint>) -> Broker {
        self.parts.metadata.set_endpoints(endpoints);
        self
    }

    /// Sets the lanes of the disks. Only a broker with one directory and one lane can do without.
    #[must_use]
    pub fn with_lanes(mut self, layout: LaneLayout) -> Broker {
        self.parts.logs.set_lanes(layout);
        self
    }

    /// Sets the most memory that the process may use. New partitions must fit into it.
    #[must_use]
    pub fn with_memory(mut self, limit_bytes: Option<u64>) -> Broker {
        self.parts.metadata.set_memory_bytes(limit_bytes);
        self
    }

    /// Sets the loggers of the process, with the levels that they have at its start.
    #[must_use]
    pub fn with_log_levels(mut self, levels: LogLevels) -> Broker {
        self.parts.metadata.log_levels = levels;
        self
    }

    /// Sets the bytes that may wait for the disk.
    #[must_use]
    pub fn with_disk_backlog(self, bytes: usize) -> Broker {
        let bounds = Bounds { disk_backlog_bytes: bytes, ..*self.parts.metadata.bounds() };
        self.within(bounds)
    }

    /// Replaces the internal bounds. For simulations.
    #[must_use]
    pub fn within(mut self, bounds: Bounds) -> Broker {
        self.parts.metadata.set_bounds(bounds);
        self
    }

    /// Limits the feature level that the broker supports, as in an earlier release. For tests of
    /// clusters with two releases.
    #[must_use]
    pub fn supporting(mut self, level: FeatureLevel) -> Broker {
        self.parts.metadata.set_supported_level(level);
        self
    }
}

/// The former name of [`interface`].
#[deprecated(note = "renamed to `interface`")]
pub mod door {
    pub use super::interface::*;
}
