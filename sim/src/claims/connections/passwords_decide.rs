//! S31: a login succeeds exactly if its password is valid at that broker when the last message is
//! read. For SCRAM, that is the password in the broker's metadata. A connection cannot change its
//! user.

use std::collections::BTreeMap;

use quipu_base::security::state::SecurityState;
use quipu_protocol::ids::ConnId;

use super::login_messages::{self, Identity, Message};
use super::{ConnectionClaim, Finding, Spot, Traffic};
use crate::accounts;
use crate::claims::load::Named;

/// The claim.
#[derive(Default)]
pub(super) struct PasswordsDecide {
    connections: BTreeMap<ConnId, Connection>,
}

#[derive(Default)]
struct Connection {
    mechanism: String,
    /// The identity of the login that is under way.
    identity: Option<Identity>,
    /// The user of the first login.
    owner: Option<String>,
}

impl Connection {
    /// Returns the salt that the metadata has for the identity's user. It identifies the password.
    fn stored_salt<'a>(&self, security: &'a SecurityState) -> Option<&'a Vec<u8>> {
        let wanted = &self.identity.as_ref()?.user;
        let mut all = security.credentials.iter();

        all.find(|((user, scram), _)| user == wanted && scram.name() == self.mechanism)
            .map(|(_, it)| &it.salt)
    }

    /// Takes the last message of a login, and returns whether the login continues with the same
    /// user.
    fn keeps_its_user(&mut self) -> bool {
        let Some(Identity { user, .. }) = &self.identity else { return false };

        self.owner.get_or_insert_with(|| user.clone()) == user
    }

    /// Takes a message, and returns whether the broker must accept it; `None` if it is no part of a
    /// login.
    fn is_right(&mut self, message: Message, security: &SecurityState) -> Option<bool> {
        match message {
            Message::Handshake(mechanism) => {
                self.mechanism = mechanism;
                self.identity = None;
                Some(true)
            }
            Message::Plain(identity) => {
                let is_valid = identity.password == accounts::usual_password(&identity.user);
                self.identity = Some(identity);
                Some(is_valid && self.keeps_its_user())
            }
            Message::ScramFirst(identity) => {
                self.identity = Some(identity);
                Some(self.stored_salt(security).is_some())
            }
            Message::ScramProof => {
                let salt = accounts::salt(&self.identity.as_ref()?.password);
                Some(self.stored_salt(security) == Some(&salt) && self.keeps_its_user())
            }
            Message::Negotiation | Message::Request => None,
        }
    }
}

impl ConnectionClaim for PasswordsDecide {
    fn name(&self) -> Named {
        ("S31", "a login succeeds exactly if its password is valid at the broker")
    }

    fn check(&mut self, spot: &Spot<'_>, traffic: &Traffic<'_>) -> Result<Finding, String> {
        let Traffic::Checked { frame, step } = traffic else { return Ok(Finding::Nothing) };
        let connection = self.connections.entry(spot.conn).or_default();

        let message = login_messages::read(frame);
        let is_proof = matches!(message, Message::ScramProof);
        let Some(is_right) = connection.is_right(message, spot.security) else {
            return Ok(Finding::Nothing);
        };

        if is_right != login_messages::is_accepted(step) {
            let Connection { mechanism, identity, owner } = &*connection;
            let salt =
                connection.stored_salt(spot.security).map(|salt| String::from_utf8_lossy(salt));
            let outcome = if is_right { "refused" } else { "accepted" };
            return Err(format!(
                "{identity:?} with {mechanism} is {outcome} on a connection of {owner:?}; the \
                 metadata has {salt:?}"
            ));
        }
        Ok(if is_proof { Finding::Holds } else { Finding::Nothing })
    }
}

#[cfg(test)]
mod tests {
    use quipu_base::sasl::FrameAction;
    use quipu_base::security::scram::Scram;
    use quipu_base::security::state::SecurityRecord;

    use super::*;
    use crate::claims::connections::testing::{Bench, accepted, handshake, message, refused};

    fn set(password: Option<&str>) -> SecurityRecord {
        let credential =
            password.map(|it| Scram::Sha256.credential(b"salted", &accounts::salt(it), 4096));
        SecurityRecord::CredentialSet("alice".into(), Scram::Sha256, credential)
    }

    /// Judges a login with the password "old", which is replaced between the challenge and the
    /// proof.
    fn proof_after(change: Option<&str>, step: &FrameAction) -> Result<Finding, String> {
        let mut bench = Bench::new(PasswordsDecide::default());
        bench.security.apply(&set(Some("old")));
        bench.checked(&handshake("SCRAM-SHA-256"), &accepted()).unwrap();
        bench.checked(&message("n,,n=alice,r=old"), &accepted()).unwrap();

        bench.security.apply(&set(change));
        bench.checked(&message("c=biws"), step)
    }

    #[test]
    fn replaced_or_deleted_password_must_be_refused() {
        for change in [Some("new"), None] {
            assert!(proof_after(change, &accepted()).is_err());
            assert_eq!(proof_after(change, &refused()), Ok(Finding::Holds));
        }
    }

    #[test]
    fn valid_password_must_be_accepted() {
        assert!(proof_after(Some("old"), &refused()).is_err());
        assert_eq!(proof_after(Some("old"), &accepted()), Ok(Finding::Holds));
    }

    #[test]
    fn connection_keeps_its_user() {
        let mut bench = Bench::new(PasswordsDecide::default());
        assert!(bench.checked(&message("\0alice\0alice-other"), &accepted()).is_err());
        assert!(bench.checked(&message("\0alice\0alice-usual"), &accepted()).is_ok());

        assert!(bench.checked(&message("\0bob\0bob-usual"), &accepted()).is_err());
        assert!(bench.checked(&message("\0bob\0bob-usual"), &refused()).is_ok());
    }
}
