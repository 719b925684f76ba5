//! The logins of the schema registry's clients, as SASL logins at the cluster.

use quipu_registry_server::ClusterLogins;
use quipu_security::console_logins::VisitorLogins;
use quipu_transport::security::Security;

/// The mechanism whose secret is a token.
const BEARER: &str = "OAUTHBEARER";

pub(super) struct SaslLogins(pub(super) VisitorLogins);

impl ClusterLogins for SaslLogins {
    fn securities(&self, user: Option<&str>, secret: &str) -> Vec<Security> {
        let fits = |name: &&str| (*name == BEARER) == user.is_none();
        let mechanisms = self.0.mechanisms().into_iter().filter(fits);

        mechanisms.filter_map(|it| self.0.security(it, user.unwrap_or_default(), secret)).collect()
    }
}
