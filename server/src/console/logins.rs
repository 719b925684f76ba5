//! As whom the console connects: as one user for all visitors, or with each visitor's login.

use quipu_console::options::{Access, Logins};
use quipu_security::console_logins::{VisitorLogins, visitor_logins};
use quipu_security::error::SecurityError;
use quipu_security::of_client;
use quipu_security::settings::SecuritySettings;
use quipu_transport::security::Security;

struct PersonalLogins(VisitorLogins);

/// Returns as whom a console with these client properties connects.
pub(super) fn access(settings: &SecuritySettings) -> Result<Access, SecurityError> {
    Ok(match visitor_logins(settings)? {
        Some(logins) => Access::Personal(Box::new(PersonalLogins(logins))),
        None => Access::Shared(of_client(settings)?),
    })
}

impl Logins for PersonalLogins {
    fn mechanisms(&self) -> Vec<&'static str> {
        self.0.mechanisms()
    }

    fn security(&self, mechanism: &str, user: &str, secret: &str) -> Option<Security> {
        self.0.security(mechanism, user, secret)
    }
}
