//! The media types of requests and responses. All are JSON.

use bytes::Bytes;

pub(crate) const DEFAULT: &str = "application/vnd.schemaregistry.v1+json";
const ALL: [&str; 3] = [DEFAULT, "application/vnd.schemaregistry+json", "application/json"];

/// Returns the type with the highest weight in a header `Accept`, if it allows any.
pub(crate) fn negotiate(accept: &str) -> Option<&'static str> {
    let offers = accept.split(',').filter_map(|offer| {
        let mut parts = offer.split(';').map(str::trim);
        let known = match parts.next()? {
            "" | "application/*" => DEFAULT,
            any if any.starts_with('*') => DEFAULT,
            name => ALL.into_iter().find(|known| known.eq_ignore_ascii_case(name))?,
        };

        let weight = parts.find_map(|part| part.strip_prefix("q=")?.parse().ok());
        Some((known, weight.unwrap_or(1.0_f32)))
    });

    offers.reduce(|best, next| if next.1 > best.1 { next } else { best }).map(|(known, _)| known)
}

/// Returns whether a header `Content-Type` is one that clients send with JSON.
pub(crate) fn is_json(content_type: &str) -> bool {
    let name = content_type.split(';').next().unwrap_or_default().trim();

    ALL.iter()
        .chain(&["application/octet-stream", ""])
        .any(|known| known.eq_ignore_ascii_case(name))
}

/// Returns a body in UTF-8 without a byte order mark. Tools on Windows send one, often with UTF-16.
pub(crate) fn to_utf8(body: Bytes) -> Bytes {
    let (unit, rest): (fn([u8; 2]) -> u16, _) = match &*body {
        [0xEF, 0xBB, 0xBF, ..] => return body.slice(3..),
        [0xFF, 0xFE, rest @ ..] => (u16::from_le_bytes, rest),
        [0xFE, 0xFF, rest @ ..] => (u16::from_be_bytes, rest),
        _ => return body,
    };

    let units = Vec::from_iter(rest.as_chunks().0.iter().copied().map(unit));
    String::from_utf16(&units).map_or(body, Bytes::from)
}

#[test]
fn body_with_a_byte_order_mark_is_read() {
    for body in [&b"{}"[..], b"\xEF\xBB\xBF{}", b"\xFF\xFE{\0}\0", b"\xFE\xFF\0{\0}"] {
        assert_eq!(to_utf8(body.into()), "{}");
    }
}

#[test]
fn heaviest_known_type_is_chosen() {
    assert_eq!(negotiate(""), Some(DEFAULT));
    assert_eq!(negotiate("text/html, */*; q=.2"), Some(DEFAULT));
    assert_eq!(negotiate(&format!("{DEFAULT}; q=0.5, application/json")), Some("application/json"));
    assert_eq!(negotiate("text/*"), None);
}
