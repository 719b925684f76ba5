//! When the certificates of this node expire, for the log, health and metrics.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use x509_parser::certificate::Validity;
use x509_parser::time::ASN1Time;

const SECONDS_A_DAY: f64 = 86_400.0;

/// The validity of the certificates in use, by listener. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Expiries(Arc<Mutex<BTreeMap<String, Validity>>>);

impl Expiries {
    /// Notes that a listener has loaded a certificate, and warns if that is not valid now.
    pub(super) fn note(&self, listener: &str, validity: Validity) {
        if let Some(problem) = problem(listener, &validity) {
            tracing::warn!("{problem}");
        }

        self.all().insert(listener.to_owned(), validity);
    }

    /// Returns a line for each certificate that is not valid now.
    pub(crate) fn problems(&self) -> Vec<String> {
        self.all().iter().filter_map(|(listener, validity)| problem(listener, validity)).collect()
    }

    /// Returns the days until each listener's certificate expires. They are negative afterwards.
    pub(crate) fn days_left(&self) -> Vec<(String, f64)> {
        let now = ASN1Time::now().timestamp();
        let days = |validity: &Validity| (validity.not_after.timestamp() - now) as f64 / SECONDS_A_DAY;

        self.all().iter().map(|(listener, validity)| (listener.clone(), days(validity))).collect()
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<String, Validity>> {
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
