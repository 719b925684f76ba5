//! The brokers that the injector can rely on while other faults are in effect.

use std::net::SocketAddr;
use std::time::Duration;

use quipu_admin::connection::Connection;

use super::error::FaultError;
use super::links::Links;
use crate::dev::readiness::{self, AllBrokers};

/// How long a request of the injector is tried.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The running brokers that reach the most others.
pub(super) struct Survivors {
    pub(super) ids: Vec<u16>,
    pub(super) addresses: Vec<SocketAddr>,
    /// The running brokers that reach a majority.
    connected: Vec<u16>,
}

impl Survivors {
    /// `addresses` are those of all brokers, by their ids from 1.
    pub(super) fn find(
        addresses: &[SocketAddr],
        running: &[u16],
        links: &Links,
    ) -> Result<Survivors, FaultError> {
        let reach = |broker: &u16| links.reached_by(*broker, running);
        let is_connected = |broker: &u16| 2 * reach(broker) > addresses.len();
        let connected: Vec<u16> = running.iter().copied().filter(is_connected).collect();

        let Some(best) = connected.iter().map(reach).max() else {
            let why = "this fault needs a majority of the brokers, running and connected; `heal` brings them back";
            return Err(FaultError::NotNow(why.into()));
        };

        let ids: Vec<u16> =
            connected.iter().copied().filter(|broker| reach(broker) == best).collect();
        let addresses = ids.iter().map(|id| addresses[usize::from(*id) - 1]).collect();
        Ok(Survivors { ids, addresses, connected })
    }

    /// Waits until the cluster has fenced the brokers that are paused, gone or cut off. Until then,
    /// requests and leaderships would still go to them.
    pub(super) async fn settled(self) -> Result<Survivors, FaultError> {
        let is_connected = |id: i32| self.connected.iter().any(|it| i32::from(*it) == id);
        let brokers = AllBrokers::connect(&self.addresses);

        let fenced = brokers.until_all_see(|metadata| {
            match metadata.brokers.iter().find(|it| !is_connected(it.node_id)) {
                Some(away) => {
                    Err(format!("the cluster does not notice that broker {} is away", away.node_id))
                }
                None => Ok(()),
            }
        });
        fenced.await.map_err(FaultError::NotNow)?;
        Ok(self)
    }

    pub(super) fn connect(&self) -> Connection {
        readiness::connect(&self.addresses, TIMEOUT)
    }
}
