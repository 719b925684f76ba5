//! JSON Schema's validation and rules of compatibility, and that they hold for real values.

use proptest::prelude::*;
use quipu_registry::languages::{Resolved, SchemaType};
use serde_json::json;

use super::*;

fn schema(text: &str) -> Resolved<'_> {
    Resolved { kind: SchemaType::Json, text, references: Vec::new() }
}

fn reasons(reader: &Value, writer: &Value) -> Vec<String> {
    incompatibilities(&schema(&reader.to_string()), &schema(&writer.to_string())).unwrap()
}

#[test]
fn stored_text_keeps_its_order_and_its_strings() {
    let text = r#"{ "type": "string", "description": "a \" b \\", "maxLength": 10 }"#;

    assert_eq!(
        validate(&schema(text)).unwrap(),
        r#"{"type":"string","description":"a \" b \\","maxLength":10}"#
    );
    assert!(normalize(&schema(text)).unwrap().starts_with(r#"{"description""#));
}

#[test]
fn invalid_schemas_and_foreign_urls_are_refused() {
    let all = [
        (r#"{"properties":{"a":{"type":"text"}}}"#, "at #/properties/a/type"),
        (r#"{"$ref":"file:///schema.json"}"#, "No URL is read"),
        (r##"{"items":{"$ref":"#/definitions/missing"}}"##, "leads nowhere"),
        ("{", "not JSON"),
    ];

    for (text, reason) in all {
        let why = validate(&schema(text)).unwrap_err();
        assert!(why.contains(reason), "{why}");
    }
}

#[test]
fn true_restricts_in_not_and_in_contains() {
    for (keyword, is_restricting) in [("not", true), ("contains", true), ("propertyNames", false)] {
        assert_eq!(!reasons(&json!({ keyword: true }), &json!({})).is_empty(), is_restricting);
    }
}

#[test]
fn property_may_be_added_only_to_a_closed_object() {
    let object = |properties: Value, is_open: bool| json!({ "type": "object", "properties": properties, "additionalProperties": is_open });
    let one = json!({ "a": { "type": "string" } });
    let two = json!({ "a": { "type": "string" }, "b": { "type": "integer" } });

    assert_eq!(reasons(&object(two.clone(), false), &object(one.clone(), false)), [""; 0]);
    assert_eq!(reasons(&object(one.clone(), true), &object(two.clone(), true)), [""; 0]);
    assert!(
        reasons(&object(one.clone(), false), &object(two.clone(), false))[0]
            .starts_with("at #/b, ")
    );
    assert!(
        reasons(&object(two, true), &object(one, true))[0].contains("the writer's object is open")
    );
}

#[test]
fn recursive_schema_and_its_references_are_compared() {
    let tree = json!({
        "type": "object",
        "properties": { "next": { "oneOf": [{ "type": "null" }, { "$ref": "#" }] }, "id": { "$ref": "id.json" } },
    });
    let tree = tree.to_string();
    let [wide, narrow] = [r#"{"type":"number"}"#, r#"{"type":"integer"}"#]
        .map(|id| Resolved { references: vec![("id.json", id)], ..schema(&tree) });

    assert!(validate(&wide).is_ok());
    assert_eq!(incompatibilities(&wide, &narrow).unwrap(), [""; 0]);
    assert!(
        incompatibilities(&narrow, &wide).unwrap().iter().any(|it| it.starts_with("at #/id, "))
    );
}

#[test]
fn closed_object_beside_a_pattern_is_compatible_with_itself() {
    let closed = json!({ "additionalProperties": false });
    let both = json!({ "allOf": [closed, { "patternProperties": { "^a": { "type": "null" } } }] });

    assert_eq!(reasons(&both, &both), [""; 0]);
}

fn schemas() -> impl Strategy<Value = Value> {
    let plain = prop::sample::select(vec![
        json!(true),
        json!(false),
        json!({ "type": "null" }),
        json!({ "type": "string" }),
        json!({ "type": "string", "maxLength": 1 }),
        json!({ "type": "string", "minLength": 1, "pattern": "^a" }),
        json!({ "type": ["string", "integer"] }),
        json!({ "type": "integer", "minimum": 1 }),
        json!({ "type": "integer", "multipleOf": 2 }),
        json!({ "type": "number" }),
        json!({ "type": "number", "exclusiveMinimum": 1 }),
        json!({ "maximum": 1 }),
        json!({ "enum": [1, "a", null] }),
        json!({ "const": null }),
        json!({ "not": { "type": "string" } }),
    ]);

    plain.prop_recursive(2, 6, 2, |inner| {
        let two = || (inner.clone(), inner.clone());
        let object = (two(), any::<bool>()).prop_map(|((a, others), is_required)| {
            let required = Vec::from_iter(is_required.then_some("a"));
            json!({ "type": "object", "properties": { "a": a }, "additionalProperties": others, "required": required })
        });

        prop_oneof![
            object,
            two().prop_map(|(a, others)| json!({ "patternProperties": { "^a": a }, "additionalProperties": others })),
            inner.clone().prop_map(|items| json!({ "type": "array", "items": items })),
            two().prop_map(|(first, rest)| json!({ "type": "array", "items": [first], "additionalItems": rest })),
            two().prop_map(|(one, other)| json!({ "anyOf": [one, other] })),
            two().prop_map(|(one, other)| json!({ "allOf": [one, other] })),
        ]
    })
}

fn values() -> Vec<Value> {
    let plain = json!([null, true, 0, 1, 2, 1.5, "", "a", "bb", [], {}]);
    let plain = plain.as_array().unwrap();
    let nested = plain.iter().flat_map(|it| {
        [
            json!([it]),
            json!([1, it]),
            json!(["a", it]),
            json!({ "a": it }),
            json!({ "b": it }),
            json!({ "ab": it }),
        ]
    });

    plain.iter().cloned().chain(nested).collect()
}

#[test]
fn recursive_schema_with_unevaluated_properties_validates_a_value() {
    let text = json!({
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "allOf": [{ "$ref": "#" }],
        "unevaluatedProperties": false,
    });

    assert_eq!(values::JsonSchema::new(&schema(&text.to_string())).validate("{}"), Ok(()));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(3000))]

    #[test]
    fn compatible_reader_accepts_all_values(reader in schemas(), writer in schemas()) {
        prop_assert_eq!(reasons(&reader, &reader), [""; 0]);

        if reasons(&reader, &writer).is_empty() {
            let [reader, writer] = [reader, writer].map(|it| jsonschema::draft7::new(&it).unwrap());

            for value in values().iter().filter(|value| writer.is_valid(value)) {
                prop_assert!(reader.is_valid(value), "{value}");
            }
        }
    }
}
