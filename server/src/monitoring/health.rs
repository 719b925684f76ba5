//! Whether the broker is live and ready, and the reasons if it is not.

use std::sync::{Mutex, MutexGuard, OnceLock};
use std::time::{Duration, Instant};

use quipu_base::health::problem::Problem;
use quipu_net::Phase;
use quipu_net::monitor::Monitor;
use quipu_security::certificate_status::CertificateStatus;

/// A broker hangs if its state could not be read for so long.
const HANGS_AFTER: Duration = Duration::from_secs(30);

/// The latest findings of the sampler.
#[derive(Default)]
pub(super) struct Health {
    /// Unset until the data directory is open.
    node: OnceLock<Monitor>,
    sample: Mutex<Option<(Instant, Vec<String>)>>,
    pub(super) certificate_status: CertificateStatus,
}

impl Health {
    pub(super) fn new(certificate_status: CertificateStatus) -> Health {
        Health { certificate_status, ..Health::default() }
    }

    pub(super) fn watch(&self, node: Monitor) {
        self.node.get_or_init(|| node);
    }

    /// Returns the phase of the node, once it has started.
    pub(super) fn phase(&self) -> Option<Phase> {
        self.node.get().map(Monitor::phase)
    }

    /// Stores a sample. `behind` is the number of replicas that have not caught up since the start,
    /// once it is known.
    pub(super) fn note(&self, problems: &[Problem], behind: Option<usize>) {
        let mut reasons: Vec<String> = problems.iter().filter_map(Problem::why_not_ready).collect();

        match behind {
            Some(0) => {}
            Some(count) => reasons
                .push(format!("{count} replicas are still catching up: stop no other broker yet")),
            None => reasons.push("the broker is starting".into()),
        }

        *self.sample() = Some((Instant::now(), reasons));
    }

    /// Returns the problems that only a restart can solve.
    pub(super) fn why_not_live(&self) -> Vec<String> {
        let age = self.sample().as_ref().map(|(taken, _)| taken.elapsed()).unwrap_or_default();
        match self.phase() {
            Some(Phase::Dead | Phase::Refused | Phase::Broken) => {
                vec!["the broker has failed: its log says why".into()]
            }
            _ if age > HANGS_AFTER => {
                vec![format!(
                    "the broker has hung for {} s: restart it, and please report it",
                    age.as_secs()
                )]
            }
            _ => Vec::new(),
        }
    }

    /// Returns why clients should not be sent here, or a rolling restart should not go on.
    pub(super) fn why_not_ready(&self) -> Vec<String> {
        let mut reasons = self.why_not_live();
        reasons.extend(self.certificate_status.problems());

        match &*self.sample() {
            _ if self.phase() > Some(Phase::Ready) => reasons.push("the broker is stopping".into()),
            Some((_, found)) => reasons.extend(found.iter().cloned()),
            None => reasons
                .push("the broker is looking for its voters, or opening its data directory".into()),
        }
        reasons
    }

    fn sample(&self) -> MutexGuard<'_, Option<(Instant, Vec<String>)>> {
        self.sample.lock().expect("no panic under this lock")
    }
}

#[test]
fn recovering_broker_is_live_and_one_that_hangs_is_not() {
    let health = Health::default();
    assert!(health.why_not_live().is_empty() && health.why_not_ready()[0].contains("opening"));
    *health.sample() = Some((Instant::now() - HANGS_AFTER * 2, Vec::new()));
    assert!(
        health.why_not_live()[0].contains("has hung")
            && health.why_not_ready()[0].contains("has hung")
    );
}
