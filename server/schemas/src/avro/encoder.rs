//! Reads JSON, and writes Avro's binary encoding. It takes what the decoder writes, and also unions
//! as Avro's own JSON has them. Nothing is rounded or left out.

use std::collections::BTreeMap;

use base64ct::{Base64, Encoding};
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::avro::logical_types::{Decimal, Time};
use crate::avro::model::{Attributes, Field, Model, Shape, Type};
use crate::avro::unions::{self, is_called};
use crate::json_text::DECODED_DEPTH;

/// The most bytes of JSON that are looked at. Each level and each branch reads its value again.
const WORK_BYTES: usize = 128 << 20;
/// What a value counts for beside its text.
const VALUE_BYTES: usize = 32;

/// What is wrong, and the names and indexes that lead there, the innermost first.
struct Misfit {
    path: Vec<String>,
    why: String,
}

type Written = Result<(), Misfit>;

struct Writer<'a> {
    schema: &'a Model,
    out: Vec<u8>,
    work_bytes: usize,
    /// Whether the value is a default of the schema, which has a character for each byte.
    is_default: bool,
}

pub(crate) fn encode(schema: &Model, json: &str) -> Result<Vec<u8>, String> {
    let value: &RawValue =
        serde_json::from_str(json).map_err(|why| format!("it is not JSON: {why}"))?;
    let mut writer = Writer { schema, out: Vec::new(), work_bytes: 0, is_default: false };

    let written = match schema.root.is_bare_bytes() {
        true => writer.bytes(value, &Attributes::new(), None).map(|bytes| writer.out = bytes),
        false => writer.value(&schema.root, value, 0),
    };
    written.map(|()| writer.out).map_err(Misfit::into_text)
}

impl<'a> Writer<'a> {
    fn value(&mut self, of: &'a Type, value: &RawValue, depth: usize) -> Written {
        self.work_bytes += value.get().len() + VALUE_BYTES;
        if depth > DECODED_DEPTH || self.work_bytes > WORK_BYTES {
            return Err(Misfit::new("it is too large or nested too deeply"));
        }

        match of {
            Type::Primitive(name, attributes) => self.primitive(name, attributes, value),
            Type::Union(branches) => self.union(branches, value, depth + 1),
            Type::Array(of, _) => {
                let items: Vec<&RawValue> = read(value, "an array")?;

                self.block(items.into_iter().enumerate(), |this, (index, item)| {
                    this.value(of, item, depth + 1).map_err(|it| it.within(index))
                })
            }
            Type::Map(of, _) => {
                let entries: BTreeMap<String, &RawValue> = read(value, "an object")?;

                self.block(entries.into_iter(), |this, (key, entry)| {
                    this.counted(key.as_bytes());
                    this.value(of, entry, depth + 1).map_err(|it| it.within(key))
                })
            }
            Type::Named(name) => self.named(name, value, depth + 1),
        }
    }

    fn primitive(&mut self, name: &str, attributes: &Attributes, value: &RawValue) -> Written {
        match name {
            "boolean" => self.out.push(u8::from(read::<bool>(value, "true or false")?)),
            "int" | "long" => self.long(integer(name, attributes, value)?),
            "float" => self.out.extend(float::<f32>(value)?.to_le_bytes()),
            "double" => self.out.extend(float::<f64>(value)?.to_le_bytes()),
            "string" => self.counted(read::<String>(value, "a string")?.as_bytes()),
            "bytes" => self.bytes(value, attributes, None).map(|bytes| self.counted(&bytes))?,
            _ => read::<()>(value, "null")?,
        }
        Ok(())
    }

    fn named(&mut self, name: &str, value: &RawValue, depth: usize) -> Written {
        let definition = &self.schema.definitions[name];

        match &definition.shape {
            Shape::Record(fields) => self.record(fields, read(value, "an object")?, depth)?,
            Shape::Enum(symbols) => {
                let symbol = read::<String>(value, "").ok();
                let index = symbols.iter().position(|it| Some(it) == symbol.as_ref());
                let index =
                    index.ok_or_else(|| expected(&format!("one of {}", symbols.join(", "))))?;
                self.long(index as i64);
            }
            Shape::Fixed(size) => {
                let bytes = self.bytes(value, &definition.attributes, Some(*size as usize))?;
                self.out.extend(bytes);
            }
        }
        Ok(())
    }

    fn record(
        &mut self,
        fields: &'a [Field],
        mut members: BTreeMap<String, &RawValue>,
        depth: usize,
    ) -> Written {
        let given: Vec<_> = fields.iter().map(|field| members.remove(&field.name)).collect();
        self.work_bytes += fields.len();
        if let Some((unknown, _)) = members.pop_first() {
            return Err(Misfit::new("the schema has no such field").within(unknown));
        }

        fields.iter().zip(given).try_for_each(|(field, value)| {
            let written = match value {
                Some(value) => self.value(&field.of, value, depth),
                None => self.default(field, depth),
            };
            written.map_err(|it| it.within(&field.name))
        })
    }

    fn default(&mut self, field: &'a Field, depth: usize) -> Written {
        let default = field.attributes.get("default");
        let default = default.ok_or_else(|| Misfit::new("it is missing, and has no default"))?;
        let default = serde_json::value::to_raw_value(default).expect("it is JSON");

        let was_default = std::mem::replace(&mut self.is_default, true);
        let written = self.value(&field.of, &default, depth);
        self.is_default = was_default;
        written
    }

    /// Writes the branch that the value names, or else the first that it fits.
    fn union(&mut self, branches: &'a [Type], value: &RawValue, depth: usize) -> Written {
        let members = read::<BTreeMap<String, &RawValue>>(value, "").unwrap_or_default();
        let wrapped = members.first_key_value().filter(|_| members.len() == 1 && !self.is_default);
        let named = wrapped.and_then(|(name, inner)| {
            Some((branches.iter().position(|branch| is_called(branch, name))?, *inner))
        });

        let order = match self.is_default {
            true => Vec::from_iter(0..branches.len()),
            false => unions::order(self.schema, branches),
        };

        let start = self.out.len();
        let mut closest: Option<Misfit> = None;
        for (index, value) in named.into_iter().chain(order.into_iter().map(|it| (it, value))) {
            self.long(index as i64);
            let Err(misfit) = self.value(&branches[index], value, depth) else { return Ok(()) };

            self.out.truncate(start);
            let is_null = matches!(branches[index], Type::Primitive("null", _));
            if !is_null && closest.as_ref().is_none_or(|it| it.path.len() < misfit.path.len()) {
                closest = Some(misfit);
            }
        }
        Err(closest.unwrap_or_else(|| expected("null")))
    }

    /// Writes the items of an array or a map: one block, and an empty one.
    fn block<T>(
        &mut self,
        mut items: impl ExactSizeIterator<Item = T>,
        write: impl Fn(&mut Self, T) -> Written,
    ) -> Written {
        if items.len() > 0 {
            self.long(items.len() as i64);
            items.try_for_each(|item| write(self, item))?;
        }

        self.long(0);
        Ok(())
    }

    fn bytes(
        &self,
        value: &RawValue,
        attributes: &Attributes,
        size: Option<usize>,
    ) -> Result<Vec<u8>, Misfit> {
        let text = read::<String>(value, "").ok();

        let (bytes, what) = match Decimal::of(attributes) {
            _ if self.is_default => {
                let bytes = text.and_then(|it| it.chars().map(|it| it.try_into().ok()).collect());
                (bytes, "a valid default in the schema".into())
            }
            Some(decimal) => {
                let bytes = decimal.bytes(text.as_deref().unwrap_or(value.get()), size);
                (bytes, "a decimal within its precision and scale, without an exponent".into())
            }
            None => {
                let count = size.map(|size| format!("{size} ")).unwrap_or_default();
                (
                    text.and_then(|it| Base64::decode_vec(&it).ok()),
                    format!("{count}bytes in base64"),
                )
            }
        };
        bytes.filter(|it| size.is_none_or(|size| it.len() == size)).ok_or_else(|| expected(&what))
    }

    fn counted(&mut self, bytes: &[u8]) {
        self.long(bytes.len() as i64);
        self.out.extend(bytes);
    }

    /// Writes a number in zigzag encoding.
    fn long(&mut self, number: i64) {
        let mut bits = ((number << 1) ^ (number >> 63)) as u64;

        while bits >= 0x80 {
            self.out.push(bits as u8 | 0x80);
            bits >>= 7;
        }
        self.out.push(bits as u8);
    }
}

impl Misfit {
    fn new(why: impl Into<String>) -> Misfit {
        Misfit { path: Vec::new(), why: why.into() }
    }

    fn within(mut self, name: impl ToString) -> Misfit {
        self.path.push(name.to_string());
        self
    }

    fn into_text(mut self) -> String {
        self.path.reverse();

        match self.path.is_empty() {
            true => self.why,
            false => format!("at {}, {}", self.path.join("."), self.why),
        }
    }
}

fn expected(what: &str) -> Misfit {
    Misfit::new(format!("it must be {what}"))
}

fn read<'a, T: Deserialize<'a>>(value: &'a RawValue, what: &str) -> Result<T, Misfit> {
    serde_json::from_str(value.get()).map_err(|_| expected(what))
}

fn integer(name: &str, attributes: &Attributes, value: &RawValue) -> Result<i64, Misfit> {
    let time = Time::of(attributes);
    let of_text = || time?.count(&read::<String>(value, "").ok()?);
    let number = value.get().parse().ok().or_else(of_text);

    number.filter(|it| name == "long" || i32::try_from(*it).is_ok()).ok_or_else(|| {
        let bits = if name == "long" { 64 } else { 32 };

        expected(&match time.and_then(|time| time.text(0)) {
            Some(example) => format!("like \"{example}\" and no finer than its unit, or a number"),
            None => format!("a whole number of at most {bits} bits"),
        })
    })
}

/// Reads a number, or one of the strings that stand for those that JSON lacks.
fn float<T: std::str::FromStr + Into<f64> + Copy>(value: &RawValue) -> Result<T, Misfit> {
    let text = value.get().trim_matches('"');
    let is_string = text.len() < value.get().len();
    let is_right = |number: &T| match is_string {
        true => !text.contains(|it: char| it.is_ascii_digit()),
        false => (*number).into().is_finite(),
    };

    text.parse().ok().filter(is_right).ok_or_else(|| expected("a number"))
}
