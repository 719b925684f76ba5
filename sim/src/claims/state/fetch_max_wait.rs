//! P7: a fetch that finds no records is answered when its `max_wait_ms` has passed, neither earlier
//! nor later, whatever the wall clock does.

use std::collections::BTreeMap;

use quipu_base::caller::Caller;
use quipu_core::broker::Broker;
use quipu_protocol::wire::messages::fetch::{FetchResponse, PartitionData};
use quipu_protocol::wire::records::Records;
use quipu_protocol::wire::{self, Response};
use quipu_step::interface::{Effect, Input, Request};

use crate::claims::{Claim, Verdict};
use crate::log_model::BrokerModel;
use crate::scene::Scene;

/// Once a broker has woken, it must have answered the fetches that were due this long before, in
/// microseconds. It does not answer all of them in one wake.
const SLACK: u64 = 500_000;
/// The longest wait, whatever a request asks for, in microseconds.
const MOST: u64 = 300_000_000;

/// The claim.
pub struct FetchMaxWait {
    brokers: Vec<Waits>,
}

/// The fetches that wait at a broker, and when each is due on its monotonic clock, in microseconds.
#[derive(Clone, Debug, Default)]
struct Waits {
    /// The fetch that arrived in this step, and how long it may wait, in microseconds.
    asked: Option<(Caller, u64)>,
    until: BTreeMap<Caller, u64>,
    /// The last fetch of each session, which may have come over an earlier connection.
    of_session: BTreeMap<i32, Caller>,
    woken: bool,
}

impl FetchMaxWait {
    /// Returns the claim for `servers` brokers.
    pub fn new(servers: usize) -> FetchMaxWait {
        FetchMaxWait { brokers: vec![Waits::default(); servers] }
    }
}

impl Claim for FetchMaxWait {
    fn id(&self) -> &'static str {
        "P7"
    }

    fn says(&self) -> &'static str {
        "a fetch is answered when its max wait ends"
    }

    fn asking(&mut self, server: usize, broker: &Broker, input: &Input) {
        let waits = &mut self.brokers[server];
        waits.woken = false;
        match input {
            Input::Request { to, request: Request::Api(wire::Request::Fetch(fetch)), .. } => {
                // With another fetch of the same session, a client gives up the one before.
                if fetch.session_id > 0 {
                    let before = waits.of_session.insert(fetch.session_id, *to);
                    waits
                        .until
                        .retain(|waiting, _| waiting.conn != to.conn && Some(*waiting) != before);
                }
                let waits_at_all =
                    broker.is_ready() && fetch.max_wait_ms > 0 && fetch.min_bytes > 0;
                let wait = (fetch.max_wait_ms.max(0) as u64 * 1000).min(MOST);
                waits.asked = waits_at_all.then_some((*to, wait));
            }
            Input::Gone { conn } => waits.until.retain(|to, _| to.conn != *conn),
            Input::Wake => waits.woken = true,
            // In a shutdown, waiting fetches are answered as they are.
            Input::Stop => waits.until.clear(),
            _ => {}
        }
    }

    fn told(&mut self, scene: &Scene<'_>, _: &BrokerModel, effect: &Effect) -> Verdict {
        let Effect::Reply { to, response: Response::Fetch(fetch) } = effect else { return Ok(()) };
        self.brokers[scene.server].answered(*to, fetch, scene.now.mono.0)
    }

    fn stepped(&mut self, scene: &Scene<'_>, _: &BrokerModel) -> Verdict {
        let waits = &mut self.brokers[scene.server];
        if scene.broker.is_dead() {
            waits.until.clear();
        }
        waits.stepped(scene.now.mono.0)
    }

    fn ended(&mut self, server: usize, _: bool) {
        self.brokers[server] = Waits::default();
    }
}

impl Waits {
    fn answered(&mut self, to: Caller, fetch: &FetchResponse, now: u64) -> Verdict {
        // A fetch that is answered at once does not wait.
        self.asked = self.asked.filter(|(asked, _)| *asked != to);
        match self.until.remove(&to) {
            Some(until) if now < until && is_empty(fetch) => {
                Err(format!("{to:?} gets an empty response {} us too early", until - now))
            }
            _ => Ok(()),
        }
    }

    fn stepped(&mut self, now: u64) -> Verdict {
        if let Some((to, wait)) = self.asked.take() {
            self.until.insert(to, now + wait);
        }
        match self.until.iter().find(|(_, until)| self.woken && **until + SLACK < now) {
            Some((to, until)) => Err(format!("{to:?} still waits, {} us too long", now - until)),
            None => Ok(()),
        }
    }
}

fn is_empty(fetch: &FetchResponse) -> bool {
    let nothing = |records: &Option<Records>| match records {
        Some(Records::Held(chunks)) => chunks.is_empty(),
        Some(Records::OnDisk(_)) => false,
        None => true,
    };
    let mut parts = fetch.responses.iter().flat_map(|topic| &topic.partitions);
    // A response that sends the client to another replica does not say that there are no records.
    let says_nothing =
        |part: &PartitionData| part.error_code.is_none() && part.preferred_read_replica < 0;
    fetch.error_code.is_none() && parts.all(|part| says_nothing(part) && nothing(&part.records))
}

#[cfg(test)]
mod tests {
    use quipu_protocol::ids::ConnId;
    use quipu_protocol::wire::ErrorCode;
    use quipu_protocol::wire::messages::fetch::{FetchableTopicResponse, PartitionData};

    use super::*;

    const ONE: Caller = Caller { conn: ConnId(1), seq: 7 };

    fn answer(error_code: ErrorCode, records: Option<Records>) -> FetchResponse {
        let part = PartitionData { error_code, records, ..Default::default() };
        let topic = FetchableTopicResponse { partitions: vec![part], ..Default::default() };
        FetchResponse { responses: vec![topic], ..Default::default() }
    }

    /// Returns the state with one fetch, which arrived at 1 s and waits for up to 2 s.
    fn waiting() -> Waits {
        let mut waits = Waits { asked: Some((ONE, 2_000_000)), ..Waits::default() };
        assert!(waits.stepped(1_000_000).is_ok());
        waits
    }

    #[test]
    fn empty_fetch_response_must_not_come_early() {
        let nothing = || answer(ErrorCode::NONE, Some(Records::default()));
        assert!(waiting().answered(ONE, &nothing(), 2_999_999).is_err());
        assert!(waiting().answered(ONE, &nothing(), 3_000_000).is_ok());
    }

    #[test]
    fn records_and_errors_may_end_a_fetch_early() {
        let records = Records::Held(vec![bytes::Bytes::from_static(b"r")]);
        assert!(
            waiting().answered(ONE, &answer(ErrorCode::NONE, Some(records)), 1_500_000).is_ok()
        );
        let error = answer(ErrorCode::KAFKA_STORAGE_ERROR, None);
        assert!(waiting().answered(ONE, &error, 1_500_000).is_ok());
    }

    #[test]
    fn late_fetch_response_breaks_the_claim() {
        let late = Waits { woken: true, ..waiting() };
        assert!(late.clone().stepped(3_500_001).is_err());
        assert!(late.clone().stepped(3_400_000).is_ok(), "just now");
        assert!(Waits { woken: false, ..late }.stepped(9_000_000).is_ok(), "it has not woken yet");
    }
}
