//! The security of a listener for clients: TLS, client certificates, and SASL.

use std::sync::Arc;
use std::time::Duration;

use quipu_core::exchange::sasl::Session;
use quipu_net::security::{Acceptor, Handshake, Security, Socket};
use tokio_rustls::rustls::ServerConfig;

use super::certificate::Role;
use super::expiry::Expiries;
use super::identity::Identity;
use super::principal::MappingRules;
use super::realm::ListenerRealm;
use super::rotation::Rotating;
use super::settings::{Protocol, SecuritySettings};
use super::tls::{self, ClientAuth, Secured};
use super::unsupported;

/// Returns the security of a listener. Fails if its settings ask for anything that would not be enforced.
pub(crate) fn of_listener(
    settings: SecuritySettings,
    protocol: Protocol,
    expiries: Expiries,
) -> Result<Security, String> {
    unsupported::check_listener(&settings, protocol)?;

    let mut security = Security::default();
    if protocol.sasl {
        security.sasl = Some(Session::new(Arc::new(ListenerRealm::read(&settings)?)));
        security.failure_delay =
            Duration::from_millis(settings.number("connection.failed.authentication.delay.ms", 100)?.into());
    }
    if protocol.tls {
        let auth = client_auth(&settings, protocol)?;
        if protocol.sasl && client_auth(&settings, Protocol { sasl: false, ..protocol }) != Ok(auth) {
            let name = settings.listener().to_lowercase();
            tracing::warn!(
                "with SASL, ssl.client.auth is ignored, as in Kafka: set listener.name.{name}.ssl.client.auth"
            );
        }

        // With SASL, the certificate does not name the user.
        let rules =
            MappingRules::parse(settings.get("ssl.principal.mapping.rules").filter(|_| !protocol.sasl))?;
        let config = Rotating::start(settings, move |settings| load(settings, auth, &expiries))?;
        security.acceptor = Some(Arc::new(TlsListener { config, rules }));
    }
    Ok(security)
}

fn load(settings: &SecuritySettings, auth: ClientAuth, expiries: &Expiries) -> Result<ServerConfig, String> {
    let own = Identity::required(settings, Role::Server)?;
    let config = tls::server(settings, &own, auth)?;

    let name = settings.listener();
    if !own.suits_role {
        tracing::warn!(
            "clients will refuse the certificate of listener {name}: it lacks the usage serverAuth"
        );
    }
    expiries.note(name, own.validity);
    Ok(config)
}

/// Returns whether a listener needs neither a password nor a certificate.
pub(crate) fn admits_anyone(settings: &SecuritySettings, protocol: Protocol) -> bool {
    !(protocol.sasl || protocol.tls && client_auth(settings, protocol) == Ok(ClientAuth::Required))
}

/// With SASL, only the listener's own setting counts (KIP-684).
fn client_auth(settings: &SecuritySettings, protocol: Protocol) -> Result<ClientAuth, String> {
    let value = if protocol.sasl { settings.own("ssl.client.auth") } else { settings.get("ssl.client.auth") };
    match value.unwrap_or("none").to_ascii_lowercase().as_str() {
        "none" => Ok(ClientAuth::None),
        "requested" => Ok(ClientAuth::Requested),
        "required" => Ok(ClientAuth::Required),
        other => Err(format!("ssl.client.auth={other}: write required, requested or none")),
    }
}

#[derive(Debug)]
struct TlsListener {
    config: Rotating<ServerConfig>,
    rules: MappingRules,
}

impl Acceptor for TlsListener {
    fn accept(&self, socket: Box<dyn Socket>) -> Handshake<'_, Secured> {
        Box::pin(async move {
            let (socket, true) = tls::sniff(socket).await? else {
                return Err("this listener needs TLS: correct the client's security.protocol".into());
            };
            let (socket, subject) = tls::accept(self.config.current(), socket).await?;
            Ok((socket, subject.map(|subject| self.rules.user(&subject)).transpose()?))
        })
    }
}
