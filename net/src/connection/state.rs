//! One client connection, shared by all threads: its responses, its deadlines, its end.

use std::net::SocketAddr;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex, MutexGuard};

use quipu_base::caller::Client;
use quipu_base::request::OpenRequest;
use quipu_protocol::ids::ConnId;
use quipu_protocol::time::Instant;
use quipu_protocol::wire;
use quipu_transport::rt::{self, Either, Notify, WriteSide};

use crate::connection::close_reason::{CloseReason, End};
use crate::connection::outbox::{Awaited, Next, Outbox};
use crate::connection::transfer::Transfer;
use crate::shell::Shell;
use crate::stats::add;
use crate::traffic;

/// A client connection. Its reader task, its writer task (if there is one) and the list of
/// connections hold it.
pub(crate) struct Connection {
    pub(crate) id: ConnId,
    pub(crate) peer: SocketAddr,
    pub(crate) shell: Arc<Shell>,
    outbox: Mutex<Outbox>,
    /// The client of the newest request, whose quotas the responses count towards.
    client: Mutex<Arc<Client>>,
    /// Notifies the reader when a response makes room for another request.
    room: Notify,
    ended: AtomicBool,
    reader_end: Notify,
    writer_end: Notify,
    /// Notifies the writer task when a read-ahead has completed.
    pub(crate) read_ahead: Notify,
    /// Microseconds of the monotonic clock. 0 means none.
    pub(super) last_active: AtomicU64,
    pub(super) muted_until: AtomicU64,
    /// The request whose bytes are arriving.
    pub(super) receiving: Transfer,
    /// The responses that wait for the client to read them.
    pub(super) sending: Transfer,
    /// The memory that a large request holds.
    pub(super) large_bytes: AtomicUsize,
    /// True while a thread has noted that it must flush this connection.
    pub(crate) noted: AtomicBool,
}

impl Connection {
    pub(crate) fn new(
        id: ConnId,
        peer: SocketAddr,
        socket: WriteSide,
        shell: Arc<Shell>,
    ) -> Connection {
        let now = shell.clock.mono().0;
        Connection {
            id,
            peer,
            shell,
            outbox: Mutex::new(Outbox::new(socket)),
            client: Mutex::default(),
            room: Notify::new(),
            ended: AtomicBool::new(false),
            reader_end: Notify::new(),
            writer_end: Notify::new(),
            read_ahead: Notify::new(),
            last_active: AtomicU64::new(now),
            receiving: Transfer::default(),
            sending: Transfer::default(),
            large_bytes: AtomicUsize::new(0),
            muted_until: AtomicU64::new(0),
            noted: AtomicBool::new(false),
        }
    }

    pub(crate) fn outbox(&self) -> MutexGuard<'_, Outbox> {
        self.outbox.lock().expect("no panic under this lock")
    }

    /// Opens a slot for the response to a request. Returns its sequence number.
    pub(crate) fn open(&self, ask: OpenRequest) -> u64 {
        let arrived = Instant(self.last_active.load(Relaxed));
        if ask.silent {
            self.shell
                .stats
                .by_api
                .handled(wire::ApiKey::Produce, self.shell.clock.mono().since(arrived));
        }

        self.outbox().replies.open(OpenRequest { arrived: Some(arrived), ..ask })
    }

    /// Puts a response into its slot. Returns whether a flush is needed.
    pub(crate) fn complete(&self, seq: u64, answer: wire::Response) -> bool {
        self.outbox().replies.complete(seq, answer)
    }

    /// Returns the number of requests whose responses are not sent yet.
    pub(crate) fn requests_in_progress(&self) -> usize {
        self.outbox().replies.in_progress().0
    }

    /// Returns whether the reader has what it needs for another request.
    pub(crate) fn has(&self, awaited: Awaited) -> bool {
        self.has_in(&self.outbox(), awaited)
    }

    fn has_in(&self, outbox: &Outbox, awaited: Awaited) -> bool {
        let limits = &self.shell.limits;
        let (requests, _, bytes) = outbox.replies.in_progress();

        match awaited {
            Awaited::Room => {
                requests < limits.requests_in_flight
                    && (requests == 0 || bytes < limits.bytes_in_flight)
            }
            Awaited::Answers => outbox.replies.is_answered(),
            Awaited::Written => {
                outbox.replies.is_answered() && !outbox.is_busy() && outbox.ready_bytes() == 0
            }
        }
    }

    /// Waits until the reader has what it needs for another request.
    pub(crate) async fn wait_for(&self, awaited: Awaited) {
        loop {
            {
                let mut outbox = self.outbox();
                if self.has_in(&outbox, awaited) {
                    return;
                }
                outbox.reader_waits = Some(awaited);
            }

            self.room.notified().await;
        }
    }

    /// Encodes the next responses, and applies their throttle time.
    pub(crate) fn gather(&self, outbox: &mut Outbox) -> Result<Next, End> {
        outbox
            .gather(|ask, answer| self.sending(ask, answer))
            .map_err(|error| CloseReason::Encoding(error).into())
    }

    /// Counts a response that is about to be sent, and applies its throttle time.
    pub(crate) fn sending(&self, ask: &OpenRequest, answer: &mut wire::Response) {
        let took = ask.arrived.map(|arrived| self.shell.clock.mono().since(arrived));
        self.shell.stats.by_api.answered(answer, took.unwrap_or_default());
        if let wire::Response::DescribeConfigs(configs) = answer {
            traffic::fill_in(&self.shell.stats, configs);
        }

        let Shell { quotas, clock, .. } = &*self.shell;
        let owed_ms = if quotas.is_used() {
            quotas.meter().response(clock.mono(), &self.client(), answer)
        } else {
            0
        };

        self.throttle(answer.throttle(owed_ms).max(owed_ms));
    }

    pub(crate) fn client(&self) -> MutexGuard<'_, Arc<Client>> {
        self.client.lock().expect("no panic under this lock")
    }

    /// Gives back the bytes of answered requests, and wakes the reader if it may continue.
    pub(crate) fn settle(&self, outbox: &mut Outbox) {
        self.shell.queued.give(outbox.replies.settle());
        if outbox.reader_waits.is_some_and(|awaited| self.has_in(outbox, awaited)) {
            outbox.reader_waits = None;
            self.room.notify_one();
        }
    }

    /// Returns whether responses are still to be written.
    pub(crate) fn is_writing(&self) -> bool {
        let mut outbox = self.outbox();
        !self.has_ended()
            && (outbox.is_busy() || outbox.ready_bytes() > 0 || outbox.replies.front().is_some())
    }

    /// Ends the connection, from any thread. The reader task cleans up.
    pub(crate) fn end(&self, why: &End) {
        if self.ended.swap(true, SeqCst) {
            return;
        }

        match why {
            End::Closed(reason) => {
                let what = format_args!("closed the connection from {}: {reason}", self.peer);
                self.shell.warnings.warn(self.peer.ip(), self.shell.clock.mono(), what);
                add(&self.shell.stats.connections_cut, 1);
            }
            End::Idle(idle) => {
                let seconds = idle.as_secs();
                tracing::debug!(peer = %self.peer,
                    "closed the connection from {}: idle for {seconds} s (connections.max.idle.ms)",
                    self.peer
                );
            }
            End::Lost | End::Stopping => {}
        }

        self.shell.queued.give(self.outbox().close());
        self.reader_end.notify_one();
        self.writer_end.notify_one();
    }

    /// Returns whether the connection has ended.
    pub(crate) fn has_ended(&self) -> bool {
        self.ended.load(SeqCst)
    }

    /// Waits for `something`, or fails if the connection ends first. Only the reader task may call
    /// this.
    pub(crate) fn while_reading<T>(
        &self,
        something: impl Future<Output = T>,
    ) -> impl Future<Output = Result<T, End>> {
        self.until_end(&self.reader_end, something)
    }

    /// Does the same for the writer task.
    pub(crate) fn while_writing<T>(
        &self,
        something: impl Future<Output = T>,
    ) -> impl Future<Output = Result<T, End>> {
        self.until_end(&self.writer_end, something)
    }

    async fn until_end<T>(
        &self,
        end: &Notify,
        something: impl Future<Output = T>,
    ) -> Result<T, End> {
        if self.has_ended() {
            return Err(End::Lost);
        }

        match rt::first(end.notified(), something).await {
            Either::First(()) => Err(End::Lost),
            Either::Second(value) => Ok(value),
        }
    }
}
