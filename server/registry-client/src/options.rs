//! Where a registry is, and how to log in there.

use std::sync::Arc;

use quipu_http::url::HttpUrl;
use quipu_transport::security::Connector;

/// A registry with the HTTP interface of Confluent's Schema Registry.
#[derive(Clone)]
pub struct SchemaRegistry {
    /// Its URL.
    pub url: HttpUrl,
    /// `user:password` for basic authentication.
    pub login: Option<String>,
    /// A bearer token, which takes the place of that.
    pub token: Option<String>,
    /// Whether each visitor of a console logs in there as at the cluster.
    pub takes_cluster_logins: bool,
    /// The TLS for an `https` URL.
    pub tls: Option<Arc<dyn Connector>>,
}

impl SchemaRegistry {
    /// Returns a registry without TLS and login.
    pub fn at(url: HttpUrl) -> SchemaRegistry {
        SchemaRegistry { url, login: None, token: None, takes_cluster_logins: false, tls: None }
    }

    /// Returns it with the login of a SASL mechanism. A token has no user.
    pub fn with_sasl_login(self, user: Option<&str>, secret: &str) -> SchemaRegistry {
        SchemaRegistry {
            login: user.map(|user| format!("{user}:{secret}")),
            token: user.is_none().then(|| secret.trim().to_owned()),
            ..self
        }
    }
}
