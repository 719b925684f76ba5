//! Ten bugs that other registries have had, each under the number of its report.

use serde_json::{Value, json};

use super::{broker_with_registry, fixed, get, register, request};

fn post(url: &str, subject: &str, body: &Value) -> (u16, Value) {
    request(url, &format!("POST /subjects/{subject}/versions"), "", &body.to_string())
}

fn delete(url: &str, path: &str) {
    assert_eq!(request(url, &format!("DELETE {path}"), "", "").0, 200, "{path}");
}

/// Returns a Protobuf schema, which imports `money.proto` if a version of that is given.
fn protobuf(text: &str, money: Option<i32>) -> Value {
    let reference =
        |version| json!({ "name": "money.proto", "subject": "money", "version": version });
    let import = if money.is_some() { "import 'money.proto';" } else { "" };

    json!({
        "schemaType": "PROTOBUF",
        "schema": format!("syntax = 'proto3'; {import} {text}"),
        "references": Vec::from_iter(money.map(reference)),
    })
}

/// Registers `money` with two versions that cannot read each other, and `orders` with the first.
/// Returns the id of that.
fn orders_with_money(url: &str) -> Value {
    request(url, "PUT /config/money", "", r#"{"compatibility":"NONE"}"#);
    for cents in ["int64", "string"] {
        let money = protobuf(&format!("message Money {{ {cents} cents = 1; }}"), None);
        assert_eq!(post(url, "money", &money).0, 200);
    }

    post(url, "orders", &protobuf(ORDER, Some(1))).1["id"].clone()
}

const ORDER: &str = "message Order { Money total = 1; }";

#[test]
fn karapace_876_different_schemas_get_different_ids() {
    let (_broker, url) = broker_with_registry();
    let first = orders_with_money(&url);

    // Only the reference differs.
    let (status, other) = post(&url, "refunds", &protobuf(ORDER, Some(2)));
    assert_eq!((status, first, &other["id"]), (200, json!(3), &json!(4)));
}

#[test]
fn redpanda_17091_deleted_schema_cannot_return_after_compaction() {
    let (broker, url) = broker_with_registry();
    let key = r#"{"keytype":"SCHEMA","seq":1,"node":0,"subject":"a","version":1,"magic":1}"#;
    let value = r#"{"subject":"a","version":1,"id":1,"schema":"\"int\"","deleted":true}"#;
    broker.said(&["topic", "create", "_schemas", "--config", "cleanup.policy=compact"]);
    broker.said_with(&["produce", "_schemas", "-K", "|"], &format!("{key}|{value}\n"));

    delete(&url, "/subjects/a?permanent=true");
    let keys = broker.said(&["consume", "_schemas", "-e", "--committed", "-f", "%k %S\\n"]);
    assert!(keys.contains(&format!("{key} -1\n")), "no tombstone has the key's bytes: {keys}");
}

#[test]
fn redpanda_18561_deleted_schema_is_registered_again() {
    let (_broker, url) = broker_with_registry();
    register(&url, "a", fixed(1));
    delete(&url, "/subjects/a/versions/1");

    assert_eq!(register(&url, "a", fixed(1)).1["id"], 1);
    assert_eq!(get(&url, "/subjects/a/versions/latest")["version"], 2);
}

#[test]
fn redpanda_29611_incompatible_change_in_a_reference_is_refused() {
    let (_broker, url) = broker_with_registry();
    orders_with_money(&url);

    let (status, refusal) = post(&url, "orders", &protobuf(ORDER, Some(2)));
    assert!(status == 409 && refusal.to_string().contains("cents"), "{refusal}");
}

#[test]
fn redpanda_11194_schema_by_id_has_its_references() {
    let (_broker, url) = broker_with_registry();
    let found = get(&url, &format!("/schemas/ids/{}", orders_with_money(&url)));

    assert_eq!(found["references"], protobuf("", Some(1))["references"]);
}

#[test]
fn redpanda_5771_usual_imports_are_built_in() {
    let (_broker, url) = broker_with_registry();
    let text = "import 'google/protobuf/timestamp.proto'; import 'google/type/date.proto';
        import 'confluent/type/decimal.proto'; import 'confluent/meta.proto';
        message A { google.protobuf.Timestamp a = 1; google.type.Date b = 2; confluent.type.Decimal c = 3; }";

    assert_eq!(post(&url, "a", &protobuf(text, None)).0, 200);
}

#[test]
fn redpanda_30374_map_field_may_be_removed() {
    let (_broker, url) = broker_with_registry();

    for fields in ["int32 a = 1; map<string, string> tags = 2;", "int32 a = 1;"] {
        assert_eq!(post(&url, "a", &protobuf(&format!("message A {{ {fields} }}"), None)).0, 200);
    }
}

#[test]
fn redpanda_23038_null_metadata_and_rules_are_accepted() {
    let (_broker, url) = broker_with_registry();
    let body =
        json!({ "schema": "\"int\"", "metadata": null, "ruleSet": null, "references": null });

    assert_eq!(post(&url, "a", &body).0, 200);
}

#[test]
fn karapace_1273_unknown_route_has_a_code_and_a_message() {
    let (_broker, url) = broker_with_registry();
    let (status, body) = request(&url, "GET /associations/resources/-/orders", "", "");

    assert_eq!(
        (status, &body["error_code"], body["message"].is_string()),
        (404, &json!(404), true)
    );
}

#[test]
fn karapace_1263_schema_with_references_is_serialized() {
    let (_broker, url) = broker_with_registry();
    let id = orders_with_money(&url);

    // The compiled form is the same schema.
    let compiled = get(&url, &format!("/schemas/ids/{id}?format=serialized"));
    assert!(!compiled["schema"].as_str().unwrap().contains(' '), "{compiled}");
    assert_eq!(request(&url, "POST /subjects/orders", "", &compiled.to_string()).1["id"], id);
}
