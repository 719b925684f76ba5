//! Avro's dates, times and decimals as text.

use jiff::tz::Offset;
use jiff::{Timestamp, civil};
use serde_json::{Map, Value};

const NANOS_IN_A_DAY: i64 = 86_400_000_000_000;

/// A count of units since 1970, or since midnight.
#[derive(Clone, Copy)]
pub(super) struct Time {
    kind: TimeKind,
    unit_nanos: i64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum TimeKind {
    Date,
    Time,
    Timestamp,
    LocalTimestamp,
}

/// A number in two's complement, with so many digits in all and after the point.
#[derive(Clone, Copy)]
pub(super) struct Decimal {
    precision: u32,
    scale: u32,
}

impl Time {
    /// Returns the logical type among the attributes of an int or a long.
    pub(super) fn of(attributes: &Map<String, Value>) -> Option<Time> {
        let logical = attributes.get("logicalType")?.as_str()?;
        let (kind, unit) = logical.rsplit_once('-').unwrap_or((logical, "days"));

        let kind = match kind {
            "date" => TimeKind::Date,
            "time" => TimeKind::Time,
            "timestamp" => TimeKind::Timestamp,
            "local-timestamp" => TimeKind::LocalTimestamp,
            _ => return None,
        };
        let unit_nanos = match unit {
            "days" if kind == TimeKind::Date => NANOS_IN_A_DAY,
            "millis" => 1_000_000,
            "micros" => 1_000,
            "nanos" => 1,
            _ => return None,
        };
        Some(Time { kind, unit_nanos })
    }

    /// Returns a date or a time in UTC, unless no calendar reaches that far.
    pub(super) fn text(self, count: i64) -> Option<String> {
        let layout = match self.kind {
            TimeKind::Date => "%F",
            TimeKind::Time => "%T%.f",
            TimeKind::Timestamp => "%FT%T%.fZ",
            TimeKind::LocalTimestamp => "%FT%T%.f",
        };
        let nanos = i128::from(count) * i128::from(self.unit_nanos);
        let range = Timestamp::MIN.as_nanosecond()..=Timestamp::MAX.as_nanosecond();

        let at = range.contains(&nanos).then(|| Timestamp::from_nanosecond(nanos))?.ok()?;
        Some(at.strftime(layout).to_string())
    }

    /// Reads such a text. `None` if it is none, or is more precise than the unit.
    pub(super) fn count(self, text: &str) -> Option<i64> {
        let in_utc = |local: civil::DateTime| Offset::UTC.to_timestamp(local).ok();

        let at = match self.kind {
            TimeKind::Timestamp => text.parse().ok()?,
            TimeKind::Date | TimeKind::LocalTimestamp => in_utc(text.parse().ok()?)?,
            TimeKind::Time => in_utc(civil::date(1970, 1, 1).to_datetime(text.parse().ok()?))?,
        };
        let unit = i128::from(self.unit_nanos);

        i64::try_from(at.as_nanosecond() / unit).ok().filter(|_| at.as_nanosecond() % unit == 0)
    }
}

impl Decimal {
    /// Returns the logical type among the attributes of bytes or of a fixed type.
    pub(super) fn of(attributes: &Map<String, Value>) -> Option<Decimal> {
        let number = |name: &str, default| match attributes.get(name) {
            Some(number) => u32::try_from(number.as_u64()?).ok(),
            None => Some(default),
        };

        attributes.get("logicalType").filter(|it| *it == "decimal")?;
        Some(Decimal { precision: number("precision", u32::MAX)?, scale: number("scale", 0)? })
    }

    /// Returns its digits, unless there are more than 38.
    pub(super) fn text(self, bytes: &[u8]) -> Option<String> {
        let mut wide = [if *bytes.first()? < 0x80 { 0 } else { 0xff }; 16];
        wide[16_usize.checked_sub(bytes.len())?..].copy_from_slice(bytes);

        let number = i128::from_be_bytes(wide);
        let unit = 10_u128.checked_pow(self.scale)?;
        let whole =
            format!("{}{}", if number < 0 { "-" } else { "" }, number.unsigned_abs() / unit);

        Some(match self.scale as usize {
            0 => whole,
            digits => format!("{whole}.{:0digits$}", number.unsigned_abs() % unit),
        })
    }

    /// Returns the fewest bytes of a number such as `-12.5`, or `size` of them. Nothing is rounded.
    pub(super) fn bytes(self, text: &str, size: Option<usize>) -> Option<Vec<u8>> {
        let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
        let fraction = fraction.trim_end_matches('0');
        let missing = self.scale.checked_sub(u32::try_from(fraction.len()).ok()?)?;

        let digits: i128 =
            format!("{whole}{fraction}").parse().ok().filter(|_| !whole.is_empty())?;
        let number = digits.checked_mul(10_i128.checked_pow(missing)?)?;
        if 10_u128.checked_pow(self.precision).is_some_and(|limit| number.unsigned_abs() >= limit) {
            return None;
        }

        let sign_bits = if number < 0 { number.leading_ones() } else { number.leading_zeros() };
        let fewest = 16 - (sign_bits as usize - 1) / 8;
        let padding = size.unwrap_or(fewest).checked_sub(fewest).filter(|it| *it <= 1024)?;

        let mut bytes = vec![if number < 0 { 0xff } else { 0 }; padding];
        bytes.extend(&number.to_be_bytes()[16 - fewest..]);
        Some(bytes)
    }
}
