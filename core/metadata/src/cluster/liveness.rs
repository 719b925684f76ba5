//! The last contact with each broker. This is soft state of the active controller, and each new
//! controller starts afresh (Kafka: `BrokerHeartbeatManager`, `BrokerHeartbeatTracker`).

use std::collections::{BTreeMap, BTreeSet};

use quipu_protocol::ids::{BrokerId, Offset};
use quipu_protocol::time::Instant;

use crate::cluster::image::MetadataImage;

/// The last contact with every broker.
#[derive(Clone, Debug)]
pub struct Liveness {
    /// The active controller itself. It is alive, even without heartbeats from itself.
    me: BrokerId,
    session_ms: i64,
    /// The silence after which a broker is late.
    late_after_ms: i64,
    contacts: BTreeMap<BrokerId, Contact>,
    /// When the session of each broker expires, the earliest first. So a wake looks at the brokers
    /// that are due, and not at all of them.
    expiries: BTreeSet<(Instant, BrokerId)>,
    /// The brokers that have started another run. The metadata may still name the previous one,
    /// whose session is over.
    restarted: BTreeSet<BrokerId>,
    /// Expired brokers are not fenced before this time, unless another broker is heard from first.
    waits_until: Option<Instant>,
}

#[derive(Clone, Copy, Debug)]
struct Contact {
    incarnation: u64,
    at: Instant,
    /// The first metadata offset that it has not applied yet.
    applied: Offset,
    /// The metadata offset of the decision that last fenced it.
    fenced_at: Option<Offset>,
    /// The metadata offset of the first decision after it asked to stop.
    asked_to_stop: Option<Offset>,
    /// The metadata offset that the other brokers must have applied before it may stop.
    stops_after: Option<Offset>,
    /// Its address refuses connections, and it has not been heard from since.
    lost: bool,
    /// How many times it was heard from after its address had refused connections.
    wrongly_lost: u8,
    /// Whether this controller has heard from it at all.
    heard: bool,
}

/// How many refused connections to one run of a broker may turn out to be a false alarm, before
/// only its silence counts. A firewall that rejects connections to a broker would otherwise have it
/// fenced and unfenced for ever. One false alarm proves little, since the last message of a dead
/// broker may arrive late.
const WRONG_HINTS: u8 = 3;

impl Liveness {
    /// Creates the state for a new controller. Every broker that is not fenced gets one full
    /// session (`broker.session.timeout.ms`) to send a heartbeat.
    pub fn new(me: BrokerId, image: &MetadataImage, session_ms: i64, now: Instant) -> Liveness {
        let unfenced = image.brokers().iter().filter(|(_, r)| !r.fenced);
        let mut liveness = Liveness {
            me,
            session_ms,
            late_after_ms: session_ms / 3,
            contacts: BTreeMap::new(),
            expiries: BTreeSet::new(),
            restarted: BTreeSet::new(),
            waits_until: None,
        };

        for (id, registration) in unfenced {
            liveness.set(*id, Contact::new(registration.incarnation, Offset(0), now));
        }
        liveness
    }

    /// Allows for the interval between heartbeats, which may be half a session. A broker whose
    /// heartbeats are on time is never late.
    #[must_use]
    pub fn with_heartbeat_interval(self, interval_ms: i64) -> Liveness {
        Liveness { late_after_ms: self.late_after_ms.max(interval_ms + interval_ms / 2), ..self }
    }

    fn set(&mut self, broker: BrokerId, contact: Contact) {
        if let Some(before) = self.contacts.insert(broker, contact) {
            self.expiries.remove(&(self.expiry(&before), broker));
        }
        self.expiries.insert((self.expiry(&contact), broker));
    }

    /// Records contact with a broker. Contact with an earlier run of it no longer counts.
    pub fn touch(&mut self, broker: BrokerId, incarnation: u64, applied: Offset, now: Instant) {
        self.waits_until = None;
        let before = self.contacts.get(&broker).copied();
        if before.is_some_and(|contact| contact.incarnation != incarnation) {
            self.restarted.insert(broker);
        }

        let same = before.filter(|contact| contact.incarnation == incarnation);
        let mut contact = same.unwrap_or(Contact::new(incarnation, applied, now));
        contact.at = now;
        contact.applied = contact.applied.max(applied);
        contact.heard = true;

        if std::mem::take(&mut contact.lost) {
            contact.wrongly_lost += 1;
        }
        self.set(broker, contact);
    }

    /// Notes when the previous controller was last heard from. It owed answers all the time, so its
    /// session has run since then.
    pub fn silent_since(&mut self, broker: BrokerId, at: Instant) {
        if let Some(contact) = self.contacts.get(&broker).copied() {
            self.set(broker, Contact { at: contact.at.min(at), ..contact });
        }
    }

    /// Notes that a broker's address refuses connections. Its session then counts as expired,
    /// unless this was a false alarm too often.
    pub fn lost(&mut self, broker: BrokerId) {
        let contact = self.contacts.get(&broker).filter(|c| c.wrongly_lost < WRONG_HINTS).copied();
        if let Some(contact) = contact {
            self.set(broker, Contact { lost: true, ..contact });
            self.waits_until = None;
        }
    }

    /// Returns whether this run of a broker was heard from within the session timeout.
    pub fn lives(&self, broker: BrokerId, incarnation: u64, now: Instant) -> bool {
        let contact = self.contacts.get(&broker).filter(|c| c.incarnation == incarnation);
        contact.is_some_and(|c| now < self.expiry(c))
    }

    /// Returns the brokers that may be dead: this controller has not heard from them at all, or
    /// they are late.
    pub fn silent(&self, now: Instant) -> Vec<BrokerId> {
        self.others(|c| !c.heard || self.is_late(c, now))
    }

    /// Returns the brokers that were not heard from for a third of their session, and whose
    /// heartbeat is overdue.
    pub fn late(&self, now: Instant) -> Vec<BrokerId> {
        self.others(|c| self.is_late(c, now))
    }

    fn is_late(&self, contact: &Contact, now: Instant) -> bool {
        contact.lost || now >= contact.at.after_ms(self.late_after_ms)
    }

    /// Notes that a broker is fenced by the decisions from `end` on.
    pub fn fenced(&mut self, broker: BrokerId, end: Offset) {
        if let Some(contact) = self.contacts.get_mut(&broker) {
            contact.fenced_at = Some(end);
        }
    }

    /// Returns whether a broker may have sent a heartbeat before it was fenced, because it has not
    /// applied that decision. It may be dead by now.
    pub(super) fn is_from_before_fencing(&self, broker: BrokerId, applied: Offset) -> bool {
        let fenced_at = self.contacts.get(&broker).and_then(|contact| contact.fenced_at);
        fenced_at.is_some_and(|at| applied <= at)
    }

    /// Notes that a broker asks to stop. `end` is the offset of the next decision. Returns whether
    /// it asks for the first time.
    pub(super) fn asks_to_stop(&mut self, broker: BrokerId, end: Offset) -> bool {
        let contact = self.contacts.get_mut(&broker);
        contact.is_some_and(|c| c.asked_to_stop.is_none() && c.asked_to_stop.replace(end).is_none())
    }

    /// Returns the other brokers that may have died before this one asked to stop: they have not
    /// applied a decision made since. A late message from a dead broker proves nothing.
    pub(super) fn silent_since_stop(&self, broker: BrokerId) -> Vec<BrokerId> {
        let asked = self.contacts.get(&broker).and_then(|c| c.asked_to_stop).unwrap_or(Offset(0));
        self.others(|c| c.lost || c.applied <= asked)
    }

    fn others(&self, are_so: impl Fn(&Contact) -> bool) -> Vec<BrokerId> {
        let others =
            self.contacts.iter().filter(|(id, contact)| **id != self.me && are_so(contact));
        others.map(|(id, _)| *id).collect()
    }

    /// Postpones fencing until another broker is heard from or expires.
    pub fn wait(&mut self, now: Instant) {
        let later = (Instant(now.0 + 1), BrokerId(i32::MIN));
        self.waits_until = self.expiries.range(later..).next().map(|(at, _)| *at);
    }

    fn expiry(&self, contact: &Contact) -> Instant {
        if contact.lost { Instant(0) } else { contact.at.after_ms(self.session_ms) }
    }

    /// Returns the brokers that are not fenced and were not heard from within the session timeout.
    /// Fence them with one decision, so that each partition changes only once (KAFKA-13173).
    pub fn expired(&mut self, image: &MetadataImage, now: Instant) -> Vec<(BrokerId, u64)> {
        let contacts = &self.contacts;
        let is_known = |id: &BrokerId| {
            image
                .brokers()
                .get(id)
                .is_some_and(|r| contacts.get(id).is_some_and(|c| c.incarnation == r.incarnation))
        };

        self.restarted.retain(|id| !is_known(id));
        // A fenced broker is watched again from its next contact on.
        let due = ..=(now, BrokerId(i32::MAX));
        let is_fenced = |id: &BrokerId| image.brokers().get(id).is_none_or(|r| r.fenced);
        self.expiries.extract_if(due, |(_, id)| is_fenced(id)).for_each(drop);

        let overdue = self.expiries.range(due).map(|(_, id)| *id);
        let candidates: BTreeSet<BrokerId> =
            overdue.chain(self.restarted.iter().copied()).collect();
        let run =
            |id: BrokerId| Some((id, image.brokers().get(&id).filter(|r| !r.fenced)?.incarnation));
        let unfenced = candidates.into_iter().filter_map(run);

        unfenced.filter(|(id, incarnation)| !self.lives(*id, *incarnation, now)).collect()
    }

    /// Returns when to check for expired brokers again, if none is heard from until then.
    pub fn next_expiry(&self, image: &MetadataImage) -> Option<Instant> {
        let is_unfenced = |id: &BrokerId| image.brokers().get(id).is_some_and(|r| !r.fenced);
        let (at, _) = *self.expiries.iter().find(|(_, id)| is_unfenced(id))?;
        Some(self.waits_until.map_or(at, |until| until.max(at)))
    }

    /// Notes that a broker's controlled shutdown was decided. It may stop once the others have
    /// applied everything below `end`. Only the first call counts.
    pub(super) fn stopping(&mut self, broker: BrokerId, end: Offset) {
        if let Some(contact) = self.contacts.get_mut(&broker) {
            contact.stops_after.get_or_insert(end);
        }
    }

    /// Returns whether every active broker and the stopping one have applied the decision that it
    /// stops.
    pub(super) fn all_know_of_stop(&self, image: &MetadataImage, broker: BrokerId) -> bool {
        let Some(end) = self.contacts.get(&broker).and_then(|c| c.stops_after) else {
            return false;
        };
        let active = image.brokers().iter().filter(|(_, r)| r.is_active()).map(|(id, _)| *id);
        let applied = |id: BrokerId| self.contacts.get(&id).map_or(Offset(0), |c| c.applied);
        active.chain([broker]).all(|id| applied(id) >= end)
    }
}

impl Contact {
    fn new(incarnation: u64, applied: Offset, now: Instant) -> Contact {
        Contact {
            incarnation,
            at: now,
            applied,
            fenced_at: None,
            asked_to_stop: None,
            stops_after: None,
            lost: false,
            wrongly_lost: 0,
            heard: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::records::MetadataRecord;
    use quipu_protocol::mix::mix;

    fn image(runs: &[(i32, u64)]) -> MetadataImage {
        let mut image = MetadataImage::default();
        for (id, incarnation) in runs {
            image.apply(&MetadataRecord::BrokerStarted {
                broker: BrokerId(*id),
                incarnation: *incarnation,
            });
        }

        image
    }

    fn at(ms: i64) -> Instant {
        Instant(0).after_ms(ms)
    }

    #[test]
    fn new_controller_gives_each_broker_one_session() {
        let image = image(&[(1, 10), (2, 20)]);
        let mut liveness = Liveness::new(BrokerId(3), &image, 9000, at(1000));
        assert_eq!(liveness.expired(&image, at(9999)), []);
        liveness.touch(BrokerId(2), 20, Offset(5), at(5000));
        assert_eq!(liveness.next_expiry(&image), Some(at(10_000)));
        assert_eq!(liveness.expired(&image, at(10_000)), [(BrokerId(1), 10)]);
        assert_eq!(liveness.expired(&image, at(14_000)), [(BrokerId(1), 10), (BrokerId(2), 20)]);
    }

    #[test]
    fn broker_that_refuses_connections_expires_at_once() {
        let image = image(&[(1, 10), (2, 20)]);
        let mut liveness = Liveness::new(BrokerId(3), &image, 9000, at(1000));
        liveness.lost(BrokerId(2));
        assert!(liveness.next_expiry(&image).is_some_and(|due| due <= at(9000)));
        assert_eq!(liveness.expired(&image, at(1000)), [(BrokerId(2), 20)]);
        liveness.touch(BrokerId(2), 20, Offset(5), at(1001));
        assert_eq!(liveness.expired(&image, at(1001)), []);
    }

    #[test]
    fn session_of_previous_controller_starts_at_last_contact() {
        let image = image(&[(1, 10), (2, 20)]);
        let mut liveness = Liveness::new(BrokerId(3), &image, 9000, at(3000));
        liveness.silent_since(BrokerId(1), at(1000));
        assert_eq!(liveness.next_expiry(&image), Some(at(10_000)));
        assert_eq!(liveness.expired(&image, at(10_000)), [(BrokerId(1), 10)]);
        liveness.touch(BrokerId(1), 10, Offset(5), at(10_001));
        liveness.silent_since(BrokerId(1), at(20_000));
        assert_eq!(liveness.expired(&image, at(11_999)), [], "nobody is heard of later by that");
    }

    #[test]
    fn postponed_fencing_waits_for_next_expiry_or_contact() {
        let image = image(&[(1, 10), (2, 20)]);
        let mut liveness = Liveness::new(BrokerId(3), &image, 9000, at(1000));
        liveness.silent_since(BrokerId(1), at(0));
        liveness.wait(at(9000));
        assert_eq!(liveness.next_expiry(&image), Some(at(10_000)));
        liveness.touch(BrokerId(2), 20, Offset(5), at(9500));
        assert_eq!(liveness.next_expiry(&image), Some(at(9000)));
    }

    #[test]
    fn broker_is_not_late_between_two_heartbeats() {
        let image = image(&[(1, 10), (2, 20)]);
        let liveness =
            Liveness::new(BrokerId(2), &image, 9000, at(0)).with_heartbeat_interval(4000);

        assert_eq!(liveness.late(at(5999)), []);
        assert_eq!(liveness.late(at(6000)), [BrokerId(1)]);
    }

    #[test]
    fn broker_is_silent_after_a_third_of_its_session() {
        let image = image(&[(1, 10), (2, 20), (3, 30)]);
        let mut liveness = Liveness::new(BrokerId(3), &image, 9000, at(0));
        assert_eq!(liveness.silent(at(1)), [BrokerId(1), BrokerId(2)]);
        assert_eq!(liveness.late(at(2999)), []);
        liveness.touch(BrokerId(1), 10, Offset(5), at(1));
        assert_eq!(liveness.silent(at(3000)), [BrokerId(2)]);
        assert_eq!(liveness.silent(at(3001)), [BrokerId(1), BrokerId(2)]);
    }

    #[test]
    fn broker_that_applies_a_new_decision_is_alive() {
        let image = image(&[(1, 10), (2, 20)]);
        let mut liveness = Liveness::new(BrokerId(3), &image, 9000, at(0));
        liveness.touch(BrokerId(2), 20, Offset(5), at(100));
        assert!(
            liveness.asks_to_stop(BrokerId(2), Offset(5))
                && !liveness.asks_to_stop(BrokerId(2), Offset(6))
        );
        liveness.touch(BrokerId(1), 10, Offset(5), at(101));
        assert_eq!(
            liveness.silent_since_stop(BrokerId(2)),
            [BrokerId(1), BrokerId(2)],
            "it may have said so before"
        );

        liveness.touch(BrokerId(1), 10, Offset(6), at(102));
        assert_eq!(liveness.silent_since_stop(BrokerId(2)), [BrokerId(2)]);
    }

    #[test]
    fn three_false_alarms_disable_the_connection_hint() {
        let mut known = image(&[(1, 10), (2, 20)]);
        let mut liveness = Liveness::new(BrokerId(3), &known, 9000, at(1000));
        for _ in 0..3 {
            liveness.lost(BrokerId(2));
            assert_eq!(liveness.expired(&known, at(1001)), [(BrokerId(2), 20)]);
            liveness.touch(BrokerId(2), 20, Offset(5), at(1001));
        }
        liveness.lost(BrokerId(2));
        assert_eq!(liveness.expired(&known, at(1002)), []);
        assert_eq!(liveness.expired(&known, at(10_001)), [(BrokerId(1), 10), (BrokerId(2), 20)]);

        known.apply(&MetadataRecord::BrokerStarted { broker: BrokerId(2), incarnation: 21 });
        liveness.touch(BrokerId(2), 21, Offset(5), at(1003));
        liveness.lost(BrokerId(2));
        assert_eq!(liveness.expired(&known, at(1004)), [(BrokerId(2), 21)]);
    }

    #[test]
    fn contact_with_another_run_does_not_extend_the_session() {
        let image = image(&[(1, 10)]);
        let mut liveness = Liveness::new(BrokerId(3), &image, 9000, at(0));
        liveness.touch(BrokerId(1), 9, Offset(0), at(8000));
        assert!(
            liveness.lives(BrokerId(1), 9, at(9000)) && !liveness.lives(BrokerId(1), 10, at(9000))
        );
        assert_eq!(liveness.expired(&image, at(9000)), [(BrokerId(1), 10)]);
    }

    #[test]
    fn fenced_brokers_do_not_expire_again() {
        let mut image = image(&[(1, 10)]);
        let mut liveness = Liveness::new(BrokerId(3), &image, 9000, at(0));
        image.apply(&MetadataRecord::BrokerFenced { broker: BrokerId(1), incarnation: 10 });
        assert_eq!(
            (liveness.expired(&image, at(99_000)), liveness.next_expiry(&image)),
            (vec![], None)
        );
    }

    /// Returns the expired brokers and the next expiry, from a look at all brokers.
    fn scan(
        liveness: &Liveness,
        image: &MetadataImage,
        now: Instant,
    ) -> (Vec<(BrokerId, u64)>, Option<Instant>) {
        let unfenced = || image.brokers().iter().filter(|(_, r)| !r.fenced);
        let silent = unfenced().filter(|(id, r)| !liveness.lives(**id, r.incarnation, now));
        let next = unfenced().map(|(id, _)| liveness.expiry(&liveness.contacts[id])).min();
        (silent.map(|(id, r)| (*id, r.incarnation)).collect(), next)
    }

    #[test]
    fn ordered_expiries_give_the_same_brokers_as_a_scan() {
        let mut image = image(&(1..=20).map(|id| (id, 1)).collect::<Vec<_>>());
        let mut now = at(0);
        let mut liveness = Liveness::new(BrokerId(21), &image, 9000, now);
        let mut seen = 0;

        for step in 0..5000u64 {
            let draw = mix(step);
            let broker = BrokerId((draw % 20) as i32 + 1);
            let run = image.brokers()[&broker].incarnation;
            now = now.after_ms((draw >> 8) as i64 % 900);

            match (draw >> 32) % 12 {
                0 => liveness.lost(broker),
                1 => liveness.silent_since(broker, now - std::time::Duration::from_secs(3)),
                2 => liveness.touch(broker, run + 1, Offset(0), now),
                3 => {
                    liveness.touch(broker, run + 1, Offset(0), now);
                    image.apply(&MetadataRecord::BrokerStarted { broker, incarnation: run + 1 });
                }
                4 => image.apply(&MetadataRecord::BrokerFenced { broker, incarnation: run }),
                _ => {
                    liveness.touch(broker, run, Offset(0), now);
                    image.apply(&MetadataRecord::BrokerUnfenced { broker, incarnation: run });
                }
            }

            let (expired, next) = scan(&liveness, &image, now);
            seen += expired.len();
            assert_eq!(
                (liveness.expired(&image, now), liveness.next_expiry(&image)),
                (expired, next),
                "{step}"
            );
        }

        assert!(seen > 100, "too few brokers expired to prove anything: {seen}");
    }
}
