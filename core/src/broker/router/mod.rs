//! The router: the only code that knows all parts of a broker.
//!
//! A part is a crate with private state. It reads the [`Metadata`] and the parts below it, and tells the
//! others what has happened by typed events. The router hands each input to its part ([`Router::handle`]),
//! and then passes events on until none is left ([`Router::settle`]).

mod dispatch;
mod events;
mod metadata_changes;
mod peer_messages;
mod requests;
mod settle;
mod timers;

use quipu_base::config::BrokerConfig;
use quipu_base::config::log_levels::LogLevels;
use quipu_controller::{ActiveController, NodeView};
use quipu_coordinators::Coordinators;
use quipu_membership::{Membership, first_run};
use quipu_metadata::Metadata;
use quipu_protocol::ids::BrokerId;
use quipu_remote::Remote;
use quipu_replicas::Replicas;
use quipu_step::interface::{HeldRequest, Input};
use quipu_step::step_context::StepContext;
use quipu_storage::ops::Recovered;

use crate::broker::client_metrics::ClientMetrics;

/// All state of a broker, except for its [`Outbox`](quipu_step::step_context::Outbox).
pub(crate) struct Router {
    pub(super) metadata: Metadata,
    pub(super) replicas: Replicas,
    pub(super) controller: ActiveController,
    pub(super) coordinators: Coordinators,
    pub(super) remote: Remote,
    pub(super) membership: Membership,
    pub(super) client_metrics: ClientMetrics,
    pub(super) log_levels: LogLevels,
}

impl Router {
    /// Returns the parts of a broker that has scanned its disk, and has read no log yet.
    #[inline]
    pub(crate) fn new(config: BrokerConfig, seed: u64, mut found: Recovered) -> Router {
        let me = BrokerId(found.identity.node_id);
        let run = first_run(&found, seed);

        Router {
            replicas: Replicas::new(&config, &mut found),
            controller: ActiveController::default(),
            coordinators: Coordinators::new(&config, seed),
            remote: Remote::default(),
            membership: Membership::new(found, &config, run),
            client_metrics: ClientMetrics::default(),
            log_levels: LogLevels::default(),
            metadata: Metadata::new(me, run, config),
        }
    }

    /// Hands an input to the part that it is for.
    #[inline]
    pub(crate) fn handle(&mut self, step: &mut StepContext, input: Input) {
        let Router { metadata, replicas, coordinators, remote, membership, .. } = self;

        membership.prepare_step(metadata, step);
        replicas.watch_clock(metadata, step);

        match input {
            Input::Request { to, from, version_flags, request } => {
                return self.receive_request(
                    step,
                    HeldRequest { to: to.into(), from, version_flags, request },
                );
            }
            Input::Gone { conn } => self.connection_closed(step, conn),

            Input::Greeted { by } => membership.handshake_completed(metadata, step, by),
            Input::Peer { from, message } => self.receive_message(step, from, message),
            Input::Absent { broker } => self.peer_absent(step, broker),
            Input::TooOld { broker } => membership.peer_too_old(broker),
            Input::Unlinked { broker } => self.link_broken(step, broker),
            Input::Arriving { from, channel } => self.message_arrives(step, from, channel),

            Input::Stored { lane, result } => replicas.stored(metadata, step, lane, result),
            Input::Loaded { load, result } => replicas.loaded(metadata, step, load, result),
            Input::Cleaned { result } => replicas.cleaned(metadata, step, result),
            Input::Damaged { log, why } => replicas.log_damaged(step, log, &why),
            Input::Unreadable { log, why } => replicas.read_failed(metadata, step, log, &why),
            Input::Looked { lookup, result } => {
                if let Some(result) = replicas.looked(metadata, step, lookup, result) {
                    coordinators.share_start_found(metadata, replicas, step, lookup, result);
                }
            }

            Input::Read { load, result } => {
                coordinators.share_read(metadata, replicas, step, load, result)
            }
            Input::DeadLettersBuilt { load, result } => {
                coordinators.dead_letters_built(metadata, replicas, step, load, result)
            }

            Input::RemoteDone { job, result } => {
                remote.job_ended(metadata, replicas, step, job, result)
            }
            Input::Swept(swept) => remote.swept(metadata, step, *swept),
            Input::EndsSaved(result) => remote.ends_saved(replicas, step, *result),
            Input::Downloaded { object, position, result } => {
                remote.downloaded(metadata, step, &object, position, result)
            }

            Input::Wake => self.wake(step),
            Input::Stop => membership.stop(metadata, replicas, step),
        }

        // The input may have been a verdict on the clock, or a message of the controller.
        self.membership.prepare_step(&self.metadata, step);
        self.replicas.watch_clock(&self.metadata, step);
    }
}

/// Returns what the controller may see of its own node.
#[inline]
pub(crate) fn node_view<'a>(membership: &'a Membership, replicas: &Replicas) -> NodeView<'a> {
    let lifecycle = membership.lifecycle();

    NodeView {
        quorum: membership.quorum(),
        peers: lifecycle.peers(),
        directory: lifecycle.identity().directory_id,
        runs: lifecycle.runs(),
        lost_tail: lifecycle.lost_tail(),
        is_copy: replicas.found().is_copy(),
        log_count: replicas.log_count(),
    }
}
