//! The HTTP endpoint (`quipu.http.listen`): `/metrics`, `/health/live` and `/health/ready`.
//!
//! ```text
//! machine ──short pages──► sampler thread ──health, metrics──► HTTP thread ──► Prometheus, probes
//! ```
//!
//! The HTTP thread never takes the machine's lock and shares no runtime with it, so it also answers
//! for a broker that hangs.

mod broker_metrics;
mod client_metrics;
mod exposition;
mod group_metrics;
mod health;
mod http;
mod offset_ranges;
mod problem_metrics;
mod remote_metrics;
mod sampler;
mod share_group_metrics;
mod topic_metrics;

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::thread;

use quipu_client::Address;
use quipu_http::server::WebServer;
use quipu_net::Node;
use tokio::sync::mpsc;
use tracing::warn;

use crate::addresses::{self, ResolveError};
use crate::endpoint::Endpoint;
use crate::plan::error::PlanError;
use crate::plan::{Draft, Plan, listeners};
use health::Health;
use sampler::{Sampler, Scrape};

/// The endpoint of a broker that has not started yet.
pub(crate) struct Monitoring {
    health: Arc<Health>,
    scrapes: mpsc::Receiver<Scrape>,
    address: SocketAddr,
}

impl Monitoring {
    /// Starts to answer health checks, if there is to be an endpoint.
    pub(crate) fn start(draft: &Draft) -> Result<Option<Monitoring>, MonitoringError> {
        let Some(endpoint) = &draft.http_listen()? else { return Ok(None) };
        let failed = |cause| MonitoringError::Listen { endpoint: endpoint.clone(), cause };
        let listener = match quipu_net::listen(addresses::of(endpoint)?[0]) {
            Ok(listener) => listener,
            // Containers on the host's network share the image's default port.
            Err(e) if draft.settings.get("quipu.http.listen").is_none() => {
                warn!(address = %endpoint, "{}", failed(e));
                return Ok(None);
            }
            Err(e) => return Err(failed(e)),
        };

        let health = Arc::new(Health::new(draft.protection.stores.certificate_status.clone()));
        let address = listener.local_addr().map_err(failed)?;
        let (sender, scrapes) = mpsc::channel(http::LIMITS.connections);
        let routes = http::Routes { health: Arc::clone(&health), scrapes: sender };

        let tls = draft.protection.http.acceptor.clone();
        let server = WebServer {
            name: "HTTP endpoint",
            listeners: vec![listener],
            tls,
            limits: http::LIMITS,
        };
        let thread = thread::Builder::new().name("quipu-http".into());
        server.start(thread, || routes).map_err(MonitoringError::Threads)?;
        Ok(Some(Monitoring { health, scrapes, address }))
    }

    /// Begins to report on a node. Returns the address of the endpoint.
    pub(crate) fn watch(self, plan: &Plan, node: &Node) -> Result<SocketAddr, MonitoringError> {
        let at = listeners::between_brokers(plan.config.settings(), &plan.listeners).unwrap_or(0);
        // The sampler has no login for a secured listener.
        let own = node
            .local_addrs()
            .get(at)
            .filter(|_| plan.protection.listeners[&plan.listeners[at].listen.name].is_open());
        // A listener at all addresses has this one, even where IPv6 is turned off.
        let own = own.map(|at| {
            let ip = if at.ip().is_unspecified() { Ipv4Addr::LOCALHOST.into() } else { at.ip() };
            Address { host: ip.to_string(), port: at.port() }
        });

        self.health.watch(node.monitor());
        let sampler = Sampler::new(node.monitor(), self.health, own, plan.config.metrics_series);

        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(MonitoringError::Threads)?;
        let run = move || runtime.block_on(sampler.run(self.scrapes));
        thread::Builder::new()
            .name("quipu-metrics".into())
            .spawn(run)
            .map_err(MonitoringError::Threads)?;
        Ok(self.address)
    }
}

/// The reason why the HTTP endpoint cannot start.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MonitoringError {
    #[error(
        "cannot serve HTTP at {endpoint}: {cause}. Unless this broker runs already, choose another \
         address with --http-listen (quipu.http.listen)"
    )]
    Listen { endpoint: Endpoint, cause: io::Error },
    #[error("cannot start threads: {0}")]
    Threads(io::Error),
    #[error(transparent)]
    Address(#[from] PlanError),
    #[error(transparent)]
    Resolve(#[from] ResolveError),
}
