//! What clients have used of their quotas, and how long they must wait: a token bucket for each
//! entity.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quipu_protocol::time::Instant;

use crate::caller::Client;
use crate::security::quotas::{self, Entity, Name, QuotaType, Quotas, Rate};

/// The most buckets. Clients choose their ids, so further ids of a user, and further addresses,
/// share one.
const MAX_BUCKETS: usize = 20_000;
/// The most time that an entity can owe.
const MAX_OWED: Duration = Duration::from_secs(600);
/// How often full buckets are forgotten.
const SWEEP: Duration = Duration::from_secs(10);

/// The type, the bits of the rate, and the entity. A changed quota begins with a full bucket.
type Bucket = (QuotaType, u64, Entity);

/// The quotas and their use.
#[derive(Debug, Default)]
pub struct Throttles {
    quotas: Arc<Quotas>,
    /// A bucket holds the quota of so much time.
    window: Duration,
    full_at: BTreeMap<Bucket, Instant>,
    swept: Instant,
}

impl Throttles {
    /// Replaces the quotas.
    pub fn set(&mut self, quotas: Arc<Quotas>, window: Duration) {
        self.quotas = quotas;
        self.window = window;
    }

    /// Returns how much a client may use at once, if it has a quota.
    pub fn burst(&self, kind: QuotaType, client: &Client) -> Option<f64> {
        self.find(kind, client).map(|(_, rate)| rate.0 * self.window.as_secs_f64())
    }

    /// Counts an amount, which may be 0. Returns how long the client must wait now, in
    /// milliseconds.
    pub fn charge(&mut self, now: Instant, kind: QuotaType, client: &Client, amount: f64) -> i32 {
        let Some((entity, Rate(rate))) = self.find(kind, client) else { return 0 };
        if now.since(self.swept) >= SWEEP {
            self.full_at.retain(|_, at| *at > now);
            self.swept = now;
        }

        let mut bucket = (kind, rate.to_bits(), entity);
        if self.full_at.len() >= MAX_BUCKETS && !self.full_at.contains_key(&bucket) {
            bucket.2.0[1..].fill(Name::Absent);
        }

        let full_at = self.full_at.entry(bucket).or_insert(now);
        let costs_us = (amount / rate * 1e6).round() as u64;
        *full_at =
            Instant(now.max(*full_at).0.saturating_add(costs_us)).min(now + self.window + MAX_OWED);
        let owed = full_at.since(now + self.window);

        owed.as_millis().try_into().unwrap_or(i32::MAX)
    }

    fn find(&self, kind: QuotaType, client: &Client) -> Option<(Entity, Rate)> {
        let of_user =
            |user| quotas::find(&self.quotas, kind, [user, &client.client_id, client.address()]);
        let is_for_user =
            |user: &&str| quotas::is_set_for(&self.quotas, kind, user, &client.client_id);

        // The former name counts only if a quota names it, and none names the present one.
        let former = client.user_names().nth(1).filter(is_for_user);
        of_user(former.filter(|_| !is_for_user(&client.user_name())).unwrap_or(client.user_name()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::caller::FormerUser;
    use crate::security::quotas::Name::{Absent, Exact};

    /// Returns throttles with a window of a second. The quotas are 100, 200 and so on.
    fn with(entities: &[(Name, Name)]) -> Throttles {
        let entities =
            entities.iter().cloned().map(|(user, client)| Entity([user, client, Absent]));
        let set = entities.zip((1..).map(|n| Rate(f64::from(n) * 100.0))).collect();
        let mut throttles = Throttles::default();
        throttles.set(Arc::new([(QuotaType::Fetch, set)].into()), Duration::from_secs(1));
        throttles
    }

    fn client(user: &str, id: &str) -> Client {
        Client { user: Some(user.into()), client_id: id.into(), ..Client::default() }
    }

    #[test]
    fn most_specific_quota_applies() {
        let names = |name: &str| [Exact(name.into()), Name::Default, Absent];
        let order: Vec<_> = names("u")
            .into_iter()
            .flat_map(|u| names("c").map(|c| (u.clone(), c)))
            .take(8)
            .collect();

        for first in 0..8 {
            assert_eq!(
                with(&order[first..]).burst(QuotaType::Fetch, &client("u", "c")),
                Some(100.0)
            );
        }

        assert_eq!(with(&order[..3]).burst(QuotaType::Fetch, &client("other", "c")), None);
    }

    #[test]
    fn quota_of_the_former_name_applies_before_the_default() {
        let former_user = Some(FormerUser { name: "former".into(), is_derivable: true });
        let client = Client { former_user, ..client("present", "c") };
        let users = [Name::Default, Exact("former".into()), Exact("present".into())]
            .map(|user| (user, Absent));

        for (count, quota) in [(1, 100.0), (2, 200.0), (3, 300.0)] {
            assert_eq!(with(&users[..count]).burst(QuotaType::Fetch, &client), Some(quota));
        }
    }

    #[test]
    fn clients_of_a_user_share_its_bucket_and_others_do_not() {
        let mut throttles = with(&[(Name::Default, Absent)]);
        let mut charge = |ms, user, id, amount| {
            throttles.charge(Instant(0).after_ms(ms), QuotaType::Fetch, &client(user, id), amount)
        };
        assert_eq!(
            [charge(0, "a", "1", 100.0), charge(0, "a", "2", 50.0), charge(0, "b", "1", 50.0)],
            [0, 500, 0]
        );
        assert_eq!(
            [
                charge(200, "a", "1", 0.0),
                charge(500, "a", "1", 300.0),
                charge(3_400, "a", "1", 0.0)
            ],
            [300, 3000, 100]
        );

        assert_eq!(
            [charge(4_000, "a", "1", f64::MAX), charge(604_000, "a", "1", 0.0)],
            [600_000, 0]
        );
    }

    #[test]
    fn endless_client_ids_take_bounded_memory() {
        let mut throttles = with(&[(Absent, Name::Default)]);
        let charge = |id: usize| {
            throttles.charge(Instant(0), QuotaType::Fetch, &client("u", &id.to_string()), 100.0)
        };
        assert_eq!((0..MAX_BUCKETS + 9).map(charge).filter(|ms| *ms > 0).count(), 8);
        assert_eq!(throttles.full_at.len(), MAX_BUCKETS + 1);
    }
}
