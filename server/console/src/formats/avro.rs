//! Reads Avro's binary encoding, and writes JSON. A union is written as its value alone, unless
//! that would not tell which of several named types it is.

use base64ct::{Base64, Encoding};
use serde_json::Value;

use crate::formats::avro_schema::{AvroSchema, Type};
use crate::formats::json::{DECODED_BYTES, DECODED_DEPTH};

/// The reason why bytes do not fit a schema.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum AvroError {
    #[error("it ends too early")]
    Truncated,
    #[error("bytes are left after its end")]
    Trailing,
    #[error("it has an invalid {0}")]
    Invalid(&'static str),
    #[error("the schema does not define {0}")]
    UnknownName(String),
    #[error("it is too large or nested too deeply to be shown")]
    TooLarge,
}

struct Reader<'a> {
    schema: &'a AvroSchema,
    rest: &'a [u8],
    out: String,
}

pub(super) fn decode(schema: &AvroSchema, bytes: &[u8]) -> Result<String, AvroError> {
    let mut reader = Reader { schema, rest: bytes, out: String::new() };

    // Confluent's serializers write a schema of bare bytes without a length.
    match &schema.root {
        Type::Bytes { size: None, scale: None } => reader.bytes(bytes, None),
        root => reader.value(root, 0).and_then(|()| reader.check_end())?,
    }
    Ok(reader.out)
}

impl<'a> Reader<'a> {
    /// Each value adds to the output, so its bound also ends a billion values without any bytes.
    fn value(&mut self, of: &'a Type, depth: usize) -> Result<(), AvroError> {
        if depth > DECODED_DEPTH || self.out.len() > DECODED_BYTES {
            return Err(AvroError::TooLarge);
        }

        match of {
            Type::Null => self.write(Value::Null),
            Type::Boolean => self.fixed().map(|[byte]| self.write(byte != 0))?,
            Type::Integer => self.long().map(|number| self.write(number))?,
            Type::Float => self.fixed().map(|bytes| self.float(f32::from_le_bytes(bytes)))?,
            Type::Double => self.fixed().map(|bytes| self.float(f64::from_le_bytes(bytes)))?,
            Type::String => self.string()?,
            Type::Bytes { size, scale } => self.take(*size).map(|it| self.bytes(it, *scale))?,
            Type::Time { unit_nanos, layout } => {
                self.long().map(|count| self.time(count, *unit_nanos, layout))?
            }
            Type::Enum(symbols) => self.one_of(symbols).map(|it| self.write(it.as_str()))?,
            Type::Union(branches) => self.union(branches, depth + 1)?,
            Type::Record(fields) => self.record(fields, depth + 1)?,
            Type::Array(items) => self.blocks(['[', ']'], |this| this.value(items, depth + 1))?,
            Type::Map(values) => self.blocks(['{', '}'], |this| {
                this.string()?;
                this.out.push(':');
                this.value(values, depth + 1)
            })?,
            Type::Named { name, full_name } => {
                let named = self.schema.named(name, full_name);
                self.value(named.ok_or_else(|| AvroError::UnknownName(name.clone()))?, depth)?;
            }
        }

        Ok(())
    }

    fn union(&mut self, branches: &'a [Type], depth: usize) -> Result<(), AvroError> {
        let branch = self.one_of(branches)?;
        let mut others = branches
            .iter()
            .filter(|it| !std::ptr::eq(*it, branch))
            .filter_map(Type::name)
            .peekable();
        let (Type::Named { full_name, .. }, Some(name), Some(_)) =
            (branch, branch.name(), others.peek())
        else {
            return self.value(branch, depth);
        };

        self.out.push('{');
        self.write(if others.any(|other| other == name) { full_name } else { name });
        self.out.push(':');
        self.value(branch, depth)?;
        self.out.push('}');
        Ok(())
    }

    fn record(&mut self, fields: &'a [(String, Type)], depth: usize) -> Result<(), AvroError> {
        self.out.push('{');
        for (at, (name, of)) in fields.iter().enumerate() {
            self.out.extend((at > 0).then_some(','));
            self.write(name.as_str());
            self.out.push(':');
            self.value(of, depth)?;
        }

        self.out.push('}');
        Ok(())
    }

    /// Reads the items of an array or a map. They come in blocks, and the last is empty.
    fn blocks(
        &mut self,
        brackets: [char; 2],
        item: impl Fn(&mut Self) -> Result<(), AvroError>,
    ) -> Result<(), AvroError> {
        self.out.push(brackets[0]);
        let start = self.out.len();

        while let count @ (..=-1 | 1..) = self.long()? {
            // A negative count is followed by the size of the block.
            if count < 0 {
                self.long()?;
            }
            for _ in 0..count.unsigned_abs() {
                let separator = (self.out.len() > start).then_some(',');
                self.out.extend(separator);
                item(self)?;
            }
        }

        self.out.push(brackets[1]);
        Ok(())
    }

    fn one_of<T>(&mut self, options: &'a [T]) -> Result<&'a T, AvroError> {
        let index = usize::try_from(self.long()?).ok();
        index.and_then(|index| options.get(index)).ok_or(AvroError::Invalid("index"))
    }

    fn string(&mut self) -> Result<(), AvroError> {
        let text =
            std::str::from_utf8(self.take(None)?).map_err(|_| AvroError::Invalid("string"))?;
        self.write(text);
        Ok(())
    }

    /// Reads a number in zigzag encoding.
    fn long(&mut self) -> Result<i64, AvroError> {
        let mut bits = 0_u64;
        for shift in (0..64).step_by(7) {
            let [byte] = self.fixed()?;
            bits |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok((bits >> 1) as i64 ^ -((bits & 1) as i64));
            }
        }

        Err(AvroError::Invalid("number"))
    }

    /// Takes so many bytes, or as many as the number before them says.
    fn take(&mut self, size: Option<usize>) -> Result<&'a [u8], AvroError> {
        let size = match size {
            Some(size) => size,
            None => usize::try_from(self.long()?).map_err(|_| AvroError::Invalid("length"))?,
        };
        self.rest.split_off(..size).ok_or(AvroError::Truncated)
    }

    fn fixed<const N: usize>(&mut self) -> Result<[u8; N], AvroError> {
        self.take(Some(N))?.try_into().map_err(|_| AvroError::Truncated)
    }

    fn check_end(&self) -> Result<(), AvroError> {
        if self.rest.is_empty() { Ok(()) } else { Err(AvroError::Trailing) }
    }

    fn write(&mut self, value: impl Into<Value>) {
        self.out += &value.into().to_string();
    }

    fn float(&mut self, number: impl Into<f64> + Copy + std::fmt::Debug) {
        let text = format!("{number:?}");
        if number.into().is_finite() { self.out += &text } else { self.write(text) }
    }

    fn bytes(&mut self, bytes: &[u8], scale: Option<u32>) {
        match scale.and_then(|scale| decimal(bytes, scale)) {
            Some(number) => self.out += &number,
            None => self.write(Base64::encode_string(bytes)),
        }
    }

    /// Writes a date or a time in UTC, or its number if no calendar reaches that far.
    fn time(&mut self, count: i64, unit_nanos: i64, layout: &str) {
        let nanos = i128::from(count) * i128::from(unit_nanos);
        let range = jiff::Timestamp::MIN.as_nanosecond()..=jiff::Timestamp::MAX.as_nanosecond();
        let time = range.contains(&nanos).then(|| jiff::Timestamp::from_nanosecond(nanos));

        match time {
            Some(Ok(at)) => self.write(at.strftime(layout).to_string()),
            _ => self.write(count),
        }
    }
}

/// Formats a number in two's complement with so many digits after the point. `None` if it has more
/// than 38 digits.
fn decimal(bytes: &[u8], scale: u32) -> Option<String> {
    let mut wide = [if *bytes.first()? < 0x80 { 0 } else { 0xff }; 16];
    wide[16_usize.checked_sub(bytes.len())?..].copy_from_slice(bytes);

    let number = i128::from_be_bytes(wide);
    let unit = 10_u128.checked_pow(scale)?;
    let whole = format!("{}{}", if number < 0 { "-" } else { "" }, number.unsigned_abs() / unit);

    Some(match scale as usize {
        0 => whole,
        digits => format!("{whole}.{:0digits$}", number.unsigned_abs() % unit),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(schema: &str, bytes: &[u8]) -> Result<String, AvroError> {
        decode(&AvroSchema::parse(schema, std::iter::empty()).unwrap(), bytes)
    }

    const LIST: &str = r#"{"type": "record", "name": "Node", "namespace": "a",
        "fields": [{"name": "next", "type": ["null", "Node"]}]}"#;

    #[test]
    fn values_are_exact() {
        let largest = [0xfe, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01];
        let cents = r#"{"type": "bytes", "logicalType": "decimal", "scale": 2}"#;
        let events = r#"["null", {"type": "record", "name": "a.Paid", "fields": []},
            {"type": "record", "name": "a.Cancelled", "fields": []}]"#;
        let map = r#"{"type": "map", "values": "int"}"#;

        for (schema, bytes, json) in [
            (r#""long""#, &largest[..], "9223372036854775807"),
            (r#""float""#, &0.1_f32.to_le_bytes(), "0.1"),
            (r#""double""#, &f64::NAN.to_le_bytes(), r#""NaN""#),
            (cents, &[2, 0xfb], "-0.05"),
            (r#"{"type": "int", "logicalType": "date"}"#, &[2], r#""1970-01-02""#),
            (r#"{"type": "int", "logicalType": "date"}"#, &largest, "9223372036854775807"),
            (r#"{"type": "int", "logicalType": "time-millis"}"#, &[2], r#""00:00:00.001""#),
            (
                r#"{"type": "long", "logicalType": "timestamp-micros"}"#,
                &[0],
                r#""1970-01-01T00:00:00Z""#,
            ),
            (map, &[1, 6, 2, b'a', 1, 2, 2, b'b', 4, 0], r#"{"a":-1,"b":2}"#),
            (LIST, &[2, 0], r#"{"next":{"next":null}}"#),
            (events, &[0], "null"),
            (events, &[4], r#"{"Cancelled":{}}"#),
        ] {
            assert_eq!(read(schema, bytes).as_deref(), Ok(json), "{schema}");
        }
    }

    #[test]
    fn depth_and_size_are_bounded() {
        let nulls = r#"{"type": "array", "items": "null"}"#;
        let endless = [0xfe, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f];

        assert_eq!(read(LIST, &vec![2; 1 << 20]), Err(AvroError::TooLarge));
        assert_eq!(read(nulls, &endless), Err(AvroError::TooLarge));
        assert_eq!(read(r#""string""#, &endless), Err(AvroError::Truncated));
        assert_eq!(read(r#""int""#, &[0, 0]), Err(AvroError::Trailing));
    }
}
