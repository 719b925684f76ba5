//! A client's first steps on a listener: the TLS handshake, then SASL. Until both have succeeded,
//! the client reaches neither the machine nor the memory that connections share.

use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use quipu_base::caller::FormerUser;
use quipu_base::request::OpenRequest;
use quipu_base::sasl::{FRAME_BYTES, FrameAction, Session};
use quipu_protocol::wire::{self, Out, Response, WireError};
use quipu_transport::rt::{self, ReadSide, TcpAcks, WriteSide};
use quipu_transport::security::{HandshakeFailure, Security, SecurityError, User};

use crate::connection::frames::PREFIX;
use crate::driver::Driver;
use crate::phase::Phase;
use crate::socket_writes::write_all;

/// The longest time for a whole login.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The reading side of a client that may send requests.
pub(crate) struct LoggedIn {
    pub(crate) socket: ReadSide,
    pub(crate) acks: TcpAcks,
    /// The bytes that arrived after the login.
    pub(crate) arrived: BytesMut,
    pub(crate) user: Option<User>,
    pub(crate) sasl: Option<Session>,
    pub(crate) failure_delay: Duration,
}

/// The reason why a client has not logged in.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LoginError {
    /// The client has only left, as a check of the port does, or the node stops. This is not
    /// logged.
    #[error("it closed the connection")]
    Left,
    /// The TLS handshake has failed, for this reason.
    #[error("{0}")]
    Tls(SecurityError),
    /// The SASL session has failed, for this reason.
    #[error("{0}")]
    Sasl(String),
    /// The login has taken too long.
    #[error("it did not log in within {} s", TIMEOUT.as_secs())]
    TimedOut,
    /// A frame of so many bytes exceeds the configured limit.
    #[error("its login has {0} bytes, more than sasl.server.max.receive.size")]
    TooLarge(usize),
    /// No login has a frame of so many bytes.
    #[error("it claims a request of {0} bytes before its login: correct its security.protocol")]
    OtherProtocol(usize),
    /// A response cannot be encoded.
    #[error("answering failed: {0}")]
    Encoding(WireError),
}

impl From<HandshakeFailure> for LoginError {
    fn from(error: HandshakeFailure) -> LoginError {
        match error {
            HandshakeFailure::Left => LoginError::Left,
            HandshakeFailure::Rejected(why) | HandshakeFailure::LoginRefused(why) => {
                LoginError::Tls(why)
            }
        }
    }
}

/// Runs the login.
pub(crate) async fn log_in(
    driver: &Driver,
    security: &Security,
    halves: (ReadSide, WriteSide),
) -> Result<(LoggedIn, WriteSide), LoginError> {
    let login = async {
        let (read, acks) = halves.0.with_acks();
        let ((socket, mut write), user) = security.accept((read, halves.1)).await?;
        let mut client = LoggedIn {
            socket,
            acks,
            arrived: BytesMut::new(),
            user,
            sasl: None,
            failure_delay: security.failure_delay,
        };

        if let Some(session) = &security.sasl {
            let max_bytes =
                security.max_login_bytes.map_or(FRAME_BYTES, |bytes| bytes.min(FRAME_BYTES));
            let session =
                client.authenticate(driver, session.clone(), max_bytes, &mut write).await?;

            client.user = session.login().map(|login| {
                let former_owner = security.former_owner.filter(|_| login.has_token);
                let former = former_owner.and_then(|find| find(&login.user));

                User {
                    name: login.user.clone(),
                    former: former.map(|name| FormerUser { name, is_derivable: true }),
                }
            });
            client.sasl = Some(session);
        }

        Ok((client, write))
    };

    rt::timeout(TIMEOUT, login).await.unwrap_or(Err(LoginError::TimedOut))
}

impl LoggedIn {
    async fn authenticate(
        &mut self,
        driver: &Driver,
        mut session: Session,
        max_bytes: usize,
        write: &mut WriteSide,
    ) -> Result<Session, LoginError> {
        // Until the metadata is read, a right password would be refused, and clients do not retry
        // that.
        if driver.phases.at_least(Phase::Ready).await != Phase::Ready {
            return Err(LoginError::Left);
        }

        while session.login().is_none() {
            let frame = self.frame(max_bytes).await?;
            let reply = match driver.authenticate(&mut session, &frame) {
                FrameAction::Pass => unreachable!("a session without a user lets nothing pass"),
                FrameAction::Reply(ask, response) => encode(ask, &response)?,
                FrameAction::ReplyBare(reply) => {
                    [&(reply.len() as u32).to_be_bytes(), &reply[..]].concat().into()
                }
                FrameAction::Fail(why, reply) => {
                    rt::sleep(self.failure_delay).await;
                    if let Some((ask, response)) = reply {
                        // The failure is logged whether or not the client has waited for it.
                        let _ = write_all(write, encode(ask, &response)?).await;
                    }
                    return Err(LoginError::Sasl(why));
                }
            };

            write_all(write, reply).await.map_err(|_| LoginError::Left)?;
        }

        Ok(session)
    }

    async fn frame(&mut self, max_bytes: usize) -> Result<Bytes, LoginError> {
        self.fill(PREFIX).await?;
        let length = self.arrived.get_u32() as usize;
        if (max_bytes + 1..=FRAME_BYTES).contains(&length) {
            return Err(LoginError::TooLarge(length));
        }
        if length > FRAME_BYTES {
            return Err(LoginError::OtherProtocol(length));
        }

        self.fill(length).await?;
        Ok(self.arrived.split_to(length).freeze())
    }

    async fn fill(&mut self, bytes: usize) -> Result<(), LoginError> {
        while self.arrived.len() < bytes {
            self.arrived.reserve(512);
            if !matches!(self.socket.read(&mut self.arrived).await, Ok(1..)) {
                return Err(LoginError::Left);
            }
        }
        Ok(())
    }
}

fn encode(ask: OpenRequest, response: &Response) -> Result<Bytes, LoginError> {
    let mut out = Out::new();
    wire::encode_response(&mut out, ask.correlation, ask.version, response)
        .map_err(LoginError::Encoding)?;
    Ok(out.take_joined())
}
