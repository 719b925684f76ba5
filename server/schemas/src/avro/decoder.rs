//! Reads Avro's binary encoding, and writes JSON.
//!
//! The decoder is Quipu's own so that it can bound its output and its work. Any producer chooses
//! the bytes, and a few of them can announce millions of empty items.

use base64ct::{Base64, Encoding};
use serde_json::Value;

use crate::avro::logical_types::{Decimal, Time};
use crate::avro::model::{Attributes, Field, Model, Shape, Type};
use crate::avro::unions;
use crate::json_text::{DECODED_BYTES, DECODED_DEPTH};

/// The most branches of unions that one record may make the decoder look at.
const BRANCHES: usize = 16 << 20;

/// The reason why bytes do not fit a schema.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum AvroError {
    #[error("it ends too early")]
    Truncated,
    #[error("bytes are left after its end")]
    Trailing,
    #[error("it has an invalid {0}")]
    Invalid(&'static str),
    #[error("it is too large or nested too deeply to be shown")]
    TooLarge,
}

struct Reader<'a> {
    schema: &'a Model,
    rest: &'a [u8],
    out: String,
    looked_at: usize,
}

pub(crate) fn decode(schema: &Model, bytes: &[u8]) -> Result<String, AvroError> {
    let mut reader = Reader { schema, rest: bytes, out: String::new(), looked_at: 0 };

    match &schema.root {
        root if root.is_bare_bytes() => reader.bytes(bytes, &Attributes::new()),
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
            Type::Primitive(name, attributes) => self.primitive(name, attributes),
            Type::Union(branches) => self.union(branches, depth + 1),
            Type::Array(items, _) => self.blocks(['[', ']'], |this| this.value(items, depth + 1)),
            Type::Map(values, _) => self.blocks(['{', '}'], |this| {
                this.string()?;
                this.out.push(':');
                this.value(values, depth + 1)
            }),
            Type::Named(name) => {
                let definition = &self.schema.definitions[name];

                match &definition.shape {
                    Shape::Record(fields) => self.record(fields, depth + 1),
                    Shape::Enum(symbols) => {
                        self.index(symbols.len()).map(|at| self.write(symbols[at].as_str()))
                    }
                    Shape::Fixed(size) => {
                        let bytes = self.take(Some(*size as usize))?;
                        self.bytes(bytes, &definition.attributes);
                        Ok(())
                    }
                }
            }
        }
    }

    fn primitive(&mut self, name: &str, attributes: &Attributes) -> Result<(), AvroError> {
        match name {
            "boolean" => self.fixed().map(|[byte]| self.write(byte != 0))?,
            "int" | "long" => self.long().map(|number| self.integer(number, attributes))?,
            "float" => self.fixed().map(|bytes| self.float(f32::from_le_bytes(bytes)))?,
            "double" => self.fixed().map(|bytes| self.float(f64::from_le_bytes(bytes)))?,
            "string" => self.string()?,
            "bytes" => self.take(None).map(|bytes| self.bytes(bytes, attributes))?,
            _ => self.write(Value::Null),
        }
        Ok(())
    }

    fn union(&mut self, branches: &'a [Type], depth: usize) -> Result<(), AvroError> {
        let index = self.index(branches.len())?;
        let start = self.out.len();
        self.value(&branches[index], depth)?;

        // Each value looks at all branches.
        self.looked_at += branches.len();
        if self.looked_at > BRANCHES {
            return Err(AvroError::TooLarge);
        }

        if let Some(name) = unions::wrapper(self.schema, branches, index, &self.out[start..]) {
            self.out.insert_str(start, &format!("{{{}:", Value::from(name)));
            self.out.push('}');
        }
        Ok(())
    }

    fn record(&mut self, fields: &'a [Field], depth: usize) -> Result<(), AvroError> {
        self.out.push('{');
        for (at, Field { name, of, .. }) in fields.iter().enumerate() {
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

    fn index(&mut self, options: usize) -> Result<usize, AvroError> {
        let index = usize::try_from(self.long()?).ok();
        index.filter(|index| *index < options).ok_or(AvroError::Invalid("index"))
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

    fn bytes(&mut self, bytes: &[u8], attributes: &Attributes) {
        match Decimal::of(attributes).and_then(|decimal| decimal.text(bytes)) {
            Some(number) => self.out += &number,
            None => self.write(Base64::encode_string(bytes)),
        }
    }

    fn integer(&mut self, number: i64, attributes: &Attributes) {
        match Time::of(attributes).and_then(|time| time.text(number)) {
            Some(time) => self.write(time),
            None => self.write(number),
        }
    }
}

#[cfg(test)]
mod tests {
    use quipu_registry::languages::{Resolved, SchemaType};

    use super::*;

    fn read(schema: &str, bytes: &[u8]) -> Result<String, AvroError> {
        decode(
            &Model::parse(&Resolved { kind: SchemaType::Avro, text: schema, references: vec![] })
                .unwrap(),
            bytes,
        )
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
