//! Filters on the fields of records, such as `status = "failed" and total > 100`. They only compare:
//! nothing in them is run.

mod parse;

use std::cell::OnceCell;
use std::cmp::Ordering;

use quipu_protocol::record::RecordHeader;
use serde_json::{Number, Value};

pub use self::parse::FilterError;
use quipu_base::text::counted;

/// A condition on records.
#[derive(Clone, Debug, PartialEq)]
pub struct Filter(Condition);

/// The fields of a filter that no record has had so far. They may be misspelt.
#[derive(Debug)]
pub struct UnseenFields {
    fields: Vec<Field>,
    records: usize,
}

/// A record as a filter sees it.
#[derive(Debug)]
pub struct Candidate<'a> {
    key: Content<'a>,
    value: Content<'a>,
    headers: &'a [RecordHeader],
}

/// A key or a value, which is parsed when a condition needs it.
#[derive(Debug)]
struct Content<'a> {
    bytes: Option<&'a [u8]>,
    json: OnceCell<Option<Value>>,
}

#[derive(Clone, Debug, PartialEq)]
enum Condition {
    Any(Vec<Condition>),
    All(Vec<Condition>),
    Not(Box<Condition>),
    Compare(Field, Operator, Value),
}

#[derive(Clone, Debug, PartialEq)]
enum Field {
    /// The names and indexes that lead to it. Without any, it is the whole.
    Key(Vec<String>),
    Value(Vec<String>),
    Header(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operator {
    Equal,
    Unequal,
    Less,
    AtMost,
    Greater,
    AtLeast,
    Contains,
}

impl Filter {
    /// Returns whether a record meets the condition. No comparison holds for a field that is missing.
    pub fn matches(&self, record: &Candidate<'_>) -> bool {
        self.0.holds(record)
    }
}

impl UnseenFields {
    /// Returns all fields and headers that a filter names.
    pub fn of(filter: &Filter) -> UnseenFields {
        let mut fields = Vec::new();
        filter.0.collect_fields(&mut fields);

        UnseenFields { fields, records: 0 }
    }

    /// Notes the fields that a record has.
    pub fn look_at(&mut self, record: &Candidate<'_>) {
        self.records += 1;
        self.fields.retain(|field| !field.holds(record, &|_| true));
    }

    /// Returns the number of records so far.
    pub fn records(&self) -> usize {
        self.records
    }

    /// Returns a warning if there were records, and none had one of the fields.
    pub fn warning(&self) -> Option<String> {
        let name = match self.fields.first().filter(|_| self.records > 0)? {
            Field::Key(path) => format!("the field {:?} in its key", path.join(".")),
            Field::Value(path) => format!("the field {:?}", path.join(".")),
            Field::Header(name) => format!("the header {name:?}"),
        };

        Some(format!("of {} read, none has {name}", counted(self.records, "record")))
    }
}

impl<'a> Candidate<'a> {
    /// Returns a record with this key and this value, which may have been decoded to JSON.
    pub fn new(
        key: Option<&'a [u8]>,
        value: Option<&'a [u8]>,
        headers: &'a [RecordHeader],
    ) -> Candidate<'a> {
        let content = |bytes| Content { bytes, json: OnceCell::new() };
        Candidate { key: content(key), value: content(value), headers }
    }

    /// Returns whether a filter has looked for a field in a key or a value that is not JSON.
    pub fn lacks_json(&self) -> bool {
        [&self.key, &self.value].iter().any(|it| it.bytes.is_some() && it.json.get() == Some(&None))
    }
}

impl Condition {
    fn holds(&self, record: &Candidate<'_>) -> bool {
        match self {
            Condition::Any(all) => all.iter().any(|it| it.holds(record)),
            Condition::All(all) => all.iter().all(|it| it.holds(record)),
            Condition::Not(inner) => !inner.holds(record),
            Condition::Compare(field, operator, wanted) => {
                field.holds(record, &|found| operator.holds(found, wanted))
            }
        }
    }

    fn collect_fields(&self, out: &mut Vec<Field>) {
        match self {
            Condition::Any(all) | Condition::All(all) => {
                all.iter().for_each(|it| it.collect_fields(out))
            }
            Condition::Not(inner) => inner.collect_fields(out),
            Condition::Compare(field, ..) => out.push(field.clone()),
        }
    }
}

impl Field {
    /// Returns whether a record has this field, with a value that passes `test`.
    fn holds(&self, record: &Candidate<'_>, test: &dyn Fn(&Value) -> bool) -> bool {
        match self {
            Field::Key(path) => record.key.has(path, test),
            Field::Value(path) => record.value.has(path, test),
            Field::Header(name) => {
                let mut own = record.headers.iter().filter(|it| it.key == name.as_bytes());
                own.any(|header| test(&whole(header.value.as_deref())))
            }
        }
    }
}

impl Content<'_> {
    fn has(&self, path: &[String], holds: &dyn Fn(&Value) -> bool) -> bool {
        if path.is_empty() {
            return holds(&whole(self.bytes));
        }

        let json = self.json.get_or_init(|| serde_json::from_slice(self.bytes?).ok());
        json.as_ref().is_some_and(|json| is_below(json, path, holds))
    }
}

/// An array stands for each of its items, unless the path has an index.
fn is_below(value: &Value, path: &[String], holds: &dyn Fn(&Value) -> bool) -> bool {
    match (value, path) {
        (Value::Array(items), [first, rest @ ..]) if let Ok(index) = first.parse::<usize>() => {
            items.get(index).is_some_and(|item| is_below(item, rest, holds))
        }
        (Value::Array(items), _) => items.iter().any(|item| is_below(item, path, holds)),
        (_, []) => holds(value),
        (_, [name, rest @ ..]) => value.get(name).is_some_and(|field| is_below(field, rest, holds)),
    }
}

/// Returns bytes as a text, or as an integer of Kafka's serializers if they look like one.
fn whole(bytes: Option<&[u8]>) -> Value {
    let Some(bytes) = bytes else { return Value::Null };

    match (<[u8; 4]>::try_from(bytes), <[u8; 8]>::try_from(bytes)) {
        (Ok(four @ [0..8 | 0xf8.., ..]), _) => i32::from_be_bytes(four).into(),
        (_, Ok(eight @ [0..8 | 0xf8.., ..])) => i64::from_be_bytes(eight).into(),
        _ => String::from_utf8_lossy(bytes).into(),
    }
}

impl Operator {
    fn holds(self, found: &Value, wanted: &Value) -> bool {
        let order = || compare(found, wanted);

        match self {
            Operator::Equal => order().is_some_and(Ordering::is_eq),
            Operator::Unequal => order().is_none_or(Ordering::is_ne),
            Operator::Less => order().is_some_and(Ordering::is_lt),
            Operator::AtMost => order().is_some_and(Ordering::is_le),
            Operator::Greater => order().is_some_and(Ordering::is_gt),
            Operator::AtLeast => order().is_some_and(Ordering::is_ge),
            Operator::Contains => {
                let text =
                    |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
                !found.is_null()
                    && text(found).to_lowercase().contains(&text(wanted).to_lowercase())
            }
        }
    }
}

/// Keys and headers are text, so a text that spells a number counts as one beside a number.
fn compare(found: &Value, wanted: &Value) -> Option<Ordering> {
    match (found, wanted) {
        (Value::String(found), Value::String(wanted)) => Some(found.cmp(wanted)),
        (Value::Number(found), Value::Number(wanted)) => compare_numbers(found, wanted),
        (Value::String(text), Value::Number(wanted)) => {
            compare_numbers(&text.trim().parse().ok()?, wanted)
        }
        (Value::Number(found), Value::String(text)) => compare_numbers(found, &text.parse().ok()?),
        _ => (found == wanted).then_some(Ordering::Equal),
    }
}

fn compare_numbers(found: &Number, wanted: &Number) -> Option<Ordering> {
    match found.as_i128().zip(wanted.as_i128()) {
        Some((found, wanted)) => Some(found.cmp(&wanted)),
        None => found.as_f64()?.partial_cmp(&wanted.as_f64()?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ORDER: &str = r#"{"status": "failed", "id": 9007199254740993, "total": 12.5, "note": null, "paid": false,
        "customer": {"name": "M\u00fcller", "a.b": 1}, "items": [{"sku": "x"}, {"sku": "y"}]}"#;

    fn check(filter: &str) -> bool {
        let headers = [RecordHeader { key: "dlq.count".into(), value: Some("5".into()) }];
        let record = Candidate::new(Some(b"order-1"), Some(ORDER.as_bytes()), &headers);

        filter.parse::<Filter>().unwrap().matches(&record)
    }

    #[test]
    fn conditions_that_hold() {
        for filter in [
            r#"status = "failed""#,
            "status==failed and total>=12.5 AND paid = false",
            "id = 9007199254740993 and id > 9007199254740992",
            "customer.name = 'Müller' and customer.name contains MÜL",
            r#"customer."a.b" = 1"#,
            "items.sku = y and items[0].sku = x",
            "note = null and status != null",
            "$key = order-1 and $header.dlq.count > 4",
            "status = a and total = 1 or not (paid = true)",
        ] {
            assert!(check(filter), "{filter}");
        }
    }

    #[test]
    fn conditions_that_do_not() {
        for filter in [
            "status = FAILED",
            "missing != 1",
            "missing = null",
            "items[0].sku = y",
            "total < -1",
            "status > 1",
        ] {
            assert!(!check(filter), "{filter}");
        }
    }

    #[test]
    fn value_that_is_not_json_is_noticed() {
        let record = Candidate::new(None, Some(b"status=failed"), &[]);
        let check = |filter: &str| {
            (filter.parse::<Filter>().unwrap().matches(&record), record.lacks_json())
        };

        assert_eq!(check("$value contains failed"), (true, false));
        assert_eq!(check("status = failed"), (false, true));
    }

    #[test]
    fn field_that_no_record_has_is_named() {
        let filter: Filter = "$key = 3 and (total > 1 or stauts = failed)".parse().unwrap();
        let key = 3_i64.to_be_bytes();
        let record = Candidate::new(Some(&key), Some(br#"{"total": 2, "status": "failed"}"#), &[]);
        let mut unseen = UnseenFields::of(&filter);
        assert_eq!(unseen.warning(), None);

        unseen.look_at(&record);
        assert!(filter.matches(&record));
        assert_eq!(unseen.warning().unwrap(), r#"of 1 record read, none has the field "stauts""#);
    }
}
