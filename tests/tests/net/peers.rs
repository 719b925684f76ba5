//! Links between brokers: they carry messages in order, and refuse everybody else.

use std::io::Read;
use std::net::TcpListener;
use std::time::Duration;

use quipu_launcher::addresses;
use quipu_log::replica::messages::{FetchResult, Incarnation, PartitionAnswer, ReplicaAnswer};
use quipu_metadata::quorum::messages::{Body, QuorumAnswer};
use quipu_net::peer::PeerLimits;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId, Offset};
use quipu_protocol::record::Batch;
use quipu_protocol::wire::messages::metadata::MetadataRequest;
use quipu_step::peer::handshake::{Hello, Me, Reception};
use quipu_step::peer::message::{Carried, Channel, PeerMessage};

use super::peer::{
    Broker, PATIENCE, Stranger, batch, bytes, introduce, me, number, numbered, records,
};
use crate::client::Client;
use crate::server::Server;

/// Starts broker 2, which accepts broker 1. Also returns the listener at broker 1's address, which
/// never answers.
pub(super) fn listening(change: impl FnOnce(&mut PeerLimits)) -> (Broker, TcpListener) {
    let broker = Broker::start_with(2, change);
    let mute = mute();
    broker.know(&[(BrokerId(1), mute.local_addr().unwrap())]);
    (broker, mute)
}

/// Returns a port that accepts connections and never answers.
fn mute() -> TcpListener {
    TcpListener::bind("127.0.0.1:0").unwrap()
}

#[test]
fn peers_exchange_messages_with_unchanged_records() {
    let a = Broker::start(1, "A");
    let b = Broker::start(2, "A");
    introduce(&a, &b);
    let sent = vec![batch(10, b"small"), batch(11, &vec![7; 5 << 20]), batch(12, b"")];
    a.send(b.id, records(1, sent.clone()));
    b.send(a.id, numbered(2));
    let (from, message) = b.hear();
    assert_eq!((from, number(&message)), (a.id, 1));
    let PeerMessage::Quorum(message) = message else { panic!("not of the quorum: {message:?}") };
    let Body::Answer(QuorumAnswer::Records { batches, .. }) = message.body else {
        panic!("other words")
    };
    let whole = |batches: &[Batch]| batches.iter().map(Batch::to_bytes).collect::<Vec<_>>();
    assert!(whole(&batches) == whole(&sent), "the same bytes");
    let (from, message) = a.hear();
    assert_eq!((from, number(&message)), (b.id, 2));
}

#[test]
fn link_in_a_large_cluster_connects_at_its_first_message() {
    let broker = Broker::start(1, "A");
    let ports: Vec<TcpListener> = (0..20).map(|_| mute()).collect();
    let addresses = ports.iter().map(|port| port.local_addr().unwrap());
    broker.know(&Vec::from_iter((2..).map(BrokerId).zip(addresses)));

    broker.send(BrokerId(2), numbered(1));
    ports[0].accept().unwrap();

    for port in &ports[1..] {
        port.set_nonblocking(true).unwrap();
        assert!(port.accept().is_err(), "a link without messages has connected");
    }
}

#[test]
fn peer_messages_arrive_in_order() {
    let a = Broker::start_with(1, |limits| limits.queue_messages = 10_000);
    let b = Broker::start(2, "A");
    introduce(&a, &b);
    (0..5000).for_each(|n| a.send(b.id, numbered(n)));
    let heard: Vec<u64> = (0..5000).map(|_| number(&b.hear().1)).collect();
    assert!(heard.iter().copied().eq(0..5000), "{heard:?}");
    assert_eq!((a.counts().sent, a.counts().dropped, a.counts().linked), (5000, 0, 1));
}

#[test]
fn broker_of_another_cluster_is_refused_with_a_reason() {
    let a = Broker::start(1, "A");
    let b = Broker::start(2, "B");
    introduce(&a, &b);
    a.send(b.id, numbered(1));
    for (broker, other) in [(&a, &b), (&b, &a)] {
        broker.wait_until("it is told why", |broker| {
            broker
                .link(other.id)
                .last_error
                .is_some_and(|why| why.contains("\"A\"") && why.contains("\"B\""))
        });
        broker.wait_until("it was tried again", |broker| broker.counts().refused > 2);
        assert!(!broker.link(other.id).is_up);
        assert_eq!((broker.counts().accepted, broker.counts().received), (0, 0));
    }
    assert!(b.has_heard_nothing());
    assert_eq!(a.link(b.id).waiting, 1, "it waits for the broker that was meant");
}

#[test]
fn greeting_for_another_broker_is_refused_with_a_reason() {
    let (broker, _mute) = listening(|_| {});
    let good = me(1, "A").hello(BrokerId(2));
    for (hello, words) in [
        (Hello { protocol: 99, ..good.clone() }, "version 99"),
        (Hello { to: BrokerId(3), ..good.clone() }, "looks for broker 3"),
        (Hello { from: BrokerId(4), ..good.clone() }, "knows no broker 4"),
        (Hello { from: BrokerId(2), ..good.clone() }, "node.id=2"),
    ] {
        let mut stranger = Stranger::connect(broker.address);
        stranger.say(&hello.to_bytes());
        let Reception::Refused(why) = stranger.reception() else {
            panic!("{words}: it was welcome")
        };
        assert!(why.to_string().contains(words), "{words}: {why}");
        assert!(stranger.is_closed());
    }
    // A refusal is counted after its connection is closed.
    broker.wait_until("all are refused", |broker| broker.counts().refused == 4);
    assert_eq!(broker.counts().accepted, 0);
}

#[test]
fn clients_at_the_peer_port_are_refused() {
    let (broker, _mute) = listening(|_| {});
    let mut kafka = Client::connect(broker.address);
    kafka.send(MetadataRequest::default(), 12);
    assert!(kafka.is_closed());
    for bytes in
        [&b"GET / HTTP/1.1\r\nHost: x\r\n\r\n"[..], &[0x16, 3, 1, 0, 200, 1, 0], b"QPEER\x02......"]
    {
        let mut stranger = Stranger::connect(broker.address);
        stranger.say(bytes);
        assert!(stranger.is_closed());
    }
    let mut huge = Stranger::connect(broker.address);
    huge.say(b"QPEER\x01\x7f\xff\xff\xff");
    assert!(huge.is_closed(), "nobody has so much to say before it is welcome");
    broker.wait_until("all are refused", |broker| broker.counts().refused == 5);
    assert_eq!((broker.counts().accepted, broker.counts().received), (0, 0));
}

#[test]
fn broker_at_a_client_port_is_told_so() {
    let server = Server::start(|_| {});
    let broker = Broker::start(2, "A");
    broker.know(&[(BrokerId(1), server.address)]);
    broker.wait_until("it is told", |broker| {
        let trouble = broker.link(BrokerId(1)).last_error;
        trouble.is_some_and(|why| why.contains("port for clients") && why.contains("quipu.voters"))
    });
}

#[test]
fn link_returns_with_its_broker() {
    let a = Broker::start(1, "A");
    let b = Broker::start_at(addresses::free(1)[0], me(2, "A"), |_| {});
    introduce(&a, &b);
    a.send(b.id, numbered(1));
    assert_eq!(number(&b.hear().1), 1);
    let address = b.address;
    drop(b);
    a.wait_until("the link is lost", |a| !a.link(BrokerId(2)).is_up);
    assert_eq!(a.parts_from(), BrokerId(2), "the link broke");
    assert_eq!(a.misses(), BrokerId(2), "its host refuses the connection");
    a.send(BrokerId(2), numbered(2));
    let b = Broker::start_at(address, me(2, "A"), |_| {});
    introduce(&a, &b);
    assert_eq!(number(&b.hear().1), 2, "what was sent meanwhile has waited");
    a.wait_until("it is up", |a| a.link(b.id).is_up);
    assert_eq!(a.link(b.id).last_error, None);
    b.send(a.id, numbered(3));
    assert_eq!(number(&a.hear().1), 3);
}

#[test]
fn full_queue_drops_the_oldest_messages() {
    let a =
        Broker::start_with(1, |limits| (limits.queue_messages, limits.queue_bytes) = (10, 100_000));
    let b = Broker::start(2, "A");
    let mute = mute();
    a.know(&[(b.id, mute.local_addr().unwrap())]);
    b.know(&[(a.id, a.address)]);
    (1..=500).for_each(|n| a.send(b.id, numbered(n)));
    assert_eq!((a.link(b.id).waiting, a.counts().dropped), (10, 490));
    for n in 501..=600 {
        a.send(b.id, records(n, vec![batch(0, &[1; 30_000])]));
        assert!(a.link(b.id).waiting_bytes <= 100_000);
    }
    assert_eq!(a.link(b.id).waiting, 3);
    a.know(&[(b.id, b.address)]);
    let heard: Vec<u64> = (0..3).map(|_| number(&b.hear().1)).collect();
    assert_eq!(heard, [598, 599, 600], "the newest, also when the address was another");
    assert_eq!(a.counts().dropped, 597);
    a.send(BrokerId(77), numbered(1));
    assert_eq!(a.counts().dropped, 598, "nobody knows where broker 77 is");
}

#[test]
fn newer_connection_replaces_the_older_one() {
    let (broker, _mute) = listening(|_| {});
    let (mut older, _) = Stranger::greet(1, &broker);
    older.say(&bytes(&numbered(1)));
    assert_eq!(number(&broker.hear().1), 1);
    let (mut newer, reception) = Stranger::greet(1, &broker);
    assert!(matches!(reception, Reception::Welcome(_)));
    assert!(older.is_closed());
    newer.say(&bytes(&numbered(2)));
    assert_eq!(number(&broker.hear().1), 2);
    assert_eq!(broker.counts().accepted, 2);
}

#[test]
fn late_answer_of_an_ended_run_has_its_successor_greet_again() {
    let (broker, listener) = listening(|_| {});
    broker.send(BrokerId(1), numbered(1));
    let mut ended = Stranger::over(listener.accept().unwrap().0);
    ended.greeting();
    let (mut successor, _) = Stranger::greet(1, &broker);

    let earlier = Me { incarnation: 99, ..me(1, "A") };
    ended.say(&Reception::Welcome(earlier.welcome()).to_bytes());

    assert!(successor.is_closed());
    assert_eq!(broker.counts().cut, 0, "it was closed for its silence");
}

#[test]
fn two_brokers_with_one_node_id_are_reported() {
    let (broker, _mute) = listening(|_| {});
    let mut held = Vec::new();
    for (incarnation, doubled) in [(5, 0), (6, 0), (6, 0), (7, 0), (6, 1), (7, 2)] {
        let mut stranger = Stranger::connect(broker.address);
        stranger.say(&Hello { incarnation, ..me(1, "A").hello(broker.id) }.to_bytes());
        assert!(matches!(stranger.reception(), Reception::Welcome(_)));
        stranger.say(&bytes(&numbered(1)));
        // The connection is counted before its message is delivered.
        broker.hear();
        assert_eq!(broker.counts().doubled, doubled, "{incarnation}");
        held.push(stranger);
    }
}

#[test]
fn copy_does_not_displace_the_broker_that_answers() {
    let original = Broker::start(1, "A");
    let broker = Broker::start(2, "A");
    introduce(&original, &broker);
    broker.wait_until("both links are up", |it| it.link(original.id).is_up);
    original.send(broker.id, numbered(1));
    broker.hear();

    for address in [original.address.to_string(), "127.0.0.1:1".to_owned()] {
        let copy = Me { incarnation: 99, address: Some(address), ..me(1, "A") };
        let mut stranger = Stranger::connect(broker.address);
        stranger.say(&copy.hello(broker.id).to_bytes());

        let Reception::Refused(why) = stranger.reception() else { panic!("the copy is welcome") };
        assert!(why.to_string().contains("another process of broker 1 runs"), "{why}");
    }

    original.send(broker.id, numbered(2));
    assert_eq!((number(&broker.hear().1), original.counts().linked), (2, 1));
}

#[test]
fn damaged_frame_ends_the_connection_after_earlier_messages() {
    let (broker, _mute) = listening(|_| {});
    let mut damaged = bytes(&records(2, vec![batch(0, b"some value")])).to_vec();
    *damaged.last_mut().unwrap() ^= 1;
    for bad in [damaged, vec![0xff; 8], vec![0, 0, 0, 1, 0], b"\0\0\0\x04\0\0\0\0".to_vec()] {
        let (mut stranger, _) = Stranger::greet(1, &broker);
        stranger.say(&[&bytes(&numbered(1))[..], &bad].concat());
        assert_eq!(number(&broker.hear().1), 1);
        assert!(stranger.is_closed(), "{bad:?}");
    }
    broker.wait_until("all are counted", |broker| broker.counts().cut == 4);
    assert!(broker.has_heard_nothing());
}

#[test]
fn connection_without_a_greeting_is_closed() {
    let (broker, _mute) =
        listening(|limits| (limits.unfinished, limits.handshake) = (2, Duration::from_millis(300)));
    let silent: Vec<Stranger> = (0..20).map(|_| Stranger::connect(broker.address)).collect();
    assert!(silent.into_iter().all(|mut stranger| stranger.is_closed()));
    broker.wait_until("all are refused", |broker| broker.counts().refused == 20);
    let (_stranger, reception) = Stranger::greet(1, &broker);
    assert!(matches!(reception, Reception::Welcome(_)), "the places are free again");
}

#[test]
fn silent_peer_connection_is_closed() {
    let (broker, _mute) = listening(|limits| limits.silence = Duration::from_millis(200));
    let (mut stranger, _) = Stranger::greet(1, &broker);
    assert!(stranger.is_closed());
    broker.wait_until("it is counted", |broker| broker.counts().cut == 1);
}

#[test]
fn keep_alives_cross_an_idle_link() {
    let quick = |limits: &mut PeerLimits| limits.keep_alive = Duration::from_millis(10);
    let a = Broker::start_with(1, quick);
    let b = Broker::start_with(2, quick);
    introduce(&a, &b);
    b.wait_until("keep-alives come", |b| b.counts().bytes_in >= 80);
    assert_eq!((b.counts().accepted, b.counts().received, a.counts().linked), (1, 0, 1));
}

#[test]
fn dead_link_is_detected_and_reopened() {
    let (broker, listener) = listening(|limits| {
        (limits.keep_alive, limits.unanswered) =
            (Duration::from_millis(20), Duration::from_millis(300));
    });
    let mut held = Vec::new();
    for life in 1..=3 {
        let mut stranger = Stranger::over(listener.accept().unwrap().0);
        assert_eq!(Hello::read(&stranger.greeting()), Ok(me(2, "A").hello(BrokerId(1))));
        stranger.say(&Reception::Welcome(me(1, "A").welcome()).to_bytes());
        broker.wait_until("it is up", |broker| broker.counts().linked == life);
        // The connection is still open, but nothing more is sent on it.
        held.push(stranger);
    }
}

#[test]
fn broker_may_learn_its_cluster_late() {
    let newborn = Me { cluster: None, ..me(2, "A") };
    let a = Broker::start(1, "A");
    let b = Broker::start_at("127.0.0.1:0".parse().unwrap(), newborn, |_| {});
    introduce(&a, &b);
    a.send(b.id, numbered(1));
    assert_eq!(number(&b.hear().1), 1);
    b.learn("A");
    a.wait_until("the link is new", |a| a.counts().linked == 2);
    a.send(b.id, numbered(2));
    assert_eq!(number(&b.hear().1), 2, "of the same cluster");
    b.know(&[]);
    a.wait_until("it is refused", |a| {
        a.link(b.id).last_error.is_some_and(|why| why.contains("knows no broker 1"))
    });
    assert!(b.peers().links().is_empty());
    b.learn("B");
    b.know(&[(a.id, a.address)]);
    a.wait_until("it is refused", |a| {
        a.link(b.id).last_error.is_some_and(|why| why.contains("\"B\""))
    });
}

#[test]
fn last_messages_are_delivered_before_the_links_end() {
    let a = Broker::start_with(1, |limits| limits.queue_messages = 10_000);
    let b = Broker::start(2, "A");
    introduce(&a, &b);
    a.send(b.id, numbered(0));
    assert_eq!(number(&b.hear().1), 0);
    (1..=2000).for_each(|n| a.send(b.id, records(n, vec![batch(0, &[1; 1000])])));
    a.drain();
    assert_eq!((a.link(b.id).waiting, a.counts().sent), (0, 2001));
    drop(a);
    assert!((1..=2000).all(|n| number(&b.hear().1) == n));
}

#[test]
fn unknown_broker_is_answered_while_it_is_connected() {
    let (broker, _mute) = listening(|limits| limits.guests = 1);
    let door = TcpListener::bind("127.0.0.1:0").unwrap();
    let at = |id: i32| Me { address: Some(door.local_addr().unwrap().to_string()), ..me(id, "A") };
    let speak = |id: i32| {
        let mut stranger = Stranger::connect(broker.address);
        stranger.say(&at(id).hello(broker.id).to_bytes());
        let reception = stranger.reception();
        (stranger, reception)
    };
    let (voice, reception) = speak(9);
    assert!(matches!(reception, Reception::Welcome(_)), "{reception:?}");
    let mut link = Stranger::over(door.accept().unwrap().0);
    assert_eq!(Hello::read(&link.greeting()), Ok(me(2, "A").hello(BrokerId(9))));
    link.say(&Reception::Welcome(at(9).welcome()).to_bytes());
    broker.send(BrokerId(9), numbered(5));
    let mut said = vec![0; bytes(&numbered(5)).len()];
    link.0.read_exact(&mut said).unwrap();
    assert_eq!(said, bytes(&numbered(5)));
    // These addresses do not include broker 9, and do not affect it.
    broker.know(&[(BrokerId(1), door.local_addr().unwrap())]);
    assert!(broker.link(BrokerId(9)).is_up);
    let (_, reception) = speak(8);
    let Reception::Refused(why) = reception else { panic!("one too many was taken in") };
    assert!(why.to_string().contains("already accepts 1 other"), "{why}");
    drop(voice);
    broker
        .wait_until("it is forgotten", |broker| !broker.peers().links().contains_key(&BrokerId(9)));
    assert!(link.is_closed());
}

#[test]
fn accepted_broker_keeps_its_link_once_it_is_registered() {
    let (broker, _mute) = listening(|_| {});
    let door = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = door.local_addr().unwrap();
    let newcomer = Me { address: Some(address.to_string()), ..me(9, "A") };
    let mut voice = Stranger::connect(broker.address);
    voice.say(&newcomer.hello(broker.id).to_bytes());
    assert!(matches!(voice.reception(), Reception::Welcome(_)));
    let mut link = Stranger::over(door.accept().unwrap().0);
    link.greeting();
    link.say(&Reception::Welcome(newcomer.welcome()).to_bytes());
    broker.wait_until("it is up", |broker| broker.link(BrokerId(9)).is_up);
    broker.know(&[(BrokerId(9), address)]);
    drop(voice);
    // The next greeting is handled after the broker has forgotten the closed connection.
    let (_other, reception) = Stranger::greet(9, &broker);
    assert!(matches!(reception, Reception::Welcome(_)));
    assert!(broker.link(BrokerId(9)).is_up, "it is the same link");
    assert_eq!(broker.counts().linked, 1);
}

#[test]
fn vote_does_not_wait_behind_records_that_are_not_read() {
    let (broker, other) = listening(|limits| limits.unanswered = PATIENCE);
    let accept = |channel| {
        let mut stranger = Stranger::over(other.accept().unwrap().0);
        let hello = Hello::read(&stranger.greeting()).unwrap();
        assert_eq!(hello.channel, channel);

        stranger.say(&Reception::Welcome(me(1, "A").welcome()).to_bytes());
        stranger
    };
    let mut control = accept(Channel::Control);

    let records = Carried { batches: vec![batch(0, &vec![7; 24 << 20])] };
    let news = FetchResult::Records { records, high: Offset(0), start: Offset(0) };
    let answer = ReplicaAnswer {
        correlation: 1,
        incarnation: Incarnation(1),
        resync: false,
        partitions: vec![(LogId::METADATA, PartitionAnswer::new(LeaderEpoch(4), news))],
        number: Some(1),
    };
    broker.send(BrokerId(1), PeerMessage::ReplicaAnswer(answer));
    let _never_read = accept(Channel::Records);
    broker.send(BrokerId(1), numbered(2));

    let mut length = [0; 4];
    while length == [0; 4] {
        control.0.read_exact(&mut length).unwrap();
    }
    assert_eq!(length, bytes(&numbered(2))[..4]);
}
