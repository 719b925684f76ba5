//! Checks and applies the keystores and truststores that `kafka-configs` gives the listeners
//! (Kafka: `SslFactory`).

use std::fmt::Debug;
use std::sync::{Arc, Mutex, MutexGuard};

use quipu_base::config::listener_security::StoreConfigs;
use quipu_credentials::subject::Subject;
use quipu_protocol::quoted::quoted;
use quipu_transport::security::Stores;
use tokio_rustls::rustls::pki_types::UnixTime;

use crate::certificate_status::CertificateStatus;
use crate::error::SecurityError;
use crate::own_certificate::Identity;
use crate::rotation::{Load, Rotating};
use crate::settings::SecuritySettings;
use crate::trust::Trust;
use crate::x509_fields::{self, Role};

const ENABLE: &str = "quipu.ssl.dynamic.enable";

/// The name of the port for other nodes in health and metrics. Those of listeners for clients are
/// in upper case.
pub(crate) const PEER: &str = "peer";

/// All ports of a node that have TLS.
#[derive(Debug, Default)]
pub struct DynamicStores {
    /// The state of the certificates in use.
    pub certificate_status: CertificateStatus,
    is_disabled: bool,
    ports: Mutex<Vec<TlsPort>>,
    /// The configs in the metadata. Earlier releases have stored them without a check.
    stored: Mutex<StoreConfigs>,
}

#[derive(Clone, Debug)]
struct TlsPort {
    is_for_peers: bool,
    certificates: Arc<dyn Certificates>,
}

/// The certificates of a port, whatever it makes of them.
trait Certificates: Debug + Send + Sync {
    fn settings(&self) -> &SecuritySettings;
    /// Loads the stores of new configs without using them. Returns the old and the new settings, if
    /// they differ.
    fn try_out(
        &self,
        configs: &StoreConfigs,
    ) -> Result<Option<[SecuritySettings; 2]>, SecurityError>;
    fn set(&self, configs: Option<StoreConfigs>);
}

impl DynamicStores {
    /// Returns the stores of a node that has no ports yet.
    pub fn new(settings: &SecuritySettings) -> DynamicStores {
        let is_disabled = settings.get(ENABLE).is_some() && !settings.is_true(ENABLE);

        DynamicStores { is_disabled, ..DynamicStores::default() }
    }

    /// Loads the static stores of a port, and keeps them current.
    pub(crate) fn add<T: Send + Sync + 'static>(
        &self,
        name: &str,
        settings: SecuritySettings,
        load: Load<T>,
    ) -> Result<Arc<Rotating<T>>, SecurityError> {
        let rotating = Rotating::start(name, settings, self.certificate_status.clone(), load)?;

        locked(&self.ports)
            .push(TlsPort { is_for_peers: name == PEER, certificates: rotating.clone() });
        Ok(rotating)
    }

    /// Lets the handshakes with other nodes wait until the dynamic configs are read from the
    /// metadata log. Clients are accepted only after that anyway.
    pub fn await_metadata(&self) {
        for port in self.ports().iter().filter(|port| port.is_for_peers) {
            port.certificates.set(None);
        }
    }

    fn ports(&self) -> Vec<TlsPort> {
        locked(&self.ports).clone()
    }

    /// Returns why a config has no effect, if it has none.
    fn why_unused(&self, name: &str) -> Option<String> {
        if self.is_disabled {
            return Some(format!("{ENABLE} is false"));
        }

        let is_used =
            self.ports().iter().any(|port| port.certificates.settings().is_own_store(name));
        (!is_used).then(|| {
            "this broker has no such listener with TLS; write its name in lower case".into()
        })
    }

    /// Returns the configs that are new or have another value, and would have no effect, each with
    /// the reason.
    fn unused_changes(&self, configs: &StoreConfigs) -> Vec<String> {
        let stored = locked(&self.stored).clone();
        let changed = configs.iter().filter(|(name, value)| stored.get(*name) != Some(value));

        changed
            .filter_map(|(name, _)| Some(format!("[{}]; {}", quoted(name), self.why_unused(name)?)))
            .collect()
    }

    fn configs_of(&self, port: &TlsPort, configs: &StoreConfigs) -> StoreConfigs {
        let mut own = configs.clone();

        own.retain(|name, _| !self.is_disabled && port.certificates.settings().is_own_store(name));
        own
    }

    /// Fails unless all ports can use the stores of these configs.
    fn check_stores(&self, configs: &StoreConfigs) -> Result<(), SecurityError> {
        if let Some(unused) = self.unused_changes(configs).first() {
            return Err(SecurityError::UnusedConfig { unused: unused.to_string() });
        }

        for port in self.ports() {
            let listener = port.certificates.settings().listener();
            let refused = |why| SecurityError::StoresRefused {
                listener: listener.to_string(),
                cause: Box::new(why),
            };

            let change =
                port.certificates.try_out(&self.configs_of(&port, configs)).map_err(refused)?;
            if let Some([old, new]) = change.filter(|_| port.is_for_peers) {
                check_mutual_trust(&old, &new).map_err(refused)?;
            }
        }

        Ok(())
    }
}

impl Stores for DynamicStores {
    fn check(
        &self,
        configs: &StoreConfigs,
    ) -> Result<(), quipu_transport::security::SecurityError> {
        Ok(self.check_stores(configs)?)
    }

    fn set(&self, configs: &StoreConfigs) {
        for unused in self.unused_changes(configs) {
            tracing::warn!(target: "quipu::security::dynamic_stores", config = unused, "a dynamic config has no effect: {unused}");
        }
        locked(&self.stored).clone_from(configs);

        for port in self.ports() {
            port.certificates.set(Some(self.configs_of(&port, configs)));
        }
    }
}

impl<T: Send + Sync + 'static> Certificates for Rotating<T> {
    fn settings(&self) -> &SecuritySettings {
        &self.settings
    }

    fn try_out(
        &self,
        configs: &StoreConfigs,
    ) -> Result<Option<[SecuritySettings; 2]>, SecurityError> {
        let settings = self.settings.overridden(configs);
        let (in_use, old) = self.in_use();

        // Certificate managers set the same location again to have a replaced file loaded, so that
        // is checked too.
        if configs.is_empty() && in_use.is_empty() {
            return Ok(None);
        }

        let new = (self.load)(&settings)?;
        if let Some(old) = old {
            check_successor(&old.identity, &new.identity, &settings)?;
        }
        Ok((in_use != *configs).then(|| [self.settings.overridden(&in_use), settings]))
    }

    fn set(&self, configs: Option<StoreConfigs>) {
        Rotating::set(self, configs);
    }
}

/// Fails if clients that accept the old certificate might refuse the new one.
fn check_successor(
    old: &Identity,
    new: &Identity,
    settings: &SecuritySettings,
) -> Result<(), SecurityError> {
    let names = |identity: &Identity| {
        x509_fields::parse(identity.certificate())
            .map(|own| x509_fields::alternative_names(&own))
            .unwrap_or_default()
    };

    if old.certificate() == new.certificate() {
        return Ok(());
    }

    if !new.validity.is_valid() {
        return Err(new.not_valid());
    }

    if old.suits_role && !new.suits_role {
        return Err(SecurityError::SuccessorUsage);
    }

    let subjects = [old.subject()?, new.subject()?];
    let [old_subject, new_subject] = subjects.each_ref().map(Subject::spelling);
    if old_subject != new_subject && !settings.is_true("ssl.allow.dn.changes") {
        return Err(SecurityError::SuccessorSubject {
            new_subject: new_subject.to_string(),
            old_subject: old_subject.to_string(),
        });
    }

    match names(old).difference(&names(new)).next() {
        Some(name) if !settings.is_true("ssl.allow.san.changes") => {
            Err(SecurityError::SuccessorName { name: name.to_string() })
        }
        _ => Ok(()),
    }
}

/// Fails if a node with the old stores and one with the new stores would not accept each other.
fn check_mutual_trust(old: &SecuritySettings, new: &SecuritySettings) -> Result<(), SecurityError> {
    let own = Identity::required(new, Role::Client)?;
    let check = |trust: Trust| {
        trust.check(own.certificate(), own.issuers(), Role::Client, UnixTime::now()).map(drop)
    };

    // The files of the old configs may be gone.
    let of_old = Trust::load(old, Role::Client).map_or(Ok(()), check);
    let of_new = check(Trust::load(new, Role::Client)?);

    of_old.and(of_new).map_err(|cause| SecurityError::NoMutualTrust { cause })
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no panic under this lock")
}
