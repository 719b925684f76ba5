//! The client machine: processes each input to the end, and names the time at which it must be
//! woken.

use quipu_protocol::time::{Instant, Now};

use super::calls::Calls;
use super::cluster::Cluster;
use super::connections::Net;
use super::consumer::Consumer;
use super::coordinators::Coordinators;
use super::interface::{ClientEffect, ClientInput, Command, Event, Failure, Outcome};
use super::member::{Member, World};
use super::producer::Producer;
use super::requests::{Done, Owner};
use super::settings::{ClientSettings, ProducerSettings};

/// A Kafka client. Its behaviour depends only on its settings (including the seed) and its inputs.
#[derive(Debug)]
pub struct Client {
    net: Net,
    cluster: Cluster,
    coordinators: Coordinators,
    calls: Calls,
    producer: Producer,
    consumer: Consumer,
    member: Option<Member>,
}

impl Client {
    /// Returns a client. It connects to a broker only when it gets a command.
    ///
    /// # Panics
    /// Panics if `settings` contain no bootstrap server.
    pub fn new(settings: ClientSettings) -> Client {
        Client {
            producer: Producer::new(ProducerSettings::default(), settings.seed),
            consumer: Consumer::default(),
            net: Net::new(settings),
            cluster: Cluster::default(),
            coordinators: Coordinators::default(),
            calls: Calls::default(),
            member: None,
        }
    }

    /// Processes one input, and appends the resulting effects to `out`, in order.
    pub fn step(&mut self, now: Now, input: ClientInput, out: &mut Vec<ClientEffect>) {
        self.net.now = now;
        match input {
            ClientInput::Connected { conn } => self.net.connected(conn),
            ClientInput::Disconnected { conn, why } => self.net.disconnected(conn, &why),
            ClientInput::Received { conn, frame } => self.net.received(conn, frame),
            ClientInput::Command(command) => self.command(command),
            ClientInput::Wake => {}
        }

        self.net.expire();
        self.settle();
        out.append(&mut self.net.out);
    }

    /// Returns the time at which [`Client::step`] must be called with `Wake`, unless there is
    /// another input before.
    pub fn next_wake(&self) -> Option<Instant> {
        self.net.next_wake()
    }

    /// Returns the size limit of frames from brokers, in bytes.
    pub fn frame_max_bytes(&self) -> usize {
        self.net.settings.frame_max_bytes
    }

    fn command(&mut self, command: Command) {
        let net = &mut self.net;
        let cluster = &mut self.cluster;
        match command {
            Command::Producer(settings) => {
                if self.producer.is_idle() {
                    self.producer = Producer::new(settings, net.settings.seed);
                }
            }
            Command::Produce { tag, record } => self.producer.take(net, cluster, tag, record),
            Command::ProduceMany { first_tag, records } => {
                for (tag, record) in (first_tag..).zip(records) {
                    self.producer.take(net, cluster, tag, record);
                }
            }
            Command::Flush => self.producer.flush(net, cluster),
            Command::Consumer(settings) => self.consumer.configure(settings),
            Command::Assign(partitions) => self.consumer.assign(partitions),
            Command::Seek(partition, start) => self.consumer.seek(&partition, start),
            Command::Poll => self.consumer.poll(),
            Command::Join(settings) => {
                if let Some(mut before) = self.member.replace(Member::new(settings)) {
                    before.give_up(net, &mut self.consumer);
                }
            }
            Command::Processed { partition, next } => {
                if let Some(member) = &mut self.member {
                    member.processed(partition, next);
                }
            }
            Command::Commit { tag } => match &mut self.member {
                Some(member) => member.commit(net, tag),
                None => {
                    let failure =
                        Failure::local("cannot commit offsets: this client is not in a group");
                    net.event(Event::Committed {
                        tag: Some(tag),
                        outcome: Outcome::Failed(failure),
                    });
                }
            },
            Command::Leave => match &mut self.member {
                Some(member) => member.leave(net),
                None => net.event(Event::Left),
            },
            Command::Call { tag, target, request, timeout_ms } => {
                self.calls.begin(net, tag, target, request, timeout_ms);
            }
        }
    }

    /// Delivers responses and lets every role act, until there are no more responses.
    fn settle(&mut self) {
        loop {
            while let Some(done) = self.net.done.pop_front() {
                self.deliver(done);
            }
            self.pump();
            if self.net.done.is_empty() {
                return;
            }
        }
    }

    fn deliver(&mut self, done: Done) {
        let net = &mut self.net;
        let cluster = &mut self.cluster;
        let coordinators = &mut self.coordinators;

        match done.owner {
            Owner::Link => {}
            Owner::Cluster => cluster.answered(net, done),
            Owner::Coordinators => coordinators.answered(net, done),
            Owner::Call => self.calls.answered(net, cluster, coordinators, done),
            Owner::Producer => self.producer.answered(net, cluster, done),
            Owner::Consumer => self.consumer.answered(net, cluster, done),
            Owner::Member => {
                let consumer = &mut self.consumer;
                if let Some(member) = &mut self.member {
                    member.answered(&mut World { net, cluster, coordinators, consumer }, done);
                }
            }
        }
    }

    fn pump(&mut self) {
        let net = &mut self.net;
        let cluster = &mut self.cluster;
        let coordinators = &mut self.coordinators;
        net.forget_wake();

        if let Some(member) = &mut self.member {
            let consumer = &mut self.consumer;
            member.pump(&mut World { net, cluster, coordinators, consumer });
            if member.is_gone() {
                self.member = None;
            }
        }

        self.producer.pump(net, cluster);
        self.consumer.pump(net, cluster);
        self.calls.pump(net, cluster, coordinators);
        cluster.pump(net);
    }
}
