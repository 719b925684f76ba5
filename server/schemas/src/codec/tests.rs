//! What is encoded is decoded again, and what does not fit is refused with its place.

use super::*;

const ORDER: &str = r#"{"type": "record", "name": "a.Order", "fields": [
    {"name": "id", "type": "long"},
    {"name": "total", "type": {"type": "bytes", "logicalType": "decimal", "precision": 30, "scale": 2}},
    {"name": "at", "type": {"type": "long", "logicalType": "timestamp-millis"}, "default": 0},
    {"name": "note", "type": ["null", "string"], "default": null},
    {"name": "items", "type": {"type": "array", "items": "Item"}, "default": []}]}"#;
const ITEM: &str =
    r#"{"type": "record", "name": "a.Item", "fields": [{"name": "n", "type": "int"}]}"#;

fn codec(kind: SchemaType, text: &str, references: &[(&str, &str)]) -> Codec {
    Codec::new(&Resolved { kind, text, references: references.to_vec() }).unwrap()
}

fn round_trip(codec: &Codec, json: &str) -> String {
    codec.encode(json, None).map_or_else(|why| why, |bytes| codec.decode(&bytes).unwrap().json)
}

#[test]
fn avro_values_stay_exact() {
    let events = r#"[{"type": "record", "name": "a.Paid", "fields": []},
        {"type": "record", "name": "a.Cancelled", "fields": []}]"#;
    let cents =
        r#"{"type": "fixed", "name": "C", "size": 20, "logicalType": "decimal", "precision": 40}"#;

    for (schema, json) in [
        (r#""long""#, "-9223372036854775808"),
        (r#""float""#, "0.1"),
        (r#""double""#, r#""-inf""#),
        (r#""bytes""#, r#""AP8=""#),
        (r#"{"type": "bytes", "logicalType": "decimal", "scale": 20}"#, "-0.10000000000000000001"),
        (r#"{"type": "bytes", "logicalType": "decimal"}"#, "128"),
        (r#"{"type": "int", "logicalType": "date"}"#, r#""1969-12-31""#),
        (r#"{"type": "long", "logicalType": "time-micros"}"#, r#""23:59:59.000001""#),
        (r#"{"type": "map", "values": ["null", "int", "long"]}"#, r#"{"a":null,"b":4294967296}"#),
        (events, r#"{"Cancelled":{}}"#),
        (r#"["float", "double"]"#, "1.23456789012345"),
        (r#"["double", "long"]"#, "9007199254740993"),
        (r#"["bytes", "string"]"#, r#""abcd""#),
        (r#"["bytes", "string"]"#, r#"{"bytes":"abcd"}"#),
        ("/* a \" */ [\"int\", // b\n {\"type\": \"string\", \"doc\": \"//\"}]", "1"),
    ] {
        assert_eq!(round_trip(&codec(SchemaType::Avro, schema, &[]), json), json, "{schema}");
    }

    let padded = codec(SchemaType::Avro, cents, &[]).encode("-1", None);
    assert_eq!(padded, Ok(vec![0xff; 20]));
}

#[test]
fn avro_record_gets_its_defaults_and_takes_named_branches() {
    let order = codec(SchemaType::Avro, ORDER, &[("item", ITEM)]);

    assert_eq!(
        round_trip(&order, r#"{"id": 1, "total": "12.5", "note": {"string": "a"}}"#),
        r#"{"id":1,"total":12.50,"at":"1970-01-01T00:00:00Z","note":"a","items":[]}"#
    );
}

#[test]
fn avro_misfit_is_refused_with_its_place() {
    let order = codec(SchemaType::Avro, ORDER, &[("item", ITEM)]);

    for (fields, why) in [
        (r#""total": 0.125"#, "at total, it must be a decimal within"),
        (r#""totl": 1"#, "at totl, the schema has no such field"),
        (r#""note": null"#, "at total, it is missing"),
        (r#""total": 1, "note": 5"#, "at note, it must be a string"),
        (r#""total": 1, "at": "2027-01-01T00:00:00.0001Z""#, "at at, it must be like"),
        (r#""total": 1, "items": [{"n": 2147483648}]"#, "at items.0.n, it must be a whole"),
    ] {
        let refusal = round_trip(&order, &format!(r#"{{"id": 1, {fields}}}"#));
        assert!(refusal.starts_with(why), "{refusal}");
    }
}

#[test]
fn branches_that_fit_alike_do_not_take_for_ever() {
    let twins = r#"{"type": "record", "name": "A", "fields": [{"name": "n", "type": ["A",
        {"type": "record", "name": "B", "fields": [{"name": "n", "type": ["A", "B"]}]}]}]}"#;
    let json = format!("{}1{}{}", r#"{"n":"#.repeat(45), " ".repeat(10_000), "}".repeat(45));

    assert!(codec(SchemaType::Avro, twins, &[]).encode(&json, None).is_err());
}

#[test]
fn protobuf_message_is_chosen_by_its_name() {
    let text = "syntax = 'proto3'; package a; message First { int32 n = 1; }
        message Outer { map<string, string> tags = 1; message Inner { int64 order_id = 1; } }";
    let file = codec(SchemaType::Protobuf, text, &[]);

    assert_eq!(file.encode(r#"{"n": 7}"#, None), Ok(vec![0, 8, 7]));
    assert_eq!(file.encode(r#"{"order_id": 7}"#, Some("Inner")), Ok(vec![4, 2, 0, 8, 7]));
    assert!(file.encode(r#"{"m": 7}"#, None).unwrap_err().contains("'m'"));
    assert!(file.encode("{}", Some("Other")).unwrap_err().ends_with("a.Outer, a.Outer.Inner"));
}

#[test]
fn json_is_validated_with_references_and_no_url() {
    let order = r#"{"properties": {"id": {"$ref": "id.json"}}}"#;
    let with_id = codec(SchemaType::Json, order, &[("id.json", r#"{"type": "integer"}"#)]);

    assert_eq!(round_trip(&with_id, r#"{"id": 1}"#), r#"{"id": 1}"#);
    assert!(round_trip(&with_id, r#"{"id": "a"}"#).starts_with("at #/id, "));

    let foreign = codec(SchemaType::Json, r#"{"$ref": "file:///schema.json"}"#, &[]);
    assert!(round_trip(&foreign, "1").contains("none of the schema's references"));
}

#[test]
fn json_schema_that_only_refers_to_itself_ends() {
    for endless in [r##"{"$ref": "#"}"##, r##"{"allOf": [{"not": {"$ref": "#"}}]}"##] {
        // Either answer is right.
        let answer = codec(SchemaType::Json, endless, &[]).encode("1", None);
        assert!(answer.is_err() || answer == Ok(b"1".to_vec()));
    }
}
