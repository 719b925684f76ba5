//! The connections of a client. Requests are sent to their broker in a suitable version, and their
//! results are collected.

use crate::interface::{ConnectionFailure, Failure};
use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use quipu_protocol::ids::{BrokerId, ConnId};
use quipu_protocol::time::{Instant, Now};
use quipu_protocol::wire::by_id::newest_version;
use quipu_protocol::wire::{ErrorCode, Request, Response};

use super::address::Address;
use super::connection::{Heard, Link, Sent, State, versions_request};
use super::frame;
use super::interface::{ClientEffect, Event};
use super::random::{Backoff, draw};
use super::requests::{Done, Line, Lost, OutboundRequest, Owner, Peer, RequestId};
use super::settings::ClientSettings;
use super::versions::Versions;

/// The connections, and what all parts of the client share: settings, time, and effects.
#[derive(Debug)]
pub(crate) struct Net {
    pub(crate) settings: ClientSettings,
    pub(crate) now: Now,
    pub(crate) done: VecDeque<Done>,
    pub(crate) out: Vec<ClientEffect>,
    wake: Option<Instant>,
    links: BTreeMap<ConnId, Link>,
    routes: BTreeMap<(Peer, Line), ConnId>,
    addresses: BTreeMap<BrokerId, Address>,
    next_conn: u64,
    next_request_id: u64,
    /// The next broker in turn, for requests that any broker can answer.
    turn: usize,
    /// The broker at which the last Metadata request was lost, until the next one is sent.
    avoided: Option<Address>,
}

impl Net {
    pub(crate) fn new(settings: ClientSettings) -> Net {
        assert!(!settings.bootstrap.is_empty(), "a client needs at least one bootstrap address");
        let drawn = (draw(settings.seed, 3, 0) % settings.bootstrap.len() as u64) as usize;
        let turn = settings.first_bootstrap.unwrap_or(drawn);
        Net {
            settings,
            now: Now::default(),
            done: VecDeque::new(),
            out: Vec::new(),
            wake: None,
            links: BTreeMap::new(),
            routes: BTreeMap::new(),
            addresses: BTreeMap::new(),
            next_conn: 0,
            next_request_id: 0,
            turn,
            avoided: None,
        }
    }

    /// Sends an event to the user.
    pub(crate) fn event(&mut self, event: Event) {
        self.out.push(ClientEffect::Event(event));
    }

    /// Asks to be woken at this time or earlier. [`Net::forget_wake`] cancels it.
    pub(crate) fn wake_at(&mut self, at: Instant) {
        self.wake = Some(self.wake.map_or(at, |w| w.min(at)));
    }

    pub(crate) fn forget_wake(&mut self) {
        self.wake = None;
    }

    /// Returns the next time at which something is due.
    pub(crate) fn next_wake(&self) -> Option<Instant> {
        let idle = |l: &Link| {
            (l.is_ready() && l.in_flight.is_empty()).then(|| l.used.after_ms(self.settings.idle_ms))
        };
        let waits = |l: &Link| l.waiting.iter().map(|outbound| outbound.until).min();
        let links = self.links.values().flat_map(|l| [l.deadline(), idle(l), waits(l)]);
        links.chain([self.wake]).flatten().min()
    }

    /// Returns the back-off between retries.
    pub(crate) fn backoff(&self) -> Backoff {
        let s = &self.settings;
        Backoff { first_ms: s.retry_backoff_ms, most_ms: s.retry_backoff_max_ms, seed: s.seed }
    }

    /// Returns the time of retry number `attempt`, if the previous attempt ends now.
    pub(crate) fn retry_at(&self, attempt: u32) -> Instant {
        self.now.mono.after_ms(self.backoff().wait_ms(attempt))
    }

    /// Returns true if the time has come. Otherwise asks to be woken then.
    pub(crate) fn due(&mut self, at: Instant) -> bool {
        let due = at <= self.now.mono;
        if !due {
            self.wake_at(at);
        }
        due
    }

    /// Sends a request on the main connection, with the usual timeout.
    pub(crate) fn send_on_main(&mut self, peer: Peer, owner: Owner, request: Request) -> RequestId {
        self.send_within(peer, owner, request, i64::MAX)
    }

    /// Does the same, but fails the request if it cannot be sent within `patience_ms`.
    pub(crate) fn send_within(
        &mut self,
        peer: Peer,
        owner: Owner,
        request: Request,
        patience_ms: i64,
    ) -> RequestId {
        let timeout_ms = self.settings.request_timeout_ms;
        let until = self.now.mono.after_ms(patience_ms.min(timeout_ms));
        let id = self.take_request_id();
        self.enqueue(peer, Line::Main, OutboundRequest { id, owner, request, timeout_ms, until });
        id
    }

    /// Sends a request on any connection, with a timeout of its own.
    pub(crate) fn send_request(
        &mut self,
        peer: Peer,
        line: Line,
        owner: Owner,
        request: Request,
        timeout_ms: i64,
    ) -> RequestId {
        let until = self.now.mono.after_ms(timeout_ms);
        let id = self.take_request_id();
        self.enqueue(peer, line, OutboundRequest { id, owner, request, timeout_ms, until });
        id
    }

    fn take_request_id(&mut self) -> RequestId {
        self.next_request_id += 1;
        RequestId(self.next_request_id - 1)
    }

    /// Passes the result of a request to its owner.
    fn finish(&mut self, request_id: RequestId, owner: Owner, result: Result<Response, Lost>) {
        self.done.push_back(Done { request_id, owner, result });
    }

    /// Sends a request, or keeps it until its connection is ready. Each request is answered by one
    /// [`Done`]. A Produce request with acks=0 is done once it has been handed to the connection.
    fn enqueue(&mut self, peer: Peer, line: Line, outbound: OutboundRequest) {
        self.avoided.take_if(|_| outbound.owner == Owner::Cluster);
        let Some(conn) = self.route(peer, line) else {
            let text = match peer {
                Peer::Broker(id) => format!("broker {id} is not in the cluster's metadata"),
                Peer::Bootstrap(_) => "there is no such bootstrap server".to_string(),
            };
            let lost = Lost::NotSent(Failure::local(text));
            return self.finish(outbound.id, outbound.owner, Err(lost));
        };

        match self.links.get_mut(&conn).filter(|link| !link.is_ready()) {
            Some(link) => link.waiting.push(outbound),
            None => self.send(conn, outbound),
        }
    }

    /// Returns the connection to a broker. Opens it if there is none.
    fn route(&mut self, peer: Peer, line: Line) -> Option<ConnId> {
        let addr = self.address(peer)?.clone();
        if let Some(conn) = self.routes.get(&(peer, line)).copied() {
            if self.links.get(&conn).is_some_and(|l| l.addr == addr) {
                return Some(conn);
            }
            self.close(conn, "the broker has moved to another address");
        }

        let conn = ConnId(self.next_conn);
        self.next_conn += 1;
        let link = Link {
            peer,
            line,
            addr: addr.clone(),
            state: State::Connecting(self.now.mono.after_ms(self.settings.connect_timeout_ms)),
            waiting: Vec::new(),
            in_flight: VecDeque::new(),
            next_correlation: 0,
            used: self.now.mono,
        };

        self.links.insert(conn, link);
        self.routes.insert((peer, line), conn);
        self.out.push(ClientEffect::Connect { conn, addr });
        Some(conn)
    }

    fn address(&self, peer: Peer) -> Option<&Address> {
        match peer {
            Peer::Bootstrap(n) => self.settings.bootstrap.get(n),
            Peer::Broker(id) => self.addresses.get(&id),
        }
    }

    /// Replaces the addresses of all brokers with those in the metadata.
    pub(crate) fn set_addresses(&mut self, addresses: BTreeMap<BrokerId, Address>) {
        self.addresses = addresses;
    }

    /// Adds the address of one broker.
    pub(crate) fn add_address(&mut self, id: BrokerId, addr: Address) {
        self.addresses.insert(id, addr);
    }

    /// Returns true if the broker's address is known.
    pub(crate) fn knows(&self, id: BrokerId) -> bool {
        self.addresses.contains_key(&id)
    }

    /// Returns any broker: preferably one with a ready connection, otherwise the next in turn.
    pub(crate) fn any(&self) -> Peer {
        // A broker that is cut off closes connections at Metadata requests. Other requests may
        // reconnect to it first, and it would answer with its stale metadata again.
        let mut links = self.links.values().filter(|l| self.avoided.as_ref() != Some(&l.addr));

        let ready = links.find(|l| {
            l.is_ready() && l.line == Line::Main && self.address(l.peer) == Some(&l.addr)
        });
        if let Some(link) = ready {
            return link.peer;
        }

        let bootstraps = self.settings.bootstrap.len();
        let nth = self.turn % (bootstraps + self.addresses.len());
        match self.addresses.keys().nth(nth.wrapping_sub(bootstraps)) {
            Some(id) if nth >= bootstraps => Peer::Broker(*id),
            _ => Peer::Bootstrap(nth),
        }
    }

    fn send(&mut self, conn: ConnId, outbound: OutboundRequest) {
        let OutboundRequest { id, owner, request, timeout_ms, .. } = outbound;
        let Some(link) = self.links.get_mut(&conn) else { return };
        let State::Ready(versions) = &link.state else { return };
        let key = request.key();
        let newest = self.settings.newest_versions.get(&key).copied().unwrap_or(i16::MAX);
        let version = match versions.choose(key, newest_version(&request).min(newest)) {
            Ok(version) => version,
            Err(error) => return self.finish(id, owner, Err(Lost::Unsupported(error.to_string()))),
        };

        let correlation = link.take_correlation();
        let chunks = match frame::encode(&request, version, correlation, &self.settings.client_id) {
            Ok(chunks) => chunks,
            Err(error) => {
                let text = format!(
                    "{error}, in version {version} of {key}, the newest that the broker and this \
                     client support"
                );
                return self.finish(id, owner, Err(Lost::Unsupported(text)));
            }
        };

        link.used = self.now.mono;
        self.out.push(ClientEffect::Send { conn, chunks });
        if matches!(request, Request::Produce(p) if p.acks == 0) {
            return self.finish(id, owner, Ok(Response::Produce(Default::default())));
        }

        let deadline = self.now.mono.after_ms(timeout_ms);
        let sent = Sent { request_id: id, owner, key, version, correlation, deadline };
        link.in_flight.push_back(sent);
    }

    /// Handles an open connection: versions are negotiated first.
    pub(crate) fn connected(&mut self, conn: ConnId) {
        if self.links.get(&conn).is_some_and(|l| matches!(l.state, State::Connecting(_))) {
            self.negotiate(conn, crate::connection::NEGOTIATION_VERSION);
        }
    }

    fn negotiate(&mut self, conn: ConnId, version: i16) {
        let id = self.take_request_id();
        let Some(link) = self.links.get_mut(&conn) else { return };
        let correlation = link.take_correlation();

        let request = versions_request("quipu");
        match frame::encode(&request, version, correlation, &self.settings.client_id) {
            Ok(chunks) => {
                link.state = State::Negotiating;
                let deadline = self.now.mono.after_ms(self.settings.request_timeout_ms);
                let sent = Sent {
                    request_id: id,
                    owner: Owner::Link,
                    key: request.key(),
                    version,
                    correlation,
                    deadline,
                };

                link.in_flight.push_back(sent);
                self.out.push(ClientEffect::Send { conn, chunks });
            }
            Err(error) => self.close(conn, &error.to_string()),
        }
    }

    /// Handles a frame from a broker.
    pub(crate) fn received(&mut self, conn: ConnId, frame: Bytes) {
        // A response on a closed connection is too late: its request has already failed.
        let Some(link) = self.links.get_mut(&conn) else { return };
        link.used = self.now.mono;

        match link.hear(&frame) {
            Heard::Answer(sent) if sent.owner == Owner::Link => {
                self.heard_versions(conn, &sent, frame)
            }
            Heard::Answer(sent) => self.heard(conn, &sent, frame),
            Heard::Stale => {}
            Heard::Astray(why) => self.astray(conn, &why),
        }
    }

    fn heard(&mut self, conn: ConnId, sent: &Sent, frame: Bytes) {
        let unreadable = |error| {
            Lost::Unknown(Failure::local(format!("the broker's response cannot be read: {error}")))
        };
        let result = frame::decode(sent.key, sent.version, &frame).map_err(unreadable);
        let broken = result.is_err();
        self.finish(sent.request_id, sent.owner, result);

        if broken {
            self.astray(conn, "the broker sent a response that cannot be read");
        }
    }

    /// Reports that a broker has broken the protocol, and closes the connection, because nothing on
    /// it can be trusted.
    fn astray(&mut self, conn: ConnId, why: &str) {
        if let Some(link) = self.links.get(&conn).filter(|link| link.is_ready()) {
            self.event(Event::Astray { addr: link.addr.clone(), why: why.to_string() });
        }
        self.close(conn, why);
    }

    /// Handles an ApiVersions response. If the broker does not support the version of the request,
    /// it answers in version 0 with error 35, and the client tries an older version.
    fn heard_versions(&mut self, conn: ConnId, sent: &Sent, frame: Bytes) {
        let answered_in = if frame::is_unsupported(&frame) { 0 } else { sent.version };
        match frame::decode(sent.key, answered_in, &frame) {
            Ok(Response::ApiVersions(r))
                if r.error_code == ErrorCode::UNSUPPORTED_VERSION && sent.version > 0 =>
            {
                let (low, high) = r
                    .api_keys
                    .iter()
                    .find(|k| k.api_key == 18)
                    .map_or((0, 0), |k| (k.min_version, k.max_version));
                let version = if high < sent.version { high.max(low).max(0) } else { 0 };
                self.negotiate(conn, version);
            }
            Ok(Response::ApiVersions(r)) if r.error_code.is_none() => {
                let ranges = r.api_keys.iter().map(|k| (k.api_key, k.min_version, k.max_version));
                self.ready(conn, Versions::new(ranges))
            }
            Ok(Response::ApiVersions(r)) => {
                self.close(conn, &format!("the broker refused ApiVersions: {}", r.error_code))
            }
            Ok(_) => self.close(conn, "the broker sent the wrong response to ApiVersions"),
            Err(error) => self.close(
                conn,
                &format!("the broker does not seem to speak Kafka's protocol: {error}"),
            ),
        }
    }

    fn ready(&mut self, conn: ConnId, versions: Versions) {
        let Some(link) = self.links.get_mut(&conn) else { return };
        link.state = State::Ready(versions);
        for outbound in std::mem::take(&mut link.waiting) {
            self.send(conn, outbound);
        }
    }

    /// Handles a connection that could not be opened, or has ended.
    pub(crate) fn disconnected(&mut self, conn: ConnId, why: &Failure) {
        let Some(link) = self.links.remove(&conn) else { return };
        if self.routes.get(&(link.peer, link.line)) == Some(&conn) {
            self.routes.remove(&(link.peer, link.line));
        }

        let addr = link.addr.clone();
        // A broker may accept connections and close them at each request, as while its disk is
        // stalled.
        if !link.is_ready() || !link.in_flight.is_empty() {
            self.turn = self.turn.wrapping_add(1);
        }

        if link.in_flight.iter().any(|sent| sent.owner == Owner::Cluster) {
            self.avoided = Some(addr.clone());
        }

        let is_first_login =
            why.connection == Some(ConnectionFailure::LoginRefused) && self.addresses.is_empty();
        if !link.is_ready() && !is_first_login {
            self.event(Event::Unreachable { addr: addr.clone(), why: why.to_string() });
        }

        let failure = Failure { text: format!("{addr}: {why}"), ..why.clone() };
        for sent in link.in_flight.into_iter().filter(|s| s.owner != Owner::Link) {
            self.finish(sent.request_id, sent.owner, Err(Lost::Unknown(failure.clone())));
        }

        for outbound in link.waiting {
            self.finish(outbound.id, outbound.owner, Err(Lost::NotSent(failure.clone())));
        }
    }

    fn close(&mut self, conn: ConnId, why: &str) {
        self.out.push(ClientEffect::Close { conn });
        self.disconnected(conn, &Failure::local(why));
    }

    /// Fails requests that could not be sent in time, and closes connections that have timed out or
    /// been idle for too long.
    pub(crate) fn expire(&mut self) {
        let now = self.now.mono;
        for link in self.links.values_mut() {
            for overdue in link.waiting.extract_if(.., |outbound| outbound.until <= now) {
                let why = Failure::local(format!("{}: no connection in time", link.addr));
                let result = Err(Lost::NotSent(why));
                self.done.push_back(Done { request_id: overdue.id, owner: overdue.owner, result });
            }
        }

        let idle = |l: &Link| {
            l.is_ready() && l.in_flight.is_empty() && l.used.after_ms(self.settings.idle_ms) <= now
        };
        let late = |l: &Link| l.deadline().is_some_and(|d| d <= now);
        let over: Vec<(ConnId, bool)> = self
            .links
            .iter()
            .filter(|(_, l)| late(l) || idle(l))
            .map(|(c, l)| (*c, l.is_ready()))
            .collect();

        for (conn, ready) in over {
            let why = if ready {
                "no answer within the request timeout"
            } else {
                "no connection within the timeout"
            };
            self.close(conn, why);
        }
    }
}
