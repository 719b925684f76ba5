//! The TLS of a console or a schema registry that runs in no broker.

use quipu_security::dynamic_stores::DynamicStores;
use quipu_security::of_http;
use quipu_security::settings::SecuritySettings;
use quipu_transport::security::Security;

use super::error::ServiceError;
use super::service::{Service, ServiceSettings};

/// Returns the TLS that these settings of a listener describe. Without them, there is none.
pub(crate) fn load(
    of: &'static Service,
    stores: Option<&ServiceSettings>,
) -> Result<Security, ServiceError> {
    let Some(stores) = stores else { return Ok(Security::default()) };

    of_http(of.tls_listener, &SecuritySettings::new(stores), &DynamicStores::default())
        .map_err(|cause| ServiceError::Tls { of, cause })
}
