//! A client's first steps on a listener: the TLS handshake, then SASL. Until both have succeeded,
//! the client reaches neither the machine nor the memory that connections share.

use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use quipu_core::caller::FormerUser;
use quipu_core::exchange::replies::Ask;
use quipu_core::exchange::sasl::{FRAME_BYTES, Session, Step};
use quipu_core::wire::{self, Out, Response};

use crate::driver::Driver;
use crate::frames::PREFIX;
use crate::outbox::write_all;
use crate::phase::Phase;
use crate::rt::{self, ReadSide, WriteSide};
use crate::security::{Security, User};

/// The longest time for a whole login.
const PATIENCE: Duration = Duration::from_secs(30);

/// The reading side of a client that may send requests.
pub(crate) struct LoggedIn {
    pub(crate) socket: ReadSide,
    /// The bytes that arrived after the login.
    pub(crate) arrived: BytesMut,
    pub(crate) user: Option<User>,
    pub(crate) sasl: Option<Session>,
    pub(crate) failure_delay: Duration,
}

/// Runs the login. The error is for the log. It is empty if the client only left, as a check of the
/// port does.
pub(crate) async fn log_in(
    driver: &Driver,
    security: &Security,
    halves: (ReadSide, WriteSide),
) -> Result<(LoggedIn, WriteSide), String> {
    let login = async {
        let ((socket, mut write), user) = security.accept(halves).await?;
        let mut client = LoggedIn {
            socket,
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
    rt::timeout(PATIENCE, login)
        .await
        .unwrap_or_else(|| Err("it did not log in within 30 s".into()))
}

impl LoggedIn {
    async fn authenticate(
        &mut self,
        driver: &Driver,
        mut session: Session,
        max_bytes: usize,
        write: &mut WriteSide,
    ) -> Result<Session, String> {
        // Until the metadata is read, a right password would be refused, and clients do not retry
        // that.
        if driver.phases.at_least(Phase::Ready).await != Phase::Ready {
            return Err(String::new());
        }
        while session.login().is_none() {
            let frame = self.frame(max_bytes).await?;
            let reply = match driver.authenticate(&mut session, &frame) {
                Step::Pass => unreachable!("a session without a user lets nothing pass"),
                Step::Reply(ask, response) => encode(ask, &response)?,
                Step::ReplyBare(reply) => {
                    [&(reply.len() as u32).to_be_bytes(), &reply[..]].concat().into()
                }
                Step::Fail(why, reply) => {
                    rt::sleep(self.failure_delay).await;
                    if let Some((ask, response)) = reply {
                        // The failure is logged whether or not the client has waited for it.
                        let _ = write_all(write, encode(ask, &response)?).await;
                    }
                    return Err(why);
                }
            };
            write_all(write, reply).await.map_err(|_| String::new())?;
        }
        Ok(session)
    }

    async fn frame(&mut self, max_bytes: usize) -> Result<Bytes, String> {
        self.fill(PREFIX).await?;
        let length = self.arrived.get_u32() as usize;
        if (max_bytes + 1..=FRAME_BYTES).contains(&length) {
            return Err(format!(
                "its login has {length} bytes, more than sasl.server.max.receive.size"
            ));
        }
        if length > FRAME_BYTES {
            return Err(format!(
                "it claims a request of {length} bytes before its login: correct its \
                 security.protocol"
            ));
        }
        self.fill(length).await?;
        Ok(self.arrived.split_to(length).freeze())
    }

    async fn fill(&mut self, bytes: usize) -> Result<(), String> {
        while self.arrived.len() < bytes {
            self.arrived.reserve(512);
            if !matches!(self.socket.read(&mut self.arrived).await, Ok(1..)) {
                return Err(String::new());
            }
        }
        Ok(())
    }
}

fn encode(ask: Ask, response: &Response) -> Result<Bytes, String> {
    let mut out = Out::new();
    wire::encode_response(&mut out, ask.correlation, ask.version, response)
        .map_err(|e| format!("answering failed: {e}"))?;
    Ok(out.take_joined())
}
