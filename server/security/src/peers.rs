//! Mutual TLS between the nodes of a cluster (`quipu.peer.tls`).
//!
//! One authority often signs the certificates of brokers and of clients, so a valid certificate is
//! not enough: its subject must be that of this node, or its user must be in `super.users`.

use std::sync::Arc;

use quipu_credentials::mapping_rules::MappingRules;
use quipu_credentials::subject::Subject;
use quipu_transport::security::{Acceptor, Connector, Handshake, Security, Socket, User};
use tokio_rustls::rustls::{ClientConfig, ServerConfig};

use crate::dynamic_stores::{DynamicStores, PEER};
use crate::error::SecurityError;
use crate::handshake_error::HandshakeError;
use crate::own_certificate::Identity;
use crate::rotation::{Loaded, Rotating};
use crate::settings::SecuritySettings;
use crate::tls::{self, ClientAuth, Secured};
use crate::unsupported;
use crate::x509_fields::Role;

/// Returns the security of the links. `mode` is the value of `quipu.peer.tls`.
pub fn of_peers(
    settings: SecuritySettings,
    mode: &str,
    stores: &Arc<DynamicStores>,
) -> Result<Security, SecurityError> {
    if mode == "off" {
        return Ok(Security::default());
    }
    unsupported::check_tls(&settings)?;

    let super_users = settings.get("super.users").unwrap_or_default().split(';');
    let tls = Arc::new(PeerTls {
        accepts_plain: matches!(mode, "allow" | "prefer"),
        nodes: super_users
            .filter_map(|user| user.trim().strip_prefix("User:"))
            .map(str::to_string)
            .collect(),
        rules: MappingRules::parse(settings.get("ssl.principal.mapping.rules"))?,
        ends: stores.add(PEER, settings, Box::new(Ends::load))?,
    });

    let connector = (mode != "allow").then(|| tls.clone() as Arc<dyn Connector>);
    Ok(Security {
        acceptor: Some(tls),
        connector,
        stores: Some(stores.clone()),
        ..Security::default()
    })
}

#[derive(Debug)]
struct PeerTls {
    accepts_plain: bool,
    /// The users whose certificates are those of nodes.
    nodes: Vec<String>,
    rules: MappingRules,
    ends: Arc<Rotating<Ends>>,
}

#[derive(Debug)]
struct Ends {
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
    own_subjects: [Subject; 2],
}

impl Ends {
    fn load(settings: &SecuritySettings) -> Result<Loaded<Ends>, SecurityError> {
        let as_server = Identity::required(settings, Role::Server)?;
        let as_client = Identity::required(settings, Role::Client)?;
        if !as_server.suits_role || !as_client.suits_role {
            return Err(SecurityError::NodeUsages);
        }

        let own_subjects = [as_server.subject()?, as_client.subject()?];
        if own_subjects.iter().any(Subject::is_empty) {
            return Err(SecurityError::NodeWithoutSubject);
        }

        let server = tls::server(settings, &as_server, ClientAuth::Required)?.into();
        let client = tls::client(settings)?.into();

        let identity =
            std::cmp::min_by_key(as_server, as_client, |identity| identity.validity.not_after);
        Ok(Loaded { config: Ends { server, client, own_subjects }, identity })
    }
}

impl PeerTls {
    /// Returns the socket if the other side is a node.
    fn of_node(&self, ends: &Ends, secured: Secured) -> Result<Box<dyn Socket>, HandshakeError> {
        let (socket, subject) = secured;
        let subject =
            subject.filter(|subject| !subject.is_empty()).ok_or(HandshakeError::MissingSubject)?;

        // The former spelling does not depend on how an authority has encoded a text, and loses no
        // character.
        if ends.own_subjects.iter().any(|own| own.former_spelling() == subject.former_spelling()) {
            return Ok(socket);
        }

        let user = self.rules.user_names(&subject)?;
        if [&user.name].into_iter().chain(&user.former_name).any(|name| self.nodes.contains(name)) {
            return Ok(socket);
        }
        Err(HandshakeError::NotANode { user: user.name.escape_debug().to_string() })
    }
}

impl Acceptor for PeerTls {
    fn accept(&self, socket: Box<dyn Socket>) -> Handshake<'_, (Box<dyn Socket>, Option<User>)> {
        tls::handshake(async move {
            match tls::sniff(socket).await? {
                (socket, true) => {
                    let ends = &self.ends.current().await?.config;
                    let secured = tls::accept(ends.server.clone(), socket).await?;

                    Ok((self.of_node(ends, secured)?, None))
                }
                (socket, false) if self.accepts_plain => Ok((socket, None)),
                _ => Err(HandshakeError::NodeWithoutTls),
            }
        })
    }
}

impl Connector for PeerTls {
    fn connect<'a>(
        &'a self,
        host: &'a str,
        socket: Box<dyn Socket>,
    ) -> Handshake<'a, Box<dyn Socket>> {
        tls::handshake(async move {
            let ends = &self.ends.current().await?.config;

            self.of_node(ends, tls::connect(ends.client.clone(), host, socket).await?)
        })
    }
}
