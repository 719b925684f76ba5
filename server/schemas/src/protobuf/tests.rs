//! Protobuf's two forms and rules of compatibility, and that they hold for real records.

use proptest::prelude::*;
use prost_reflect::DynamicMessage;
use protox::prost::Message;
use quipu_registry::languages::{Resolved, SchemaType};

use super::*;

const EVERYTHING: &str = r#"
    syntax = "proto2"; package shop;
    import "google/protobuf/descriptor.proto"; import "confluent/meta.proto"; import public "id.proto";
    option java_package = "a\"b"; option optimize_for = SPEED;
    extend google.protobuf.FieldOptions { repeated string tag = 5000; }
    message Order {
      required Id id = 2 [(tag) = "x", (tag) = "y"];
      optional string note = 1 [default = "ü\n", json_name = "Note"];
      optional bytes raw = 3 [default = "\000\"", (confluent.field_meta) = { doc: "d" params: { key: "k" value: "v" } }];
      map<string, Line> lines = 4;
      oneof payment { string card = 6; Kind kind = 5; }
      optional group Extra = 7 { repeated sint32 numbers = 8 [packed = true]; }
      message Line { optional double price = 1 [default = 1.5]; }
      enum Kind { option allow_alias = true; B = 1; A = 0; ALSO_A = 0 [deprecated = true]; reserved 5 to 9; }
      extensions 100 to max; reserved 20, 30 to 40; reserved "old";
    }
    service Shop { rpc Place(stream Order) returns (Id); }"#;

fn proto(text: &str) -> Resolved<'_> {
    let id = ("id.proto", "syntax = 'proto3'; message Id { optional int64 n = 1; }");

    Resolved { kind: SchemaType::Protobuf, text, references: vec![id] }
}

fn message(body: &str) -> String {
    format!("syntax = 'proto3'; message Order {{ {body} }}")
}

#[test]
fn compiled_file_that_is_cut_short_is_refused() {
    assert!(validate(&proto("moub")).is_err());
}

fn reasons(reader: &str, writer: &str) -> Vec<String> {
    incompatibilities(&proto(&message(reader)), &proto(&message(writer))).unwrap()
}

#[test]
fn normal_form_compiles_to_the_same_schema() {
    let normal = normalize(&proto(EVERYTHING)).unwrap();

    assert_eq!(normalize(&proto(&normal)).unwrap(), normal);
    assert_eq!(incompatibilities(&proto(&normal), &proto(EVERYTHING)).unwrap(), [""; 0]);
    for part in [
        "(.shop.tag) = \"y\"",
        "key: \"k\"",
        "json_name = \"Note\"",
        "reserved 30 to 40;",
        "stream",
    ] {
        assert!(normal.contains(part), "{part} is not in {normal}");
    }
}

#[test]
fn compiled_schema_with_references_is_stored_as_text() {
    let compiled = serialize(&proto(EVERYTHING)).unwrap();
    let stored = validate(&proto(&compiled)).unwrap();

    assert!(stored.contains("required .Id id = 2"), "{stored}");
    assert_eq!(normalize(&proto(&stored)), normalize(&proto(&compiled)));
    assert_eq!(validate(&proto(EVERYTHING)).unwrap(), EVERYTHING);
}

#[test]
fn entries_of_maps_are_declared_only_if_an_index_depends_on_it() {
    let stored = |body| validate(&proto(&serialize(&proto(&message(body))).unwrap())).unwrap();

    assert!(stored("message A {} map<string, int32> m = 1;").contains("map<string, int32> m = 1;"));
    assert!(stored("map<string, int32> m = 1; message A {}").contains("option map_entry = true;"));
}

#[test]
fn invalid_and_deep_schemas_are_refused() {
    let all = [
        (message("Missing a = 1;"), "Missing"),
        ("syntax = 'proto3'; import 'Cargo.toml';".into(), "'Cargo.toml' not found"),
        ("message A { /* } */ ".repeat(50_000), "too large"),
        (format!("package {}; message A {{}}", "a".repeat(2000)), "TooLarge"),
    ];

    for (text, reason) in all {
        let why = validate(&proto(&text)).unwrap_err();
        assert!(why.contains(reason), "{why}");
    }
}

#[test]
fn undefined_option_is_accepted_and_kept() {
    let body = "option (table) = 'orders'; map<string, int32> a = 1 [(rules).min = 1];";
    let text = message(body);

    assert_eq!(validate(&proto(&text)).unwrap(), text);
    assert_eq!(normalize(&proto(&text)).unwrap(), text);
    assert_eq!(reasons(body, "map<string, int32> a = 1;"), [""; 0]);
    assert_eq!(reasons(body, "int32 a = 1;").len(), 1);
    assert!(validate(&proto(&message("option (table) = 1; Missing a = 1;"))).is_err());
}

#[test]
fn fields_and_maps_may_come_and_go() {
    let all = [
        "",
        "int32 a = 1;",
        "int64 b = 1; map<string, string> tags = 2;",
        "oneof o { uint32 a = 1; }",
    ];

    for (reader, writer) in all.into_iter().flat_map(|reader| all.map(|writer| (reader, writer))) {
        assert_eq!(reasons(reader, writer), [""; 0]);
    }
}

#[test]
fn reason_names_the_field() {
    let all = [
        (
            "string a = 1;",
            "int32 a = 1;",
            "the field 'a' (1) of Order is written as int32, and read as string",
        ),
        ("", "message Line {}", "the reader lacks the message Order.Line"),
        (
            "oneof o { int32 a = 1; }",
            "oneof o { int32 a = 1; int32 b = 2; }",
            "'b' (2) of Order is a case of oneof o",
        ),
        (
            "oneof o { int32 a = 1; int32 b = 2; }",
            "int32 a = 1; int32 b = 2;",
            "the writer may set both",
        ),
    ];

    for (reader, writer, reason) in all {
        assert!(reasons(reader, writer).concat().contains(reason), "{:?}", reasons(reader, writer));
    }
}

#[test]
fn change_inside_a_reference_is_found() {
    let text = "syntax = 'proto3'; import 'id.proto'; message Order { Id id = 1; }";
    let changed = ("id.proto", "syntax = 'proto3'; message Id { string n = 1; }");
    let reader = Resolved { references: vec![changed], ..proto(text) };

    assert!(incompatibilities(&reader, &proto(text)).unwrap()[0].contains("'n' (1) of Id"));
}

/// Returns the body of a message with the field `a`, and a value of that in the text format.
fn fields() -> impl Strategy<Value = (String, &'static str)> {
    let types = prop::sample::select(vec![
        ("int32", "a: -1"),
        ("uint64", "a: 5000000000"),
        ("sint32", "a: -1"),
        ("fixed32", "a: 1"),
        ("double", "a: 0.5"),
        ("string", "a: 'text'"),
        ("Inner", "a: { n: 1 }"),
        ("repeated int32", "a: [1, 2]"),
        ("repeated string", "a: ['x', 'y']"),
        ("repeated Inner", "a: [{ n: 1 }]"),
        ("map<string, int32>", "a: [{ key: 'k', value: 1 }]"),
        ("map<int32, int32>", "a: [{ key: 1, value: 1 }]"),
    ]);
    let inner = prop::sample::select(vec!["int32", "int64", "fixed64"]);

    (types, inner)
        .prop_map(|((of, value), n)| (format!("{of} a = 1; message Inner {{ {n} n = 1; }}"), value))
}

proptest! {
    #[test]
    fn compatible_reader_reads_all_records((reader, _) in fields(), (writer, value) in fields()) {
        if reasons(&reader, &writer).is_empty() {
            let order = |body: &str| compile(&message(body), &[]).unwrap().messages().next().unwrap();
            let bytes = DynamicMessage::parse_text_format(order(&writer), value).unwrap().encode_to_vec();
            let read = DynamicMessage::decode(order(&reader), &bytes[..]);

            prop_assert!(read.is_ok_and(|message| message.has_field_by_name("a")));
        }
    }
}
