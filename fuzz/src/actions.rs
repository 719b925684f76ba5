//! The input of the targets that drive a complete broker: what one client does, in actions of six
//! bytes.
//!
//! The first byte of an action is Kafka's number of an API, so an input keeps its meaning when APIs
//! are added. The second selects the version. The rest are two changes of the request, each with a
//! place and a way.

use std::sync::LazyLock;

use quipu_protocol::wire::ApiKey;
use quipu_sim::attacks::{Form, Twist};

/// The name of the existing topic.
pub(crate) const TOPIC: &str = "t";

/// The requests of all APIs in all versions.
pub(crate) static FORMS: LazyLock<Vec<Form>> = LazyLock::new(Form::all);

/// The first byte of [`Action::HangUp`].
pub const HANG_UP: u8 = 253;
/// The first byte of [`Action::Wait`].
pub const WAIT: u8 = 254;
/// The first byte of [`Action::LosePower`].
pub const LOSE_POWER: u8 = 255;

/// The number of ways to change a field. No field has that many, so the last one changes nothing.
const WAYS: u8 = 16;

/// The most actions of one input.
const MAX_ACTIONS: usize = 32;

/// One action.
pub enum Action {
    /// The client sends a request.
    Request {
        /// The API and the version.
        form: &'static Form,
        /// The changes of its fields.
        twists: [Twist; 2],
    },
    /// The client closes its connection.
    HangUp,
    /// Time passes.
    Wait {
        /// The time in milliseconds.
        ms: u64,
    },
    /// The broker loses its power, and starts again.
    LosePower,
}

/// Returns the actions of an input. Those with the number of no API are left out.
pub fn decode(data: &[u8]) -> impl Iterator<Item = Action> {
    data.as_chunks().0.iter().take(MAX_ACTIONS).filter_map(|bytes| action(*bytes))
}

/// Returns the action that sends an unchanged request.
pub fn encode_request(key: ApiKey, version: i16) -> [u8; 6] {
    let unchanged = WAYS - 1;
    [key.number() as u8, (version - key.accepted().start()) as u8, 0, unchanged, 0, unchanged]
}

fn action(bytes: [u8; 6]) -> Option<Action> {
    let [kind, version, place, way, other_place, other_way] = bytes;
    let twist = |place: u8, way: u8| (usize::from(place), usize::from(way % WAYS));

    match kind {
        HANG_UP => Some(Action::HangUp),
        WAIT => Some(Action::Wait { ms: u64::from(u16::from_be_bytes([version, place])) }),
        LOSE_POWER => Some(Action::LosePower),
        number => {
            let key = ApiKey::from_number(number.into())?;
            let oldest = FORMS.iter().position(|form| form.key() == key)?;
            let form = &FORMS[oldest + usize::from(version) % key.accepted().len()];
            Some(Action::Request {
                form,
                twists: [twist(place, way), twist(other_place, other_way)],
            })
        }
    }
}
