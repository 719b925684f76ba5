//! The events of a simulated world.

use bytes::Bytes;
use quipu_core::exchange::downloads::Download;
use quipu_protocol::ids::{ConnId, LaneId, LoadId, LogId, LogRange, LookupId, Offset};
use quipu_step::ends_order::{EndsOrder, SavedEnds};
use quipu_step::peer::message::Channel;
use quipu_step::share::dead_letters::DeadLetterOrder;
use quipu_step::sweep_order::{SweepOrder, Swept};
use quipu_storage::ops::Lookup;
use quipu_storage::remote::orders::{RemoteOrder, RemoteOutcome};
use quipu_storage::remote::read::RemoteLookup;
use quipu_storage::remote::store::RemoteResult;
use quipu_storage::round_pipeline::RoundNumber;

use super::address::{LinkId, Place, Way};
use super::event_queue::Moment;
use crate::history::restarts::Restart;

/// An event. Events for one life of a process are ignored in the next one.
#[derive(Debug)]
pub enum Event {
    /// A packet is due.
    Packet {
        /// The connection.
        link: LinkId,
        /// Its direction.
        way: Way,
    },
    /// A connection is lost without a message from the other side.
    Lost {
        /// The side that learns of it.
        at: Place,
        /// The connection.
        link: LinkId,
        /// Its id on that side.
        conn: ConnId,
        /// The reason.
        why: &'static str,
    },
    /// A broker's process starts.
    ServerStarts {
        /// The broker.
        server: usize,
        /// The life that had ended when this start was planned.
        after: u64,
    },
    /// An event for one life of a broker's process.
    Server {
        /// The broker.
        server: usize,
        /// Its life.
        life: u64,
        /// The event.
        what: ServerEvent,
    },
    /// An event for one life of a client's process.
    User {
        /// The client.
        user: usize,
        /// Its life.
        life: u64,
        /// The event.
        what: UserEvent,
    },
    /// A message between brokers arrives a second time, long after the first.
    Echo {
        /// The broker that receives it.
        server: usize,
        /// The life in which it can arrive, unless it can in any.
        only_in: Option<u64>,
        /// The broker that sent it.
        from: usize,
        /// The frame.
        frame: Bytes,
    },
    /// A flapping partition begins or ends.
    Flap {
        /// The index of the fault.
        fault: usize,
        /// Whether the partition begins.
        stands: bool,
        /// When the fault is over for good.
        until: Moment,
    },
    /// An operator checks whether the disk of a broker may be replaced now.
    ReplaceDisk {
        /// The broker.
        server: usize,
        /// How long the broker is down for that, in milliseconds.
        down_ms: u64,
    },
    /// An operator among the clients restarts a broker.
    Restart(Restart),
    /// An operator restarts a broker that runs with an offline directory.
    Repair {
        /// The broker.
        server: usize,
        /// The life of its process.
        life: u64,
    },
    /// An operator checks whether a broker may be removed permanently now.
    Retire {
        /// The broker.
        server: usize,
    },
    /// The fault with this index begins.
    Fault(usize),
    /// The lasting fault with this index ends.
    FaultEnds(usize),
    /// The load gets denser or quieter, by the change with this index in the plan.
    Tide(usize),
    /// An operator rehearses a restore.
    Restore,
    /// The deed with this index in the plan of the bucket is due.
    Bucket(usize),
    /// The load ends, and all faults are healed.
    Heal,
    /// The world checks whether the cluster has settled.
    Look,
}

/// An event for a broker.
#[derive(Debug)]
pub enum ServerEvent {
    /// The broker's alarm is due.
    Wake,
    /// The disk has finished a round of writes.
    RoundDone(LaneId),
    /// The disk has finished the sync of a round that overlaps with others.
    SyncDone(LaneId, RoundNumber),
    /// A lane may begin its next round.
    PauseEnded(LaneId),
    /// The disk has finished a read.
    Read(Read),
    /// The cleaner has done a step.
    Cleaned,
    /// The pause before another broker is dialled again is over.
    Dial(usize, Channel),
    /// A client's connection has waited for its quota, or for the broker's start.
    Resume(ConnId),
    /// Work in the bucket goes on.
    Remote(RemoteEvent),
}

/// A stage of work in the bucket.
#[derive(Debug)]
pub enum RemoteEvent {
    /// An order reaches the bucket.
    Runs(LoadId, Box<RemoteOrder>),
    /// Its result reaches the broker.
    Ends(LoadId, Box<RemoteResult<RemoteOutcome>>),
    /// A sweep reaches the bucket.
    Sweeps(Box<SweepOrder>),
    /// Its result reaches the broker.
    Swept(Box<Swept>),
    /// The ends of deleted logs reach the bucket.
    Saves(Box<EndsOrder>),
    /// The result reaches the broker.
    Saved(Box<SavedEnds>),
    /// Blocks are downloaded in advance.
    Downloads(Box<Download>),
    /// An object is searched by time.
    Searches(LookupId, Box<RemoteLookup>),
}

/// A read from disk.
#[derive(Clone, Debug)]
pub enum Read {
    /// Batches that the state machine needs itself.
    Load(LoadId, LogRange),
    /// Batches for a share group.
    Share(LoadId, LogRange),
    /// The records that a batch of dead letters copies.
    DeadLetters(LoadId, Box<DeadLetterOrder>),
    /// A lookup in an index.
    Look(LookupId, LogId, Lookup, Offset),
    /// The records of the next response on a connection.
    Answer(ConnId),
}

/// An event for a client.
#[derive(Clone, Copy, Debug)]
pub enum UserEvent {
    /// The client's alarm is due.
    Wake,
    /// The workload's next tick is due.
    Tick,
}
