//! Sends a broker's responses in order. If the records of a response are on disk, they are read
//! first.

use std::sync::Arc;

use bytes::Bytes;
use quipu_base::request::OpenRequest;
use quipu_core::exchange::records;
use quipu_protocol::ids::ConnId;
use quipu_protocol::wire;

use super::remote_storage::EitherTier;
use super::{Around, Server};
use crate::claims::connections::Traffic;
use crate::coverage::sometimes;
use crate::response_records;
use crate::scene::Scene;
use crate::world::address::Way;
use crate::world::event::{Read, ServerEvent};
use crate::world::network::Packet;

impl Server {
    /// Sends the next responses, as far as they are ready.
    pub(super) fn flush(&mut self, around: &mut Around<'_>, conn: ConnId) {
        loop {
            let Some(session) = self.process.as_mut().and_then(|p| p.sessions.get_mut(&conn))
            else {
                return;
            };
            if session.reading {
                return;
            }
            match session.replies.front() {
                None => return,
                Some(answer) if records::is_on_disk(answer) => {
                    session.reading = true;
                    return self.plan_read(around.queue, Read::Answer(conn));
                }
                Some(_) => {
                    let (ask, answer) = session.replies.pop().expect("an answer that is there");
                    self.send(around, conn, ask, answer);
                }
            }
        }
    }

    fn send(
        &mut self,
        around: &mut Around<'_>,
        conn: ConnId,
        ask: OpenRequest,
        mut answer: wire::Response,
    ) {
        let Some(process) = &mut self.process else { return };
        let Some(session) = process.sessions.get_mut(&conn) else { return };
        let link = session.link;
        let client = Arc::clone(&session.from);
        let unblocks = !session.held.is_empty() && session.replies.is_answered();
        let now = self.clock.at(around.queue.now());

        let owed_ms = process.meter.response(now.mono, &client, &answer);
        let throttle_ms = answer.throttle(owed_ms).max(owed_ms);
        session.muted_until = session.muted_until.max(now.mono.after_ms(throttle_ms.into()));
        let sent = Traffic::Sent { client: &client, response: &answer, throttle_ms };
        process.observe(around.watch, now.mono, conn, &sent);

        let scene = Scene {
            server: self.id,
            broker: &process.broker,
            disk: &self.disk,
            now,
            turn: self.turn,
            damaged: around.watch.damaged_anywhere[self.id],
            written: &[],
        };
        around.watch.sending(&scene, &answer);
        wire::encode_response(&mut process.out, ask.correlation, ask.version, &answer)
            .expect("what the machine answers can be written");
        let mut pieces = Vec::new();
        process.out.take(&mut pieces);
        // The output begins with the length, but a packet is a frame without it.
        let frame = Bytes::from(pieces.concat()).slice(4..);
        around.network.send(around.queue, link, Way::Down, Packet::Frame(frame));

        if unblocks {
            self.plan(around.queue, 0, ServerEvent::Resume(conn));
        }
    }

    /// Fills a response with the records that were read for it, and sends it.
    pub(super) fn answer_read(&mut self, around: &mut Around<'_>, conn: ConnId) {
        if self.is_writing() {
            sometimes("answer: read from disk during a round");
        }
        let Some(session) = self.process.as_mut().and_then(|p| p.sessions.get_mut(&conn)) else {
            return;
        };
        session.reading = false;
        let (ask, mut answer) = session.replies.pop().expect("an answer that was being read");

        let tiers = EitherTier::new(self, around.queue.now());
        let mut met = response_records::fill(&mut answer, |range| tiers.read(range));
        met.extend(tiers.end(around.queue));

        self.send(around, conn, ask, answer);
        self.flush(around, conn);
        self.step(around, met);
    }
}
