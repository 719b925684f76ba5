//! A broker's streams to the other brokers. Each is dialled by its sender. Messages wait for a
//! short time while a stream is down.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use quipu_protocol::ids::{BrokerId, ConnId};
use quipu_step::peer::backoff::Backoff;
use quipu_step::peer::handshake::PeerIdentity;
use quipu_step::peer::message::Channel;

use super::address::{LinkId, Place, Way};
use super::event::Event;
use super::event_queue::{EventQueue, Moment};
use super::network::{Network, Packet};

/// How long a message waits for its stream, as in the shell (`PeerLimits::queue_wait`).
const WAIT: Moment = 2_000_000;
/// The maximum number of messages that wait for one stream. If there are more, the oldest are
/// dropped.
const WAITING: usize = 1024;

/// All streams of a process.
#[derive(Default)]
pub(super) struct PeerStreams {
    /// The streams that this broker has dialled, by the broker they lead to and by what they carry.
    own: BTreeMap<(usize, Channel), Stream>,
    /// The streams that other brokers have dialled, each with that broker.
    heard: BTreeMap<LinkId, usize>,
    /// The run that has greeted on each of those.
    runs: BTreeMap<LinkId, u64>,
}

/// A stream to another broker.
#[derive(Default)]
struct Stream {
    link: Option<(LinkId, ConnId)>,
    open: bool,
    waiting: VecDeque<(Moment, Bytes)>,
    failed: u32,
    /// Whether the pause before it is dialled again still lasts.
    pauses: bool,
}

/// The loss of a stream to another broker.
pub(super) struct Fall {
    /// The other broker.
    pub(super) to: usize,
    pub(super) channel: Channel,
    /// Whether the stream was never open.
    pub(super) refused: bool,
    /// The pause before that broker is dialled again, in microseconds.
    pub(super) pause: u64,
}

/// The ends of a stream, and the world it is in.
pub(super) struct Road<'a> {
    pub(super) queue: &'a mut EventQueue<Event>,
    pub(super) network: &'a mut Network,
    pub(super) from: usize,
    pub(super) to: usize,
}

impl PeerStreams {
    /// Sends a message to another broker, now or once the stream is open. If there is no stream,
    /// dials one with `name` as its connection id.
    pub(super) fn say(
        &mut self,
        road: &mut Road<'_>,
        channel: Channel,
        frame: Bytes,
        name: ConnId,
    ) {
        let stream = self.own.entry((road.to, channel)).or_default();
        stream.waiting.push_back((road.queue.now(), frame));
        if stream.waiting.len() > WAITING {
            stream.waiting.pop_front();
        }
        if let Some((link, conn)) = stream.link
            && !road.network.has(link)
        {
            // The other side is gone without a message. A sender finds that out by writing.
            let (at, why) = (Place::Server(road.from), "the connection was reset");
            return road.queue.plan_in(100, Event::Lost { at, link, conn, why });
        }
        stream.go_on(road, name);
    }

    /// Dials another broker after the pause.
    pub(super) fn dial(&mut self, road: &mut Road<'_>, channel: Channel, name: ConnId) {
        if let Some(stream) = self.own.get_mut(&(road.to, channel)) {
            stream.pauses = false;
            stream.go_on(road, name);
        }
    }

    /// Records that a stream to another broker is open, and sends the greeting on it.
    pub(super) fn opened(&mut self, road: &mut Road<'_>, link: LinkId, greeting: &PeerIdentity) {
        let ours = |s: &&mut Stream| s.link.is_some_and(|(own, _)| own == link);
        if let Some(stream) = self.own.values_mut().find(ours) {
            (stream.open, stream.failed) = (true, 0);
            road.network.send(road.queue, link, Way::Up, Packet::Greeting(greeting.clone()));
            stream.flush(road);
        }
    }

    /// Accepts a stream from another broker.
    pub(super) fn accept(&mut self, link: LinkId, from: usize) {
        self.heard.insert(link, from);
    }

    /// Records a greeting, or the answer to one. If it comes late, from a run that has ended,
    /// this returns the streams of the broker's later run. The shell closes those, so that the
    /// later run connects and greets again.
    pub(super) fn greeted(&mut self, link: LinkId, from: usize, run: u64) -> Vec<LinkId> {
        self.runs.insert(link, run);

        let later =
            self.runs.range(link..).filter(|(_, other)| **other != run).map(|(other, _)| *other);
        later.filter(|other| self.sender(*other) == Some(from)).collect()
    }

    /// Returns the connections of the streams in both directions.
    pub(super) fn links(&self) -> impl Iterator<Item = LinkId> + '_ {
        let own = self.own.values().filter_map(|stream| stream.link.map(|(link, _)| link));

        own.chain(self.heard.keys().copied())
    }

    /// Returns the broker that sends on an accepted stream.
    pub(super) fn sender(&self, link: LinkId) -> Option<usize> {
        self.heard.get(&link).copied()
    }

    /// Returns whether another broker has a stream to this one.
    pub(super) fn is_heard(&self, from: usize) -> bool {
        self.heard.values().any(|sender| *sender == from)
    }

    /// Removes a lost stream. Returns the details if it was a stream to another broker.
    pub(super) fn lost(&mut self, link: LinkId, seed: u64) -> Option<Fall> {
        self.heard.remove(&link);
        self.runs.remove(&link);

        let ours =
            |(_, s): &(&(usize, Channel), &mut Stream)| s.link.is_some_and(|(own, _)| own == link);
        let ((to, channel), stream) = self.own.iter_mut().find(ours)?;
        let refused = !stream.open;
        (stream.link, stream.open, stream.pauses) = (None, false, true);
        stream.failed += 1;
        let pause = Backoff::default().pause(seed, BrokerId(*to as i32 + 1), stream.failed);
        Some(Fall { to: *to, channel: *channel, refused, pause: pause.as_micros() as u64 })
    }
}

impl Stream {
    fn go_on(&mut self, road: &mut Road<'_>, name: ConnId) {
        if self.open {
            self.flush(road);
        } else if self.link.is_none() && !self.pauses && !self.waiting.is_empty() {
            let (from, to) = (Place::Server(road.from), Place::Server(road.to));
            self.link = Some((road.network.connect(road.queue, from, to, name), name));
        }
    }

    fn flush(&mut self, road: &mut Road<'_>) {
        let Some((link, _)) = self.link else { return };
        let now = road.queue.now();
        for (since, frame) in self.waiting.drain(..) {
            if now <= since + WAIT {
                road.network.send(road.queue, link, Way::Up, Packet::Frame(frame));
            }
        }
    }
}
