//! Avro's normal form, its rules of compatibility, and that they hold for real records.

use apache_avro::Schema;
use apache_avro::reader::datum::GenericDatumReader;
use apache_avro::types::Value as Datum;
use apache_avro::writer::datum::GenericDatumWriter;
use proptest::prelude::*;
use quipu_registry::languages::{Resolved, SchemaType};
use serde_json::{Value, json};

use super::*;

fn avro(text: &str) -> Resolved<'_> {
    Resolved { kind: SchemaType::Avro, text, references: Vec::new() }
}

fn record(fields: Value) -> String {
    json!({ "type": "record", "name": "Order", "fields": fields }).to_string()
}

fn reasons(reader: &str, writer: &str) -> Vec<String> {
    incompatibilities(&avro(reader), &avro(writer)).unwrap()
}

#[test]
fn spellings_have_one_normal_form() {
    let normal = r#"{"type":"record","name":"A","namespace":"x","fields":[{"name":"a","type":"int","default":1},{"name":"b","type":["null","A"]}]}"#;
    let other = r#"{"fields": [{"default": 1, "type": {"type": "int"}, "name": "a"},
                    {"name": "b", "type": ["null", "x.A"]}], "name": "x.A", "type": "record"}"#;

    assert_eq!(validate(&avro(normal)).unwrap(), normal);
    assert_eq!(validate(&avro(other)).unwrap(), normal);
}

#[test]
fn invalid_schemas_are_refused_with_the_reason() {
    let deep = "[".repeat(100_000);
    let all = [
        (record(json!([{ "name": "a", "type": "Missing" }])), "'Missing' is not defined"),
        (record(json!([{ "name": "a" }])), "the field 'a' of 'Order' lacks `type`"),
        (record(json!([{ "name": "a-b", "type": "int" }])), "a-b"),
        (record(json!([{ "name": "a", "type": "int", "default": "x" }])), "default"),
        (deep, "recursion limit"),
    ];

    for (text, reason) in all {
        let why = validate(&avro(&text)).unwrap_err();
        assert!(why.contains(reason), "{why}");
    }
}

#[test]
fn schema_with_an_invalid_name_can_still_be_compared() {
    let text = record(json!([{ "name": "a-b", "type": "int" }]));

    assert_eq!(reasons(&text, &text), [""; 0]);
}

#[test]
fn reason_names_the_field() {
    let old = record(json!([{ "name": "id", "type": "long" }]));
    let new =
        record(json!([{ "name": "id", "type": "int" }, { "name": "note", "type": "string" }]));

    assert_eq!(
        reasons(&new, &old),
        [
            "the field 'id' of Order is written as long, and read as int",
            "the field 'note' of Order has no default, and the writer lacks it"
        ]
    );
    assert_eq!(reasons(&old, &new), [""; 0]);
}

#[test]
fn aliases_and_defaults_of_enums_count() {
    let kind = |symbols: Value| json!({ "type": "enum", "name": "Kind", "symbols": symbols });
    let old = record(json!([{ "name": "kind", "type": kind(json!(["A", "B"])) }]));
    let mut narrow = kind(json!(["A"]));
    let renamed = |of: &Value| record(json!([{ "name": "sort", "aliases": ["kind"], "type": of }]));

    assert_eq!(reasons(&renamed(&narrow), &old).len(), 1);
    narrow["default"] = "A".into();
    assert_eq!(reasons(&renamed(&narrow), &old), [""; 0]);
}

#[test]
fn change_inside_a_reference_is_found() {
    let order = record(json!([{ "name": "price", "type": "Money" }]));
    let money = |of: &str| {
        json!({ "type": "record", "name": "Money", "fields": [{ "name": "cents", "type": of }] })
            .to_string()
    };
    let texts = [money("string"), money("long")];
    let [reader, writer] =
        texts.each_ref().map(|it| Resolved { references: vec![("Money", it)], ..avro(&order) });

    assert_eq!(
        validate(&reader).unwrap(),
        r#"{"type":"record","name":"Order","fields":[{"name":"price","type":"Money"}]}"#
    );
    assert!(incompatibilities(&reader, &writer).unwrap()[0].contains("'cents' of Money"));
}

/// A type with values that take each branch of its unions.
type Typed = (Value, Vec<Datum>);

fn plain_types() -> impl Strategy<Value = Typed> + Clone {
    let symbols = |symbols: &[&str]| {
        let values =
            symbols.iter().zip(0..).map(|(name, index)| Datum::Enum(index, name.to_string()));
        (json!({ "type": "enum", "name": "Kind", "symbols": symbols }), values.collect())
    };

    prop::sample::select(vec![
        (json!("null"), vec![Datum::Null]),
        (json!("int"), vec![Datum::Int(-7)]),
        (json!("long"), vec![Datum::Long(i64::MAX)]),
        (json!("double"), vec![Datum::Double(0.5)]),
        (json!("string"), vec![Datum::String("text".into())]),
        symbols(&["A"]),
        symbols(&["A", "B"]),
    ])
}

fn field_types() -> impl Strategy<Value = Typed> {
    let union = (plain_types(), plain_types()).prop_map(|(first, second)| {
        let branches = [first.1, second.1].into_iter().zip(0..);
        let values = branches
            .flat_map(|(all, index)| all.into_iter().map(move |it| Datum::Union(index, it.into())));
        (json!([first.0, second.0]), values.collect())
    });
    let array = plain_types().prop_map(|(items, values)| {
        (json!({ "type": "array", "items": items }), vec![Datum::Array(values)])
    });

    prop_oneof![plain_types(), union, array]
}

fn records() -> impl Strategy<Value = (String, Vec<Datum>)> {
    (field_types(), prop::option::of(any::<bool>())).prop_map(|((of, values), second)| {
        let mut fields = vec![json!({ "name": "a", "type": of })];
        fields.extend(second.map(|has_default| match has_default {
            true => json!({ "name": "b", "type": "int", "default": 0 }),
            false => json!({ "name": "b", "type": "int" }),
        }));

        let other = second.map(|_| ("b".to_owned(), Datum::Int(1)));
        let datum =
            |value| Datum::Record([("a".into(), value)].into_iter().chain(other.clone()).collect());
        (record(fields.into()), values.into_iter().map(datum).collect())
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(3000))]

    #[test]
    fn compatible_reader_reads_all_records((reader, _) in records(), (writer, data) in records()) {
        let are_valid = validate(&avro(&reader)).is_ok() && validate(&avro(&writer)).is_ok();

        if are_valid && reasons(&reader, &writer).is_empty() {
            let [reader, writer] = [reader, writer].map(|text| Schema::parse_str(&text).unwrap());
            let encoder = GenericDatumWriter::builder(&writer).build().unwrap();
            let decoder = GenericDatumReader::builder(&writer).reader_schema(&reader).build().unwrap();

            for datum in data {
                let bytes = encoder.write_value_to_vec(datum).unwrap();
                prop_assert!(decoder.read_value(&mut &bytes[..]).is_ok());
            }
        }
    }
}
