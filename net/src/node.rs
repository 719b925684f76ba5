//! A running broker, from start to stop: the machine, its log directory and its listeners.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use futures::future::BoxFuture;
use quipu_base::config::BrokerConfig;
use quipu_core::broker::{Broker, Status};
use quipu_membership::StartOptions;
use quipu_metadata::cluster::registered_broker::Endpoint;
use quipu_protocol::ids::BrokerId;
use quipu_step::interface::Input;
use quipu_storage::disk::Disk;
use quipu_storage::log_dirs::LogDirs;
use quipu_storage::ops::Recovered;
use quipu_transport::rt::{self, Either, Listener};
use quipu_transport::security::Security;

use crate::connection::close_reason::End;
use crate::driver::Driver;
use crate::limits::Limits;
use crate::listener::ClientListener;
use crate::log_filter::LogFilter;
use crate::monitor::Monitor;
use crate::node_storage::NodeStorage;
use crate::peer::{LinkStatus, PeerEvent, PeerLimits, PeerOptions, Peers};
use crate::phase::Phase;
use crate::remote::storage::RemoteStorage;
use crate::shell::Shell;
use crate::slow_clients::{self, SlowClient};

/// The longest time that a stopping node waits for clients to get their responses after everything
/// is on disk, and then for its last messages to other brokers.
const STOP_GRACE: Duration = Duration::from_millis(500);

/// The options of a node.
#[derive(Clone, Debug)]
pub struct NodeOptions {
    /// The broker's configs.
    pub config: BrokerConfig,
    /// The operator's options for this start.
    pub start: StartOptions,
    /// Fresh entropy, from which all ids that this run generates are derived.
    pub seed: u64,
    /// The listeners for clients.
    pub listeners: Vec<ListenerOptions>,
    /// The limits on clients. [`Limits::of`] returns those that the configs set.
    pub limits: Limits,
    /// The address at which other brokers connect (`quipu.peer.listen`). Required if `quipu.voters`
    /// is set. A single broker, which is one without `quipu.voters`, opens no such port.
    pub peer_listen: Option<SocketAddr>,
    /// How the links to other brokers are secured.
    pub peer_security: Security,
    /// The filter that requests for other log levels change, if the process has one.
    pub log_filter: Option<Arc<dyn LogFilter>>,
    /// The store that `quipu.remote.storage.url` names.
    pub remote_storage: Option<Arc<dyn RemoteStorage>>,
}

/// A listener for clients.
#[derive(Clone, Debug)]
pub struct ListenerOptions {
    /// The name of the listener, such as PLAINTEXT. Clients that connect to it get the addresses of
    /// the other brokers' listeners of the same name.
    pub name: String,
    /// The local address and port. Port 0 means any free port.
    pub bind: SocketAddr,
    /// The host and port that clients should connect to (`advertised.listeners`). `None` means
    /// the local address; port 0 means the port that was bound.
    pub advertised: Option<(String, u16)>,
    /// How its connections are secured.
    pub security: Security,
}

/// An address cannot be bound. This is the inner error of the [`io::Error`] that [`Node::start`]
/// returns.
#[derive(Debug, thiserror::Error)]
#[error("cannot listen at {address}: {why}")]
pub struct CannotListen {
    /// The address.
    pub address: SocketAddr,
    /// Whether it is the port for other brokers, not for clients.
    pub is_for_peers: bool,
    why: String,
}

impl CannotListen {
    fn error(address: SocketAddr, is_for_peers: bool, error: &io::Error) -> io::Error {
        io::Error::new(error.kind(), CannotListen { address, is_for_peers, why: error.to_string() })
    }
}

/// The broker refuses to run with these options, for the reason given. This is the inner error of
/// the [`io::Error`] that [`Node::start`] returns.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Refused(pub String);

impl From<Refused> for io::Error {
    fn from(refused: Refused) -> io::Error {
        io::Error::other(refused)
    }
}

/// A bound socket, and its advertised endpoint.
struct BoundListener {
    listener: Listener,
    endpoint: Endpoint,
    security: Security,
}

async fn bind(options: &[ListenerOptions]) -> io::Result<Vec<BoundListener>> {
    let mut listeners = Vec::new();
    for at in options {
        let listener = Listener::bind(at.bind).await;
        let listener = listener.map_err(|error| CannotListen::error(at.bind, false, &error))?;
        let local = listener.local_addr()?;
        let (host, port) =
            at.advertised.clone().unwrap_or_else(|| (local.ip().to_string(), local.port()));
        let port = if port == 0 { local.port() } else { port };

        listeners.push(BoundListener {
            listener,
            endpoint: Endpoint { listener: at.name.clone(), host, port },
            security: at.security.clone(),
        });
    }

    Ok(listeners)
}

pub(crate) async fn bind_for_peers(at: SocketAddr) -> io::Result<Listener> {
    Listener::bind(at).await.map_err(|error| CannotListen::error(at, true, &error))
}

/// The listening sockets of a node that has not started yet. Connections wait in their backlogs.
///
/// A process that binds its ports before it opens its log directory cannot harm the log directory
/// of a running broker that has the same ports.
pub struct Ports {
    listeners: Vec<BoundListener>,
    /// The port for other brokers. `None` for a single broker.
    peers: Option<Listener>,
}

impl Ports {
    /// Binds the ports for clients and, for a broker of a cluster, the port for other brokers.
    ///
    /// # Errors
    /// Fails if an address cannot be bound; the inner error is [`CannotListen`].
    pub async fn bind(options: &NodeOptions) -> io::Result<Ports> {
        let listeners = bind(&options.listeners).await?;
        let peers = match options.peer_listen {
            Some(at) if !options.config.is_alone() => Some(bind_for_peers(at).await?),
            _ => None,
        };
        Ok(Ports { listeners, peers })
    }
}

/// A running broker. Dropping it without [`Node::stop`] is like a crash: only acknowledged records
/// are sure to be on disk.
pub struct Node {
    driver: Arc<Driver>,
    local: Vec<SocketAddr>,
}

impl Node {
    /// Starts a broker on one or several log directories that have just been opened. Must be called
    /// within the runtime that it is to run in.
    ///
    /// A single broker is ready for clients when this returns. With several voters, a majority must
    /// be running before a broker is ready, and this does not wait for it: see [`Node::ready`].
    ///
    /// # Errors
    /// Fails if an address cannot be bound (the inner error is [`CannotListen`]), or if the log
    /// directory fails during the start.
    pub async fn start<D: Disk>(
        options: NodeOptions,
        dirs: impl Into<LogDirs<D>>,
        found: Recovered,
    ) -> io::Result<Node> {
        let ports = Ports::bind(&options).await?;
        let storage = NodeStorage::new(dirs.into(), &options.config);

        Node::start_on(ports, options, storage, found).await
    }

    /// Starts a broker as [`Node::start`] does, on ports and storage that were made for the same
    /// options.
    ///
    /// The future is boxed, so that it is compiled and optimized in this package, and not in the
    /// caller's.
    ///
    /// # Errors
    /// Fails if the log directory fails during the start.
    #[inline(never)]
    pub fn start_on(
        ports: Ports,
        options: NodeOptions,
        storage: NodeStorage,
        found: Recovered,
    ) -> BoxFuture<'static, io::Result<Node>> {
        Box::pin(Node::assemble(ports, options, storage, found))
    }

    async fn assemble(
        ports: Ports,
        options: NodeOptions,
        storage: NodeStorage,
        found: Recovered,
    ) -> io::Result<Node> {
        let voters = options.config.voters.clone();
        let is_alone = options.config.is_alone();
        let layout = storage.layout;
        let shell = Arc::new(Shell::new(
            options.limits,
            storage.reader,
            storage.cleaner,
            options.remote_storage,
            options.config.remote.read_memory_bytes,
        ));
        let Ports { listeners, peers } = ports;
        let mut endpoints: Vec<Endpoint> =
            listeners.iter().map(|bound| bound.endpoint.clone()).collect();

        // The several addresses of a host name are bound one after the other and have the same
        // endpoint.
        endpoints.dedup();

        let broker =
            Broker::new(options.config, options.seed, found).with_memory(shell.limits.memory_bytes);

        let broker = broker.with_lanes(layout).reached_at(endpoints).started_with(options.start);
        let me = broker.me();
        let stores = listeners.iter().find_map(|bound| bound.security.stores.clone());
        let stores = stores.or_else(|| options.peer_security.stores.clone());
        let driver = Arc::new(Driver::new(shell, broker, stores, options.log_filter));
        let mut node = Node { driver: Arc::clone(&driver), local: Vec::new() };
        let client_listeners = node.client_listeners(listeners)?;

        if !is_alone {
            let why = "quipu.voters is set, but there is no address to listen at for other brokers";
            let (listener, listen) = peers
                .zip(options.peer_listen)
                .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, why))?;
            let seed = me.incarnation;
            let limits = PeerLimits::default();
            let security = options.peer_security;

            node.link(
                listener,
                PeerOptions { me, listen, addresses: voters, seed, limits, security },
            )?;
        }

        for store in storage.stores {
            let lane = Arc::clone(&driver.lanes[store.lane().0 as usize]);
            store.start(Box::new(Arc::clone(&driver)), lane)?;
        }

        node.start_tasks(client_listeners);
        if is_alone && node.ready().await > Phase::Ready {
            let refused = node.status().dead.filter(|_| node.phase() == Phase::Refused);
            return Err(refused.map_or_else(
                || io::Error::other("the broker could not start: see the log"),
                |why| Refused(why).into(),
            ));
        }

        Ok(node)
    }

    fn client_listeners(
        &mut self,
        listeners: Vec<BoundListener>,
    ) -> io::Result<Vec<ClientListener>> {
        let ids = Arc::new(AtomicU64::new(1));
        let mut client_listeners = Vec::new();

        for BoundListener { listener, endpoint, security } in listeners {
            self.local.push(listener.local_addr()?);
            let driver = Arc::clone(&self.driver);
            let ids = Arc::clone(&ids);
            let advertised = (endpoint.host, endpoint.port);

            client_listeners.push(ClientListener { driver, ids, listener, advertised, security });
        }

        Ok(client_listeners)
    }

    /// Listens for other brokers and begins to connect to them. Their messages go to the machine at
    /// once, in order.
    fn link(&self, listener: Listener, options: PeerOptions) -> io::Result<()> {
        let driver = Arc::clone(&self.driver);
        let deliver = move |from, event| match event {
            PeerEvent::Handshake(by) => driver.drive([Input::Greeted { by }]),
            PeerEvent::Messages(messages) => {
                driver.drive(messages.into_iter().map(|message| Input::Peer { from, message }));
            }
            PeerEvent::Arriving(channel) => driver.drive([Input::Arriving { from, channel }]),
            PeerEvent::Absent => driver.drive([Input::Absent { broker: from }]),
            PeerEvent::TooOld => driver.drive([Input::TooOld { broker: from }]),
            PeerEvent::Unlinked => driver.drive([Input::Unlinked { broker: from }]),
        };

        let (peers, links) = Peers::prepare(listener, options, deliver)?;
        assert!(self.driver.peers.set(peers).is_ok(), "a node is linked once");

        // The machine may answer a message of another broker at once, and needs the links for that.
        links.begin();
        Ok(())
    }

    fn start_tasks(&self, client_listeners: Vec<ClientListener>) {
        let driver = &self.driver;
        driver.shell.downloads.catalog.get_or_init(|| Arc::<Driver>::downgrade(driver));
        driver.drive([Input::Wake]);
        let timed = Arc::clone(driver);
        let watched = Arc::clone(driver);
        driver.shell.spawner.spawn(async move {
            rt::first(watched.phases.at_least(Phase::Stopped), timed.keep_time()).await;
        });
        driver.shell.spawner.spawn(check_deadlines(Arc::clone(driver)));
        driver.shell.spawner.spawn(report_damage(Arc::clone(driver)));

        for listener in client_listeners {
            let driver = Arc::clone(driver);
            self.driver.shell.spawner.spawn(async move {
                until_clients_are_answered(&driver).await;
                listener.serve().await;
            });
        }
    }

    /// Waits until the broker is ready for clients. Returns [`Phase::Ready`], or the later phase
    /// that it reached instead.
    pub async fn ready(&self) -> Phase {
        self.driver.phases.at_least(Phase::Ready).await
    }

    /// Returns the address at which other brokers connect; `None` for a single broker.
    pub fn peer_addr(&self) -> Option<SocketAddr> {
        self.driver.peers.get().map(Peers::local_addr)
    }

    /// Returns the status of the link to each other broker.
    pub fn links(&self) -> BTreeMap<BrokerId, LinkStatus> {
        self.driver.peers.get().map(Peers::links).unwrap_or_default()
    }

    /// Returns the addresses of all listeners for clients, in the order of the options.
    pub fn local_addrs(&self) -> &[SocketAddr] {
        &self.local
    }

    /// Returns a handle for metrics and health checks.
    pub fn monitor(&self) -> Monitor {
        Monitor(Arc::clone(&self.driver))
    }

    /// Returns the status of the machine. Takes its lock for a moment.
    pub fn status(&self) -> Status {
        self.driver.read(Broker::status)
    }

    /// Returns the current phase of the node.
    pub fn phase(&self) -> Phase {
        self.driver.phases.now()
    }

    /// Waits until the broker can serve clients no more. Returns [`Phase::Dead`] or a later phase.
    pub async fn ended(&self) -> Phase {
        self.driver.phases.at_least(Phase::Dead).await
    }

    /// Stops the broker: refuses new connections, writes everything to disk, and marks the log
    /// directory as cleanly closed. Returns [`Phase::Stopped`], or the phase that it reached
    /// instead.
    pub async fn stop(self) -> Phase {
        self.driver.phases.reach(Phase::Stopping);
        self.driver.drive([Input::Stop]);
        let phase = self.driver.phases.at_least(Phase::Dead).await;
        let written = async {
            while self.driver.conns().iter().any(|conn| conn.is_writing()) {
                rt::sleep(Duration::from_millis(10)).await;
            }
        };

        rt::timeout(STOP_GRACE, written).await;
        if let Some(peers) = self.driver.peers.get() {
            peers.drained(STOP_GRACE).await;
        }
        phase
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.driver.phases.reach(Phase::Abandoned);
        if let Some(peers) = self.driver.peers.get() {
            peers.stop();
        }

        self.driver.close_lanes();
        for conn in self.driver.conns() {
            conn.end(&End::Stopping);
        }
    }
}

/// Passes the damage that reads have met to the machine, until the node stops.
async fn report_damage(driver: Arc<Driver>) {
    while let Either::Second(found) =
        rt::first(driver.phases.at_least(Phase::Stopping), driver.shell.damage.next()).await
    {
        driver.drive(found.into_values());
    }
}

/// Checks all connections for missed deadlines and for read-ahead that no client fetched. One timer
/// serves all of them.
async fn check_deadlines(driver: Arc<Driver>) {
    let pause = driver.shell.limits.deadline_check_interval();
    loop {
        match rt::first(driver.phases.at_least(Phase::Stopped), rt::sleep(pause)).await {
            Either::First(_) => return,
            Either::Second(()) => {
                let now = driver.shell.clock.mono();
                driver.shell.downloads.drop_unused();

                let mut slow = Vec::new();
                for conn in driver.conns() {
                    conn.outbox().ahead.drop_stale(now, driver.shell.limits.read_ahead);
                    if let Some(end) = conn.overdue(now) {
                        conn.end(&end);
                    } else if let Some(held) = conn.held_if_slow(now) {
                        slow.push(SlowClient { conn, held });
                    }
                }
                slow_clients::make_room(&driver.shell, slow);
            }
        }
    }
}

/// Waits until the broker is ready, or can tell why it will not be without an operator. Until then,
/// clients wait in the backlog.
async fn until_clients_are_answered(driver: &Driver) {
    const LOOK_EVERY: Duration = Duration::from_millis(250);

    while rt::timeout(LOOK_EVERY, driver.phases.at_least(Phase::Ready)).await.is_none() {
        if driver.read(Broker::awaits_operator) {
            return;
        }
    }
}
