//! Takes a client's frames to the machine, in the order of the shell: SASL, decoding, quotas.

use std::sync::Arc;

use bytes::Bytes;
use quipu_base::caller::{Caller, Client};
use quipu_base::sasl::{Context, FrameAction};
use quipu_core::exchange::quota_charges::{RequestHead, pause_before_counting_ms};
use quipu_core::exchange::replies::is_pipelined;
use quipu_core::exchange::request_decoding::{self, Entry};
use quipu_protocol::ids::ConnId;
use quipu_protocol::time::Instant;
use quipu_step::interface::{Backpressure, Input};

use super::{Around, Server};
use crate::claims::connections::Traffic;
use crate::coverage::sometimes;
use crate::workload::guest::GUEST;
use crate::world::event::{Event, ServerEvent};
use crate::world::event_queue::EventQueue;
use crate::world::process::{Delayed, DelayedRequest, ReadRequest};

impl Server {
    /// Handles a frame that was read from a connection.
    pub(super) fn frame(&mut self, around: &mut Around<'_>, conn: ConnId, frame: &Bytes) {
        if !self.passes_sasl(around, conn, frame) {
            return;
        }

        let now = self.clock.at(around.queue.now());
        let Some(process) = &mut self.process else { return };
        let Some(session) = process.sessions.get_mut(&conn) else { return };
        match request_decoding::read(frame, frame.len(), &process.rules, now.wall) {
            Err(_) => self.cut(around, conn),
            Ok(Entry::Answer { ask, response, .. }) => {
                let seq = session.replies.open(ask);
                session.replies.complete(seq, response);
                self.flush(around, conn);
            }
            Ok(Entry::Ask { ask, client_id, version_flags, mut request }) => {
                if session.from.client_id != client_id {
                    let login = session.sasl.as_ref().and_then(|sasl| sasl.login());
                    let guest = client_id.starts_with(GUEST).then(|| client_id.clone());
                    let user = login.map(|login| login.user.clone()).or(guest);
                    session.from = Arc::new(Client { client_id, user, ..(*session.from).clone() });
                }

                let client = Arc::clone(&session.from);
                let head = RequestHead::read(frame).expect("a decoded frame has a header");
                let wait_ms = process.meter.arriving(now.mono, &client, head, frame.len());
                process.meter.limit_fetch(&client, &mut request);
                process.observe(
                    around.watch,
                    now.mono,
                    conn,
                    &Traffic::Read { client: &client, frame, wait_ms },
                );

                let request = ReadRequest { ask, version_flags, request };
                if let Some(pause_ms) = pause_before_counting_ms(wait_ms) {
                    self.delay(
                        around.queue,
                        conn,
                        DelayedRequest::Uncounted(frame.clone()),
                        pause_ms,
                    );
                } else if wait_ms > 0 {
                    self.delay(around.queue, conn, DelayedRequest::Counted(request), wait_ms);
                } else {
                    self.admit(around, conn, request);
                }
            }
        }
    }

    /// Returns whether a frame is a request of an authenticated client, or needs no SASL. Handles
    /// all others.
    fn passes_sasl(&mut self, around: &mut Around<'_>, conn: ConnId, frame: &Bytes) -> bool {
        let Some(process) = &mut self.process else { return false };
        let Some(session) = process.sessions.get_mut(&conn) else { return false };
        let Some(sasl) = &mut session.sasl else { return true };

        let now = self.clock.at(around.queue.now());
        let secrets = &|claimed: &_| process.broker.scram_secret(claimed);
        let step = sasl.receive(&Context { now, rules: &process.rules, secrets }, frame);
        process.observe(around.watch, now.mono, conn, &Traffic::Checked { frame, step: &step });

        let (reply, failure) = match step {
            FrameAction::Pass => return true,
            FrameAction::Reply(ask, response) => (Some((ask, response)), None),
            FrameAction::ReplyBare(_) => unreachable!("simulated clients send headers"),
            FrameAction::Fail(why, reply) => (reply, Some(why)),
        };
        if let (Some((ask, response)), Some(session)) = (reply, process.sessions.get_mut(&conn)) {
            let seq = session.replies.open(ask);
            session.replies.complete(seq, response);
            self.flush(around, conn);
        }
        if let Some(why) = failure {
            around.watch.trace.say(around.queue.now(), || {
                format!("broker {}: a login fails: {why}", self.id + 1)
            });
            self.cut(around, conn);
        }
        false
    }

    fn admit(&mut self, around: &mut Around<'_>, conn: ConnId, read: ReadRequest) {
        let Some(process) = &mut self.process else { return };
        let Some(session) = process.sessions.get_mut(&conn) else { return };

        let ReadRequest { ask, version_flags, request } = read;
        let to = Caller { conn, seq: session.replies.open(ask) };
        let from = Arc::clone(&session.from);
        let waits_at = request.waits_at().filter(|level| *level != Backpressure::Producers);
        process.observe(
            around.watch,
            self.clock.at(around.queue.now()).mono,
            conn,
            &Traffic::Admitted,
        );

        self.step(around, [Input::Request { to, from, version_flags, request }]);
        if let Some(level) = waits_at {
            self.pause_at(level, conn);
        }
    }

    /// Lets a request wait for its quota.
    fn delay(
        &mut self,
        queue: &mut EventQueue<Event>,
        conn: ConnId,
        request: DelayedRequest,
        wait_ms: i32,
    ) {
        let Some(session) = self.process.as_mut().and_then(|p| p.sessions.get_mut(&conn)) else {
            return;
        };
        sometimes("quota: a request waits");

        let now = self.clock.at(queue.now()).mono;
        let until = now.after_ms(wait_ms.into());
        session.delayed = Some(Delayed { until, request });
        self.resume_at(queue, conn, until);
    }

    /// Keeps a frame unread while its client is throttled, its login waits for the broker's start,
    /// or earlier requests are not answered. Otherwise returns it.
    pub(super) fn hold(
        &mut self,
        queue: &mut EventQueue<Event>,
        conn: ConnId,
        frame: Bytes,
    ) -> Option<Bytes> {
        let process = self.process.as_mut()?;
        let Some(session) = process.sessions.get_mut(&conn) else { return Some(frame) };

        let muted_until = session.muted_until;
        let is_muted = self.clock.at(queue.now()).mono < muted_until;
        let is_early = session.sasl.as_ref().is_some_and(|it| it.login().is_none())
            && !process.broker.is_ready()
            || !is_pipelined(&frame) && !session.replies.is_answered();
        if !is_muted && !is_early && session.delayed.is_none() && session.held.is_empty() {
            return Some(frame);
        }

        session.held.push(frame);
        if is_muted && session.held.len() == 1 {
            self.resume_at(queue, conn, muted_until);
        }
        None
    }

    fn resume_at(&self, queue: &mut EventQueue<Event>, conn: ConnId, at: Instant) {
        let wait = self.clock.when(at).saturating_sub(queue.now());
        self.plan(queue, wait, ServerEvent::Resume(conn));
    }

    /// Lets the logins begin that have waited for the broker's start.
    pub(super) fn resume_logins(&self, queue: &mut EventQueue<Event>) {
        let sessions = self.process.iter().flat_map(|process| &process.sessions);

        for (conn, _) in sessions.filter(|(_, session)| !session.held.is_empty()) {
            self.plan(queue, 0, ServerEvent::Resume(*conn));
        }
    }

    /// Continues with a connection as far as it need not wait any longer.
    pub(super) fn resume(&mut self, around: &mut Around<'_>, conn: ConnId) {
        let Some(session) = self.process.as_mut().and_then(|p| p.sessions.get_mut(&conn)) else {
            return;
        };

        // Claims expect late requests only on connections that the client has closed, not on those
        // that were reset.
        if !around.network.has(session.link) {
            return self.cut(around, conn);
        }

        let now = self.clock.at(around.queue.now()).mono;
        let held = std::mem::take(&mut session.held);
        match session.delayed.take_if(|delayed| delayed.until <= now).map(|delayed| delayed.request)
        {
            Some(DelayedRequest::Counted(request)) => self.admit(around, conn, request),
            Some(DelayedRequest::Uncounted(frame)) => self.frame(around, conn, &frame),
            None => {}
        }

        for frame in held {
            self.frame_arrived(around, conn, frame);
        }
    }
}
