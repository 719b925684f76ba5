//! The keywords of JSON Schema that contain no schema: types, listed values and bounds.
//!
//! A writer is a list of schemas that all hold, so one of them suffices to keep within a limit.

use serde_json::Value;

use crate::json::documents::Node;

/// The types of values. A "number" is an integer or a fraction.
pub(super) const TYPES: [&str; 7] =
    ["null", "boolean", "object", "array", "string", "integer", "fraction"];

/// The bounds of sizes: the type, the keyword, and the sign that makes it an upper bound.
const SIZES: [(&str, &str, f64); 6] = [
    ("string", "maxLength", 1.0),
    ("string", "minLength", -1.0),
    ("array", "maxItems", 1.0),
    ("array", "minItems", -1.0),
    ("object", "maxProperties", 1.0),
    ("object", "minProperties", -1.0),
];
const NUMBERS: [(&str, &str, f64); 2] =
    [("maximum", "exclusiveMaximum", 1.0), ("minimum", "exclusiveMinimum", -1.0)];

/// Returns whether a schema allows some value of a type.
pub(super) fn allows(schema: &Value, kind: &str) -> bool {
    let is_named = |name: &Value| name == kind || name == "number" && is_number(kind);
    let has_type = match &schema["type"] {
        Value::Null => true,
        Value::Array(names) => names.iter().any(is_named),
        name => is_named(name),
    };

    *schema != false
        && has_type
        && listed(schema).is_none_or(|all| all.iter().any(|it| type_of(it) == kind))
}

/// Returns the limits of the reader that values of this type may exceed.
pub(super) fn exceeded(reader: &Value, writer: &[Node<'_>], kind: &str) -> Vec<String> {
    let writer = || writer.iter().map(|node| node.value);
    let mut reasons = Vec::new();
    let mut require = |keyword: &str, is_kept: &dyn Fn(&Value) -> bool| {
        if reader.get(keyword).is_some() && !writer().any(is_kept) {
            reasons.push(format!(
                "the reader has {keyword}: {}, which the writer does not keep to",
                reader[keyword]
            ));
        }
    };

    for keyword in ["enum", "const"] {
        let read = values_in(reader, keyword).unwrap_or_default();
        let is_read = |value: &Value| type_of(value) != kind || read.contains(value);
        require(keyword, &|it| {
            kind == "null" && read.contains(&Value::Null)
                || listed(it).is_some_and(|all| all.iter().all(is_read))
        });
    }

    for (_, keyword, sign) in SIZES.into_iter().filter(|(of, ..)| *of == kind) {
        let size = |schema: &Value| schema[keyword].as_f64().or((sign < 0.0).then_some(0.0));
        require(keyword, &|it| {
            size(it).zip(size(reader)).is_some_and(|(it, most)| sign * it <= sign * most)
        });
    }

    if is_number(kind) {
        for (inclusive, exclusive, sign) in NUMBERS {
            let most = |schema: &Value| bound(schema, inclusive, exclusive, sign);
            let keyword = if reader[exclusive].is_number() { exclusive } else { inclusive };
            require(keyword, &|it| most(it) <= most(reader));
        }

        let factor = |schema: &Value| schema["multipleOf"].as_f64();
        require("multipleOf", &|it| {
            factor(it).zip(factor(reader)).is_some_and(|(it, of)| it % of == 0.0)
        });
    }

    match kind {
        "string" => require("pattern", &|it| it["pattern"] == reader["pattern"]),
        "array" => require("uniqueItems", &|it| {
            it["uniqueItems"] == true || reader["uniqueItems"] == false
        }),
        _ => {}
    }
    reasons
}

/// Returns the strictest bound as an upper one, and whether it is inclusive.
fn bound(schema: &Value, inclusive: &str, exclusive: &str, sign: f64) -> (f64, bool) {
    let value = |keyword: &str| schema[keyword].as_f64().map_or(f64::INFINITY, |it| sign * it);

    // In draft 4, the exclusive keyword is a flag of the other one.
    let closed = (value(inclusive), schema[exclusive] != true);
    let open = (value(exclusive), false);
    if open.0.is_finite() && open < closed { open } else { closed }
}

fn listed(schema: &Value) -> Option<&[Value]> {
    values_in(schema, "const").or_else(|| values_in(schema, "enum"))
}

fn values_in<'a>(schema: &'a Value, keyword: &str) -> Option<&'a [Value]> {
    match keyword {
        "const" => schema.get(keyword).map(std::slice::from_ref),
        _ => schema[keyword].as_array().map(Vec::as_slice),
    }
}

fn is_number(kind: &str) -> bool {
    matches!(kind, "integer" | "fraction")
}

fn type_of(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Object(_) => "object",
        Value::Array(_) => "array",
        Value::String(_) => "string",
        Value::Number(number) if number.as_f64().is_some_and(|it| it.fract() == 0.0) => "integer",
        Value::Number(_) => "fraction",
    }
}
