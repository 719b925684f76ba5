//! The finite list of attacks against a broker under all claims. It contains every field of every
//! message in every version at each boundary of its type, and every pair of fields in the newest
//! version.

pub mod shape;
mod twins;
mod twist;
mod values;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant};

use bytes::Bytes;
use quipu_base::topic_names::{GROUP_OFFSETS, SHARE_STATE};
use quipu_protocol::wire::{ApiKey, decode_response};
use shape::fields;

use crate::scenarios::{Difference, Met, Solo};
pub use twins::{Rights, Twins};
pub use twist::Twist;
use twist::{Case, body, cases};

/// The number of requests that share a connection.
const A_CONNECTION: usize = 50;

/// The results of the attacks.
#[derive(Debug, Default)]
pub struct Tally {
    /// The number of requests with changed fields.
    pub requests: u64,
    /// The number of those that the broker could decode.
    pub read: u64,
    /// The number of those that it answered at once.
    pub answered: u64,
    /// The number of responses with a changed field that were decoded as a client does.
    pub responses: u64,
    /// The number of requests of users with few rights.
    pub trespasses: u64,
    /// The duration of the slowest request, and its description.
    pub slowest: (Duration, String),
    /// The failures: the attack, and what happened.
    pub broken: Vec<(String, String)>,
}

/// The format of the requests of one API in one version, for callers that draw the changes
/// themselves.
pub struct Form {
    key: ApiKey,
    version: i16,
    fields: Vec<shape::Node>,
}

impl Form {
    /// Returns the format of one API in one version.
    pub fn of(key: ApiKey, version: i16) -> Form {
        Form { key, version, fields: fields(&format!("{key}Request"), version) }
    }

    /// Returns the formats of all APIs and versions.
    pub fn all() -> Vec<Form> {
        ApiKey::ALL
            .iter()
            .flat_map(|key| key.accepted().map(move |version| Form::of(*key, version)))
            .collect()
    }

    /// Returns the API.
    pub fn key(&self) -> ApiKey {
        self.key
    }

    /// Returns whether this is a request of the API with Kafka's name `api`.
    pub fn is_of(&self, api: &str) -> bool {
        self.key.name() == api
    }

    /// Returns a frame, without its length, that names the topic with this id and has these
    /// changes. Places beyond the last one wrap around. A way that does not exist for a place
    /// changes nothing.
    pub fn request(&self, topic: [u8; 16], twists: &[Twist]) -> Bytes {
        let form = (self.key.flexible(self.version), topic);
        let (_, places) = body(&self.fields, form, &[]);
        let twists: Vec<Twist> =
            twists.iter().map(|(place, way)| (place % places.max(1), *way)).collect();
        framed(self.key, self.version, &body(&self.fields, form, &twists).0)
    }
}

/// Runs the attacks with all requests and responses, or with those of one API.
pub fn run(only: Option<&str>) -> Tally {
    let mut tally = Tally::default();
    let wanted = |key: &&ApiKey| only.is_none_or(|name| key.to_string().eq_ignore_ascii_case(name));
    for &key in ApiKey::ALL.iter().filter(wanted) {
        for version in key.accepted() {
            attack(key, version, &mut tally);
            Rights::ALL.into_iter().for_each(|rights| trespass(key, version, rights, &mut tally));
            mislead(key, version, &mut tally);
        }
    }
    tally
}

/// Returns a request frame without its length, from a client without a name.
pub(crate) fn framed(key: ApiKey, version: i16, body: &[u8]) -> Bytes {
    let mut frame = [key.number().to_be_bytes(), version.to_be_bytes()].concat();
    frame.extend(7_i32.to_be_bytes());
    frame.extend((-1_i16).to_be_bytes());
    if key.request_header_version(version) >= 2 {
        frame.push(0);
    }
    frame.extend(body);
    frame.into()
}

/// Returns a broker with a topic that coordinates all groups, so that their requests are not
/// refused before they are handled.
fn victim() -> Solo {
    let mut solo = Solo::with_topic(values::TOPIC);
    [GROUP_OFFSETS, SHARE_STATE].into_iter().for_each(|name| solo.create_topic(name));
    solo
}

/// Sends every changed request to a new broker, and in the newest version also every pair of
/// changes. The broker must keep working.
fn attack(key: ApiKey, version: i16, tally: &mut Tally) {
    let shape = fields(&format!("{key}Request"), version);
    let mut solo = victim();
    let form = (key.flexible(version), solo.topic_id(values::TOPIC));
    let mut asked = 0;
    cases(&shape, form, version == *key.accepted().end(), |Case { says, body }| {
        let (frame, began) = (framed(key, version, &body), Instant::now());
        let met = catch_unwind(AssertUnwindSafe(|| solo.ask(&frame)));
        let name = || format!("{key} {version}: {says}");
        (tally.requests, asked) = (tally.requests + 1, asked + 1);
        if began.elapsed() > tally.slowest.0 {
            tally.slowest = (began.elapsed(), name());
        }
        match met {
            Ok(met) => {
                tally.read += u64::from(met != Met::Unreadable);
                tally.answered += u64::from(met == Met::Answered);
            }
            Err(panic) => {
                tally.broken.push((name(), Difference::of_panic(panic).to_string()));
                solo = victim();
            }
        }
        if asked % A_CONNECTION == 0 {
            solo.hang_up();
        }
    });
    if let Err(panic) = catch_unwind(AssertUnwindSafe(|| solo.goes_on())) {
        tally
            .broken
            .push((format!("{key} {version}: after all"), Difference::of_panic(panic).to_string()));
    }
}

/// Sends the same requests as a user with few rights, who must neither learn nor change anything.
fn trespass(key: ApiKey, version: i16, rights: Rights, tally: &mut Tally) {
    let mut twins = Twins::new(rights);
    let form = (key.flexible(version), twins.topic_id());
    cases(
        &Form::of(key, version).fields,
        form,
        version == *key.accepted().end(),
        |Case { says, body }| {
            tally.trespasses += 1;
            if let Err(panic) =
                catch_unwind(AssertUnwindSafe(|| twins.ask(&framed(key, version, &body))))
            {
                tally.broken.push((
                    format!("{key} {version}, rights {rights:?}: {says}"),
                    Difference::of_panic(panic).to_string(),
                ));
                twins = Twins::new(rights);
            }
        },
    );
}

/// Decodes every changed response, as a client does.
fn mislead(key: ApiKey, version: i16, tally: &mut Tally) {
    let shape = fields(&format!("{key}Response"), version);
    cases(&shape, (key.flexible(version), [7; 16]), false, |Case { says, body }| {
        let mut frame = 7_i32.to_be_bytes().to_vec();
        if key.flexible(version) && key != ApiKey::ApiVersions {
            frame.push(0);
        }
        frame.extend(body);
        let frame = Bytes::from(frame);
        tally.responses += 1;
        if let Err(panic) = catch_unwind(|| drop(decode_response(key, version, &frame))) {
            let story = Difference::of_panic(panic).to_string();
            tally.broken.push((format!("answer to {key} {version}: {says}"), story));
        }
    });
}
