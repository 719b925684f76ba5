//! The sender of a request and the place of its answer. Every module that lets requests wait needs
//! both.

use std::ops::RangeInclusive;

use quipu_protocol::ids::ConnId;
use serde::{Deserialize, Serialize};

/// One request on one connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Caller {
    /// The connection on which the request arrived.
    pub conn: ConnId,
    /// The number of the request on that connection, counted from 0.
    pub seq: u64,
}

/// Where the response to a request goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReplyTo {
    /// To a client of this broker.
    Client(Caller),
    /// To the broker that has forwarded its client's request, by this broker's number for it.
    Forwarded(u64),
    /// To a broker that has sent a request of its own, by this broker's number for it.
    Broker(u64),
    /// To the group coordinator of this broker, by its number for the request.
    Internal(u64),
}

impl ReplyTo {
    /// Returns all requests of a connection, as a range of keys.
    pub fn all_on(conn: ConnId) -> RangeInclusive<ReplyTo> {
        ReplyTo::Client(Caller { conn, seq: 0 })..=ReplyTo::Client(Caller { conn, seq: u64::MAX })
    }

    /// Returns whether a client of this broker waits for the response.
    pub fn is_client(self) -> bool {
        matches!(self, ReplyTo::Client(_))
    }

    /// Returns whether another broker has forwarded the request.
    pub fn is_forwarded(self) -> bool {
        matches!(self, ReplyTo::Forwarded(_))
    }

    /// Returns whether the request has arrived on this connection.
    pub fn is_on(self, conn: ConnId) -> bool {
        matches!(self, ReplyTo::Client(caller) if caller.conn == conn)
    }

    /// Returns the connection of a request that only clients send, such as a fetch.
    ///
    /// # Panics
    ///
    /// Panics for any other sender. The requests of brokers are checked against a list first.
    pub fn connection(self) -> ConnId {
        match self {
            ReplyTo::Client(caller) => caller.conn,
            other => panic!("only clients send this request, not {other:?}"),
        }
    }
}

impl From<Caller> for ReplyTo {
    fn from(caller: Caller) -> ReplyTo {
        ReplyTo::Client(caller)
    }
}

/// The client of a connection. It is the same for all requests of a connection, except for the
/// client id.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Client {
    /// `client.id` of the request header, empty if the client sent none.
    pub client_id: String,
    /// The client's address as Kafka shows it: `/127.0.0.1`.
    pub host: String,
    /// The port that it has connected from, or 0 if that is not known.
    pub port: u16,
    /// The name of its software, a space and the version (KIP-511). Empty if it has not sent them.
    pub software: String,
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
