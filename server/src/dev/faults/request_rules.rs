//! The faults that wait for requests: errors, and lost answers.

use std::cell::RefCell;
use std::fmt;
use std::rc::Rc;

use bytes::Bytes;
use quipu_base::text::counted;
use quipu_protocol::ids::TopicId;
use quipu_protocol::wire::messages::fetch::PartitionData;
use quipu_protocol::wire::{
    ApiKey, ErrorCode, Out, Request, RequestHeader, Response, decode_response, encode_response,
};
use quipu_step::authorization::refusals::refusal;
use quipu_step::authorization::request_parts::names_topic;

use super::connection_state::{ConnectionState, acknowledges};
use super::error::FaultError;
use crate::dev::journal::Journal;

/// The most rules that wait.
const MAX_RULES: usize = 1_000;
/// The APIs that a rule strikes only if it names them. Clients send them by themselves.
const BACKGROUND: [ApiKey; 4] = [
    ApiKey::ApiVersions,
    ApiKey::Metadata,
    ApiKey::GetTelemetrySubscriptions,
    ApiKey::PushTelemetry,
];
/// The APIs for which a rule may name a topic.
const ABOUT_TOPICS: [ApiKey; 15] = [
    ApiKey::Produce,
    ApiKey::Fetch,
    ApiKey::ShareFetch,
    ApiKey::ShareAcknowledge,
    ApiKey::Metadata,
    ApiKey::ListOffsets,
    ApiKey::OffsetCommit,
    ApiKey::OffsetFetch,
    ApiKey::OffsetForLeaderEpoch,
    ApiKey::TxnOffsetCommit,
    ApiKey::AddPartitionsToTxn,
    ApiKey::CreatePartitions,
    ApiKey::DeleteTopics,
    ApiKey::DeleteRecords,
    ApiKey::DescribeConfigs,
];
/// The errors of a whole fetch. All others are those of its partitions.
const OF_FETCH_SESSIONS: [ErrorCode; 3] = [
    ErrorCode::FETCH_SESSION_ID_NOT_FOUND,
    ErrorCode::INVALID_FETCH_SESSION_EPOCH,
    ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR,
];

/// A fault for the next requests that match it.
pub(super) struct Rule {
    /// The error. Without one, the answer is lost.
    pub(super) error: Option<ErrorCode>,
    /// The APIs to strike. An empty list means all except [`BACKGROUND`].
    pub(super) apis: Vec<ApiKey>,
    pub(super) topic: Option<(String, TopicId)>,
    pub(super) client: Option<String>,
    pub(super) left: u32,
    /// Whether a test relies on it, and it has not struck yet. No test relies on those of a mix.
    pub(super) is_awaited: bool,
}

/// What a proxy does with a frame.
pub(super) enum Verdict {
    Pass,
    /// It sends this frame to the client instead.
    Answer(Bytes),
    Close,
}

/// The rules, the oldest first.
pub(super) struct RequestRules {
    rules: RefCell<Vec<Rule>>,
    /// The awaited rules that were ended.
    missed: RefCell<Vec<String>>,
    journal: Rc<Journal>,
}

impl RequestRules {
    pub(super) fn new(journal: Rc<Journal>) -> RequestRules {
        RequestRules { rules: RefCell::default(), missed: RefCell::default(), journal }
    }

    pub(super) fn add(&self, rule: Rule) -> Result<(), FaultError> {
        let mut rules = self.rules.borrow_mut();
        if rules.len() == MAX_RULES {
            return Err(FaultError::NotNow(format!(
                "{MAX_RULES} faults wait for requests; `heal` ends them"
            )));
        }

        rules.push(rule);
        Ok(())
    }

    pub(super) fn clear(&self) {
        self.missed.replace(self.never_struck());
        self.rules.borrow_mut().clear();
    }

    /// Describes the rules that have not struck at all, also those that were ended.
    pub(super) fn never_struck(&self) -> Vec<String> {
        let mut all = self.missed.borrow().clone();
        all.extend(self.rules.borrow().iter().filter(|rule| rule.is_awaited).map(Rule::to_string));
        all.truncate(MAX_RULES);
        all
    }

    /// Notes that no test relies on the newest rule.
    pub(super) fn await_no_longer(&self) {
        self.rules.borrow_mut().last_mut().into_iter().for_each(|rule| rule.is_awaited = false);
    }

    /// Describes the rules that have not struck as often as they may.
    pub(super) fn waiting(&self) -> Vec<String> {
        self.rules.borrow().iter().map(Rule::to_string).collect()
    }

    /// Decides on a request before the broker sees it.
    pub(super) fn judge_request(
        &self,
        header: &RequestHeader,
        request: &Request,
        state: &mut ConnectionState,
    ) -> Verdict {
        let behind_refused = state.received(request);
        let mut refuse = |code, rule: Option<&Rule>| {
            if rule.is_some_and(|rule| !rule.is_about(request, state)) {
                return None;
            }

            state.refuse(request, code);
            let whole = || refusal(request, code, "A fault of `quipu dev` has caused this error.");
            let is_of_commits = rule.is_some_and(|it| it.apis.contains(&ApiKey::ShareAcknowledge));
            let response = state.share_refusal(request, code, is_of_commits).unwrap_or_else(whole);

            Some(answer(header, &response))
        };

        behind_refused.and_then(|code| refuse(code, None)).unwrap_or_else(|| {
            self.strike(header, request, |rule| {
                refuse(
                    rule.error.filter(|code| !is_put_into_answer(header.api_key, *code))?,
                    Some(rule),
                )
            })
        })
    }

    /// Decides on the broker's answer, which is without its length.
    pub(super) fn judge_answer(
        &self,
        header: &RequestHeader,
        request: &Request,
        frame: &Bytes,
        state: &ConnectionState,
    ) -> Verdict {
        let decoded = || Some(decode_response(header.api_key, header.version, frame).ok()?.1);

        self.strike(header, request, |rule| match rule.error {
            None => (rule.is_about(request, state) && has_succeeded(request, &decoded()?))
                .then_some(Verdict::Close),
            Some(code) if is_put_into_answer(header.api_key, code) => {
                let mut response = decoded()?;
                rule.put_error(&mut response, code).then(|| answer(header, &response))
            }
            Some(_) => None,
        })
    }

    /// Applies the oldest rule for this API and client that gives a verdict.
    fn strike(
        &self,
        header: &RequestHeader,
        request: &Request,
        mut judge: impl FnMut(&Rule) -> Option<Verdict>,
    ) -> Verdict {
        let mut rules = self.rules.borrow_mut();
        let mut matching = rules.iter_mut().filter(|rule| rule.matches(header, request));
        let Some((verdict, rule)) = matching.find_map(|rule| Some((judge(rule)?, rule))) else {
            return Verdict::Pass;
        };

        let client = header.client_id.as_deref().unwrap_or_default();
        let fate = rule.error.map_or("succeeded, and its answer was lost".into(), |code| {
            format!("got {}", code.name())
        });
        self.journal
            .fault(&format!("struck: {} of client {client:?} {fate}", header.api_key.name()));

        rule.left -= 1;
        rule.is_awaited = false;
        rules.retain(|rule| rule.left > 0);
        verdict
    }
}

impl Rule {
    fn matches(&self, header: &RequestHeader, request: &Request) -> bool {
        // Share consumers fetch and commit with other APIs, and may do both in one request.
        let is_meant = |api: &ApiKey| match api {
            ApiKey::Fetch => matches!(header.api_key, ApiKey::Fetch | ApiKey::ShareFetch),
            ApiKey::ShareAcknowledge => acknowledges(request),
            api => *api == header.api_key,
        };
        let is_of_api = match self.apis[..] {
            [] => !BACKGROUND.contains(&header.api_key),
            _ => self.apis.iter().any(is_meant),
        };
        is_of_api && (self.client.is_none() || self.client == header.client_id)
    }

    fn is_about(&self, request: &Request, state: &ConnectionState) -> bool {
        self.topic
            .as_ref()
            .is_none_or(|(name, id)| names_topic(request, name, *id) || state.shares(request, *id))
    }

    /// Gives the rule's topics in an answer an error. Returns false if it has none of them.
    fn put_error(&self, response: &mut Response, error_code: ErrorCode) -> bool {
        let is_meant = |name: &str, id: TopicId| {
            self.topic.as_ref().is_none_or(|it| it.0 == name || it.1 == id)
        };
        let mut has_changed = false;

        match response {
            Response::Fetch(fetch) => {
                let topics =
                    fetch.responses.iter_mut().filter(|it| is_meant(&it.topic, it.topic_id));
                for partition in topics.flat_map(|topic| &mut topic.partitions) {
                    let partition_index = partition.partition_index;
                    *partition = PartitionData {
                        partition_index,
                        error_code,
                        high_watermark: -1,
                        ..Default::default()
                    };
                    has_changed = true;
                }
            }
            Response::Metadata(metadata) => {
                for topic in &mut metadata.topics {
                    if is_meant(topic.name.as_deref().unwrap_or_default(), topic.topic_id) {
                        topic.error_code = error_code;
                        topic.partitions.clear();
                        has_changed = true;
                    }
                }
            }
            _ => {}
        }
        has_changed
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.error {
            Some(code) => {
                write!(f, "{} for the next {}", code.name(), counted(self.left, "request"))?
            }
            None => {
                write!(f, "no answer to the next {}", counted(self.left, "successful request"))?
            }
        }

        if !self.apis.is_empty() {
            let names: Vec<&str> = self.apis.iter().map(|api| api.name()).collect();
            write!(f, " of {}", names.join(" or "))?;
        }
        if let Some((topic, _)) = &self.topic {
            write!(f, " about {topic}")?;
        }
        self.client.as_ref().map_or(Ok(()), |client| write!(f, " from client {client:?}"))
    }
}

/// Returns the APIs of a name in any case, with or without hyphens.
pub(super) fn apis_named(name: &str, is_about_a_topic: bool) -> Result<Vec<ApiKey>, FaultError> {
    let bare = name.replace(['-', '_'], "");
    if bare.eq_ignore_ascii_case("commit") {
        let of_transactions =
            if is_about_a_topic { ApiKey::TxnOffsetCommit } else { ApiKey::EndTxn };
        return Ok(vec![ApiKey::OffsetCommit, of_transactions, ApiKey::ShareAcknowledge]);
    }

    match ApiKey::ALL.iter().find(|api| api.name().eq_ignore_ascii_case(&bare)) {
        Some(api) if is_about_a_topic && !ABOUT_TOPICS.contains(api) => {
            Err(FaultError::Invalid(format!("a fault for {} cannot name a topic", api.name())))
        }
        Some(api) => Ok(vec![*api]),
        None => Err(FaultError::Invalid(format!(
            "no API is called {name:?}; write commit, or Kafka's name, such as Produce, Fetch or OffsetCommit"
        ))),
    }
}

/// Returns the error of a name or a number.
pub(super) fn error_named(name: &str) -> Result<ErrorCode, FaultError> {
    let spelt = name.replace('-', "_").to_uppercase();
    let is_meant = |code: &ErrorCode| {
        code.known_name().is_some_and(|known| known == spelt || code.0.to_string() == name)
    };

    (-1..=i16::from(u8::MAX)).map(ErrorCode).filter(|code| code.is_err()).find(is_meant).ok_or_else(|| {
        FaultError::Invalid(format!(
            "no error is called {name:?}; write Kafka's name, such as NOT_ENOUGH_REPLICAS or NOT_COORDINATOR"
        ))
    })
}

/// Returns whether an error is put into the broker's answer. A fetch in a session does not name its
/// partitions, and metadata must list the brokers in any case.
fn is_put_into_answer(api: ApiKey, code: ErrorCode) -> bool {
    api == ApiKey::Metadata || (api == ApiKey::Fetch && !OF_FETCH_SESSIONS.contains(&code))
}

/// Returns false if a produce or a commit has stored nothing.
fn has_succeeded(request: &Request, response: &Response) -> bool {
    match (request, response) {
        (_, Response::Produce(r)) => r
            .responses
            .iter()
            .flat_map(|it| &it.partition_responses)
            .any(|it| it.error_code.is_none()),
        (_, Response::OffsetCommit(r)) => {
            r.topics.iter().flat_map(|it| &it.partitions).any(|it| it.error_code.is_none())
        }
        (_, Response::TxnOffsetCommit(r)) => {
            r.topics.iter().flat_map(|it| &it.partitions).any(|it| it.error_code.is_none())
        }
        (Request::EndTxn(asked), Response::EndTxn(r)) => asked.committed && r.error_code.is_none(),
        (_, Response::ShareFetch(r)) => r.error_code.is_none(),
        (_, Response::ShareAcknowledge(r)) => {
            r.responses.iter().flat_map(|it| &it.partitions).any(|it| it.error_code.is_none())
        }
        _ => true,
    }
}

/// Encodes an answer. If the request's version has no place for its error, the connection is closed.
fn answer(header: &RequestHeader, response: &Response) -> Verdict {
    let mut out = Out::new();
    match encode_response(&mut out, header.correlation_id, header.version, response) {
        Ok(()) => Verdict::Answer(out.take_joined()),
        Err(_) => Verdict::Close,
    }
}
