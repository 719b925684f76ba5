//! The media types of requests and responses. All are JSON.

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

#[test]
fn heaviest_known_type_is_chosen() {
    assert_eq!(negotiate(""), Some(DEFAULT));
    assert_eq!(negotiate("text/html, */*; q=.2"), Some(DEFAULT));
    assert_eq!(negotiate(&format!("{DEFAULT}; q=0.5, application/json")), Some("application/json"));
    assert_eq!(negotiate("text/*"), None);
}
