//! S32: clients get no more than their quota. When a produce or fetch request reaches the machine,
//! the bytes that were produced or fetched before it was read are within the burst plus the rate
//! times the time, for every period until now.
//!
//! In all, a client may get one request more than that, or its fetches in flight.

use std::collections::BTreeMap;

use quipu_base::caller::Client;
use quipu_protocol::ids::ConnId;
use quipu_protocol::time::Instant;

use super::quota_ledger::{self, Account, Ledger, Use};
use super::{ConnectionClaim, Finding, Spot, Traffic};
use crate::claims::load::Named;

/// The claim.
pub(super) struct QuotasBoundClients {
    ledger: Ledger,
    waiting: BTreeMap<ConnId, Waiting>,
}

/// A request that was read and has not reached the machine. Its use has no bytes until then.
struct Waiting {
    client: Client,
    account: Account,
    index: usize,
    bytes: usize,
}

impl QuotasBoundClients {
    pub(super) fn new(window_ms: u64) -> QuotasBoundClients {
        QuotasBoundClients { ledger: Ledger::new(window_ms), waiting: BTreeMap::new() }
    }

    fn admitted(&mut self, now: Instant, request: Waiting) -> Result<Finding, String> {
        let Waiting { account, index, bytes, .. } = request;
        let excess_ms = self.ledger.excess_ms(&account, index, now);
        if excess_ms > quota_ledger::rounding_ms(index) {
            return Err(format!(
                "a request is handled while {account:?} is exceeded by {excess_ms:.0} ms"
            ));
        }

        let used = &mut self.ledger.uses.get_mut(&account).expect("the request has a use")[index];
        used.bytes = bytes;
        Ok(if used.at < now { Finding::Holds } else { Finding::Nothing })
    }
}

impl ConnectionClaim for QuotasBoundClients {
    fn name(&self) -> Named {
        ("S32", "clients get no more than their quota")
    }

    fn check(&mut self, spot: &Spot<'_>, traffic: &Traffic<'_>) -> Result<Finding, String> {
        let usage = quota_ledger::usage(spot, traffic).filter(|_| spot.is_ready);

        match (traffic, usage) {
            (Traffic::Read { client, .. }, Some((account, bytes))) => {
                let index = self.ledger.add(&account, Use { at: spot.now, bytes: 0 });
                let client = Client::clone(client);

                self.waiting.insert(spot.conn, Waiting { client, account, index, bytes });
            }
            (Traffic::Sent { .. }, Some((account, bytes))) => {
                self.ledger.add(&account, Use { at: spot.now, bytes });
            }
            (Traffic::Admitted, _) => {
                // An operator may have changed the quota while the request waited.
                let waiting = self.waiting.remove(&spot.conn);

                if let Some(request) = waiting.filter(|it| it.account.applies(spot, &it.client)) {
                    return self.admitted(spot.now, request);
                }
            }
            _ => {}
        }
        Ok(Finding::Nothing)
    }
}

#[cfg(test)]
mod tests {
    use quipu_base::security::quotas::QuotaType;

    use super::*;
    use crate::claims::connections::testing::{Bench, fetch, fetched, produce};

    /// Returns a broker at which alice has produced a burst and half a second of her quota, after a
    /// long silence.
    fn after_burst() -> Bench<QuotasBoundClients> {
        let mut bench = Bench::new(QuotasBoundClients::new(1_000));
        bench.set_quota(QuotaType::Produce, Some(100.0));
        bench.request("alice", &produce(10), 0).unwrap();

        bench.now_ms = 60_000;
        bench.request("alice", &produce(150), 0).unwrap();
        bench
    }

    #[test]
    fn producer_must_wait_for_its_excess() {
        assert!(after_burst().request("alice", &produce(10), 498).is_err());
        assert_eq!(after_burst().request("alice", &produce(10), 500), Ok(Finding::Holds));
        assert!(after_burst().request("bob", &produce(10), 0).is_ok());
    }

    #[test]
    fn changed_quota_allows_a_new_burst() {
        let mut bench = after_burst();
        bench.set_quota(QuotaType::Produce, Some(50.0));
        assert!(bench.request("alice", &produce(10), 0).is_ok());
    }

    #[test]
    fn consumer_must_wait_for_what_it_was_sent() {
        let next_fetch_after = |wait_ms| {
            let mut bench = Bench::new(QuotasBoundClients::new(1_000));
            bench.set_quota(QuotaType::Fetch, Some(100.0));
            bench.sent("alice", &fetched(300), 0).unwrap();
            bench.request("alice", &fetch(), wait_ms)
        };

        assert!(next_fetch_after(1_998).is_err());
        assert!(next_fetch_after(2_000).is_ok());
    }
}
