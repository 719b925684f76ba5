//! The task that reads one connection: decodes what has arrived, and passes all whole requests to
//! the machine at once.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use quipu_base::caller::{Caller, Client};
use quipu_base::sasl::{FrameAction, Session};
use quipu_core::broker::StoreChange;
use quipu_core::exchange::quota_charges::{RequestHead, pause_before_counting_ms};
use quipu_core::exchange::replies::is_pipelined;
use quipu_core::exchange::request_decoding::{self, Decoded, Entry, LONG_CHECK_BYTES};
use quipu_protocol::time::Instant;
use quipu_protocol::wire;
use quipu_step::interface::{Backpressure, Input, Request};
use quipu_transport::rt::{self, ReadSide, TcpAcks};

use crate::budget::Taken;
use crate::connection::close_reason::{CloseReason, End};
use crate::connection::frames::{Frames, PREFIX};
use crate::connection::login::LoggedIn;
use crate::connection::outbox::Awaited;
use crate::connection::state::Connection;
use crate::connection::{large_requests, response_writer};
use crate::driver::Driver;
use crate::keystore_changes;
use crate::stats::add;

/// A frame larger than this takes its bytes from the shared budget before it is read, a smaller one
/// after it has arrived.
const AHEAD_FROM: usize = 64 * 1024;
/// The batches of a frame larger than this are checked while the runtime moves other tasks to other
/// threads.
const LONG_FRAME_BYTES: usize = 2 * 1024 * 1024;
/// How long a writer task gets to send the refusal of a login, before the connection is closed.
const LAST_RESPONSE: Duration = Duration::from_millis(100);
/// The most characters of a client's own text that are quoted in a log line.
const QUOTED: usize = 80;

/// Reads a connection until it ends.
pub(crate) async fn serve(
    driver: Arc<Driver>,
    conn: Arc<Connection>,
    client: LoggedIn,
    advertised: (String, u16),
) {
    let LoggedIn { socket, acks, arrived, user, sasl, failure_delay } = client;
    let host = format!("/{}", conn.peer.ip().to_canonical());
    let has_token = sasl.as_ref().and_then(Session::login).is_some_and(|login| login.has_token);
    let former_user = user.as_ref().and_then(|user| user.former.clone());
    let user = user.map(|user| user.name);
    let client = Arc::new(Client {
        client_id: String::new(),
        host,
        port: conn.peer.port(),
        software: sasl.as_ref().map(Session::software).unwrap_or_default().to_owned(),
        user,
        former_user,
        has_token,
        advertised,
    });

    *conn.client() = Arc::clone(&client);
    let frames = Frames::new(&conn.shell.limits).beginning_with(arrived);
    let id = conn.id;
    let mut reader = RequestReader {
        driver: Arc::clone(&driver),
        conn,
        socket,
        acks,
        frames,
        client,
        sasl,
        failure_delay,
        inputs: Vec::new(),
        ahead: 0,
    };

    let end = reader.run().await;
    reader.conn.end(&end);
    reader.conn.shell.queued.give(reader.ahead);
    driver.forget(id);
}

/// The state of the task that reads a connection.
struct RequestReader {
    driver: Arc<Driver>,
    conn: Arc<Connection>,
    socket: ReadSide,
    acks: TcpAcks,
    frames: Frames,
    client: Arc<Client>,
    sasl: Option<Session>,
    failure_delay: Duration,
    /// Requests that are decoded but not yet passed to the machine.
    inputs: Vec<Input>,
    /// Bytes taken from the budget for the large frame that is arriving.
    ahead: usize,
}

impl RequestReader {
    async fn run(&mut self) -> End {
        loop {
            let mut result = self.take_frames().await;
            let is_pipelining = !self.inputs.is_empty() && self.conn.requests_in_progress() > 1;

            // Even if the last frame was invalid, the requests before it are handled.
            self.submit();

            // With Nagle's algorithm, as in older librdkafka, the client holds its next request back
            // until these are acknowledged. Their responses would do that only after a sync.
            if is_pipelining {
                self.acks.send();
            }

            if result.is_ok() {
                result = self.read().await;
            }

            if let Err(end) = result {
                return end;
            }
        }
    }

    /// Reads the bytes that have arrived; waits for at least one.
    async fn read(&mut self) -> Result<(), End> {
        self.unmuted().await?;
        let has_memory = self.reserve_large_frame().await?;

        if self.frames.begun().is_some() {
            self.conn.receiving.go_on(self.conn.shell.clock.mono(), self.ahead);
        }

        let room = if has_memory { self.frames.room() } else { self.frames.room_for_header() };
        let read = self.conn.while_reading(self.socket.read(room)).await?;
        match read {
            Ok(0) | Err(_) => Err(End::Lost),
            Ok(n) => {
                add(&self.conn.shell.stats.bytes_in, n);
                self.conn.active();
                // The client may have been muted while it was silent. The bytes just read must wait
                // then.
                self.unmuted().await
            }
        }
    }

    /// Takes the bytes of a large frame from the budget before it is read, once its client's quota
    /// allows it. Returns false if more of its header is needed for that.
    async fn reserve_large_frame(&mut self) -> Result<bool, End> {
        let large = self.frames.begun().filter(|total| *total > AHEAD_FROM && self.ahead == 0);
        let Some(total) = large else { return Ok(true) };

        if self.conn.shell.quotas.is_used() {
            let arrived = self.frames.arrived().to_vec();
            let Some(head) = RequestHead::read(&arrived) else { return Ok(false) };
            self.wait_for_quota(head, total - PREFIX).await?;
        }

        // The wait for memory is not the client's fault.
        self.conn.receiving.end();
        self.ahead = self.conn.while_reading(self.conn.shell.queued.take(total - PREFIX)).await?;
        Ok(true)
    }

    /// Takes all whole frames out of the buffer. Waits whenever the limits on requests in progress
    /// are reached.
    async fn take_frames(&mut self) -> Result<(), End> {
        let mut count = 0;
        let mut bytes = 0;
        while let Some(frame) = self.next_frame()? {
            count += 1;
            bytes += PREFIX + frame.len();
            let mut waits_at = None;

            if !is_pipelined(&frame) {
                self.wait_for(Awaited::Answers).await?;
            }

            if self.passes_sasl(&frame).await? {
                let taken = self.charge(&frame).await?;
                waits_at = match large_requests::memory_bytes(&frame) {
                    Some(memory) => Box::pin(self.take_large_frame(&frame, taken, memory)).await?,
                    None => self.take_frame(&frame, taken).await?,
                };
            }

            if !self.conn.has(Awaited::Room)
                || waits_at.is_some_and(|level| self.driver.disk_gate.is_full(level))
            {
                self.wait_for_room(waits_at).await?;
            }
        }

        self.frames.learn(count, bytes);
        Ok(())
    }

    /// Returns whether a frame is a request of an authenticated client, or needs no SASL. Answers
    /// those with which the client authenticates again.
    async fn passes_sasl(&mut self, frame: &Bytes) -> Result<bool, End> {
        let began = self.start_timing();
        let Some(session) = &mut self.sasl else { return Ok(true) };
        let (reply, failure) = match self.driver.authenticate(session, frame) {
            FrameAction::Pass => return Ok(true),
            FrameAction::Reply(ask, response) => (Some((ask, response)), None),
            FrameAction::ReplyBare(_) => unreachable!("only a first login has no headers"),
            // No secret was guessed, as when the session has expired.
            FrameAction::Fail(why, None) => return Err(self.client_fault(&why)),
            FrameAction::Fail(why, reply) => (reply, Some(why)),
        };

        self.stop_timing(began);
        self.conn.shell.queued.give(std::mem::take(&mut self.ahead));
        if failure.is_some() {
            add(&self.conn.shell.stats.logins_failed, 1);
            self.submit();
            self.conn.while_reading(rt::sleep(self.failure_delay)).await?;
        }

        if let Some((ask, response)) = reply {
            self.conn.complete(self.conn.open(ask), response);
        }

        let Some(why) = failure else { return Ok(false) };
        self.submit();
        self.conn.while_reading(rt::sleep(LAST_RESPONSE)).await?;
        Err(self.client_fault(&why))
    }

    fn next_frame(&mut self) -> Result<Option<Bytes>, End> {
        let next = self.frames.next().map_err(|error| self.client_fault(&error))?;
        if next.is_some() {
            self.conn.receiving.end();
        }
        Ok(next)
    }

    /// Waits for the quota of a frame's client and takes its bytes from the budget, unless that was
    /// done before the frame was read.
    async fn charge(&mut self, frame: &[u8]) -> Result<usize, End> {
        if self.ahead > 0 {
            return Ok(std::mem::take(&mut self.ahead));
        }

        let bytes = frame.len();
        if self.conn.shell.quotas.is_used()
            && let Some(head) = RequestHead::read(frame)
        {
            self.wait_for_quota(head, bytes).await?;
        }

        if let Some(taken) = self.conn.shell.queued.try_take(bytes) {
            return Ok(taken);
        }

        self.submit();
        self.conn.while_reading(self.conn.shell.queued.take(bytes)).await
    }

    /// Takes a large request once there is memory for it, and keeps that until its response is
    /// written.
    async fn take_large_frame(
        &mut self,
        frame: &Bytes,
        taken: usize,
        memory_bytes: usize,
    ) -> Result<Option<Backpressure>, End> {
        let conn = Arc::clone(&self.conn);
        self.submit();

        let memory = conn.while_reading(Taken::from(&conn.shell.large, memory_bytes)).await;
        let _memory = memory.inspect_err(|_| conn.shell.queued.give(taken))?;
        conn.large_bytes.store(memory_bytes.min(conn.shell.large.size()), Relaxed);

        let waits_at = self.take_frame(frame, taken).await?;
        self.wait_for(Awaited::Written).await?;

        conn.large_bytes.store(0, Relaxed);
        Ok(waits_at)
    }

    /// Takes a request. Returns the back-pressure at which the connection waits after it.
    async fn take_frame(
        &mut self,
        frame: &Bytes,
        taken: usize,
    ) -> Result<Option<Backpressure>, End> {
        let began = self.start_timing();
        let decoded = request_decoding::decode(frame, taken);
        self.stop_timing(began);

        let parsed = match decoded {
            Ok(decoded) => self.check(decoded, frame.len()).await,
            Err(unreadable) => Err(self.client_fault(&unreadable)),
        };
        let parsed = parsed.inspect_err(|_| self.conn.shell.queued.give(taken))?;

        add(&self.conn.shell.stats.requests, 1);
        self.frames.understood();
        match parsed {
            Entry::Ask { ask, client_id, version_flags, mut request } => {
                self.set_client_id(client_id);
                if began.is_some() {
                    self.conn.shell.quotas.meter().limit_fetch(&self.client, &mut request);
                }

                if let Request::Api(api) = &request
                    && StoreChange::is_possible(api)
                {
                    let refusal = self.check_stores(api).await;
                    if let Some(refusal) =
                        refusal.inspect_err(|_| self.conn.shell.queued.give(taken))?
                    {
                        self.conn.complete(self.conn.open(ask), refusal);
                        return Ok(None);
                    }
                }

                let waits_at = request.waits_at();
                let is_produce = waits_at == Some(Backpressure::Producers);
                let pass_on = |this: &mut RequestReader| {
                    let to = Caller { conn: this.conn.id, seq: this.conn.open(ask) };
                    this.inputs.push(Input::Request {
                        to,
                        from: Arc::clone(&this.client),
                        version_flags,
                        request,
                    });
                };

                if is_produce && self.driver.disk_gate.is_full(Backpressure::Producers) {
                    self.submit_in_order(frame.len(), pass_on)
                        .await
                        .inspect_err(|_| self.conn.shell.queued.give(taken))?;
                } else {
                    pass_on(self);
                }
                Ok(waits_at.filter(|_| !is_produce))
            }
            Entry::Answer { ask, response, software } => {
                let software = software.unwrap_or_default();
                self.client = Arc::new(Client { software, ..(*self.client).clone() });

                let seq = self.conn.open(ask);
                self.conn.complete(seq, response);
                Ok(None)
            }
        }
    }

    /// Loads the keystores and truststores that a request names. Returns the response that refuses
    /// it, if they cannot be used.
    async fn check_stores(
        &mut self,
        request: &wire::Request,
    ) -> Result<Option<wire::Response>, End> {
        self.submit();

        let check = Box::pin(keystore_changes::check(&self.driver, &self.client, request));
        let checked = self.conn.while_reading(check).await?;
        Ok(checked.err().map(|error| StoreChange::refusal(request, &error.to_string())))
    }

    /// Passes a produce request to the machine once the disk has room, and it is its turn.
    async fn submit_in_order(
        &mut self,
        bytes: usize,
        pass_on: impl FnOnce(&mut RequestReader),
    ) -> Result<(), End> {
        self.submit();

        let driver = Arc::clone(&self.driver);
        let _permit = self.conn.while_reading(driver.disk_gate.producer_permit(bytes)).await?;

        pass_on(self);
        self.submit();
        Ok(())
    }

    /// Checks the batches of a request. Each batch waits until there is memory to decompress it.
    async fn check(&mut self, mut decoded: Decoded, frame_bytes: usize) -> Result<Entry, End> {
        let rules = self.driver.rules();
        let mut is_first = true;
        while let Some(demand) = decoded.demand(&rules) {
            if !std::mem::take(&mut is_first) {
                // A request may have thousands of batches that each take long. Between two of them,
                // other tasks run and the end of the connection is noticed.
                self.conn.while_reading(rt::yield_now()).await?;
            }

            let _memory = match Taken::try_from(&self.conn.shell.unpacking, demand.memory) {
                Some(taken) => taken,
                None => {
                    let unpacking = Arc::clone(&self.conn.shell.unpacking);
                    self.submit();
                    self.conn.while_reading(Taken::from(&unpacking, demand.memory)).await?
                }
            };

            let now = self.conn.shell.clock.now().wall;
            let began = self.start_timing();
            if frame_bytes > LONG_FRAME_BYTES || demand.output > LONG_CHECK_BYTES {
                rt::computing(|| decoded.check(&rules, now, demand));
            } else {
                decoded.check(&rules, now, demand);
            }

            self.stop_timing(began);
        }

        Ok(decoded.finish(&rules))
    }

    /// Returns the time, if any quota is set.
    fn start_timing(&self) -> Option<Instant> {
        self.conn.shell.quotas.is_used().then(|| self.conn.shell.clock.mono())
    }

    /// Counts the time since then towards the client's `request_percentage`.
    fn stop_timing(&self, began: Option<Instant>) {
        if let Some(began) = began {
            let now = self.conn.shell.clock.mono();
            self.conn.shell.quotas.meter().handled(now, &self.client, began);
        }
    }

    /// Counts a request towards its client's quota, and waits for what the client owed before. The
    /// request has none of the memory that all clients share, so it can wait for any time.
    async fn wait_for_quota(&mut self, head: RequestHead<'_>, bytes: usize) -> Result<(), End> {
        self.set_client_id(String::from_utf8_lossy(head.client_id).into_owned());

        loop {
            let now = self.conn.shell.clock.mono();
            let owed_ms = self.conn.shell.quotas.meter().arriving(now, &self.client, head, bytes);
            if owed_ms == 0 {
                return Ok(());
            }

            let pause_ms = pause_before_counting_ms(owed_ms);
            self.conn.throttle(pause_ms.unwrap_or(owed_ms));
            self.submit();
            self.unmuted().await?;

            if pause_ms.is_none() {
                return Ok(());
            }
        }
    }

    fn set_client_id(&mut self, client_id: String) {
        if self.client.client_id != client_id {
            self.client = Arc::new(Client { client_id, ..(*self.client).clone() });
            *self.conn.client() = Arc::clone(&self.client);
        }
    }

    /// Passes the requests gathered so far to the machine, and sends the responses that are ready.
    fn submit(&mut self) {
        if !self.inputs.is_empty() {
            let began = self.start_timing();
            self.driver.drive_for(Some(&self.conn), self.inputs.drain(..));
            self.stop_timing(began);
        }

        // Also sends the responses that the shell itself created, and releases requests that get no
        // response.
        response_writer::flush(&self.conn, usize::MAX);
    }

    async fn wait_for(&mut self, awaited: Awaited) -> Result<(), End> {
        if self.conn.has(awaited) {
            return Ok(());
        }

        self.submit();

        // A fetch may wait for minutes. A client that has left holds nothing meanwhile, and its
        // last requests still take effect.
        let answered = self.conn.wait_for(awaited);
        let left = until_closed(&self.conn, &mut self.socket, &mut self.frames);
        self.conn.while_reading(rt::first(answered, left)).await?;

        // The last of the answers may have throttled the client.
        self.unmuted().await
    }

    async fn wait_for_room(&mut self, waits_at: Option<Backpressure>) -> Result<(), End> {
        self.submit();
        self.conn.while_reading(self.conn.wait_for(Awaited::Room)).await?;
        if let Some(level) = waits_at {
            self.conn.while_reading(self.driver.disk_gate.room(level)).await?;
        }
        Ok(())
    }

    /// Waits while this client is muted.
    async fn unmuted(&mut self) -> Result<(), End> {
        let Some(until) = self.conn.muted_until() else { return Ok(()) };
        if until <= self.conn.shell.clock.mono() {
            return Ok(());
        }
        self.conn.receiving.end();
        self.conn.while_reading(self.conn.shell.clock.sleep_until(until)).await
    }

    /// Ends a connection whose client sent something invalid. The text is for the operator of the
    /// client.
    fn client_fault(&self, fault: &dyn std::fmt::Display) -> End {
        let quote = |text: &str| text.chars().take(QUOTED).collect::<String>();
        let client_id = quote(&self.client.client_id);
        let software = quote(&self.client.software);

        CloseReason::ClientFault { fault: fault.to_string(), client_id, software }.into()
    }
}

/// Returns when the client has closed its socket, unless it has sent much before that.
async fn until_closed(conn: &Connection, socket: &mut ReadSide, frames: &mut Frames) {
    while frames.arrived().len() < AHEAD_FROM {
        match socket.read(frames.room_for_header()).await {
            Ok(0) | Err(_) => return,
            Ok(bytes) => add(&conn.shell.stats.bytes_in, bytes),
        }
    }
    std::future::pending().await
}
