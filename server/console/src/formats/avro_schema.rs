//! An Avro schema, as far as reading needs it.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

const NANOS_IN_A_DAY: i64 = 86_400_000_000_000;

/// A schema, with those that it refers to.
#[derive(Debug)]
pub(super) struct AvroSchema {
    pub(super) root: Type,
    /// The records, enums and fixed types, by their full names.
    names: BTreeMap<String, Type>,
}

#[derive(Debug)]
pub(super) enum Type {
    Null,
    Boolean,
    /// An int or a long.
    Integer,
    Float,
    Double,
    String,
    /// Bytes with a length before them, or with a fixed size. With a scale, they are a decimal.
    Bytes {
        size: Option<usize>,
        scale: Option<u32>,
    },
    /// A count of units of so many nanoseconds, since 1970 or since midnight.
    Time {
        unit_nanos: i64,
        layout: &'static str,
    },
    Record(Vec<(String, Type)>),
    Enum(Vec<String>),
    Array(Box<Type>),
    Map(Box<Type>),
    Union(Vec<Type>),
    /// A name, and the same within the namespace around it.
    Named {
        name: String,
        full_name: String,
    },
}

/// The reason why a schema cannot be used.
#[derive(Debug, thiserror::Error)]
pub(super) enum AvroSchemaError {
    #[error("the schema is not JSON: {0}")]
    Json(#[from] serde_json::Error),
    #[error("a type of the schema lacks a valid `{0}`")]
    Missing(&'static str),
}

type Names = BTreeMap<String, Type>;

impl AvroSchema {
    pub(super) fn parse<'a>(
        text: &str,
        references: impl Iterator<Item = &'a str>,
    ) -> Result<AvroSchema, AvroSchemaError> {
        let mut names = Names::new();
        for reference in references {
            parse_type(&serde_json::from_str(reference)?, "", &mut names)?;
        }

        let root = parse_type(&serde_json::from_str(text)?, "", &mut names)?;
        Ok(AvroSchema { root, names })
    }

    pub(super) fn named(&self, name: &str, full_name: &str) -> Option<&Type> {
        self.names.get(full_name).or(self.names.get(name))
    }
}

impl Type {
    /// Returns the name of a record, an enum or a fixed type, without its namespace.
    pub(super) fn name(&self) -> Option<&str> {
        let Type::Named { name, .. } = self else { return None };
        name.rsplit('.').next()
    }
}

fn parse_type(json: &Value, namespace: &str, names: &mut Names) -> Result<Type, AvroSchemaError> {
    match json {
        Value::String(name) => Ok(simple(name, namespace)),
        Value::Array(branches) => {
            let branches = branches.iter().map(|branch| parse_type(branch, namespace, names));
            Ok(Type::Union(branches.collect::<Result<_, _>>()?))
        }
        Value::Object(object) => parse_object(object, namespace, names),
        _ => Err(AvroSchemaError::Missing("type")),
    }
}

fn simple(name: &str, namespace: &str) -> Type {
    match name {
        "null" => Type::Null,
        "boolean" => Type::Boolean,
        "int" | "long" => Type::Integer,
        "float" => Type::Float,
        "double" => Type::Double,
        "string" => Type::String,
        "bytes" => Type::Bytes { size: None, scale: None },
        _ => Type::Named { name: name.into(), full_name: full_name(name, namespace) },
    }
}

fn full_name(name: &str, namespace: &str) -> String {
    if name.contains('.') || namespace.is_empty() {
        name.into()
    } else {
        format!("{namespace}.{name}")
    }
}

fn parse_object(
    object: &Map<String, Value>,
    namespace: &str,
    names: &mut Names,
) -> Result<Type, AvroSchemaError> {
    let member = |name| object.get(name).ok_or(AvroSchemaError::Missing(name));
    let text = |name| object.get(name).and_then(Value::as_str);

    Ok(match (text("type"), text("logicalType")) {
        (Some("record" | "error" | "enum" | "fixed"), _) => {
            let name = text("name").ok_or(AvroSchemaError::Missing("name"))?;
            let full_name = full_name(name, text("namespace").unwrap_or(namespace));
            let namespace = full_name.rsplit_once('.').map_or("", |(namespace, _)| namespace);

            let defined = parse_named(object, namespace, names)?;
            names.insert(full_name.clone(), defined);
            Type::Named { name: name.into(), full_name }
        }
        (Some("array"), _) => Type::Array(parse_type(member("items")?, namespace, names)?.into()),
        (Some("map"), _) => Type::Map(parse_type(member("values")?, namespace, names)?.into()),
        (Some("bytes"), _) => Type::Bytes { size: None, scale: scale(object) },
        (Some("int" | "long"), Some(logical)) => time(logical).unwrap_or(Type::Integer),
        _ => parse_type(member("type")?, namespace, names)?,
    })
}

fn parse_named(
    object: &Map<String, Value>,
    namespace: &str,
    names: &mut Names,
) -> Result<Type, AvroSchemaError> {
    let list =
        |name| object.get(name).and_then(Value::as_array).ok_or(AvroSchemaError::Missing(name));

    match object["type"].as_str() {
        Some("enum") => {
            let symbols = list("symbols")?.iter().map(|it| it.as_str().map(str::to_owned));
            symbols
                .collect::<Option<_>>()
                .map(Type::Enum)
                .ok_or(AvroSchemaError::Missing("symbols"))
        }
        Some("fixed") => {
            let size = object.get("size").and_then(Value::as_u64);
            let size = size.ok_or(AvroSchemaError::Missing("size"))? as usize;
            Ok(Type::Bytes { size: Some(size), scale: scale(object) })
        }
        _ => {
            let field = |field: &Value| {
                let name = field["name"].as_str().ok_or(AvroSchemaError::Missing("name"))?;
                Ok((name.to_owned(), parse_type(&field["type"], namespace, names)?))
            };
            list("fields")?.iter().map(field).collect::<Result<_, _>>().map(Type::Record)
        }
    }
}

/// Returns the type of a date or a time, by its logical type.
fn time(logical: &str) -> Option<Type> {
    let (kind, unit) = logical.rsplit_once('-').unwrap_or((logical, "days"));
    let layout = match kind {
        "date" => "%F",
        "time" => "%T%.f",
        "timestamp" => "%FT%T%.fZ",
        "local-timestamp" => "%FT%T%.f",
        _ => return None,
    };
    let unit_nanos = match unit {
        "days" if kind == "date" => NANOS_IN_A_DAY,
        "millis" => 1_000_000,
        "micros" => 1_000,
        "nanos" => 1,
        _ => return None,
    };

    Some(Type::Time { unit_nanos, layout })
}

/// Returns the scale of a decimal.
fn scale(object: &Map<String, Value>) -> Option<u32> {
    let scale = object.get("scale").map_or(Some(0), Value::as_u64)?;
    u32::try_from(scale)
        .ok()
        .filter(|_| object.get("logicalType").is_some_and(|it| it == "decimal"))
}
