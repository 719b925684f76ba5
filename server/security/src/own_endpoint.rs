//! TLS from a health check to the HTTP endpoint of its own node.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::sync::Arc;

use tokio_rustls::rustls::{ClientConnection, StreamOwned};

use crate::listener::HTTP_LISTENER;
use crate::own_certificate::Identity;
use crate::settings::SecuritySettings;
use crate::tls;
use crate::verifiers::ServerVerifier;
use crate::x509_fields::Role;

/// Secures a connection without checking the server, whose certificate seldom names the loopback
/// address. So nothing secret may be sent.
pub fn secure(
    settings: &SecuritySettings,
    stream: TcpStream,
) -> io::Result<impl Read + Write + use<>> {
    let settings = settings.of_listener(HTTP_LISTENER);

    // A keystore takes time to open.
    let is_required =
        settings.own("ssl.client.auth").is_some_and(|it| it.eq_ignore_ascii_case("required"));
    let own = is_required.then(|| Identity::required(&settings, Role::Client)).transpose();

    let verifier = ServerVerifier { trust: None, checks_host: false };
    let config = own.and_then(|own| tls::client_with(&settings, verifier, own));
    let config = Arc::new(config.map_err(io::Error::other)?);
    let connection = ClientConnection::new(config, Ipv4Addr::LOCALHOST.into());

    Ok(StreamOwned::new(connection.map_err(io::Error::other)?, stream))
}
