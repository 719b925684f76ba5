//! The network between processes. Its connections deliver packets in order, late, or not at all.
//!
//! The fault model:
//! - Every packet takes a drawn time. Some packets are lost and sent again by TCP, which only takes
//!   longer.
//! - A direction between two machines can be cut. Packets then wait in the connection until the
//!   direction is healed.
//! - A connection can be reset. Packets in flight are lost. Both ends learn of it, or only one
//!   (half-open).
//! - A wall is a set of directions between brokers that are cut together. Several walls may exist
//!   at once.
//! - A path can be slow. All packets in that direction then take longer by a fixed time.
//! - In a plan with costs, the paths between brokers have a round trip and a bandwidth.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use quipu_protocol::ids::ConnId;
use quipu_step::peer::frame::{self, PROGRESS_INTERVAL};
use quipu_step::peer::handshake::PeerIdentity;
use quipu_step::peer::message::Channel;

pub use super::address::{LinkId, Place, Way};
use super::event::Event;
use super::event_queue::{EventQueue, Moment};
use super::link_costs::LinkCosts;
use crate::plan::costs::Costs;
use crate::rng::Rng;

/// A packet on a connection.
#[derive(Clone, Debug)]
pub enum Packet {
    /// Up: the request to open the connection.
    Open,
    /// Down: the connection is open.
    Opened,
    /// The first message of a broker on a stream to another one, and the answer to it.
    Greeting(PeerIdentity),
    /// A frame without its length.
    Frame(Bytes),
    /// Some bytes of a frame between brokers that takes long.
    Part(Channel),
    /// The other side has closed the connection, or does not exist.
    Closed(&'static str),
}

/// The latencies and losses of packets.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct Weather {
    /// The minimum time that a packet takes, in microseconds.
    pub least_us: u64,
    /// The additional time on average, in microseconds.
    pub spread_us: u64,
    /// How many packets in a thousand are lost and sent again.
    pub lost_per_mille: u64,
}

impl Weather {
    /// A quiet network.
    pub const FAIR: Weather = Weather { least_us: 50, spread_us: 200, lost_per_mille: 0 };
}

struct Link {
    ends: (Place, Place),
    /// The connection's id on each side. The accepting side has none before it accepts.
    names: (ConnId, Option<ConnId>),
    up: Lane,
    down: Lane,
}

#[derive(Default)]
struct Lane {
    packets: VecDeque<Packet>,
    /// No packet arrives before this moment.
    free_at: Moment,
}

/// The network with all connections.
pub struct Network {
    links: BTreeMap<LinkId, Link>,
    opened: LinkId,
    weather: Weather,
    /// The directions that are cut, each from one machine to another.
    cuts: BTreeSet<(Place, Place)>,
    /// The walls, by name: sets of directions that are cut together.
    walls: BTreeMap<usize, BTreeSet<(Place, Place)>>,
    /// The additional time that packets take in a direction, in microseconds.
    slow: BTreeMap<(Place, Place), u64>,
    costs: Option<LinkCosts>,
    rng: Rng,
}

/// A packet at its destination.
pub struct Arrival {
    /// The machine that sent it.
    pub from: Place,
    /// The machine that receives it.
    pub to: Place,
    /// The connection's id at the receiver, or `None` if the receiver has not accepted the
    /// connection.
    pub conn: Option<ConnId>,
    /// The connection.
    pub link: LinkId,
    /// The packet.
    pub packet: Packet,
}

impl Network {
    /// Creates a quiet network. Its behaviour is drawn from `seed`.
    pub fn new(seed: u64) -> Network {
        Network {
            links: BTreeMap::new(),
            opened: 0,
            weather: Weather::FAIR,
            cuts: BTreeSet::new(),
            walls: BTreeMap::new(),
            slow: BTreeMap::new(),
            costs: None,
            rng: Rng::new(seed),
        }
    }

    /// Sets the latencies and losses from now on.
    pub fn set_weather(&mut self, weather: Weather) {
        self.weather = weather;
    }

    /// Charges for the distance and the bytes of packets between brokers.
    pub fn set_costs(&mut self, costs: Option<&Costs>) {
        self.costs = costs.map(LinkCosts::new);
    }

    /// Requests a connection.
    pub fn connect(
        &mut self,
        queue: &mut EventQueue<Event>,
        from: Place,
        to: Place,
        name: ConnId,
    ) -> LinkId {
        self.opened += 1;
        let link = Link {
            ends: (from, to),
            names: (name, None),
            up: Lane::default(),
            down: Lane::default(),
        };
        self.links.insert(self.opened, link);
        self.send(queue, self.opened, Way::Up, Packet::Open);
        self.opened
    }

    /// Accepts a connection under this id. The connection is open from now on.
    pub fn accept(&mut self, queue: &mut EventQueue<Event>, link: LinkId, name: ConnId) {
        if let Some(found) = self.links.get_mut(&link) {
            found.names.1 = Some(name);
            self.send(queue, link, Way::Down, Packet::Opened);
        }
    }

    /// Sends a packet. If the connection is gone, the packet is dropped.
    pub fn send(&mut self, queue: &mut EventQueue<Event>, link: LinkId, way: Way, packet: Packet) {
        let mut takes = self.draw_time();
        let Some(found) = self.links.get_mut(&link) else { return };
        takes += self.slow.get(&found.ends_of(way)).copied().unwrap_or(0);
        let mut transfer_us = 0;
        if let Some(costs) = &mut self.costs {
            let bytes = if let Packet::Frame(frame) = &packet { frame.len() } else { 0 };
            transfer_us = costs.send(queue.now(), found.ends_of(way), bytes as u64);
        }

        let lane = found.lane(way);
        let begins_at = lane.free_at.max(queue.now() + takes);
        let ends_at = begins_at.max(queue.now() + takes + transfer_us);

        let every_us = PROGRESS_INTERVAL.as_micros() as u64;
        let parts = (1..).map(|part| begins_at + part * every_us).take_while(|at| *at < ends_at);
        let channel = (begins_at + every_us < ends_at).then(|| packet.channel()).flatten();

        for (at, channel) in parts.filter_map(|at| Some((at, channel?))) {
            lane.packets.push_back(Packet::Part(channel));
            queue.plan(at, Event::Packet { link, way });
        }

        lane.packets.push_back(packet);
        lane.free_at = ends_at;
        queue.plan(ends_at, Event::Packet { link, way });
    }

    fn draw_time(&mut self) -> u64 {
        let Weather { least_us, spread_us, lost_per_mille } = self.weather;
        // Roughly exponential: the smaller of two draws, now and then longer by resends.
        let spread = self.rng.below(2 * spread_us + 1).min(self.rng.below(2 * spread_us + 1));
        let mut takes = least_us + spread;
        let mut again = 200_000;
        while self.rng.below(1000) < lost_per_mille && again < 10_000_000 {
            takes += again;
            again *= 2;
        }
        takes
    }

    /// Returns the packet that is due on a connection, unless its direction is cut or the
    /// connection is gone.
    pub fn arrive(&mut self, link: LinkId, way: Way) -> Option<Arrival> {
        let (from, to) = self.links.get(&link)?.ends_of(way);
        if self.is_cut((from, to)) {
            return None;
        }
        let found = self.links.get_mut(&link)?;
        let packet = found.lane(way).packets.pop_front()?;
        let conn = if to == found.ends.0 { Some(found.names.0) } else { found.names.1 };
        if matches!(packet, Packet::Closed(_)) {
            self.links.remove(&link);
        }
        Some(Arrival { from, to, conn, link, packet })
    }

    /// Returns the machine that receives the packets in one direction of a connection.
    pub fn destination(&self, link: LinkId, way: Way) -> Option<Place> {
        self.links.get(&link).map(|link| link.ends_of(way).1)
    }

    /// Returns whether the direction between two machines is cut.
    pub fn is_cut(&self, way: (Place, Place)) -> bool {
        self.cuts.contains(&way) || self.walls.values().any(|wall| wall.contains(&way))
    }

    /// Cuts all directions of a wall.
    pub fn wall_off(&mut self, name: usize, wall: BTreeSet<(Place, Place)>) {
        self.walls.insert(name, wall);
    }

    /// Heals a wall. `breaks` percent of the connections across it are reset with all waiting
    /// packets, and both ends learn of it. On the others, the waiting packets arrive now.
    pub fn take_down(&mut self, queue: &mut EventQueue<Event>, name: usize, breaks: u64) {
        let Some(wall) = self.walls.remove(&name) else { return };
        let across: Vec<LinkId> = self
            .links
            .iter()
            .filter(|(_, l)| wall.contains(&l.ends) || wall.contains(&(l.ends.1, l.ends.0)))
            .map(|(id, _)| *id)
            .collect();
        for link in across {
            if self.rng.percent(breaks) {
                self.reset(queue, link, (true, true));
            }
        }
        for way in wall {
            if !self.is_cut(way) {
                self.resume(queue, way.0, way.1);
            }
        }
    }

    /// Delays all packets in a direction by this many microseconds; 0 ends the delay.
    pub fn set_slow(&mut self, from: Place, to: Place, by_us: u64) {
        self.slow.insert((from, to), by_us);
    }

    /// Cuts a direction, or heals it. Waiting packets then continue.
    pub fn set_cut(&mut self, queue: &mut EventQueue<Event>, from: Place, to: Place, cut: bool) {
        if cut {
            self.cuts.insert((from, to));
        } else if self.cuts.remove(&(from, to)) {
            self.resume(queue, from, to);
        }
    }

    /// Heals every direction.
    pub fn heal(&mut self, queue: &mut EventQueue<Event>) {
        self.slow.clear();
        for (from, to) in std::mem::take(&mut self.cuts) {
            self.resume(queue, from, to);
        }
        let walls: Vec<usize> = self.walls.keys().copied().collect();
        walls.into_iter().for_each(|name| self.take_down(queue, name, 50));
    }

    fn resume(&mut self, queue: &mut EventQueue<Event>, from: Place, to: Place) {
        for (id, link) in &mut self.links {
            for way in [Way::Up, Way::Down] {
                if link.ends_of(way) == (from, to) {
                    // This plans one event for each packet. Events that were planned before find no
                    // packets left, which is harmless.
                    link.lane(way).packets.iter().for_each(|_| {
                        queue.plan_in(1, Event::Packet { link: *id, way });
                    });
                }
            }
        }
    }

    /// Closes a connection in order. The other end learns of it after everything that was sent
    /// before.
    pub fn close(&mut self, queue: &mut EventQueue<Event>, link: LinkId, by: Place) {
        let Some(found) = self.links.get_mut(&link) else { return };
        let way = if found.ends.0 == by { Way::Up } else { Way::Down };
        // The end that has closed the connection receives nothing any more.
        found.lane(if way == Way::Up { Way::Down } else { Way::Up }).packets.clear();
        self.send(queue, link, way, Packet::Closed("the other side closed the connection"));
    }

    /// Returns all connections of a machine.
    pub fn links_of(&self, place: Place) -> Vec<LinkId> {
        let at = |link: &Link| link.ends.0 == place || link.ends.1 == place;
        self.links.iter().filter(|(_, link)| at(link)).map(|(id, _)| *id).collect()
    }

    /// Returns the connections that one machine has opened to another.
    pub fn links_between(&self, user: Place, server: Place) -> Vec<LinkId> {
        self.links
            .iter()
            .filter(|(_, link)| link.ends == (user, server))
            .map(|(id, _)| *id)
            .collect()
    }

    /// Resets a connection. Packets in flight are lost. `tell` says whether the side that connected
    /// and the other side learn of it.
    pub fn reset(&mut self, queue: &mut EventQueue<Event>, link: LinkId, tell: (bool, bool)) {
        let Some(found) = self.links.remove(&link) else { return };
        let why = "the connection was reset";
        if tell.0 {
            queue.plan_in(1, Event::Lost { at: found.ends.0, link, conn: found.names.0, why });
        }
        if let (true, Some(conn)) = (tell.1, found.names.1) {
            queue.plan_in(1, Event::Lost { at: found.ends.1, link, conn, why });
        }
    }

    /// Returns whether a connection still exists.
    pub fn has(&self, link: LinkId) -> bool {
        self.links.contains_key(&link)
    }
}

impl Packet {
    /// Returns the connection on which a frame between brokers travels.
    fn channel(&self) -> Option<Channel> {
        let Packet::Frame(bytes) = self else { return None };

        frame::decode(bytes.clone()).ok().map(|message| message.channel())
    }
}

impl Link {
    fn lane(&mut self, way: Way) -> &mut Lane {
        match way {
            Way::Up => &mut self.up,
            Way::Down => &mut self.down,
        }
    }

    fn ends_of(&self, way: Way) -> (Place, Place) {
        match way {
            Way::Up => self.ends,
            Way::Down => (self.ends.1, self.ends.0),
        }
    }
}
