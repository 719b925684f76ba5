//! Times in flags, where an offset may stand too.

use quipu_admin::moment::text;
use quipu_protocol::time::Timestamp;

use crate::error::ArgumentError;
use crate::warning::warn;

/// A later time than this, in 1973, is hardly a year or a date that was taken for milliseconds.
const PLAUSIBLE_MS: i64 = 100_000_000_000;

/// Parses a time. One without a zone is in UTC.
pub(crate) fn parse(text: &str) -> Result<Timestamp, ArgumentError> {
    Ok(quipu_admin::moment::parse(text, 0)?)
}

/// Parses a time where an offset may stand too: there, a time that is a number needs an `@`.
/// Returns `None` if the text has no `@` and is no time.
pub(crate) fn parse_position(text: &str) -> Option<Result<Timestamp, ArgumentError>> {
    match text.strip_prefix('@') {
        Some(time) => Some(parse(time)),
        None if text.trim().parse::<f64>().is_ok() => None,
        None => parse(text).ok().map(Ok),
    }
}

/// Warns of a time that the user has probably not meant.
pub(crate) fn warn_if_implausible(time: Timestamp) {
    if (1..PLAUSIBLE_MS).contains(&time.0) {
        warn(format_args!("the time is {}; a date is written as 2026-11-22", text(time)));
    }
}
