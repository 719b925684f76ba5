//! Sends messages between brokers, as frames over simulated streams.

use bytes::Bytes;
use quipu_metadata::quorum::messages::{Body, Message, QuorumAnswer};
use quipu_protocol::ids::BrokerId;
use quipu_step::interface::Input;
use quipu_step::peer::frame;
use quipu_step::peer::handshake::PeerIdentity;
use quipu_step::peer::message::{Channel, FromController, PeerMessage};

use super::{Around, Server};
use crate::world::address::{LinkId, Way};
use crate::world::event::{Event, ServerEvent};
use crate::world::network::Packet;
use crate::world::peer_streams::Road;

/// The maximum delay of a repeated message in microseconds. It may arrive after elections, and
/// often after a restart.
const ECHO: u64 = 8_000_000;

impl Server {
    /// Sends a message to another broker.
    pub(super) fn say(&mut self, around: &mut Around<'_>, to: BrokerId, message: PeerMessage) {
        let Some(process) = &mut self.process else { return };
        let to = usize::try_from(to.0 - 1).expect("a broker that there is");
        if !process.reaches(to) {
            return;
        }
        let channel = message.channel();
        let pieces = frame::encode(message).expect("what a broker says has a frame");
        let frame = Bytes::from(pieces.concat()).slice(frame::PREFIX_BYTES..);
        self.meter.messages += 1;
        self.meter.bytes += frame.len() as u64;

        let name = process.next_conn();
        let mut road = Road { queue: around.queue, network: around.network, from: self.id, to };
        process.streams.say(&mut road, channel, frame, name);
    }

    /// Returns the number of its streams to and from other brokers.
    pub(in crate::world) fn connections(&self) -> usize {
        self.process.as_ref().map_or(0, |process| process.streams.links().count())
    }

    /// Returns whether its links would dial this address.
    pub(in crate::world) fn calls(&self, address: &str) -> bool {
        self.process.as_ref().is_some_and(|it| it.addresses.values().any(|known| known == address))
    }

    /// Dials another broker after the pause.
    pub(super) fn dial(&mut self, around: &mut Around<'_>, to: usize, channel: Channel) {
        let Some(process) = &mut self.process else { return };
        let name = process.next_conn();
        let mut road = Road { queue: around.queue, network: around.network, from: self.id, to };
        process.streams.dial(&mut road, channel, name);
    }

    /// Handles a packet from another broker.
    pub fn hear(&mut self, around: &mut Around<'_>, (link, from): (LinkId, usize), packet: Packet) {
        let Some(process) = &mut self.process else {
            return around.network.reset(around.queue, link, (true, false));
        };
        match packet {
            Packet::Open => {
                let conn = process.next_conn();
                process.streams.accept(link, from);
                around.network.accept(around.queue, link, conn);
            }
            Packet::Opened => {
                let (queue, network) = (&mut *around.queue, &mut *around.network);
                let road = &mut Road { queue, network, from: self.id, to: from };
                process.streams.opened(road, link, &process.greeting);
            }
            Packet::Greeting(by) => {
                if process.streams.sender(link) == Some(from) {
                    let answer = Packet::Greeting(process.greeting.clone());
                    around.network.send(around.queue, link, Way::Down, answer);
                }
                for replaced in process.streams.greeted(link, from, by.incarnation) {
                    around.network.reset(around.queue, replaced, (true, true));
                }

                // Both sides use the newest version that both support.
                let protocol = by.protocol.min(process.greeting.protocol);
                self.step(around, [Input::Greeted { by: PeerIdentity { protocol, ..by } }]);
            }
            Packet::Frame(frame) if process.streams.sender(link) == Some(from) => {
                if self.echo_rng.below(1000) < self.echoes_per_mille {
                    self.plan_echo(around, from, frame.clone());
                }
                self.told_by(around, from, frame);
            }
            Packet::Part(channel) if process.streams.sender(link) == Some(from) => {
                self.step(around, [Input::Arriving { from: BrokerId(from as i32 + 1), channel }]);
            }
            Packet::Frame(_) | Packet::Part(_) => {}
            Packet::Closed(_) => self.stream_lost(around, link),
        }
    }

    /// Lets a frame arrive a second time. A request can reach only the process that has read it
    /// before: a broker recognises repeated requests from memory, which is enough because no
    /// connection outlives its process.
    fn plan_echo(&mut self, around: &mut Around<'_>, from: usize, frame: Bytes) {
        let wait = self.echo_rng.below(ECHO);
        let is_request = matches!(
            frame::decode(frame.clone()),
            Ok(PeerMessage::Request { .. } | PeerMessage::DetailedRequest { .. })
        );
        let only_in = is_request.then_some(self.life);

        around.queue.plan_in(wait, Event::Echo { server: self.id, only_in, from, frame });
    }

    /// Handles a message from another broker.
    pub fn told_by(&mut self, around: &mut Around<'_>, from: usize, frame: Bytes) {
        let message = frame::decode(frame).expect("what was encoded is decoded");
        if self.process.is_none() {
            return;
        }
        let (now, me) = (around.queue.now(), self.id + 1);
        around
            .watch
            .trace
            .say(now, || format!("broker {me} receives from {}: {}", from + 1, words(&message)));
        if let PeerMessage::FromController(FromController::NotRegistered(why)) = &message {
            self.not_registered = Some(why.clone());
        }

        self.step(around, [Input::Peer { from: BrokerId(from as i32 + 1), message }]);
    }

    /// Handles the loss of a stream. If this broker had dialled it, it is dialled again after a
    /// pause.
    pub(super) fn stream_lost(&mut self, around: &mut Around<'_>, link: LinkId) {
        let Some(process) = &mut self.process else { return };
        let Some(fall) = process.streams.lost(link, self.id as u64) else { return };
        self.plan(around.queue, fall.pause, ServerEvent::Dial(fall.to, fall.channel));
        if !fall.refused {
            self.step(around, [Input::Unlinked { broker: BrokerId(fall.to as i32 + 1) }]);
        }
        // A host without power refuses no connections. This broker therefore learns nothing about
        // half of those that are down.
        if fall.refused && self.rng.below(2) == 0 {
            let (now, me) = (around.queue.now(), self.id + 1);
            around
                .watch
                .trace
                .say(now, || format!("broker {me} cannot connect to {}", fall.to + 1));
            self.step(around, [Input::Absent { broker: BrokerId(fall.to as i32 + 1) }]);
        }
    }
}

/// The maximum length of a message that is printed as it is.
const LONGEST_WORDS: usize = 2_000;

/// Describes a message for the trace.
fn words(message: &PeerMessage) -> String {
    let PeerMessage::Quorum(Message { correlation, epoch, body }) = message else {
        let mut words = format!("{message:?}");
        words.truncate(words.floor_char_boundary(LONGEST_WORDS));
        return words;
    };
    match body {
        Body::Question(question) => {
            format!("question {correlation} in epoch {epoch}: {question:?}")
        }
        Body::Answer(QuorumAnswer::Records { batches, high }) => {
            let places =
                batches.iter().map(|b| (b.header().base_offset.0, b.header().leader_epoch.0));
            let places: Vec<(i64, i32)> = places.collect();
            format!(
                "answer {correlation} in epoch {epoch}: records {places:?}, high watermark {high}"
            )
        }
        Body::Answer(answer) => format!("answer {correlation} in epoch {epoch}: {answer:?}"),
        Body::Flushed(to) => format!("flushed to {to} in epoch {epoch}"),
    }
}
