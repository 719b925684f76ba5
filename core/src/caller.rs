//! The sender of a request and the place of its answer. Every module that lets requests wait needs
//! both.

use serde::{Deserialize, Serialize};

use crate::ids::ConnId;

/// One request on one connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Caller {
    /// The connection on which the request arrived.
    pub conn: ConnId,
    /// The number of the request on that connection, counted from 0.
    pub seq: u64,
}

/// The client of a connection. It is the same for all requests of a connection, except for the
/// client id.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Client {
    /// `client.id` of the request header, empty if the client sent none.
    pub client_id: String,
    /// The client's address as Kafka shows it: `/127.0.0.1`.
    pub host: String,
    /// The name under which the client has authenticated, by SASL or by its certificate.
    pub user: Option<String>,
    /// The name that earlier releases gave its certificate, if that is spelt differently. ACLs,
    /// quotas and super users match either name.
    pub former_user: Option<FormerUser>,
    /// Whether it has authenticated with a delegation token of that user.
    pub has_token: bool,
    /// The host and port that this connection's listener advertises.
    pub advertised: (String, u16),
}

/// The name that earlier releases gave a certificate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerUser {
    /// The name.
    pub name: String,
    /// Whether it follows from the present name. Only then does a login with the user's delegation
    /// token get both.
    pub is_derivable: bool,
}

impl Client {
    /// Returns the name by which ACLs and quotas know the client.
    pub fn user_name(&self) -> &str {
        self.user.as_deref().unwrap_or("ANONYMOUS")
    }

    /// Returns its name, and then its former one.
    pub fn user_names(&self) -> impl Iterator<Item = &str> {
        [self.user_name()]
            .into_iter()
            .chain(self.former_user.as_ref().map(|former| former.name.as_str()))
    }

    /// Returns whether one of its names is this one.
    pub fn is_user(&self, name: &str) -> bool {
        self.user_names().any(|own| own == name)
    }

    /// Returns the client's IP address.
    pub fn address(&self) -> &str {
        self.host.trim_start_matches('/')
    }
}
