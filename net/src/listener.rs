//! The listener for clients: accepts connections, refuses those over the limits, and starts a task
//! for each of the others.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use quipu_base::caller::Client;
use quipu_core::exchange::quota_charges::CONNECTION_WAIT;
use quipu_protocol::ids::ConnId;
use quipu_transport::rt::{self, Either, Listener, ReadSide, WriteSide};
use quipu_transport::security::Security;

use crate::admission::Ticket;
use crate::connection::close_reason::End;
use crate::connection::login::{self, LoginError};
use crate::connection::request_reader;
use crate::connection::state::Connection;
use crate::driver::Driver;
use crate::phase::Phase;
use crate::stats::add;

/// The pause after a failed accept. As a rule, the process is out of file descriptors then.
const PAUSE: Duration = Duration::from_millis(100);

/// A listener for clients.
pub(crate) struct ClientListener {
    pub(crate) driver: Arc<Driver>,
    /// The source of connection ids, shared by all listeners.
    pub(crate) ids: Arc<AtomicU64>,
    pub(crate) listener: Listener,
    /// The advertised host and port.
    pub(crate) advertised: (String, u16),
    pub(crate) security: Security,
}

impl ClientListener {
    /// Accepts connections until the node stops.
    pub(crate) async fn serve(self) {
        loop {
            let stopping = self.driver.phases.at_least(Phase::Stopping);
            match rt::first(stopping, self.listener.accept()).await {
                Either::First(_) => return,
                Either::Second(Ok((read, write, peer))) => self.admit(read, write, peer),
                Either::Second(Err(error)) => {
                    self.warn_of_failed_accept(&error);
                    rt::sleep(PAUSE).await;
                }
            }
        }
    }

    /// Logs the error at most once a minute, as if the listener were a client.
    fn warn_of_failed_accept(&self, error: &io::Error) {
        let shell = &self.driver.shell;
        let what = format_args!("accepting a connection failed, trying again: {error}");
        shell.warnings.warn(IpAddr::from([0, 0, 0, 0]), shell.clock.mono(), what);
    }

    fn admit(&self, read: ReadSide, write: WriteSide, peer: SocketAddr) {
        let shell = &self.driver.shell;
        let ticket = match shell.admission.admit(peer.ip(), &self.driver.rules()) {
            Ok(ticket) => ticket,
            Err(reason) => {
                add(&shell.stats.connections_refused, 1);
                let what = format_args!("refused a connection from {peer}: {reason}");
                return shell.warnings.warn(peer.ip(), shell.clock.mono(), what);
            }
        };

        let id = ConnId(self.ids.fetch_add(1, Relaxed));
        let driver = Arc::clone(&self.driver);
        let advertised = self.advertised.clone();
        let security = self.security.clone();
        let accepted = AcceptedClient { driver, id, peer, advertised, security, _ticket: ticket };

        shell.spawner.spawn(accepted.serve((read, write)));
    }
}

/// A connection that was admitted. It counts towards the limits until this is dropped.
struct AcceptedClient {
    driver: Arc<Driver>,
    id: ConnId,
    peer: SocketAddr,
    advertised: (String, u16),
    security: Security,
    _ticket: Ticket,
}

impl AcceptedClient {
    /// Waits for the address's `connection_creation_rate`. Returns false if the connection must be
    /// closed.
    async fn is_within_quota(&self) -> bool {
        let shell = &self.driver.shell;
        let ip = self.peer.ip();
        let client = Client { host: ip.to_string(), ..Client::default() };
        let wait_ms = shell.quotas.meter().connection(shell.clock.mono(), &client);
        if wait_ms.is_none() {
            add(&shell.stats.connections_refused, 1);
            let what = format_args!(
                "refused a connection from {ip}: it exceeds its connection_creation_rate"
            );
            shell.warnings.warn(ip, shell.clock.mono(), what);
        }

        let wait = wait_ms.map(|ms| Duration::from_millis(ms.unsigned_abs().into()));
        rt::sleep(wait.unwrap_or(CONNECTION_WAIT)).await;
        wait_ms.is_some()
    }

    async fn serve(self, halves: (ReadSide, WriteSide)) {
        let driver = &self.driver;
        let shell = &self.driver.shell;
        if shell.quotas.is_used() && !self.is_within_quota().await {
            return;
        }

        shell.stats.connections_open.fetch_add(1, Relaxed);

        // The state of a login is large, and is not kept for the life of the connection.
        match Box::pin(login::log_in(driver, &self.security, halves)).await {
            Ok((client, write)) => {
                let conn = Arc::new(Connection::new(self.id, self.peer, write, Arc::clone(shell)));
                driver.list(&conn);

                // A stopping node ends the connections that are listed. This one may have been
                // added just after that.
                if driver.phases.now() >= Phase::Stopping {
                    conn.end(&End::Stopping);
                }

                request_reader::serve(Arc::clone(driver), conn, client, self.advertised.clone())
                    .await;
            }
            Err(LoginError::Left) => {}
            Err(why) => {
                add(&shell.stats.logins_failed, 1);
                let what = format_args!("refused the login of {}: {why}", self.peer);
                shell.warnings.warn(self.peer.ip(), shell.clock.mono(), what);
            }
        }

        shell.stats.connections_open.fetch_sub(1, Relaxed);
    }
}
