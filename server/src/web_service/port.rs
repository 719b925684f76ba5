//! The port of the console or the schema registry. Without logins it stays on loopback, unless the
//! operator allows anonymous use.

use std::io;
use std::net::TcpListener;

use super::error::ServiceError;
use super::service::{Service, ServiceSettings, is_true, value_of};
use crate::addresses;
use crate::endpoint::{Endpoint, is_bare};

/// The address of a service, which is not bound yet.
pub(crate) struct Port {
    of: &'static Service,
    listen: Endpoint,
    pub(crate) allows_anonymous: bool,
}

/// What protects the users of a service.
#[derive(Clone, Copy)]
pub(crate) struct Guards {
    pub(crate) has_logins: bool,
    /// Whether the service or a proxy in front of it has TLS.
    pub(crate) has_tls: bool,
}

/// What to do if another process has the port.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum IfTaken {
    Fail,
    /// Let the system choose a port.
    Move,
}

/// The sockets of a service.
pub(crate) struct BoundPort {
    pub(crate) sockets: Vec<TcpListener>,
    /// The address for clients on this machine.
    own: Endpoint,
    /// The address that was asked for, if it was taken.
    pub(crate) taken: Option<Endpoint>,
}

impl Port {
    pub(crate) fn new(
        of: &'static Service,
        settings: &ServiceSettings,
    ) -> Result<Port, ServiceError> {
        let address = value_of(settings, of.configs.listen).unwrap_or_default();
        if is_bare(address) {
            return Err(ServiceError::WithoutPort { of, address: address.to_owned() });
        }

        Ok(Port {
            of,
            listen: Endpoint::parse(address)
                .map_err(|cause| ServiceError::Address { of, cause })?,
            allows_anonymous: is_true(settings, of.configs.allow_anonymous),
        })
    }

    pub(crate) fn bind(
        &self,
        guards: Guards,
        if_taken: IfTaken,
    ) -> Result<BoundPort, ServiceError> {
        let mut addresses = addresses::of(&self.listen)?;
        if !addresses.iter().all(|at| at.ip().to_canonical().is_loopback()) {
            self.check_exposed(guards)?;
        }

        let mut sockets: io::Result<Vec<_>> =
            addresses.iter().copied().map(quipu_net::listen).collect();
        let is_taken = sockets.as_ref().is_err_and(|it| it.kind() == io::ErrorKind::AddrInUse);
        let taken = (is_taken && if_taken == IfTaken::Move).then(|| self.listen.clone());
        if taken.is_some() {
            addresses.iter_mut().for_each(|at| at.set_port(0));
            sockets = addresses.into_iter().map(quipu_net::listen).collect();
        }

        let failed =
            |cause| ServiceError::Listen { of: self.of, endpoint: self.listen.clone(), cause };
        let sockets = sockets.map_err(failed)?;
        let port = sockets[0].local_addr().map_err(failed)?.port();
        let host = if self.listen.is_wildcard() { "localhost" } else { &self.listen.host };

        let own = Endpoint { host: host.to_owned(), port, ..self.listen.clone() };
        Ok(BoundPort { sockets, own, taken })
    }

    /// Checks a service that other machines can reach.
    fn check_exposed(&self, guards: Guards) -> Result<(), ServiceError> {
        let Port { of, listen, .. } = self;

        if !guards.has_logins && !self.allows_anonymous {
            return Err(ServiceError::Anonymous { of, endpoint: listen.clone() });
        }
        if guards.has_logins && !guards.has_tls {
            tracing::warn!(
                address = %listen,
                "the {} at {listen} takes passwords without TLS; see {}",
                of.name,
                of.guide
            );
        }
        Ok(())
    }
}

impl BoundPort {
    /// Returns the URL for clients on this machine, without a path.
    pub(crate) fn url(&self, has_tls: bool) -> String {
        format!("{}://{}", if has_tls { "https" } else { "http" }, self.own)
    }
}
