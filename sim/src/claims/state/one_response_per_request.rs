//! P8: a request is answered at most once, with the response of its API and on its own connection.
//! A produce request with acks=0 is never answered.

use std::collections::BTreeMap;

use quipu_base::caller::Caller;
use quipu_core::broker::Broker;
use quipu_protocol::ids::ConnId;
use quipu_protocol::wire::ApiKey;
use quipu_step::interface::{Effect, Input, Request};

use crate::claims::{Claim, Verdict};
use crate::log_model::BrokerModel;
use crate::scene::Scene;

/// The claim.
pub struct OneResponsePerRequest {
    asked: Vec<Asked>,
}

/// The requests that one broker has not answered, with the API of the response that each must get.
/// `None`: no response.
#[derive(Default)]
struct Asked {
    open: BTreeMap<Caller, Option<ApiKey>>,
    gone: std::collections::BTreeSet<ConnId>,
}

impl OneResponsePerRequest {
    /// Returns the claim for `servers` brokers.
    pub fn new(servers: usize) -> OneResponsePerRequest {
        OneResponsePerRequest { asked: (0..servers).map(|_| Asked::default()).collect() }
    }
}

impl Claim for OneResponsePerRequest {
    fn id(&self) -> &'static str {
        "P8"
    }

    fn says(&self) -> &'static str {
        "a request is answered at most once"
    }

    fn asking(&mut self, server: usize, _: &Broker, input: &Input) {
        match input {
            Input::Request { to, request, .. } => self.asked[server].ask(*to, kind(request)),
            Input::Gone { conn } => self.asked[server].forget(*conn),
            _ => {}
        }
    }

    fn told(&mut self, scene: &Scene<'_>, _: &BrokerModel, effect: &Effect) -> Verdict {
        let Effect::Reply { to, response } = effect else { return Ok(()) };
        self.asked[scene.server].answer(*to, response.key())
    }

    fn ended(&mut self, server: usize, _: bool) {
        self.asked[server] = Asked::default();
    }
}

fn kind(request: &Request) -> Option<ApiKey> {
    match request {
        Request::Produce(produce) => (produce.acks != 0).then_some(ApiKey::Produce),
        other => Some(other.key()),
    }
}

impl Asked {
    fn ask(&mut self, to: Caller, kind: Option<ApiKey>) {
        self.open.insert(to, kind);
    }

    fn forget(&mut self, conn: ConnId) {
        self.gone.insert(conn);
        self.open.retain(|to, _| to.conn != conn);
    }

    fn answer(&mut self, to: Caller, key: ApiKey) -> Verdict {
        match self.open.remove(&to) {
            Some(Some(wanted)) if wanted == key => Ok(()),
            Some(None) => Err(format!("{to:?} is answered, but acks=0 expects no response")),
            Some(Some(wanted)) => {
                Err(format!("{to:?} is a {wanted}, but is answered with a {key}"))
            }
            // The connection was closed before the response was sent, so the response goes nowhere.
            None if self.gone.contains(&to.conn) => Ok(()),
            None => Err(format!("{to:?} is answered with a {key} twice, or without a request")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: Caller = Caller { conn: ConnId(1), seq: 7 };

    #[test]
    fn second_response_breaks_the_claim() {
        let mut asked = Asked::default();
        asked.ask(ONE, Some(ApiKey::Fetch));
        assert!(asked.answer(ONE, ApiKey::Fetch).is_ok());
        assert!(asked.answer(ONE, ApiKey::Fetch).is_err());
        asked.ask(ONE, Some(ApiKey::Fetch));
        assert!(asked.answer(ONE, ApiKey::Metadata).is_err());
        asked.ask(ONE, None);
        assert!(asked.answer(ONE, ApiKey::Produce).is_err());
        asked.ask(ONE, Some(ApiKey::Fetch));
        assert!(
            asked.answer(Caller { conn: ConnId(2), ..ONE }, ApiKey::Fetch).is_err(),
            "elsewhere"
        );
    }

    #[test]
    fn response_to_a_closed_connection_is_allowed() {
        let mut asked = Asked::default();
        asked.ask(ONE, Some(ApiKey::Fetch));
        asked.forget(ONE.conn);
        assert!(asked.answer(ONE, ApiKey::Fetch).is_ok());
    }
}
