//! Brokers that only exchange messages, each in its own runtime, and a raw connection that pretends
//! to be a broker.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use bytes::Bytes;
use quipu_metadata::quorum::messages::{Body, Message, QuorumAnswer};
use quipu_net::peer::{LinkStatus, PeerCounts, PeerEvent, PeerLimits, PeerOptions, Peers};
use quipu_protocol::ids::{BrokerId, LeaderEpoch, Offset};
use quipu_protocol::record::{Batch, BatchBuilder};
use quipu_protocol::time::Timestamp;
use quipu_step::peer::frame;
use quipu_step::peer::handshake::{Me, Reception};
use quipu_step::peer::message::PeerMessage;
use quipu_step::peer::stream_prefix::FRONT;

/// The timeout for everything that a test waits for, on a busy machine.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

/// The links of one broker.
pub(crate) struct Broker {
    pub(crate) id: BrokerId,
    pub(crate) address: SocketAddr,
    peers: Option<Peers>,
    heard: Receiver<(BrokerId, PeerMessage)>,
    absent: Receiver<BrokerId>,
    unlinked: Receiver<BrokerId>,
    runtime: Option<tokio::runtime::Runtime>,
}

/// Returns the identity of a broker of a cluster.
pub(crate) fn me(id: i32, cluster: &str) -> Me {
    Me {
        cluster: Some(cluster.to_owned()),
        id: BrokerId(id),
        directory: [id as u8; 16],
        incarnation: id as u64,
        address: None,
        runs: Vec::new(),
    }
}

impl Broker {
    /// Starts a broker on a free port. It does not know any other broker yet.
    pub(crate) fn start(id: i32, cluster: &str) -> Broker {
        Broker::start_at("127.0.0.1:0".parse().unwrap(), me(id, cluster), |_| {})
    }

    /// Starts a broker of cluster A with limits that `change` adjusts.
    pub(crate) fn start_with(id: i32, change: impl FnOnce(&mut PeerLimits)) -> Broker {
        Broker::start_at("127.0.0.1:0".parse().unwrap(), me(id, "A"), change)
    }

    pub(crate) fn start_at(
        listen: SocketAddr,
        me: Me,
        change: impl FnOnce(&mut PeerLimits),
    ) -> Broker {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        let runtime = builder.worker_threads(2).enable_all().build().unwrap();
        // Messages must not expire in their queue on a busy machine.
        let mut limits = PeerLimits { queue_wait: PATIENCE, ..PeerLimits::default() };
        change(&mut limits);
        let id = me.id;
        let addresses = BTreeMap::new();
        let options =
            PeerOptions { security: Default::default(), me, listen, addresses, seed: 1, limits };
        let (tell, heard) = channel();
        let (tell_absent, absent) = channel();
        let (tell_unlinked, unlinked) = channel();
        // Sending fails while the `Broker` is being dropped, and that does not matter.
        let deliver = move |from, heard| match heard {
            PeerEvent::Handshake(_) | PeerEvent::Arriving(_) | PeerEvent::TooOld => {}
            PeerEvent::Messages(messages) => {
                messages.into_iter().for_each(|message| drop(tell.send((from, message))))
            }
            PeerEvent::Absent => drop(tell_absent.send(from)),
            PeerEvent::Unlinked => drop(tell_unlinked.send(from)),
        };
        let peers = runtime.block_on(Peers::start(options, deliver)).unwrap();
        let address = peers.local_addr();
        let peers = Some(peers);
        let runtime = Some(runtime);
        Broker { id, address, peers, heard, absent, unlinked, runtime }
    }

    pub(crate) fn peers(&self) -> &Peers {
        self.peers.as_ref().expect("it runs until it is dropped")
    }

    /// Sets the addresses of the other brokers.
    pub(crate) fn know(&self, others: &[(BrokerId, SocketAddr)]) {
        self.peers().set_addresses(others.iter().map(|(id, at)| (*id, at.to_string())).collect());
    }

    /// Sets the id of the cluster.
    pub(crate) fn learn(&self, cluster: &str) {
        self.peers().set_cluster(cluster);
    }

    pub(crate) fn send(&self, to: BrokerId, message: PeerMessage) {
        self.peers().send(to, message);
    }

    /// Waits until everything has been written.
    pub(crate) fn drain(&self) {
        let runtime = self.runtime.as_ref().expect("it runs until it is dropped");
        runtime.block_on(self.peers().drained(PATIENCE));
    }

    pub(crate) fn counts(&self) -> PeerCounts {
        self.peers().counts()
    }

    pub(crate) fn link(&self, to: BrokerId) -> LinkStatus {
        self.peers().links().remove(&to).expect("there is such a link")
    }

    /// Returns the next message and its sender.
    pub(crate) fn hear(&self) -> (BrokerId, PeerMessage) {
        self.heard.recv_timeout(PATIENCE).expect("a message in time")
    }

    /// Returns the next broker whose host refuses connections at its address.
    pub(crate) fn misses(&self) -> BrokerId {
        self.absent.recv_timeout(PATIENCE).expect("it is missed in time")
    }

    /// Returns the next broker to which the link broke.
    pub(crate) fn parts_from(&self) -> BrokerId {
        self.unlinked.recv_timeout(PATIENCE).expect("the link is missed in time")
    }

    /// Returns whether there are no more received messages.
    pub(crate) fn has_heard_nothing(&self) -> bool {
        self.heard.try_recv().is_err()
    }

    /// Waits until `is_so` returns true.
    pub(crate) fn wait_until(&self, what: &str, is_so: impl Fn(&Broker) -> bool) {
        let start = Instant::now();
        while !is_so(self) {
            assert!(
                start.elapsed() < PATIENCE,
                "not so: {what}; {:?} {:?}",
                self.counts(),
                self.peers().links()
            );
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        self.peers().stop();
        self.peers = None;
        // The port is free only after all tasks have ended.
        drop(self.runtime.take());
    }
}

/// Gives each of two brokers the address of the other.
pub(crate) fn introduce(a: &Broker, b: &Broker) {
    a.know(&[(b.id, b.address)]);
    b.know(&[(a.id, a.address)]);
}

/// Returns a message that a test recognizes by its number.
pub(crate) fn numbered(correlation: u64) -> PeerMessage {
    say(correlation, Body::Flushed(Offset(7)))
}

/// Returns a message that contains record batches.
pub(crate) fn records(correlation: u64, batches: Vec<Batch>) -> PeerMessage {
    say(correlation, Body::Answer(QuorumAnswer::Records { batches, high: Offset(7) }))
}

fn say(correlation: u64, body: Body) -> PeerMessage {
    PeerMessage::Quorum(Message { correlation, epoch: LeaderEpoch(5), body })
}

pub(crate) fn number(message: &PeerMessage) -> u64 {
    let PeerMessage::Quorum(message) = message else { panic!("not of the quorum: {message:?}") };
    message.correlation
}

pub(crate) fn batch(offset: i64, value: &[u8]) -> Batch {
    let mut builder = BatchBuilder::new();
    builder.push(Timestamp(1_700_000_000_000), None, Some(value));
    let mut batch = builder.build();
    batch.stamp(Offset(offset), LeaderEpoch(4));
    batch
}

/// Returns the encoded bytes of a message.
pub(crate) fn bytes(message: &PeerMessage) -> Bytes {
    frame::encode(message.clone()).unwrap().concat().into()
}

/// A raw connection, on which a test sends every byte itself.
pub(crate) struct Stranger(pub(crate) TcpStream);

impl Stranger {
    pub(crate) fn connect(to: SocketAddr) -> Stranger {
        Stranger::over(TcpStream::connect(to).unwrap())
    }

    pub(crate) fn over(socket: TcpStream) -> Stranger {
        socket.set_read_timeout(Some(PATIENCE)).unwrap();
        Stranger(socket)
    }

    /// Connects and sends the greeting of a broker of cluster A. Returns the reply.
    pub(crate) fn greet(as_id: i32, to: &Broker) -> (Stranger, Reception) {
        let mut stranger = Stranger::connect(to.address);
        stranger.say(&me(as_id, "A").hello(to.id).to_bytes());
        let reception = stranger.reception();
        (stranger, reception)
    }

    pub(crate) fn say(&mut self, bytes: &[u8]) {
        self.0.write_all(bytes).unwrap();
    }

    /// Reads the fixed first bytes and returns the greeting that follows them.
    pub(crate) fn greeting(&mut self) -> Vec<u8> {
        let mut front = [0; FRONT.len()];
        self.0.read_exact(&mut front).unwrap();
        assert_eq!(front, FRONT);
        let mut length = [0; 4];
        self.0.read_exact(&mut length).unwrap();
        let mut body = vec![0; u32::from_be_bytes(length) as usize];
        self.0.read_exact(&mut body).unwrap();
        body
    }

    pub(crate) fn reception(&mut self) -> Reception {
        Reception::read(&self.greeting()).unwrap()
    }

    /// Returns whether the other side closes the connection. Keep-alives may arrive before that.
    pub(crate) fn is_closed(&mut self) -> bool {
        let mut rest = Vec::new();
        match self.0.read_to_end(&mut rest) {
            Ok(_) => rest.iter().all(|byte| *byte == 0),
            Err(error) => error.kind() == std::io::ErrorKind::ConnectionReset,
        }
    }
}
