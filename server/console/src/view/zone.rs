//! The time zone of a visitor. All times of a page, and all times that are entered, are in it.

use std::fmt;

use quipu_admin::moment;
use quipu_protocol::time::Timestamp;

use crate::error::ConsoleError;

/// No zone is further from UTC.
const MAX_MINUTES: i64 = 15 * 60;

/// An offset from UTC.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Zone {
    minutes: i64,
}

impl Zone {
    /// Reads the cookie that the switch of the pages sets. Anything else stands for UTC.
    pub(crate) fn of_cookie(value: Option<&str>) -> Zone {
        let minutes = value.and_then(|value| value.parse().ok());
        Zone {
            minutes: minutes.filter(|it| (-MAX_MINUTES..=MAX_MINUTES).contains(it)).unwrap_or(0),
        }
    }

    /// Formats a time as `2026-11-22 01:30:05.250`.
    pub(crate) fn date_and_time(self, at: Timestamp) -> String {
        let local = moment::text(Timestamp(at.0.saturating_add(self.minutes * 60_000)));
        local.trim_end_matches('Z').replace('T', " ")
    }

    /// Formats a time as `01:30:05`.
    pub(crate) fn clock(self, at: Timestamp) -> String {
        let full = self.date_and_time(at);
        full[full.len() - "00:00:00.000".len()..][.."00:00:00".len()].to_owned()
    }

    /// Formats a time with its date, unless that is today.
    pub(crate) fn recent(self, at: Timestamp) -> String {
        let full = self.date_and_time(at);
        let today = self.date_and_time(moment::now());

        match full.split_once(' ') {
            Some((date, time)) if today.starts_with(date) => time.to_owned(),
            _ => full,
        }
    }

    /// Reads the time that a field has.
    pub(crate) fn parse(self, field: &'static str, text: &str) -> Result<Timestamp, ConsoleError> {
        moment::parse(text, self.minutes * 60_000).map_err(|why| ConsoleError::invalid(field, why))
    }
}

impl fmt::Display for Zone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.minutes < 0 { '-' } else { '+' };
        match self.minutes.abs() {
            0 => f.write_str("UTC"),
            minutes => write!(f, "UTC{sign}{:02}:{:02}", minutes / 60, minutes % 60),
        }
    }
}

#[test]
fn shown_time_is_read_as_the_same() {
    let zone = Zone::of_cookie(Some("-210"));
    let at = Timestamp(1_795_311_005_250);

    assert_eq!(format!("{} {zone}", zone.date_and_time(at)), "2026-11-21 22:00:05.250 UTC-03:30");
    assert_eq!(zone.parse("at", &zone.date_and_time(at)).unwrap(), at);
    assert_eq!(Zone::of_cookie(Some("99999")).to_string(), "UTC");
}
