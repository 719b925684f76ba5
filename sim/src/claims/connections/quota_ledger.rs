//! The bytes that clients have used of their quotas, counted without the broker's token buckets.

use std::collections::BTreeMap;

use quipu_base::caller::Client;
use quipu_base::security::quotas::{Entity, Name, QuotaType};
use quipu_protocol::time::Instant;
use quipu_protocol::wire::{ApiKey, Records, Response};

use super::login_messages::is_of;
use super::{Spot, Traffic};

/// A quota, with the clients that share it. Each rate has its own account, since a changed quota
/// allows a new burst.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Account {
    kind: QuotaType,
    user: Option<String>,
    client_id: Option<String>,
    bytes_per_second: u64,
}

/// The uses of all accounts, each in order of time.
pub(super) struct Ledger {
    window_ms: u64,
    pub(super) uses: BTreeMap<Account, Vec<Use>>,
}

/// The bytes of a request or a response.
pub(super) struct Use {
    pub(super) at: Instant,
    pub(super) bytes: usize,
}

impl Account {
    /// Returns whether this is still the quota of a client.
    pub(super) fn applies(&self, spot: &Spot<'_>, client: &Client) -> bool {
        account(spot, self.kind, client).as_ref() == Some(self)
    }
}

impl Ledger {
    pub(super) fn new(window_ms: u64) -> Ledger {
        Ledger { window_ms, uses: BTreeMap::new() }
    }

    /// Adds a use, and returns its index in the account.
    pub(super) fn add(&mut self, account: &Account, used: Use) -> usize {
        let uses = self.uses.entry(account.clone()).or_default();
        uses.push(used);
        uses.len() - 1
    }

    /// Returns by how much the first `count` uses exceed the burst and the rate, in the worst
    /// period that ends now. The unit is the time that the rate needs for these bytes, in
    /// milliseconds.
    pub(super) fn excess_ms(&self, account: &Account, count: usize, now: Instant) -> f64 {
        let mut bytes = 0;
        let mut most_ms = 0.0_f64;

        for used in self.uses[account][..count].iter().rev() {
            bytes += used.bytes;
            let needed_ms = bytes as f64 * 1_000.0 / account.bytes_per_second as f64;
            let passed_ms = (now.0 - used.at.0) as f64 / 1_000.0;
            most_ms = most_ms.max(needed_ms - passed_ms);
        }
        most_ms - self.window_ms as f64
    }
}

/// Returns the error that rounding explains: a millisecond for the wait, and a microsecond for each
/// use.
pub(super) fn rounding_ms(uses: usize) -> f64 {
    1.0 + uses as f64 / 1_000.0
}

/// Returns the account that a request or a response counts towards, and its bytes.
pub(super) fn usage(spot: &Spot<'_>, traffic: &Traffic<'_>) -> Option<(Account, usize)> {
    let of = |kind, client| account(spot, kind, client);

    match *traffic {
        Traffic::Read { client, frame, .. } if is_of(frame, ApiKey::Produce) => {
            Some((of(QuotaType::Produce, client)?, frame.len()))
        }
        Traffic::Read { client, frame, .. } if is_of(frame, ApiKey::Fetch) => {
            Some((of(QuotaType::Fetch, client)?, 0))
        }
        Traffic::Sent { client, response: Response::Produce(_), .. } => {
            Some((of(QuotaType::Produce, client)?, 0))
        }
        Traffic::Sent { client, response: Response::Fetch(fetched), .. } => {
            let partitions = fetched.responses.iter().flat_map(|topic| &topic.partitions);
            let records = partitions.flat_map(|partition| &partition.records);
            Some((of(QuotaType::Fetch, client)?, records.map(Records::held_bytes).sum()))
        }
        _ => None,
    }
}

/// Returns the account of the first quota in Kafka's order of precedence.
fn account(spot: &Spot<'_>, kind: QuotaType, client: &Client) -> Option<Account> {
    let quotas = spot.security.quotas.get(&kind)?;
    let user = || Name::Exact(client.user_name().into());
    let client_id = || Name::Exact(client.client_id.clone());
    let precedence = [
        [user(), client_id()],
        [user(), Name::Default],
        [user(), Name::Absent],
        [Name::Default, client_id()],
        [Name::Default, Name::Default],
        [Name::Default, Name::Absent],
        [Name::Absent, client_id()],
        [Name::Absent, Name::Default],
    ];

    precedence.into_iter().find_map(|[of_user, of_client]| {
        let user = (of_user != Name::Absent).then(|| client.user_name().into());
        let client_id = (of_client != Name::Absent).then(|| client.client_id.clone());
        let rate = quotas.get(&Entity([of_user, of_client, Name::Absent]))?;

        Some(Account { kind, user, client_id, bytes_per_second: rate.0 as u64 })
    })
}
