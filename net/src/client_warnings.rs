//! Log lines about clients that misbehave, limited to one per minute and address.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Mutex;
use std::time::Duration;

use quipu_protocol::time::Instant;

const PAUSE: Duration = Duration::from_secs(60);
/// The most addresses remembered. Beyond it all are forgotten, and each may be logged again at
/// once.
const ADDRESSES: usize = 4096;

/// The time of the last log line for each address, and how many were suppressed since.
#[derive(Debug, Default)]
pub(crate) struct ClientWarnings {
    by_address: Mutex<BTreeMap<IpAddr, (Instant, u64)>>,
}

impl ClientWarnings {
    /// Returns the number of lines suppressed since the last one if a line about that address is
    /// due, else `None`.
    pub(crate) fn due(&self, address: IpAddr, now: Instant) -> Option<u64> {
        let mut by_address = self.by_address.lock().expect("no panic under this lock");
        if by_address.len() >= ADDRESSES && !by_address.contains_key(&address) {
            by_address.clear();
        }

        match by_address.get_mut(&address) {
            Some((last, held)) if now.since(*last) < PAUSE => {
                *held += 1;
                None
            }
            Some((last, held)) => {
                *last = now;
                Some(std::mem::take(held))
            }
            None => {
                by_address.insert(address, (now, 0));
                Some(0)
            }
        }
    }

    /// Logs a warning if a line about that address is due, else a debug line.
    pub(crate) fn warn(&self, address: IpAddr, now: Instant, what: std::fmt::Arguments<'_>) {
        match self.due(address, now) {
            Some(0) => tracing::warn!(peer = %address, "{what}"),
            Some(held) => {
                tracing::warn!(
                    peer = %address,
                    suppressed = held,
                    "{what} ({held} similar lines about {address} were suppressed)"
                )
            }
            None => tracing::debug!(peer = %address, "{what}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_causes_one_warning_a_minute() {
        let warnings = ClientWarnings::default();
        let one = IpAddr::from([127, 0, 0, 1]);
        let two = IpAddr::from([127, 0, 0, 2]);
        let at = |seconds: u64| Instant(seconds * 1_000_000);
        assert_eq!(warnings.due(one, at(100)), Some(0));
        assert_eq!(warnings.due(two, at(100)), Some(0));
        assert_eq!(warnings.due(one, at(130)), None);
        assert_eq!(warnings.due(one, at(159)), None);
        assert_eq!(warnings.due(one, at(160)), Some(2));
        assert_eq!(warnings.due(one, at(161)), None);
    }

    #[test]
    fn warnings_about_many_addresses_use_bounded_memory() {
        let warnings = ClientWarnings::default();
        for n in 0..20_000u32 {
            assert!(warnings.due(IpAddr::from(n.to_be_bytes()), Instant(0)).is_some());
        }
        assert!(warnings.by_address.lock().unwrap().len() <= ADDRESSES);
    }
}
