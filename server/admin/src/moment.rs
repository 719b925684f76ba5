//! Times as users write them: a date, a time with or without a zone, a time ago, or milliseconds or
//! seconds since 1970.

use jiff::civil::DateTime;
use jiff::{SignedDuration, Span, SpanRelativeTo};
use quipu_protocol::time::Timestamp;

const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);
/// The period of the Gregorian calendar.
const CYCLE_YEARS: i64 = 400;
const CYCLE_MS: i64 = 146_097 * 86_400_000;

/// The reason why a text is no time.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TimeError {
    /// Kafka has no negative timestamps.
    #[error("'{0}' lies before 1970")]
    BeforeEpoch(String),
    /// The text has none of the known forms.
    #[error(
        "'{0}' is not a time: write 2026-11-22, 2026-11-22T01:30:00Z, 2026-11-22T02:30+01:00, \
         -2h, or seconds or milliseconds since 1970"
    )]
    NotATime(String),
}

/// Parses `2026-11-22`, `2026-11-22T01:30:05.250Z`, `2026-11-22 02:30 +01:00`, `-2h`, `now`,
/// `20261122`, `1700000000` or `1700000000000`. A time without a zone is `zone_ms` ahead of UTC.
pub fn parse(text: &str, zone_ms: i64) -> Result<Timestamp, TimeError> {
    let trimmed = text.trim();
    let ms = match trimmed.parse::<i64>() {
        Ok(number) => of_digits(trimmed, number, zone_ms),
        Err(_) => dated(trimmed, zone_ms).or_else(|| ago(trimmed)),
    };

    match ms {
        Some(ms @ 0..) => Ok(Timestamp(ms)),
        Some(_) => Err(TimeError::BeforeEpoch(text.to_string())),
        None => Err(TimeError::NotATime(text.to_string())),
    }
}

/// Returns the present time.
pub fn now() -> Timestamp {
    Timestamp(jiff::Timestamp::now().as_millisecond())
}

/// Formats a time in UTC, as `2026-11-22T01:30:05.250Z`.
pub fn text(time: Timestamp) -> String {
    // A broker may report any time, and jiff's years end at 9999. The calendar repeats, so whole
    // cycles are added to the year afterwards.
    let at = EPOCH + SignedDuration::from_millis(time.0.rem_euclid(CYCLE_MS));
    let year = i64::from(at.year()) + time.0.div_euclid(CYCLE_MS) * CYCLE_YEARS;

    format!("{year:04}-{}Z", at.strftime("%m-%dT%H:%M:%S%.3f"))
}

/// Reads a number by its length. As milliseconds, the shorter ones would lie in the 1970s.
fn of_digits(digits: &str, number: i64, zone_ms: i64) -> Option<i64> {
    let compact = || dated(&format!("{}T{}", &digits[..8], &digits[8..]), zone_ms);
    match digits.len() {
        _ if number < 0 => Some(number),
        8 => dated(digits, zone_ms),
        10 => Some(number * 1000),
        12 if digits.starts_with("20") => compact(),
        14 => compact(),
        // Microseconds or nanoseconds: as milliseconds, they would lie after all records.
        15.. => None,
        _ => Some(number),
    }
}

/// Reads a date, or a date and time. Returns the milliseconds since 1970.
fn dated(text: &str, zone_ms: i64) -> Option<i64> {
    let text = text.replace(" +", "+").replace(" -", "-");
    if let Ok(zoned) = text.parse::<jiff::Timestamp>() {
        return Some(zoned.as_millisecond());
    }

    // jiff would ignore the name of a zone in brackets.
    let in_utc = ["Z", "UTC", "GMT"].iter().find_map(|zone| text.strip_suffix(zone));
    let at: DateTime = Some(in_utc.unwrap_or(&text).trim_end())
        .filter(|text| !text.contains('['))?
        .parse()
        .ok()?;

    let ms = i64::try_from(at.duration_since(EPOCH).as_millis()).ok()?;
    Some(if in_utc.is_some() { ms } else { ms - zone_ms })
}

/// Reads `now`, or a time ago such as `-2h`, `-1d12h` or `30m ago`. A day has 24 hours.
fn ago(text: &str) -> Option<i64> {
    if text == "now" {
        return Some(now().0);
    }

    let span = text.parse::<Span>().ok().filter(|span| span.is_negative())?;
    let back = span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?;
    Some(now().0 + i64::try_from(back.as_millis()).ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_in_their_zone_or_in_utc() {
        for (text, ms) in [
            ("0", 0),
            ("1700000000123", 1_700_000_000_123),
            ("1700000000", 1_700_000_000_000),
            ("999999999", 999_999_999),
            ("1970-01-01", 0),
            ("2000-02-29T00:00:01Z", 951_782_401_000),
            ("2026-11-22T01:30", 1_795_311_000_000),
            ("2026-11-22 01:30:05.25", 1_795_311_005_250),
            ("2026-11-22T02:30+01:00", 1_795_311_000_000),
            ("2026-11-21 20:30:00 -0500", 1_795_311_000_000),
            ("2026-11-22 01:30 UTC", 1_795_311_000_000),
            ("20261122", 1_795_305_600_000),
            ("202611220130", 1_795_311_000_000),
            ("20261122013000", 1_795_311_000_000),
        ] {
            assert_eq!(parse(text, 0), Ok(Timestamp(ms)), "{text}");
        }
    }

    #[test]
    fn only_a_time_without_a_zone_is_in_the_given_one() {
        for text in ["2026-11-22 02:30", "2026-11-22 01:30Z", "2026-11-22 01:30 UTC", "1795311000"]
        {
            assert_eq!(parse(text, 3_600_000), Ok(Timestamp(1_795_311_000_000)), "{text}");
        }
    }

    #[test]
    fn relative_times_lie_before_now() {
        for (text, back_ms) in
            [("now", 0), ("-2h", 7_200_000), ("-1d12h", 129_600_000), ("5m ago", 300_000)]
        {
            let before = now().0;
            let time = parse(text, 0).unwrap().0 + back_ms;
            assert!((before..=now().0).contains(&time), "{text}");
        }
    }

    #[test]
    fn formatted_time_is_read_as_the_same() {
        assert_eq!(text(Timestamp(1_795_311_005_250)), "2026-11-22T01:30:05.250Z");
        assert_eq!(text(Timestamp(-1)), "1969-12-31T23:59:59.999Z");
        assert_eq!(text(Timestamp(i64::MAX)), "292278994-08-17T07:12:55.807Z");
        for day in 0..60_000 {
            let at = Timestamp(day * 86_400_000 + 86_399_999);
            assert_eq!(parse(&text(at), 0), Ok(at));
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
            "2026-11-22T23:59:61",
            "2026-11-22T01:30[Europe/Berlin]",
            "2026-11-22 01:30 CET",
            "01/02/2026",
            "20261322",
            "1700000000000000",
            "2h",
        ] {
            assert!(parse(bad, 0).is_err(), "{bad}");
        }
    }
}
