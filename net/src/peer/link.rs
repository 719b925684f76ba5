//! The link to one other broker, shared by all threads: the queues and states of its connections,
//! and its end.

use std::collections::VecDeque;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, MutexGuard};

use bytes::Bytes;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::time::Instant;
use quipu_step::peer::message::Channel;
use quipu_transport::rt::Notify;

use crate::peer::queue::{Queue, Taken};

/// A link to another broker. Its dialer task holds it, and so does the list of links while it is
/// wanted.
#[derive(Debug)]
pub(super) struct Link {
    pub(super) to: BrokerId,
    /// The address of the other broker, as `host:port`.
    pub(super) address: String,
    control: Outgoing,
    records: Outgoing,
    /// Notifies the dialer when the link is no longer wanted.
    pub(super) end: Notify,
    /// The dialer connects only once this is set, and is notified then.
    is_needed: AtomicBool,
    needed: Notify,
}

/// One of the two connections of a link.
#[derive(Debug)]
pub(super) struct Outgoing {
    state: Mutex<State>,
    /// Notifies the dialer when a message has been queued.
    queued: Notify,
}

#[derive(Debug)]
struct State {
    queue: Queue,
    /// The incarnation of the process that has answered, while the connection is up.
    answered_by: Option<u64>,
    /// Whether the dialer is writing the messages that it has taken.
    is_writing: bool,
    last_error: Option<String>,
}

/// The status of the link to one other broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkStatus {
    /// Whether the link is established.
    pub is_up: bool,
    /// The reason why the last attempt failed, if it did.
    pub last_error: Option<String>,
    /// The number of queued messages.
    pub waiting: usize,
    /// The bytes of the queued messages.
    pub waiting_bytes: usize,
}

impl Link {
    /// Creates a link. `queue` returns the queue of each connection.
    pub(super) fn new(to: BrokerId, address: String, queue: impl Fn(Channel) -> Queue) -> Link {
        let control = Outgoing::new(queue(Channel::Control));
        let records = Outgoing::new(queue(Channel::Records));

        Link {
            to,
            address,
            control,
            records,
            end: Notify::new(),
            is_needed: AtomicBool::new(false),
            needed: Notify::new(),
        }
    }

    /// Lets the dialer connect.
    pub(super) fn need(&self) {
        if !self.is_needed() {
            self.is_needed.store(true, Relaxed);
            self.needed.notify_one();
        }
    }

    pub(super) fn is_needed(&self) -> bool {
        self.is_needed.load(Relaxed)
    }

    /// Waits for the first call of [`Self::need`]. Only the dialer may call this.
    pub(super) async fn until_needed(&self) {
        self.needed.notified().await;
    }

    pub(super) fn channel(&self, channel: Channel) -> &Outgoing {
        match channel {
            Channel::Control => &self.control,
            Channel::Records => &self.records,
        }
    }

    /// Returns whether messages are on their way.
    pub(super) fn is_busy(&self) -> bool {
        self.control.is_busy() || self.records.is_busy()
    }

    /// Returns the status of both connections together. The one for records is opened only when it
    /// is needed.
    pub(super) fn status(&self) -> LinkStatus {
        let control = self.control.status();
        let records = self.records.status();

        LinkStatus {
            is_up: control.is_up && records.last_error.is_none(),
            last_error: control.last_error.or(records.last_error),
            waiting: control.waiting + records.waiting,
            waiting_bytes: control.waiting_bytes + records.waiting_bytes,
        }
    }
}

impl Outgoing {
    fn new(queue: Queue) -> Outgoing {
        let state = State { queue, answered_by: None, is_writing: false, last_error: None };
        Outgoing { state: Mutex::new(state), queued: Notify::new() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic under this lock")
    }

    /// Queues a message. Returns how many of the oldest messages were dropped for it.
    pub(super) fn push(&self, pieces: Vec<Bytes>, now: Instant) -> usize {
        let dropped = self.state().queue.push(pieces, now);
        self.queued.notify_one();
        dropped
    }

    /// See [`Queue::take`].
    pub(super) fn take(&self, into: &mut VecDeque<Bytes>, now: Instant) -> Taken {
        let mut state = self.state();
        let taken = state.queue.take(into, now);
        state.is_writing = taken.messages > 0;
        taken
    }

    /// Returns whether messages are on their way: the link is up, and not everything has been
    /// written.
    fn is_busy(&self) -> bool {
        let state = self.state();
        state.answered_by.is_some() && (state.is_writing || state.queue.waiting().0 > 0)
    }

    /// Takes the whole queue, for the link that replaces this one.
    pub(super) fn take_queue(&self) -> Queue {
        self.state().queue.take_over()
    }

    /// Waits until a message may have been queued since the last wait. Only the dialer may call
    /// this.
    pub(super) async fn queued(&self) {
        self.queued.notified().await;
    }

    /// Returns the incarnation of the process at the other end, while the connection is up.
    pub(super) fn answered_by(&self) -> Option<u64> {
        self.state().answered_by
    }

    pub(super) fn set_up(&self, incarnation: u64) {
        let mut state = self.state();
        (state.answered_by, state.last_error) = (Some(incarnation), None);
    }

    pub(super) fn set_down(&self, why: &str) {
        let mut state = self.state();
        (state.answered_by, state.last_error) = (None, Some(why.to_owned()));
    }

    pub(super) fn status(&self) -> LinkStatus {
        let state = self.state();
        let (waiting, waiting_bytes) = state.queue.waiting();
        LinkStatus {
            is_up: state.answered_by.is_some(),
            last_error: state.last_error.clone(),
            waiting,
            waiting_bytes,
        }
    }
}
