//! The brokers that answer none of this one's fetches and requests. A link between two brokers can
//! break while both still reach the controller.

use std::collections::BTreeMap;

use quipu_protocol::ids::BrokerId;
use quipu_protocol::time::Instant;

/// Timeouts that are so many milliseconds apart show a lasting silence.
const LASTING_MS: i64 = 2_500;
/// A silence is forgotten if nothing has timed out for so long, in milliseconds.
const FORGOTTEN_MS: i64 = 20_000;

/// The first and the last timeout at each broker since its last message.
#[derive(Debug, Default)]
pub(crate) struct SilentPeers(BTreeMap<BrokerId, (Instant, Instant)>);

impl SilentPeers {
    pub(crate) fn timed_out(&mut self, broker: BrokerId, now: Instant) {
        let (first, last) = self.0.entry(broker).or_insert((now, now));

        if last.after_ms(FORGOTTEN_MS) <= now {
            *first = now;
        }
        *last = now;
    }

    #[inline]
    pub(crate) fn heard(&mut self, broker: BrokerId) {
        if !self.0.is_empty() {
            self.0.remove(&broker);
        }
    }

    /// Returns the brokers whose silence lasts.
    pub(crate) fn lasting(&self, now: Instant) -> impl Iterator<Item = BrokerId> {
        let lasts = move |(first, last): &(Instant, Instant)| {
            first.after_ms(LASTING_MS) <= *last && now < last.after_ms(FORGOTTEN_MS)
        };

        self.0.iter().filter(move |(_, timeouts)| lasts(timeouts)).map(|(broker, _)| *broker)
    }
}
