//! The ports in front of the brokers. They are open only while their broker's process exists, since
//! a refused connection is how clients and brokers learn of its end.

use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use futures::future::select_all;
use quipu_console::processes::{ProcessState, Processes};
use quipu_disk::descriptors;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::error::FaultError;
use super::traffic::Traffic;
use super::{client_proxy, peer_proxy};
use crate::dev::ports::{BrokerRoutes, Route};

/// How long a broker that starts may take to open its port.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// The most connections through one port. Further ones wait to be accepted.
const CONNECTIONS: usize = 10_000;
/// The pause after a failed accept. As a rule, the process is out of file descriptors then.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

#[derive(Clone, Copy)]
enum Callers {
    Clients,
    Brokers,
}

/// Runs all proxies, until a port cannot be opened.
pub(in crate::dev) async fn run(
    routes: Vec<BrokerRoutes>,
    traffic: Rc<Traffic>,
    processes: Processes,
) -> FaultError {
    descriptors::claim();

    let mut proxies = Vec::new();
    for of in &routes {
        let peers = of.peers.iter().map(|route| (route, Callers::Brokers));
        for (route, callers) in peers.chain([(&of.clients, Callers::Clients)]) {
            let proxy = Proxy { broker: of.id, route, callers, traffic: &traffic };
            proxies.push(Box::pin(proxy.run(&processes)));
        }
    }

    select_all(proxies).await.0
}

struct Proxy<'a> {
    broker: u16,
    route: &'a Route,
    callers: Callers,
    traffic: &'a Rc<Traffic>,
}

impl Proxy<'_> {
    async fn run(self, processes: &Processes) -> FaultError {
        let id = i32::from(self.broker);
        let address = self.route.outer.address;
        let mut states = processes.states.clone();

        // The connections outlast the port: a broker's last answers may still be on their way.
        let mut connections = JoinSet::new();
        loop {
            let _ = states.wait_for(|all| all.get(&id) != Some(&ProcessState::Stopped)).await;
            let listener = match TcpListener::bind(address).await {
                Ok(listener) => listener,
                Err(cause) => return FaultError::Listen { address, cause },
            };

            tokio::select! {
                biased;
                _ = states.wait_for(|all| all.get(&id) == Some(&ProcessState::Stopped)) => {}
                () = self.accept(&listener, &mut connections, processes) => {}
            }
        }
    }

    async fn accept(
        &self,
        listener: &TcpListener,
        connections: &mut JoinSet<io::Result<()>>,
        processes: &Processes,
    ) {
        loop {
            while connections.try_join_next().is_some() {}
            if connections.len() >= CONNECTIONS {
                connections.join_next().await;
            }

            let Ok((caller, _)) = listener.accept().await else {
                sleep(ACCEPT_PAUSE).await;
                continue;
            };

            let Proxy { broker, callers, .. } = *self;
            let connected = connect(self.route.inner.address, broker, processes.clone());
            let traffic = self.traffic.clone();
            connections.spawn_local(async move {
                let upstream = connected.await?;
                caller.set_nodelay(true)?;
                upstream.set_nodelay(true)?;

                match callers {
                    Callers::Clients => {
                        client_proxy::serve(caller, upstream, broker, &traffic).await
                    }
                    Callers::Brokers => peer_proxy::serve(caller, upstream, &traffic.links).await,
                }
            });
        }
    }
}

/// Connects to a broker, and waits for one that is starting.
async fn connect(address: SocketAddr, broker: u16, processes: Processes) -> io::Result<TcpStream> {
    let begun = Instant::now();
    let has_ended =
        || processes.states.borrow().get(&broker.into()) == Some(&ProcessState::Stopped);

    loop {
        match TcpStream::connect(address).await {
            Err(_) if begun.elapsed() < START_TIMEOUT && !has_ended() => {}
            outcome => return outcome,
        }
        sleep(begun.elapsed() / 20).await;
    }
}
