//! Links with brokers of other releases, whose side a test plays byte by byte.

use std::net::TcpListener;

use quipu_protocol::ids::BrokerId;
use quipu_step::peer::handshake::{Hello, Reception};

use super::peer::{Broker, Stranger, bytes, me, number, numbered};
use super::peers::listening;

const OTHER: BrokerId = BrokerId(1);

/// Accepts a connection, and checks the version of its hello.
fn accept(listener: &TcpListener, version: u16) -> Stranger {
    let mut stranger = Stranger::over(listener.accept().unwrap().0);
    assert_eq!(Hello::read(&stranger.greeting()).unwrap().protocol, version);
    stranger
}

/// Refuses a hello as a release up to 1.0.0 does whose newest version is `newest`.
fn refuse(listener: &TcpListener, version: u16, newest: u16) {
    let why = format!(
        "the other broker speaks version {version} of the brokers' protocol, this one reads 2 to \
         {newest}: upgrade the older one first"
    );
    accept(listener, version).say(&Reception::Text(why).to_bytes());
}

fn greet(broker: &Broker, protocol: u16) -> (Stranger, Reception) {
    let mut stranger = Stranger::connect(broker.address);
    stranger.say(&Hello { protocol, ..me(1, "A").hello(broker.id) }.to_bytes());
    let reception = stranger.reception();
    (stranger, reception)
}

/// Checks that the broker has these words for the other one, whichever of the two has connected.
fn assert_both_are_told(broker: &Broker, protocol: u16, words: &str) {
    broker.wait_until("the link has the reason", |broker| {
        broker.link(OTHER).last_error.is_some_and(|why| why.contains(words))
    });

    let (_, reception) = greet(broker, protocol);
    assert!(matches!(&reception, Reception::Text(why) if why.contains(words)), "{reception:?}");
}

#[test]
fn links_with_1_0_0_work_in_both_directions() {
    let (broker, listener) = listening(|_| {});
    refuse(&listener, 16, 15);
    let mut link = accept(&listener, 15);
    link.say(&Reception::Welcome(me(1, "A").welcome()).to_bytes());
    broker.wait_until("it is up", |broker| broker.counts().linked == 1);

    let (mut voice, reception) = greet(&broker, 15);
    assert!(matches!(reception, Reception::Welcome(_)), "{reception:?}");
    voice.say(&bytes(&numbered(1)));
    assert_eq!(number(&broker.hear().1), 1);

    // The other broker may come back with a newer release.
    drop(link);
    accept(&listener, 16);
}

#[test]
fn release_before_1_0_0_is_told_what_to_install() {
    let (broker, listener) = listening(|_| {});
    refuse(&listener, 16, 14);
    refuse(&listener, 15, 14);

    assert_both_are_told(&broker, 14, "install 1.0.0 on every broker");
}

#[test]
fn release_1_0_0_is_refused_after_the_level_has_risen() {
    let (broker, listener) = listening(|_| {});
    broker.peers().set_oldest_protocol(16);
    refuse(&listener, 16, 15);

    assert_both_are_told(&broker, 15, "start broker 1 with the release that the others run");
    accept(&listener, 16);
}
