//! S33: a client is throttled only if it has a quota, and for no longer than that quota needs for
//! its excess.

use super::quota_ledger::{self, Ledger, Use};
use super::{ConnectionClaim, Finding, Spot, Traffic};
use crate::claims::load::Named;

/// The claim. It counts all requests that were read, also those that never reach the machine.
pub(super) struct ThrottlesNeedACause {
    ledger: Ledger,
}

impl ThrottlesNeedACause {
    pub(super) fn new(window_ms: u64) -> ThrottlesNeedACause {
        ThrottlesNeedACause { ledger: Ledger::new(window_ms) }
    }
}

impl ConnectionClaim for ThrottlesNeedACause {
    fn name(&self) -> Named {
        ("S33", "a client is throttled only for what it has used beyond a quota")
    }

    fn check(&mut self, spot: &Spot<'_>, traffic: &Traffic<'_>) -> Result<Finding, String> {
        let (client, throttle_ms) = match *traffic {
            Traffic::Read { client, wait_ms, .. } if spot.is_ready => (client, wait_ms),
            Traffic::Sent { client, throttle_ms, .. } if spot.is_ready => (client, throttle_ms),
            _ => return Ok(Finding::Nothing),
        };
        let story = || {
            format!(
                "{} of {} is throttled for {throttle_ms} ms",
                client.client_id,
                client.user_name()
            )
        };

        let Some((account, bytes)) = quota_ledger::usage(spot, traffic) else {
            return if throttle_ms == 0 {
                Ok(Finding::Nothing)
            } else {
                Err(format!("{} without a quota", story()))
            };
        };
        let count = 1 + self.ledger.add(&account, Use { at: spot.now, bytes });
        if throttle_ms == 0 {
            return Ok(Finding::Nothing);
        }

        let excess_ms = self.ledger.excess_ms(&account, count, spot.now);
        if f64::from(throttle_ms) > excess_ms + quota_ledger::rounding_ms(count) {
            return Err(format!("{}, but {account:?} is exceeded by {excess_ms:.0} ms", story()));
        }
        Ok(Finding::Holds)
    }
}

#[cfg(test)]
mod tests {
    use quipu_base::security::quotas::QuotaType;

    use super::*;
    use crate::claims::connections::testing::{Bench, fetch, fetched, produce};

    fn with_fetch_quota() -> Bench<ThrottlesNeedACause> {
        let mut bench = Bench::new(ThrottlesNeedACause::new(1_000));
        bench.set_quota(QuotaType::Fetch, Some(100.0));
        bench
    }

    #[test]
    fn throttle_is_no_longer_than_the_excess() {
        assert_eq!(with_fetch_quota().sent("alice", &fetched(150), 500), Ok(Finding::Holds));
        assert!(with_fetch_quota().sent("alice", &fetched(150), 502).is_err());
        assert!(with_fetch_quota().sent("alice", &fetched(90), 1).is_err());
    }

    #[test]
    fn client_without_a_quota_is_never_throttled() {
        let mut bench = with_fetch_quota();
        bench.sent("alice", &fetched(900), 0).unwrap();
        assert!(bench.read("alice", &fetch(), 1).is_ok());
        assert!(bench.read("alice", &produce(900), 1).is_err());
        assert!(bench.read("bob", &fetch(), 1).is_err());

        bench.set_quota(QuotaType::Fetch, None);
        assert!(bench.read("alice", &fetch(), 1).is_err());
        assert!(bench.read("alice", &fetch(), 0).is_ok());
    }
}
