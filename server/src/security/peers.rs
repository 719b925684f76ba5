//! Mutual TLS between the nodes of a cluster (`quipu.peer.tls`).
//!
//! One authority often signs the certificates of brokers and of clients, so a valid certificate is not enough: its subject
//! must be that of this node, or its user must be in `super.users`.

use std::sync::Arc;

use quipu_net::security::{Acceptor, Connector, Handshake, Security, Socket};
use tokio_rustls::rustls::{ClientConfig, ServerConfig};

use super::certificate::Role;
use super::expiry::Expiries;
use super::identity::Identity;
use super::principal::MappingRules;
use super::rotation::Rotating;
use super::settings::SecuritySettings;
use super::tls::{self, ClientAuth, Secured};
use super::unsupported;

/// The name of the port for other nodes in health and metrics. Those of other listeners are in upper case.
const LISTENER: &str = "peer";

/// Returns the security of the links. `mode` is the value of `quipu.peer.tls`.
pub(crate) fn of_peers(
    settings: SecuritySettings,
    mode: &str,
    expiries: Expiries,
) -> Result<Security, String> {
    if mode == "off" {
        return Ok(Security::default());
    }
    unsupported::check_tls(&settings)?;

    let super_users = settings.get("super.users").unwrap_or_default().split(';');
    let tls = Arc::new(PeerTls {
        accepts_plain: matches!(mode, "allow" | "prefer"),
        nodes: super_users.filter_map(|user| user.trim().strip_prefix("User:")).map(str::to_string).collect(),
        rules: MappingRules::parse(settings.get("ssl.principal.mapping.rules"))?,
        ends: Rotating::start(settings, move |settings| Ends::load(settings, &expiries))?,
    });
    let connector = (mode != "allow").then(|| tls.clone() as Arc<dyn Connector>);
    Ok(Security { acceptor: Some(tls), connector, ..Security::default() })
}

#[derive(Debug)]
struct PeerTls {
    accepts_plain: bool,
    /// The users whose certificates are those of nodes.
    nodes: Vec<String>,
    rules: MappingRules,
    ends: Rotating<Ends>,
}

#[derive(Debug)]
struct Ends {
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
    own_subjects: [String; 2],
}

impl Ends {
    fn load(settings: &SecuritySettings, expiries: &Expiries) -> Result<Ends, String> {
        let as_server = Identity::required(settings, Role::Server)?;
        let as_client = Identity::required(settings, Role::Client)?;
        if !as_server.suits_role || !as_client.suits_role {
            return Err(
                "a node's certificate must allow the usages serverAuth, clientAuth and digitalSignature"
                    .into(),
            );
        }

        let own_subjects = [as_server.subject()?, as_client.subject()?];
        if own_subjects.iter().any(String::is_empty) {
            return Err(
                "a node's certificate needs a subject, such as CN=broker: other nodes know it by that".into(),
            );
        }

        let server = tls::server(settings, &as_server, ClientAuth::Required)?.into();
        let client = tls::client(settings)?.into();

        let earlier =
            std::cmp::min_by_key(as_server.validity, as_client.validity, |validity| validity.not_after);
        expiries.note(LISTENER, earlier);
        Ok(Ends { server, client, own_subjects })
    }
}

impl PeerTls {
    /// Returns the socket if the other side is a node.
    fn of_node(&self, (socket, subject): Secured) -> Result<Box<dyn Socket>, String> {
        let subject =
            subject.filter(|subject| !subject.is_empty()).ok_or("its certificate has no subject")?;
        if self.ends.current().own_subjects.contains(&subject) {
            return Ok(socket);
        }
        match self.rules.user(&subject)? {
            user if self.nodes.contains(&user) => Ok(socket),
            user => Err(format!(
                "its certificate is not a node's; if it is, add User:{} to super.users",
                user.escape_debug()
            )),
        }
    }
}

impl Acceptor for PeerTls {
    fn accept(&self, socket: Box<dyn Socket>) -> Handshake<'_, Secured> {
        Box::pin(async move {
            match tls::sniff(socket).await? {
                (socket, true) => {
                    Ok((self.of_node(tls::accept(self.ends.current().server.clone(), socket).await?)?, None))
                }
                (socket, false) if self.accepts_plain => Ok((socket, None)),
                _ => Err("it does not use TLS: give it quipu.peer.tls=require too".into()),
            }
        })
    }
}

impl Connector for PeerTls {
    fn connect<'a>(&'a self, host: &'a str, socket: Box<dyn Socket>) -> Handshake<'a, Box<dyn Socket>> {
        Box::pin(async move {
            self.of_node(tls::connect(self.ends.current().client.clone(), host, socket).await?)
        })
    }
}
