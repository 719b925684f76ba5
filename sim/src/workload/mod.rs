//! Workloads: each client does one kind of work during a run, and records what it saw in the
//! history.

pub mod admin_queries;
pub mod assigned_consumer;
pub mod balancer_operator;
pub mod broker_replacer;
pub mod bulk_producer;
mod cluster_queries;
pub mod committed_reader;
pub mod config_operator;
pub mod decommissioner;
pub mod disk_operator;
pub mod fenced_producer;
pub mod final_reader;
pub mod group_member;
pub mod guest;
pub mod heartbeat_members;
pub mod hostile_client;
pub mod lag_watcher;
pub(crate) mod loss_acknowledger;
pub mod maintainer;
pub mod malformed_frames;
pub mod offset_auditor;
mod pending_requests;
pub mod produce_by_hand;
pub mod producer;
pub mod progress_probe;
pub mod reassignments;
mod registry_instance;
pub mod replica_mover;
mod schema_reader;
pub mod schema_registrar;
mod schema_write_back;
pub mod security_operator;
pub mod share_worker;
pub(crate) mod streams_requests;
pub mod topic_operator;
pub(crate) mod topic_plan;
pub mod transaction_aborter;
pub(crate) mod transaction_requests;
pub mod transactional_processor;
pub(crate) mod unclean_elector;
pub mod wraparound_producer;

use bytes::Bytes;
use quipu_client::{ClientSettings, Command, Event, TopicPartition};
use quipu_protocol::time::Timestamp;

use crate::history::{Fate, History, Sent};
use crate::rng::Rng;
use crate::trace::Trace;

/// The environment of a workload when it is called.
pub struct Env<'a> {
    /// The true time in microseconds.
    pub now: u64,
    /// The index of the client.
    pub user: usize,
    /// The life of the client.
    pub life: u64,
    /// Whether the load continues. If not, the workload only finishes what it has begun.
    pub loading: bool,
    /// The factor by which it waits longer between its actions than planned.
    pub ease: u64,
    /// The client's wall clock.
    pub wall: Timestamp,
    /// The source of random numbers.
    pub rng: &'a mut Rng,
    /// The history of the run.
    pub history: &'a mut History,
    /// The trace of the run.
    pub trace: &'a mut Trace,
    /// The next commands for the client.
    pub commands: Vec<Command>,
    /// Frames to send past the client, each list over a connection of its own. Brokers may be
    /// unable to decode them.
    pub frames: Vec<Vec<Bytes>>,
    /// The time until the next tick, in microseconds.
    pub tick_in: Option<u64>,
}

impl Env<'_> {
    /// Requests the next tick after about `ms` milliseconds, or many times as long in a quiet
    /// stretch.
    pub fn tick_about_ms(&mut self, ms: u64) {
        let ms = ms * self.ease;
        self.tick_in = Some(ms * 500 + self.rng.below(ms * 1000 + 1));
    }

    /// Returns a record that this client sends now, as an idempotent producer with one batch in
    /// flight.
    pub(crate) fn sent(&self, partition: TopicPartition) -> Sent {
        Sent {
            by: (self.user, self.life),
            partition,
            idempotent: true,
            acks: -1,
            in_flight: 1,
            repeats: false,
            timestamp: self.wall.0,
            at: self.now,
            done_at: u64::MAX,
            fate: Fate::Open,
        }
    }

    /// Adds a message to the trace.
    pub fn say(&mut self, words: impl FnOnce() -> String) {
        let user = self.user;
        self.trace.say(self.now, || format!("user {user}: {}", words()));
    }
}

/// Extends the request timeout so that a broker that may wait `wait_ms` for records can answer in
/// time by any clock.
fn be_patient(settings: &mut ClientSettings, wait_ms: i32) {
    settings.request_timeout_ms = settings.request_timeout_ms.max(i64::from(wait_ms) / 5);
}

/// The work of one client during a run.
pub trait Workload: Send {
    /// Returns the kind of workload, for messages.
    fn kind(&self) -> &'static str;
    /// Changes the client's settings before its process starts.
    fn settings(&mut self, _settings: &mut ClientSettings) {}
    /// Called when the process has started.
    fn started(&mut self, env: &mut Env<'_>);
    /// Called at the time that the workload has requested.
    fn tick(&mut self, env: &mut Env<'_>);
    /// Called with each event of the client.
    fn told(&mut self, env: &mut Env<'_>, event: Event);
    /// Called when the process is gone.
    fn ended(&mut self);
    /// Called at the end of the run, to add the results to the history.
    fn hand_in(&mut self, _history: &mut History) {}
    /// Returns whether the workload has nothing left to wait for, once the load is over.
    fn is_at_rest(&self) -> bool;
    /// Describes what the workload waits for, for messages.
    fn waits_for(&self) -> String;
}
