//! How connections are secured before they carry requests. The binary supplies TLS through these
//! traits, so the shell needs no certificates, files or cryptography.

use std::fmt::Debug;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use quipu_base::caller::FormerUser;
use quipu_base::config::listener_security::StoreConfigs;
use quipu_base::sasl::Session;

use crate::rt::{self, ReadSide, WriteSide};

pub use crate::rt::Socket;

/// A handshake under way.
pub type Handshake<'a, T> = Pin<Box<dyn Future<Output = Result<T, HandshakeFailure>> + Send + 'a>>;

/// An error of the code that implements TLS and logins. The shell only shows it.
pub type SecurityError = Box<dyn std::error::Error + Send + Sync>;

/// Secures connections that were accepted.
pub trait Acceptor: Debug + Send + Sync {
    /// Returns the secured socket, and the user if the other side has shown a certificate.
    fn accept(&self, socket: Box<dyn Socket>) -> Handshake<'_, (Box<dyn Socket>, Option<User>)>;
}

/// An authenticated user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    /// Its name.
    pub name: String,
    /// The name that earlier releases gave its certificate, if that is spelt differently.
    pub former: Option<FormerUser>,
}

/// The keystores and truststores of all listeners, which dynamic configs can replace.
pub trait Stores: Debug + Send + Sync {
    /// Fails unless the stores of these configs can be used. This reads files, and may block.
    fn check(&self, configs: &StoreConfigs) -> Result<(), SecurityError>;
    /// Makes all later handshakes use the stores of these configs. This must not block.
    fn set(&self, configs: &StoreConfigs);
}

/// Secures connections that were opened.
pub trait Connector: Debug + Send + Sync {
    /// Returns the secured socket to that host.
    fn connect<'a>(
        &'a self,
        host: &'a str,
        socket: Box<dyn Socket>,
    ) -> Handshake<'a, Box<dyn Socket>>;
}

/// The protection of a listener, of the links between brokers, or of a client. The default is none.
#[derive(Clone, Debug, Default)]
pub struct Security {
    /// For accepted connections.
    pub acceptor: Option<Arc<dyn Acceptor>>,
    /// For opened connections.
    pub connector: Option<Arc<dyn Connector>>,
    /// The session that each client of a listener with SASL begins with.
    pub sasl: Option<Session>,
    /// How long a client waits to learn that its login has failed
    /// (`connection.failed.authentication.delay.ms`).
    pub failure_delay: Duration,
    /// The size of the largest frame before a login, if it is below the usual one
    /// (`sasl.server.max.receive.size`).
    pub max_login_bytes: Option<usize>,
    /// The stores of all listeners of the node. Any of its listeners and links may have them.
    pub stores: Option<Arc<dyn Stores>>,
    /// Finds the former name of a delegation token's owner.
    pub former_owner: Option<fn(&str) -> Option<String>>,
}

/// The reason why a connection was not secured.
#[derive(Debug, thiserror::Error)]
pub enum HandshakeFailure {
    /// The other side has left without a word, as a check of the port does.
    #[error("it closed the connection")]
    Left,
    /// The handshake was rejected, for this reason.
    #[error("{0}")]
    Rejected(SecurityError),
    /// The broker has refused the user or the password of a client.
    #[error("{0}")]
    LoginRefused(SecurityError),
}

impl Security {
    /// Returns whether connections are accepted without TLS and SASL.
    pub fn is_open(&self) -> bool {
        self.acceptor.is_none() && self.sasl.is_none()
    }

    /// Secures an accepted connection. The caller limits the time.
    pub async fn accept(
        &self,
        halves: (ReadSide, WriteSide),
    ) -> Result<((ReadSide, WriteSide), Option<User>), HandshakeFailure> {
        let Some(acceptor) = &self.acceptor else { return Ok((halves, None)) };

        let (socket, user) = acceptor.accept(rt::join(halves)).await?;
        Ok((rt::split(socket), user))
    }

    /// Opens and secures a connection. The caller limits the time.
    pub async fn connect(&self, host: &str, port: u16) -> io::Result<(ReadSide, WriteSide)> {
        self.secure(host, rt::connect(host, port).await?).await
    }

    /// Secures a connection that was opened to that host. The caller limits the time.
    pub async fn secure(
        &self,
        host: &str,
        halves: (ReadSide, WriteSide),
    ) -> io::Result<(ReadSide, WriteSide)> {
        let Some(connector) = &self.connector else { return Ok(halves) };
        connector.connect(host, rt::join(halves)).await.map(rt::split).map_err(io::Error::other)
    }
}
