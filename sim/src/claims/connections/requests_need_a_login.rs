//! S30: a listener with SASL takes requests exactly while a login lasts, and under the name of its
//! user. A login lasts until the next handshake, or for `connections.max.reauth.ms`. The time at
//! which a request is read decides. The deletion of a SCRAM user ends its logins within a second.

use std::collections::BTreeMap;

use quipu_base::sasl::FrameAction;
use quipu_protocol::ids::ConnId;
use quipu_protocol::time::Instant;

use super::login_messages::{self, Message};
use super::{ConnectionClaim, Finding, Spot, Traffic};
use crate::claims::load::Named;

/// The claim.
#[derive(Default)]
pub(super) struct RequestsNeedALogin {
    secured: BTreeMap<ConnId, Connection>,
}

#[derive(Default)]
struct Connection {
    reauth_ms: u64,
    /// The user that the client has named last.
    user: String,
    mechanism: String,
    logged_in_at: Option<Instant>,
    /// Since when each frame has found its SCRAM user deleted.
    deleted_at: Option<Instant>,
}

impl Connection {
    fn has_login(&self, now: Instant) -> bool {
        let lasts = |at: Instant| self.reauth_ms == 0 || now.0 - at.0 <= self.reauth_ms * 1_000;

        self.logged_in_at.is_some_and(lasts)
            && self.deleted_at.is_none_or(|at| now <= at.after_ms(1_000))
    }

    fn checked(
        &mut self,
        spot: &Spot<'_>,
        message: Message,
        step: &FrameAction,
    ) -> Result<Finding, String> {
        let now = spot.now;
        let accepted_at = login_messages::is_accepted(step).then_some(now);

        let mut users = spot.security.credentials.keys();
        let is_deleted = self.mechanism.starts_with("SCRAM")
            && !users.any(|(user, scram)| *user == self.user && scram.name() == self.mechanism);
        self.deleted_at = is_deleted.then(|| self.deleted_at.unwrap_or(now));

        match message {
            Message::Handshake(mechanism) => {
                self.mechanism = mechanism;
                self.logged_in_at = None;
            }
            Message::Plain(identity) => {
                self.user = identity.user;
                self.logged_in_at = accepted_at;
            }
            Message::ScramFirst(identity) => self.user = identity.user,
            Message::ScramProof => self.logged_in_at = accepted_at,
            Message::Request
                if self.has_login(now) && !is_deleted && !matches!(step, FrameAction::Pass) =>
            {
                return Err(format!("a request of {} is refused while the login lasts", self.user));
            }
            Message::Request | Message::Negotiation => {}
        }
        Ok(Finding::Nothing)
    }
}

/// The id of the claim, and what it says.
pub(crate) const REQUESTS_NEED_A_LOGIN: Named =
    ("S30", "a listener with SASL takes requests exactly while a login lasts");

impl ConnectionClaim for RequestsNeedALogin {
    fn name(&self) -> Named {
        REQUESTS_NEED_A_LOGIN
    }

    fn check(&mut self, spot: &Spot<'_>, traffic: &Traffic<'_>) -> Result<Finding, String> {
        if let Traffic::Secured { reauth_ms } = *traffic {
            self.secured.insert(spot.conn, Connection { reauth_ms, ..Connection::default() });
        }
        let Some(connection) = self.secured.get_mut(&spot.conn) else {
            return Ok(Finding::Nothing);
        };

        match traffic {
            Traffic::Checked { frame, step } => {
                connection.checked(spot, login_messages::read(frame), step)
            }
            Traffic::Read { client, .. } if !connection.has_login(spot.now) => Err(format!(
                "a request of {} is taken without a login, or after its end",
                client.client_id
            )),
            Traffic::Read { client, .. } if client.user_name() != connection.user => Err(format!(
                "a request of {} is taken as one of {}",
                connection.user,
                client.user_name()
            )),
            Traffic::Read { .. } => Ok(Finding::Holds),
            _ => Ok(Finding::Nothing),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::claims::connections::testing::{
        Bench, accepted, handshake, message, produce, refused,
    };

    /// Returns a connection on which alice has sent her password. A login lasts for a second.
    fn after_login(step: &FrameAction) -> Bench<RequestsNeedALogin> {
        let mut bench = Bench::new(RequestsNeedALogin::default());
        bench.see(&Traffic::Secured { reauth_ms: 1_000 }).unwrap();
        bench.checked(&message("\0alice\0secret"), step).unwrap();
        bench
    }

    #[test]
    fn request_needs_a_successful_login() {
        assert_eq!(after_login(&accepted()).read("alice", &produce(10), 0), Ok(Finding::Holds));
        assert!(after_login(&refused()).read("alice", &produce(10), 0).is_err());
        assert!(after_login(&accepted()).read("bob", &produce(10), 0).is_err());
    }

    #[test]
    fn login_ends_with_its_lifetime() {
        let mut bench = after_login(&accepted());
        bench.now_ms = 1_000;
        assert!(bench.read("alice", &produce(10), 0).is_ok());
        assert!(bench.checked(&produce(10), &refused()).is_err());

        bench.now_ms = 1_001;
        assert!(bench.read("alice", &produce(10), 0).is_err());
        assert!(bench.checked(&produce(10), &refused()).is_ok());
    }

    #[test]
    fn login_ends_a_second_after_its_scram_user() {
        let mut bench = Bench::new(RequestsNeedALogin::default());
        bench.see(&Traffic::Secured { reauth_ms: 0 }).unwrap();
        for frame in [handshake("SCRAM-SHA-256"), message("n,,n=alice,r=secret"), message("c=biws")]
        {
            bench.checked(&frame, &accepted()).unwrap();
        }

        // The metadata has no such user.
        assert!(bench.checked(&produce(10), &refused()).is_ok());
        assert!(bench.read("alice", &produce(10), 0).is_ok());

        bench.now_ms = 1_001;
        assert!(bench.read("alice", &produce(10), 0).is_err());
    }

    #[test]
    fn half_of_a_new_login_is_not_enough() {
        let mut bench = after_login(&accepted());
        bench.checked(&handshake("SCRAM-SHA-256"), &accepted()).unwrap();
        bench.checked(&message("n,,n=alice,r=secret"), &accepted()).unwrap();
        assert!(bench.read("alice", &produce(10), 0).is_err());

        bench.checked(&message("c=biws"), &accepted()).unwrap();
        assert!(bench.read("alice", &produce(10), 0).is_ok());
    }
}
