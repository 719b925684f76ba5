//! The security of a listener for clients: TLS, client certificates, and SASL.

use std::sync::Arc;
use std::time::Duration;

use quipu_base::caller::FormerUser;
use quipu_base::sasl::Session;
use quipu_credentials::mapping_rules::{MappingRules, UserNames};
use quipu_credentials::subject::Subject;
use quipu_transport::security::{Acceptor, Handshake, Security, Socket, User};
use tokio_rustls::rustls::ServerConfig;

use crate::dynamic_stores::DynamicStores;
use crate::error::SecurityError;
use crate::handshake_error::HandshakeError;
use crate::own_certificate::Identity;
use crate::realm::ListenerRealm;
use crate::rotation::{Loaded, Rotating};
use crate::settings::{Protocol, SecuritySettings};
use crate::tls::{self, ClientAuth};
use crate::unsupported;
use crate::x509_fields::Role;

/// The name of the HTTP endpoint in settings, health and metrics.
pub const HTTP_LISTENER: &str = "http";
/// The same for the console.
pub const CONSOLE_LISTENER: &str = "console";
/// The same for the schema registry.
pub const REGISTRY_LISTENER: &str = "registry";

/// Returns the security of a listener. Fails if its settings ask for anything that would not be
/// enforced.
pub fn of_listener(
    settings: SecuritySettings,
    protocol: Protocol,
    stores: &Arc<DynamicStores>,
) -> Result<Security, SecurityError> {
    unsupported::check_listener(&settings, protocol)?;

    let mut security = Security { stores: Some(stores.clone()), ..Security::default() };
    if protocol.sasl {
        security.max_login_bytes =
            Some(settings.number("sasl.server.max.receive.size", u32::MAX)? as usize);
        security.former_owner = Some(former_owner);
        security.sasl = Some(Session::new(Arc::new(ListenerRealm::read(&settings)?)));
        security.failure_delay = Duration::from_millis(
            settings.number("connection.failed.authentication.delay.ms", 100)?.into(),
        );
    }

    if protocol.tls {
        let auth = client_auth(&settings, protocol)?;
        if protocol.sasl
            && client_auth(&settings, Protocol { sasl: false, ..protocol }).ok() != Some(auth)
        {
            let name = settings.listener().to_lowercase();
            tracing::warn!(
                target: "quipu::security::listener",
                listener = settings.listener(),
                "with SASL, ssl.client.auth is ignored, as in Kafka: set \
                 listener.name.{name}.ssl.client.auth"
            );
        }

        // With SASL, the certificate does not name the user.
        let rules = MappingRules::parse(
            settings.get("ssl.principal.mapping.rules").filter(|_| !protocol.sasl),
        )?;
        security.acceptor = Some(TlsListener::start(settings, auth, rules, stores)?);
    }

    Ok(security)
}

/// Returns the TLS of the HTTP endpoint or of the console, by its name. Probes, scrapers and browsers
/// rarely have a certificate, so only its own setting asks for one.
pub fn of_http(
    name: &str,
    settings: &SecuritySettings,
    stores: &DynamicStores,
) -> Result<Security, SecurityError> {
    let settings = settings.of_listener(name);
    unsupported::check_tls(&settings)?;

    let auth = parse_client_auth(settings.own("ssl.client.auth"))?;
    let rules = MappingRules::parse(settings.own("ssl.principal.mapping.rules"))?;
    Ok(Security {
        acceptor: Some(TlsListener::start(settings, auth, rules, stores)?),
        ..Security::default()
    })
}

fn load(
    settings: &SecuritySettings,
    auth: ClientAuth,
) -> Result<Loaded<Arc<ServerConfig>>, SecurityError> {
    let identity = Identity::required(settings, Role::Server)?;
    let config = tls::server(settings, &identity, auth)?.into();

    if !identity.suits_role {
        let name = settings.listener();
        tracing::warn!(
            target: "quipu::security::listener",
            listener = name,
            "clients will refuse the certificate of listener {name}: it lacks the usage serverAuth"
        );
    }
    Ok(Loaded { config, identity })
}

fn user(names: UserNames) -> User {
    let is_derivable = former_owner(&names.name) == names.former_name;

    User {
        name: names.name,
        former: names.former_name.map(|name| FormerUser { name, is_derivable }),
    }
}

/// Returns the former spelling of a token's owner, if that is a subject in Kafka's spelling.
fn former_owner(owner: &str) -> Option<String> {
    let subject = Subject::parse(owner).filter(|subject| subject.spelling() == owner)?;

    Some(subject.former_spelling().to_owned()).filter(|former| former != owner)
}

/// Returns whether a listener needs neither a password nor a certificate.
pub fn admits_anyone(settings: &SecuritySettings, protocol: Protocol) -> bool {
    !(protocol.sasl
        || protocol.tls && client_auth(settings, protocol).ok() == Some(ClientAuth::Required))
}

/// With SASL, only the listener's own setting counts (KIP-684).
pub(crate) fn client_auth(
    settings: &SecuritySettings,
    protocol: Protocol,
) -> Result<ClientAuth, SecurityError> {
    parse_client_auth(if protocol.sasl {
        settings.own("ssl.client.auth")
    } else {
        settings.get("ssl.client.auth")
    })
}

fn parse_client_auth(value: Option<&str>) -> Result<ClientAuth, SecurityError> {
    match value.unwrap_or("none").to_ascii_lowercase().as_str() {
        "none" => Ok(ClientAuth::None),
        "requested" => Ok(ClientAuth::Requested),
        "required" => Ok(ClientAuth::Required),
        other => Err(SecurityError::InvalidClientAuth { value: other.to_string() }),
    }
}

#[derive(Debug)]
struct TlsListener {
    certificates: Arc<Rotating<Arc<ServerConfig>>>,
    rules: MappingRules,
}

impl TlsListener {
    fn start(
        settings: SecuritySettings,
        auth: ClientAuth,
        rules: MappingRules,
        stores: &DynamicStores,
    ) -> Result<Arc<dyn Acceptor>, SecurityError> {
        let name = settings.listener().to_owned();
        let certificates =
            stores.add(&name, settings, Box::new(move |settings| load(settings, auth)))?;

        Ok(Arc::new(TlsListener { certificates, rules }))
    }
}

impl Acceptor for TlsListener {
    fn accept(&self, socket: Box<dyn Socket>) -> Handshake<'_, (Box<dyn Socket>, Option<User>)> {
        tls::handshake(async move {
            let (socket, true) = tls::sniff(socket).await? else {
                return Err(HandshakeError::ClientWithoutTls);
            };

            let config = self.certificates.current().await?.config.clone();
            let (socket, subject) = tls::accept(config, socket).await?;

            let names = subject.map(|subject| self.rules.user_names(&subject)).transpose()?;
            Ok((socket, names.map(user)))
        })
    }
}
