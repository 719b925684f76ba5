//! One broker that gets frames, as over a connection, while every claim is checked. Attacks and
//! fuzz targets use it to try what a frame can do to a broker.

use bytes::Bytes;
use quipu_base::caller::Caller;
use quipu_core::exchange::replies::Replies;
use quipu_core::exchange::request_decoding::{self, Entry};
use quipu_membership::StartOptions;
use quipu_protocol::ids::{ConnId, Offset};
use quipu_protocol::record::check::Rules;
use quipu_protocol::wire::by_id::newest_version;
use quipu_protocol::wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use quipu_protocol::wire::messages::metadata::MetadataRequest;
use quipu_protocol::wire::{
    Out, Request, RequestHeader, Response, encode_request, encode_response,
};
use quipu_step::interface::Input;

use super::{Cluster, Heard};
use crate::disk::SimDisk;

/// A single broker with its own disk, and one connection to it. Its methods panic if a claim
/// breaks, as scenarios do.
pub struct Solo {
    cluster: Cluster,
    conn: u64,
    /// The last connection that the broker has closed.
    closed: Option<u64>,
    replies: Replies,
    /// The responses that were sent last.
    pub(crate) sent: Vec<Response>,
}

/// What became of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Met {
    /// The frame cannot be read, and the connection was closed.
    Unreadable,
    /// The request was answered, or an earlier one on the same connection was.
    Answered,
    /// The request waits, or gets no response.
    Waits,
}

impl Solo {
    /// Starts a broker, and creates a topic with one partition.
    pub fn with_topic(name: &str) -> Solo {
        Solo::with_configs(name, &[])
    }

    /// Does the same with these broker configs.
    pub(crate) fn with_configs(name: &str, configs: &[(&str, &str)]) -> Solo {
        let configs = configs.iter().chain(&[("offsets.topic.num.partitions", "1")]);
        let mut cluster = Cluster::new(
            1,
            configs.map(|(name, value)| (name.to_string(), value.to_string())).collect(),
        );
        cluster.heard = Some(Vec::new());
        cluster.start(0, StartOptions::default());
        cluster.settle();
        let mut solo =
            Solo { cluster, conn: 1, closed: None, replies: Replies::default(), sent: Vec::new() };
        solo.create_topic(name);
        solo
    }

    pub(crate) fn create_topic(&mut self, name: &str) {
        let topic = CreatableTopic {
            name: name.into(),
            num_partitions: 1,
            replication_factor: 1,
            ..Default::default()
        };
        self.request(CreateTopicsRequest { topics: vec![topic], ..Default::default() });
    }

    /// Sends further frames as this user.
    pub(crate) fn log_in(&mut self, user: Option<&str>) {
        self.cluster.user = user.map(Into::into);
    }

    /// Returns the start and the end of every log, including the metadata log.
    pub(crate) fn stored(&self) -> Vec<(Offset, Offset)> {
        let broker = self.cluster.nodes[0].broker().expect("it runs");
        broker.logs().map(|(log, ..)| (log.start(), log.end())).collect()
    }

    /// Returns the id of a topic.
    pub fn topic_id(&self, name: &str) -> [u8; 16] {
        let broker = self.cluster.nodes[0].broker().expect("it runs");
        broker.image().topic(name).expect("the topic is there").id.0
    }

    /// Handles a frame, given without its length, and everything that its disk has to do for it.
    pub fn ask(&mut self, frame: &Bytes) -> Met {
        if self.closed == Some(self.conn) {
            self.hang_up();
        }

        let now = self.cluster.nodes[0].now();
        match request_decoding::read(frame, frame.len(), &Rules::default(), now.wall) {
            Err(_) => {
                self.hang_up();
                return Met::Unreadable;
            }
            Ok(Entry::Answer { ask, response, .. }) => {
                let seq = self.replies.open(ask);
                self.replies.complete(seq, response);
            }
            Ok(Entry::Ask { ask, version_flags, request, .. }) => {
                let to = Caller { conn: ConnId(self.conn), seq: self.replies.open(ask) };
                self.cluster.step(
                    0,
                    Input::Request { to, from: self.cluster.client(0), version_flags, request },
                );
                self.cluster.settle();
            }
        }
        if self.send() > 0 { Met::Answered } else { Met::Waits }
    }

    /// Closes the connection, and opens another one.
    pub fn hang_up(&mut self) {
        self.replies.close();
        self.cluster.step(0, Input::Gone { conn: ConnId(self.conn) });
        self.cluster.settle();
        self.conn += 1;
        self.replies = Replies::default();
        self.send();
    }

    /// Lets time pass, in milliseconds.
    pub fn pass(&mut self, ms: u64) {
        self.cluster.pass(ms, &[0]);
        self.send();
    }

    /// Takes the power from the broker's machine, and starts the broker again.
    pub fn lose_power(&mut self) {
        self.replies.close();
        self.cluster.lose_power(0);
        self.cluster.start(0, StartOptions::default());
        self.cluster.settle();
        self.conn += 1;
        self.replies = Replies::default();
        self.send();
    }

    /// Kills the broker's process, changes what is on its disk, and starts the broker again, if it
    /// can start.
    pub fn damage(&mut self, change: impl FnOnce(&SimDisk)) {
        self.replies.close();
        self.cluster.end(0, "it was killed");
        change(&self.cluster.nodes[0].disk);
        self.cluster.watch.damage(0);
        self.cluster.start(0, StartOptions::default());
        self.hang_up();
    }

    /// Returns true if the broker's process runs.
    pub fn is_up(&self) -> bool {
        self.cluster.nodes[0].broker().is_some()
    }

    /// Checks that a new client is answered, also after a minute and after a power loss.
    pub fn goes_on(&mut self) {
        self.hang_up();
        self.pass(60_000);
        self.lose_power();
        let met = self.request(MetadataRequest::default());
        assert!(met == Met::Answered, "the broker answers no more requests");
    }

    pub(crate) fn request(&mut self, request: impl Into<Request>) -> Met {
        let request = request.into();
        let api_key = request.key();
        let version = newest_version(&request);
        let header = RequestHeader { api_key, version, correlation_id: 1, client_id: None };
        let mut out = Out::new();
        encode_request(&mut out, &header, &request).expect("a request that can be written");
        self.ask(&out.take_joined().slice(4..))
    }

    /// Sends responses in the order of their requests, each in the version of its request. Returns
    /// how many it sent.
    fn send(&mut self) -> usize {
        self.cluster.told.clear();
        for heard in self.cluster.heard.as_mut().map(std::mem::take).unwrap_or_default() {
            match heard {
                Heard::Answer(to, response) if to.conn == ConnId(self.conn) => {
                    self.replies.complete(to.seq, response);
                }
                Heard::Closed(conn) if conn == ConnId(self.conn) => {
                    self.replies.close();
                    self.closed = Some(self.conn);
                }
                Heard::Answer(..) | Heard::Closed(_) => {}
            }
        }
        let mut out = Out::new();
        self.sent.clear();
        while let Some((ask, response)) = self.replies.pop() {
            encode_response(&mut out, ask.correlation, ask.version, &response).unwrap_or_else(
                |why| panic!("the response cannot be encoded in version {}: {why}", ask.version),
            );
            drop(out.take_joined());
            self.sent.push(response);
        }
        self.sent.len()
    }
}
