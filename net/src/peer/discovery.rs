//! Finds the ids of voters by their addresses, before a node starts. It answers the same request
//! of others meanwhile.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures::future::join_all;
use quipu_core::ids::BrokerId;
use quipu_core::peer::handshake::{Hello, Reception};
use quipu_core::peer::{handshake, id_probe};

use crate::node::bind_for_peers;
use crate::peer::connect;
use crate::peer::error::{DiscoveryError, HandshakeReadError, InvalidFrame};
use crate::peer::stream::Stream;
use crate::rt;
use crate::rt::{Listener, ReadSide, WriteSide};
use crate::security::Security;
use crate::socket_writes::write_all;

/// The longest time for one request, or one answer.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The pause after a failed accept.
const PAUSE: Duration = Duration::from_millis(100);

/// The port for other nodes, while this one does not know its voters. Dropping it frees the port.
pub struct Discovery {
    id: BrokerId,
    listener: Listener,
    security: Security,
}

impl Discovery {
    /// Binds the port for other nodes.
    ///
    /// # Errors
    /// Fails if the address cannot be bound; the inner error is
    /// [`CannotListen`](crate::CannotListen).
    pub async fn bind(
        id: BrokerId,
        listen: SocketAddr,
        security: Security,
    ) -> io::Result<Discovery> {
        Ok(Discovery { id, listener: bind_for_peers(listen).await?, security })
    }

    /// Answers the requests of others, one at a time, until the future is dropped.
    pub async fn answer(&self) -> Infallible {
        loop {
            match self.listener.accept().await {
                Ok((read, write, _)) => {
                    rt::timeout(TIMEOUT, self.refuse((read, write))).await;
                }
                Err(_) => rt::sleep(PAUSE).await,
            }
        }
    }

    async fn refuse(&self, halves: (ReadSide, WriteSide)) -> Option<()> {
        let ((read, mut write), _) = self.security.accept(halves).await.ok()?;
        let hello = Hello::read(&Stream::new(read).read_handshake().await.ok()?).ok()?;
        let refusal =
            handshake::validate_hello(&hello, &id_probe::unopened(self.id), &BTreeSet::new()).err();
        let why = refusal.map(|why| why.to_string()).unwrap_or_else(|| {
            "it still waits for all of its controller.quorum.bootstrap.servers".into()
        });

        write_all(&mut write, Reception::refused(&why).to_bytes().into()).await.ok()
    }

    /// Asks each host and port once. Returns the id of the node there, or why it is not known.
    /// The lookup of a name may take up to a minute.
    pub async fn ask(&self, addresses: &[(&str, u16)]) -> Vec<Result<BrokerId, DiscoveryError>> {
        join_all(addresses.iter().map(|(host, port)| self.ask_one(host, *port))).await
    }

    async fn ask_one(&self, host: &str, port: u16) -> Result<BrokerId, DiscoveryError> {
        let halves = connect::open(&self.security, host, port, TIMEOUT).await?;

        rt::timeout(TIMEOUT, self.probe(halves)).await.unwrap_or(Err(DiscoveryError::TimedOut))
    }

    async fn probe(&self, halves: (ReadSide, WriteSide)) -> Result<BrokerId, DiscoveryError> {
        let (read, mut write) = halves;
        write_all(&mut write, id_probe::request(self.id).to_bytes().into()).await?;

        let answer = Stream::new(read).read_handshake().await?;
        let reception = Reception::read(&answer)
            .map_err(|why| HandshakeReadError::Invalid(InvalidFrame::Handshake(why)))?;
        match reception {
            Reception::Refused(why) => id_probe::answered(&why).ok_or(DiscoveryError::Refused(why)),
            Reception::Welcome(welcome) => Ok(welcome.from),
        }
    }
}
