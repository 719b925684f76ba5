//! Prints the message tables as text, one line per field, to compare them with Kafka's message
//! definitions.

use crate::wire::api::{self, ApiKey};
use crate::wire::consumer_protocol;
use crate::wire::field::Field;
use crate::wire::field_context::At;
use crate::wire::messages::consumer_protocol::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription,
};
use crate::wire::messages::header::{RequestHeader, ResponseHeader};
use crate::wire::schema_rows::Rows;

/// Returns one line for every field of every message, for every version that is accepted or sent,
/// in wire order. A line is `MESSAGE VERSION PATH TYPE NULL TAG`. Names in the path are joined by
/// dots, arrays end with `[]`, and `-` means "none".
pub fn schema_lines() -> Vec<String> {
    let mut lines = Vec::new();
    for &key in ApiKey::ALL {
        for version in key.accepted() {
            let (request, response) = api::rows(key, version);
            lines.extend(request.finish(&format!("{key}Request"), version));
            lines.extend(response.finish(&format!("{key}Response"), version));
        }
    }

    for version in 1..=2 {
        lines.extend(plain::<RequestHeader>("RequestHeader", version));
        lines.extend(plain::<ResponseHeader>("ResponseHeader", version - 1));
    }

    for version in 0..=consumer_protocol::NEWEST {
        lines
            .extend(plain::<ConsumerProtocolSubscription>("ConsumerProtocolSubscription", version));
        lines.extend(plain::<ConsumerProtocolAssignment>("ConsumerProtocolAssignment", version));
    }

    lines
}

fn plain<T: Field>(name: &str, version: i16) -> Vec<String> {
    let mut rows = Rows::default();
    T::rows(&mut rows, At::new(version, false));
    rows.finish(name, version)
}
