//! Unions in JSON. A value stands alone, unless the encoder would take it for another branch. Then an
//! object names its branch, as in Avro's own JSON.

use crate::avro::logical_types::{Decimal, Time};
use crate::avro::model::{Model, Shape, Type};

/// Returns the indexes of the branches in the order in which the encoder tries them. Those that may
/// round a number, or take a text for base64, are last.
pub(super) fn order(schema: &Model, branches: &[Type]) -> Vec<usize> {
    let mut order = Vec::from_iter(0..branches.len());

    order.sort_by_key(|index| match &branches[*index] {
        Type::Primitive("double", _) => 1,
        Type::Primitive("float", _) => 2,
        branch => 2 * u8::from(schema.is_binary(branch)),
    });
    order
}

/// Returns the name in which a value of one branch must be wrapped, if it must.
pub(super) fn wrapper<'a>(
    schema: &Model,
    branches: &'a [Type],
    index: usize,
    json: &str,
) -> Option<&'a str> {
    let branch = &branches[index];
    let others = || branches.iter().filter(|other| !std::ptr::eq(*other, branch));

    let first_member = json.strip_prefix("{\"").and_then(|rest| rest.split_once('"'));
    let looks_wrapped =
        first_member.is_some_and(|(name, _)| branches.iter().any(|it| is_called(it, name)));
    let is_one_of_several = branch.name().is_some() && others().any(|it| it.name().is_some());
    let mut earlier = order(schema, branches).into_iter().take_while(|other| *other != index);

    if !looks_wrapped
        && !is_one_of_several
        && !earlier.any(|it| may_take(schema, &branches[it], json))
    {
        return None;
    }

    match branch {
        Type::Primitive(..) | Type::Array(..) | Type::Map(..) => Some(branch.label()),
        Type::Named(full_name) if others().any(|it| it.name() == branch.name()) => Some(full_name),
        Type::Named(_) | Type::Union(_) => branch.name(),
    }
}

/// Returns whether a wrapper names a branch.
pub(super) fn is_called(branch: &Type, name: &str) -> bool {
    !matches!(branch, Type::Union(_)) && (branch.label() == name || branch.name() == Some(name))
}

/// Returns whether the encoder may accept a value of this kind for a branch.
fn may_take(schema: &Model, branch: &Type, json: &str) -> bool {
    let is_text = json.starts_with('"');
    let is_number = json.starts_with(|first: char| first == '-' || first.is_ascii_digit());
    let as_bytes = |attributes| is_text || is_number && Decimal::of(attributes).is_some();

    match branch {
        Type::Primitive("int" | "long", attributes) if is_text => Time::of(attributes).is_some(),
        Type::Primitive("int", _) => json.parse::<i32>().is_ok(),
        Type::Primitive("long", _) => json.parse::<i64>().is_ok(),
        Type::Primitive("float" | "double", _) => is_number || is_text,
        Type::Primitive("string", _) => is_text,
        Type::Primitive("bytes", attributes) => as_bytes(attributes),
        Type::Map(..) => json.starts_with('{'),
        Type::Named(name) => {
            let definition = &schema.definitions[name];

            match definition.shape {
                Shape::Record(_) => json.starts_with('{'),
                Shape::Enum(_) => is_text,
                Shape::Fixed(_) => as_bytes(&definition.attributes),
            }
        }
        Type::Primitive(..) | Type::Array(..) | Type::Union(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use quipu_registry::languages::{Resolved, SchemaType};

    use crate::avro::{Model, decode, encode};

    #[test]
    fn decoded_value_is_encoded_in_its_branch() {
        let record = r#"{"type": "record", "name": "R", "fields": [{"name": "a", "type": "int"}]}"#;
        let map = r#"{"type": "map", "values": "int"}"#;
        let date = r#"{"type": "int", "logicalType": "date"}"#;

        for (first, second, json) in [
            (r#""string""#, r#""double""#, r#"{"double":"NaN"}"#),
            (r#""string""#, r#""double""#, "0.5"),
            (r#""long""#, r#""double""#, "2.0"),
            (r#""double""#, r#""float""#, r#"{"float":0.5}"#),
            (r#""int""#, r#""long""#, r#"{"long":1}"#),
            (date, r#""string""#, r#"{"string":"1970-01-02"}"#),
            (record, map, r#"{"map":{"a":1}}"#),
            (r#""int""#, map, r#"{"map":{"int":1}}"#),
            (
                r#"{"type": "enum", "name": "E", "symbols": ["A"]}"#,
                r#""string""#,
                r#"{"string":"A"}"#,
            ),
            (r#"{"type": "fixed", "name": "F", "size": 1}"#, r#""bytes""#, r#"{"bytes":"AA=="}"#),
        ] {
            let text = format!("[{first}, {second}]");
            let schema = Resolved { kind: SchemaType::Avro, text: &text, references: vec![] };
            let schema = Model::parse(&schema).unwrap();
            let bytes = encode(&schema, json).unwrap();

            assert_eq!(bytes[0], 2, "{json} is not in the second branch of {text}");
            assert_eq!(decode(&schema, &bytes).unwrap(), json);
        }
    }
}
