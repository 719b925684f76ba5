//! Finds the voters before a node starts: their ids by their addresses, or both from a member. It
//! answers requests for its own id meanwhile.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures::future::join_all;
use quipu_protocol::ids::BrokerId;
use quipu_step::peer::handshake::{Hello, Reception};
use quipu_step::peer::refusal::Refusal;
use quipu_step::peer::{probe, release_1_0};
use quipu_transport::rt::{self, Listener, ReadSide, WriteSide};
use quipu_transport::security::Security;

use crate::node::bind_for_peers;
use crate::peer::connect;
use crate::peer::error::{DiscoveryError, HandshakeReadError};
use crate::peer::inbound::write_answer;
use crate::peer::stream::Stream;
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
                    rt::timeout(TIMEOUT, self.answer_one((read, write))).await;
                }
                Err(_) => rt::sleep(PAUSE).await,
            }
        }
    }

    async fn answer_one(&self, halves: (ReadSide, WriteSide)) -> Option<()> {
        let ((read, mut write), _) = self.security.accept(halves).await.ok()?;
        let hello = Stream::new(read).read_handshake().await.ok()?;
        let answer = match release_1_0::read_hello(&hello).map(|hello| hello.to) {
            Ok(probe::FOR_ID) => Reception::Id(self.id),
            Ok(_) => Reception::refused(Refusal::Starting(self.id)),
            Err(why) => Reception::refused(why),
        };

        write_answer(&mut write, &hello, answer).await.ok()
    }

    /// Asks each host and port once. Returns the id of the node there, or why it is not known.
    /// The lookup of a name may take up to a minute.
    pub async fn ask(&self, addresses: &[(&str, u16)]) -> Vec<Result<BrokerId, DiscoveryError>> {
        join_all(addresses.iter().map(|(host, port)| self.ask_one(host, *port))).await
    }

    /// Asks a member of a cluster for the voters and their addresses.
    ///
    /// # Errors
    /// Fails if it does not answer, is still looking for the voters itself, or is of a release
    /// that cannot share a cluster with this one.
    pub async fn ask_for_voters(
        &self,
        host: &str,
        port: u16,
    ) -> Result<BTreeMap<BrokerId, String>, DiscoveryError> {
        match self.probe(host, port, probe::FOR_VOTERS).await? {
            Reception::Voters(voters) => Ok(voters),
            Reception::Refused(why) => Err(why.into()),
            _ => Err(DiscoveryError::NoVoters),
        }
    }

    async fn ask_one(&self, host: &str, port: u16) -> Result<BrokerId, DiscoveryError> {
        match self.probe(host, port, probe::FOR_ID).await? {
            Reception::Id(id) => Ok(id),
            Reception::Refused(why) => Err(why.into()),
            _ => Err(Refusal::Malformed.into()),
        }
    }

    /// Asks a question in the newest version of the protocol that the other node reads.
    async fn probe(
        &self,
        host: &str,
        port: u16,
        question: BrokerId,
    ) -> Result<Reception, DiscoveryError> {
        let hello = probe::request(self.id, question);

        match self.exchange(host, port, &hello).await? {
            Reception::Text(_) => {
                let hello = Hello { protocol: release_1_0::PROTOCOL, ..hello };
                self.exchange(host, port, &hello).await.map(release_1_0::typed)
            }
            answer => Ok(answer),
        }
    }

    async fn exchange(
        &self,
        host: &str,
        port: u16,
        hello: &Hello,
    ) -> Result<Reception, DiscoveryError> {
        let (read, mut write) = connect::open(&self.security, host, port, TIMEOUT).await?;
        let exchange = async {
            write_all(&mut write, hello.to_bytes().into()).await?;
            let answer = match Stream::new(read).read_handshake().await {
                Err(HandshakeReadError::Silent(error)) if self.security.connector.is_some() => {
                    return Err(DiscoveryError::UnansweredAfterTls(error));
                }
                answer => answer?,
            };

            Ok(Reception::read(&answer)?)
        };

        rt::timeout(TIMEOUT, exchange).await.unwrap_or(Err(DiscoveryError::TimedOut))
    }
}
