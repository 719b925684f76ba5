//! The state of this node's certificates, for the log, health and metrics: when they expire, and
//! which cannot be loaded.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use x509_parser::certificate::Validity;
use x509_parser::time::ASN1Time;

use crate::error::SecurityError;

const SECONDS_A_DAY: f64 = 86_400.0;

/// The certificates in use, by listener. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct CertificateStatus(Arc<Mutex<BTreeMap<String, InUse>>>);

#[derive(Debug)]
struct InUse {
    validity: Validity,
    /// Why newer files are not used.
    failed_rotation: Option<String>,
    /// Why the listener refuses all connections.
    closed: Option<String>,
}

impl CertificateStatus {
    /// Notes that a listener has loaded a certificate, and warns if that is not valid now.
    pub(crate) fn note(&self, listener: &str, validity: Validity) {
        if let Some(problem) = problem(listener, &validity) {
            tracing::warn!(target: "quipu::security::certificate_status", listener, "{problem}");
        }

        self.all()
            .insert(listener.to_owned(), InUse { validity, failed_rotation: None, closed: None });
    }

    /// Notes that the replaced files of a listener cannot be used.
    pub(crate) fn note_failed_rotation(&self, listener: &str, why: &SecurityError) {
        let line = format!("the old certificates stay in use for listener {listener}: {why}");

        tracing::warn!(target: "quipu::security::certificate_status", listener, "{line}");
        self.all()
            .entry(listener.to_owned())
            .and_modify(|in_use| in_use.failed_rotation = Some(line));
    }

    /// Notes that the stores in the dynamic configs of a listener cannot be used.
    pub(crate) fn note_closed(&self, listener: &str, why: &SecurityError) {
        let line = format!(
            "listener {listener} refuses all connections, because the stores of its dynamic \
             configs cannot be used: {why}. Restore the file, or start with \
             quipu.ssl.dynamic.enable=false and delete these configs"
        );

        tracing::error!(target: "quipu::security::certificate_status", listener, "{line}");
        self.all().entry(listener.to_owned()).and_modify(|in_use| in_use.closed = Some(line));
    }

    /// Returns a line for each listener that clients cannot use now.
    pub fn problems(&self) -> Vec<String> {
        let of = |(listener, in_use): (&String, &InUse)| {
            in_use.closed.clone().or(problem(listener, &in_use.validity))
        };

        self.all().iter().filter_map(of).collect()
    }

    /// Returns a line for each listener that goes on with old certificates. It could not start
    /// again.
    pub fn warnings(&self) -> Vec<String> {
        self.all().values().filter_map(|in_use| in_use.failed_rotation.clone()).collect()
    }

    /// Returns the days until each listener's certificate expires. They are negative afterwards.
    pub fn days_left(&self) -> Vec<(String, f64)> {
        let now = ASN1Time::now().timestamp();
        let days =
            |in_use: &InUse| (in_use.validity.not_after.timestamp() - now) as f64 / SECONDS_A_DAY;

        self.all().iter().map(|(listener, in_use)| (listener.clone(), days(in_use))).collect()
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<String, InUse>> {
        self.0.lock().expect("no panic under this lock")
    }
}

fn problem(listener: &str, validity: &Validity) -> Option<String> {
    let now = ASN1Time::now();

    let why = if now > validity.not_after {
        format!("expired on {}: replace it in the keystore", validity.not_after)
    } else if now < validity.not_before {
        format!("is not valid before {}: check the clock", validity.not_before)
    } else {
        return None;
    };
    Some(format!("the certificate of listener {listener} {why}"))
}
