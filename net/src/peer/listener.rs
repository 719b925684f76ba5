//! The listener for other brokers: accepts connections, and starts a task for each that reads its
//! handshake and its messages.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use quipu_transport::rt::{self, Either, Listener, ReadSide, Semaphore, WriteSide};

use crate::peer::event::Deliver;
use crate::peer::inbound::{self, AcceptedPeer};
use crate::peer::shared::Shared;
use crate::phase::Phase;
use crate::stats::add;

/// The pause after a failed accept. As a rule, the process is out of file descriptors then.
const PAUSE: Duration = Duration::from_millis(100);

/// The listener for other brokers.
pub(super) struct PeerListener {
    shared: Arc<Shared>,
    listener: Listener,
    deliver: Arc<Deliver>,
    /// The permits for connections that have not sent a handshake yet.
    room: Arc<Semaphore>,
}

impl PeerListener {
    pub(super) fn new(
        shared: Arc<Shared>,
        listener: Listener,
        deliver: Arc<Deliver>,
    ) -> PeerListener {
        let room = Arc::new(Semaphore::new(shared.limits.unfinished));
        PeerListener { shared, listener, deliver, room }
    }

    /// Accepts connections until the links are stopped.
    pub(super) async fn serve(self) {
        loop {
            let stopped = self.shared.phases.at_least(Phase::Stopped);
            match rt::first(stopped, self.listener.accept()).await {
                Either::First(_) => return,
                Either::Second(Ok((read, write, address))) => self.admit(read, write, address),
                Either::Second(Err(error)) => {
                    self.warn_of_failed_accept(&error);
                    rt::sleep(PAUSE).await;
                }
            }
        }
    }

    fn admit(&self, read: ReadSide, write: WriteSide, address: SocketAddr) {
        let Ok(room) = Arc::clone(&self.room).try_acquire_owned() else {
            add(&self.shared.stats.refused, 1);
            let limit = self.shared.limits.unfinished;
            let what = format_args!(
                "refused {address} at quipu.peer.listen: {limit} other connections have not sent a \
                 greeting yet"
            );
            return self.warn(address.ip(), what);
        };

        let shared = Arc::clone(&self.shared);
        let deliver = Arc::clone(&self.deliver);
        let accepted = AcceptedPeer { shared, halves: (read, write), address, deliver, room };
        self.shared.spawner.spawn(inbound::serve(accepted));
    }

    /// Logs the error at most once a minute, as if the listener were a broker.
    fn warn_of_failed_accept(&self, error: &io::Error) {
        let what = format_args!("accepting another broker failed, trying again: {error}");
        self.warn(IpAddr::from([0, 0, 0, 0]), what);
    }

    fn warn(&self, address: IpAddr, what: std::fmt::Arguments<'_>) {
        self.shared.warnings.warn(address, self.shared.clock.mono(), what);
    }
}
