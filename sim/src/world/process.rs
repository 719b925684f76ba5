//! The contents of a broker's process: the state machine, its storage, its connections, and the
//! operations in progress between them.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use quipu_base::caller::Client;
use quipu_base::config::BrokerConfig;
use quipu_base::request::OpenRequest;
use quipu_base::sasl;
use quipu_core::broker::Broker;
use quipu_core::exchange::downloads::DownloadCache;
use quipu_core::exchange::producer_queue::ProducerQueue;
use quipu_core::exchange::quota_charges::QuotaMeter;
use quipu_core::exchange::replies::Replies;
use quipu_metadata::cluster::features::FeatureLevel;
use quipu_protocol::ids::{BrokerId, ConnId, LaneId};
use quipu_protocol::record::check::Rules;
use quipu_protocol::time::Instant;
use quipu_protocol::wire;
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_step::interface::{Backpressure, Effect, Request};
use quipu_step::peer::handshake::{Me, PeerIdentity};
use quipu_storage::compaction::progress::{CleanerOrder, Progress};
use quipu_storage::log_dirs::{Cleaners, LogDirParts, LogDirs, Readers};
use quipu_storage::ops::Recovered;

use super::address::{LinkId, PORT, peer_address};
use super::event_queue::Moment;
use super::lane::Lane;
use super::peer_streams::PeerStreams;
use crate::claims::connections::{ConnectionClaim, Finding, Spot, Traffic};
use crate::disk::SimDisk;
use crate::watch::Watch;

/// A broker's process.
pub(super) struct Process {
    pub(super) broker: Broker,
    /// Its greeting for other brokers.
    pub(super) greeting: PeerIdentity,
    /// The lanes of its directories that were online at the start.
    pub(super) lanes: BTreeMap<LaneId, Lane>,
    pub(super) reader: Readers<SimDisk>,
    pub(super) downloads: RefCell<DownloadCache<()>>,
    pub(super) cleaner: Cleaners<SimDisk>,
    /// The order that the cleaner is carrying out.
    pub(super) cleaning: Option<CleanerOrder>,
    /// The merged segment that a slow cleaner has not handed over yet.
    pub(super) merged: Option<Progress>,
    pub(super) rules: Arc<Rules>,
    pub(super) meter: QuotaMeter,
    /// The claims about its connections.
    pub(super) claims: Vec<Box<dyn ConnectionClaim>>,
    pub(super) sessions: BTreeMap<ConnId, Session>,
    /// Its streams to other brokers, and theirs to it.
    pub(super) streams: PeerStreams,
    /// The addresses of the other brokers that it knows.
    pub(super) addresses: BTreeMap<BrokerId, String>,
    pub(super) accepted: u64,
    /// The connections that wait for the disk, each with the level at which it does and its frames.
    pub(super) unread: BTreeMap<ConnId, (Backpressure, Vec<Bytes>)>,
    /// The produce requests that wait for the disk.
    pub(super) producers: ProducerQueue<(ConnId, Bytes)>,
    pub(super) wakes_at: Option<Moment>,
    pub(super) effects: Vec<Effect>,
    pub(super) out: wire::Out,
    /// Whether it was asked to stop.
    pub(super) stopping: bool,
    pub(super) stopped: bool,
    /// Whether its list of voters lacks one.
    pub(super) runs_apart: bool,
}

/// A client's connection to the broker.
pub(super) struct Session {
    pub(super) link: LinkId,
    pub(super) from: Arc<Client>,
    pub(super) replies: Replies,
    /// Whether the records of the next response are being read.
    pub(super) reading: bool,
    /// The login, on the listener with SASL.
    pub(super) sasl: Option<sasl::Session>,
    /// The time until which a throttled response has muted the connection (KIP-219).
    pub(super) muted_until: Instant,
    pub(super) delayed: Option<Delayed>,
    /// The frames that stay unread until a throttle ends or the broker is ready.
    pub(super) held: Vec<Bytes>,
}

/// The wait of a request for its quota.
pub(super) struct Delayed {
    pub(super) until: Instant,
    pub(super) request: DelayedRequest,
}

/// A request that waits for its quota.
pub(super) enum DelayedRequest {
    /// It is counted, and goes to the machine next.
    Counted(ReadRequest),
    /// Its client owed too much, so its frame is read again.
    Uncounted(bytes::Bytes),
}

/// A request that was read, and has not reached the machine.
pub(super) struct ReadRequest {
    pub(super) ask: OpenRequest,
    pub(super) version_flags: VersionFlags,
    pub(super) request: Request,
}

impl Process {
    pub(super) fn new(
        config: BrokerConfig,
        supports: FeatureLevel,
        seed: u64,
        dirs: LogDirs<SimDisk>,
        found: Recovered,
    ) -> Process {
        let addresses = config.voters.clone();
        let downloads = DownloadCache::new(config.remote.read_memory_bytes).into();
        let layout = dirs.layout(config.is_alone());
        let LogDirParts { lanes, readers, cleaners } = dirs.into_parts(layout);
        let broker = Broker::new(config, seed, found).with_lanes(layout).supporting(supports);
        let Me { cluster, id, directory, incarnation, runs, .. } = broker.me();
        let protocol = supports.oldest_protocol();

        Process {
            addresses,
            greeting: PeerIdentity {
                id,
                cluster,
                directory,
                incarnation,
                protocol,
                runs,
                address: None,
            },
            broker,
            reader: readers,
            downloads,
            cleaner: cleaners,
            cleaning: None,
            merged: None,
            lanes: lanes.into_iter().map(|store| (store.lane(), Lane::new(store))).collect(),
            rules: Arc::default(),
            meter: QuotaMeter::default(),
            claims: Vec::new(),
            sessions: BTreeMap::new(),
            streams: PeerStreams::default(),
            accepted: 0,
            unread: BTreeMap::new(),
            producers: ProducerQueue::default(),
            wakes_at: None,
            effects: Vec::new(),
            out: wire::Out::new(),
            stopping: false,
            stopped: false,
            runs_apart: false,
        }
    }

    /// Returns whether it can send to another broker: it knows the right address, or that broker
    /// has a stream to it.
    pub(super) fn reaches(&self, to: usize) -> bool {
        let id = to + 1;
        let known = self.addresses.get(&BrokerId(id as i32));
        known == Some(&peer_address(id)) || self.streams.is_heard(to)
    }

    /// Returns whether the connection with this id is this one.
    pub(super) fn has(&self, conn: ConnId, link: LinkId) -> bool {
        self.sessions.get(&conn).is_some_and(|session| session.link == link)
    }

    /// Returns the id for a new connection.
    pub(super) fn next_conn(&mut self) -> ConnId {
        self.accepted += 1;
        ConnId(self.accepted)
    }

    /// Accepts a client's connection, and returns its id.
    pub(super) fn accept(
        &mut self,
        server: usize,
        link: LinkId,
        sasl: Option<sasl::Session>,
    ) -> ConnId {
        let conn = self.next_conn();
        let from = Client {
            client_id: String::new(),
            host: format!("/10.0.{}.{}", link / 256 % 256, link % 256),
            advertised: (format!("broker-{}", server + 1), PORT),
            ..Client::default()
        };
        let session = Session {
            link,
            from: Arc::new(from),
            replies: Replies::default(),
            reading: false,
            sasl,
            muted_until: Instant(0),
            delayed: None,
            held: Vec::new(),
        };
        self.sessions.insert(conn, session);
        conn
    }

    /// Checks the claims against the traffic on a connection.
    pub(super) fn observe(
        &mut self,
        watch: &mut Watch,
        now: Instant,
        conn: ConnId,
        traffic: &Traffic<'_>,
    ) {
        let spot = Spot {
            conn,
            now,
            security: self.broker.image().security(),
            is_ready: self.broker.is_ready(),
        };

        for claim in &mut self.claims {
            match claim.check(&spot, traffic) {
                Ok(Finding::Nothing) => {}
                Ok(Finding::Holds) => drop(watch.applied.insert(claim.name().0)),
                Err(story) => watch.check(claim.name(), Err(story)),
            }
        }
    }
}
