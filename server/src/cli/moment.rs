//! Times as users write them: milliseconds or seconds since 1970, or a date and time in UTC.

use std::str::FromStr;

use jiff::SignedDuration;
use jiff::civil::DateTime;
use quipu_core::time::Timestamp;

use super::error::ArgumentError;

const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);
/// The period of the Gregorian calendar.
const CYCLE_YEARS: i64 = 400;
const CYCLE_MS: i64 = 146_097 * 86_400_000;
/// A number with this many digits is in seconds, from 2001 to 2286. In milliseconds it would be a
/// day in the first months of 1970.
const SECONDS_DIGITS: usize = 10;

/// Parses `1700000000000`, `1700000000`, `2026-11-22`, `2026-11-22T01:30` or
/// `2026-11-22T01:30:05.250Z` (UTC, as RFC 3339).
pub(crate) fn parse(text: &str) -> Result<Timestamp, ArgumentError> {
    if let Ok(number) = text.parse::<i64>() {
        let ms = if text.len() == SECONDS_DIGITS { number.saturating_mul(1000) } else { number };
        return if ms >= 0 {
            Ok(Timestamp(ms))
        } else {
            Err(ArgumentError::BeforeEpoch { text: text.to_string() })
        };
    }

    dated(text).map(Timestamp).ok_or_else(|| ArgumentError::NotATime { text: text.to_string() })
}

/// Formats a time in UTC, as `2026-11-22T01:30:05.250Z`.
pub(crate) fn text(time: Timestamp) -> String {
    // A broker may report any time, and jiff's years end at 9999. The calendar repeats, so whole
    // cycles are added to the year afterwards.
    let at = EPOCH + SignedDuration::from_millis(time.0.rem_euclid(CYCLE_MS));
    let year = i64::from(at.year()) + time.0.div_euclid(CYCLE_MS) * CYCLE_YEARS;

    format!("{year:04}-{}Z", at.strftime("%m-%dT%H:%M:%S%.3f"))
}

/// Returns the milliseconds since 1970. The text is split here, because jiff's parsers accept more
/// forms, and would ignore a zone.
fn dated(text: &str) -> Option<i64> {
    let text = text.strip_suffix('Z').unwrap_or(text);
    let (date, time) = text.split_once(['T', ' ']).unwrap_or((text, "00:00"));
    let mut date = date.split('-');
    let year = number(date.next()?, 4)?;
    let month = number(date.next()?, 2)?;
    let day = number(date.next()?, 2)?;
    let (clock, fraction) = time.split_once('.').unwrap_or((time, "0"));
    let mut clock = clock.split(':');
    let hour = number(clock.next()?, 2)?;
    let minute = number(clock.next()?, 2)?;
    let second = clock.next().map_or(Some(0), |s| number(s, 2))?;
    if date.next().is_some() || clock.next().is_some() {
        return None;
    }

    let at = DateTime::new(year, month, day, hour, minute, second, 0).ok()?;
    let seconds = at.duration_since(EPOCH).as_secs();
    let ms = thousandths(fraction)?;
    (seconds >= 0).then_some(seconds * 1000 + ms)
}

fn number<T: FromStr>(digits: &str, width: usize) -> Option<T> {
    let whole = digits.len() == width && digits.bytes().all(|b| b.is_ascii_digit());
    if whole { digits.parse().ok() } else { None }
}

fn thousandths(fraction: &str) -> Option<i64> {
    if fraction.is_empty() || fraction.len() > 9 || !fraction.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    format!("{fraction:0<3}")[..3].parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_as_utc() {
        for (text, ms) in [
            ("0", 0),
            ("1700000000123", 1_700_000_000_123),
            ("1700000000", 1_700_000_000_000),
            ("999999999", 999_999_999),
            ("1970-01-01", 0),
            ("2000-02-29T00:00:01Z", 951_782_401_000),
            ("2026-11-22T01:30", 1_795_311_000_000),
            ("2026-11-22 01:30:05.25", 1_795_311_005_250),
        ] {
            assert_eq!(parse(text), Ok(Timestamp(ms)), "{text}");
        }
    }

    #[test]
    fn formatted_time_is_read_as_the_same() {
        assert_eq!(text(Timestamp(1_795_311_005_250)), "2026-11-22T01:30:05.250Z");
        assert_eq!(text(Timestamp(-1)), "1969-12-31T23:59:59.999Z");
        assert_eq!(text(Timestamp(i64::MAX)), "292278994-08-17T07:12:55.807Z");
        for day in 0..60_000 {
            let at = Timestamp(day * 86_400_000 + 86_399_999);
            assert_eq!(parse(&text(at)), Ok(at));
        }
    }

    #[test]
    fn invalid_times_are_refused() {
        for bad in [
            "",
            "-5",
            "yesterday",
            "2026-02-29",
            "2026-13-01",
            "1969-12-31",
            "2026-1-1",
            "2026-11-22T25:00",
            "2026-11-22T23:59:60",
            "2026-11-22T01:30+01:00",
        ] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }
}
