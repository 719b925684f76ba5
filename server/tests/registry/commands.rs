//! `quipu schema`, and records with a schema in `produce`, `consume` and `audit`.

use std::process::Output;

use super::broker_with_registry;
use crate::broker::Broker;

const FIRST: &str =
    r#"{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}]}"#;
const SECOND: &str = r#"{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"},
    {"name": "note", "type": "string", "default": ""}]}"#;

/// A broker whose topic `orders` has the first schema.
struct Shop(Broker, String);

impl Shop {
    fn start() -> Shop {
        let (broker, url) = broker_with_registry();
        let shop = Shop(broker, url);

        assert_eq!(
            shop.said("schema register orders-value -", FIRST),
            "registered version 1 of orders-value, id 1\n"
        );
        shop
    }

    fn run(&self, line: &str, input: &str) -> Output {
        let words = line.split(' ').chain(["--schema-registry", &self.1]);

        self.0.run_with(&Vec::from_iter(words), input)
    }

    fn said(&self, line: &str, input: &str) -> String {
        let output = self.run(line, input);

        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    /// Returns the exit code, and all that was written.
    fn failed(&self, line: &str, input: &str) -> (i32, String) {
        let Output { status, stdout, stderr } = self.run(line, input);

        (status.code().unwrap(), String::from_utf8([stdout, stderr].concat()).unwrap())
    }
}

#[test]
fn versions_are_listed_shown_and_compared() {
    let shop = Shop::start();
    shop.said(
        "schema register orders-value -",
        &format!("\u{feff}{}", SECOND.replace('\n', "\r\n")),
    );

    assert_eq!(shop.said("schema list", ""), "orders-value\n");
    assert_eq!(shop.said("schema list orders-value", ""), "1\n2\n");
    assert!(shop.said("schema diff orders-value", "").contains("+       \"name\": \"note\","));

    let shown = shop.said("schema show --id 1", "");
    assert_eq!(shown, shop.said("schema show orders-value 1", ""));
    assert!(shop.said("schema register orders-value -", &shown).contains("already: version 1"));
}

#[test]
fn check_fails_for_an_incompatible_schema_and_for_a_misspelt_subject() {
    let shop = Shop::start();
    assert_eq!(shop.said("schema check orders-value -", SECOND), "compatible with orders-value\n");

    let (code, text) =
        shop.failed("schema check orders-value -", &SECOND.replace(r#", "default": """#, ""));
    assert!(code == 3 && text.contains("'note'"), "{text}");

    assert_eq!(shop.failed("schema check order-value -", SECOND).0, 1);
    shop.said("schema check order-value - --allow-new", SECOND);
    assert_eq!(shop.said("schema list orders-value", ""), "1\n");
}

#[test]
fn records_are_encoded_decoded_filtered_and_audited() {
    let shop = Shop::start();
    shop.said("produce orders --encode", "{\"id\": 1}\n{\"id\": 3}\n");

    assert_eq!(shop.said("consume orders -e -c1", ""), "\0\0\0\0\u{1}\u{2}\n");
    assert_eq!(shop.said("consume orders -e --decode --filter id>1", ""), "{\"id\":3}\n");

    let (code, report) = shop.failed("audit orders --decode --id-field id", "");
    assert!(code == 3 && report.contains("gap"), "{report}");
}

#[test]
fn line_that_does_not_fit_stops_the_producer() {
    let shop = Shop::start();
    let (code, text) =
        shop.failed("produce orders --encode", "{\"id\": 1}\n{\"id\": 1.5}\n{\"id\": 3}\n");

    assert!(
        code == 1 && text.contains("record 2 has a value that does not fit the schema: at id,"),
        "{text}"
    );
    assert_eq!(shop.said("consume orders -e --decode", ""), "{\"id\":1}\n");
}

#[test]
fn group_does_not_pass_a_record_that_is_not_decoded() {
    let shop = Shop::start();
    shop.said("produce orders --encode", "{\"id\": 1}\n");
    shop.said("produce orders", "\0\0\0\0\u{9}\u{2}\n");
    shop.0.said(&["group", "reset-offsets", "--group=g", "--topic=orders", "--to=earliest"]);

    let (code, text) = shop.failed("consume orders -e --decode --group g", "");
    assert!(
        code == 1 && text.contains("offset 1: the value is not decoded with schema 9"),
        "{text}"
    );
    assert_eq!(shop.said("consume orders -e --group g -f %o", ""), "1");
}

#[test]
fn cluster_on_another_host_has_no_default_registry() {
    let broker = Broker::start();
    let refusal = broker.complained(&["produce", "orders", "--encode", "-b", "kafka.invalid"]);

    assert!(refusal.contains("--schema-registry URL"), "{refusal}");
}

#[test]
fn deleted_topic_is_written_back() {
    let shop = Shop::start();
    shop.said("produce orders --encode", "{\"id\": 1}\n\n{\"id\": 2}\n");

    let deletion = shop.0.run_with(&["topic", "delete", "_schemas"], "");
    assert!(String::from_utf8_lossy(&deletion.stderr).contains("the schemas of records"));
    assert!(shop.failed("schema register orders-value -", SECOND).1.contains("write-back"));

    assert!(shop.said("schema write-back", "").ends_with(": 1\n"));
    assert!(shop.said("schema register orders-value -", SECOND).contains("version 2"));
    assert_eq!(shop.said("consume orders -e --decode", ""), "{\"id\":1}\n{\"id\":2}\n");
}
