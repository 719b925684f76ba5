//! The fields of messages according to the schema. Messages are built from them without the codec
//! under test.

use std::sync::LazyLock;

use quipu_protocol::wire::schema_lines;

/// The schema of all messages. Printing it takes longer than starting dozens of brokers.
static SCHEMA: LazyLock<Vec<String>> = LazyLock::new(schema_lines);

/// A field of a message in one version.
#[derive(Clone, Debug)]
pub struct Node {
    /// Its name.
    pub name: String,
    /// The name of its type in Kafka's message definitions.
    pub kind: String,
    /// Whether it is an array of that type.
    pub array: bool,
    /// Whether it may be null.
    pub nullable: bool,
    /// Its tag, if it is a tagged field.
    pub tag: Option<u32>,
    /// The fields of its structure.
    pub inside: Vec<Node>,
}

/// Returns the fields of one message in one version, in wire order.
///
/// # Panics
/// Panics if there is no such message.
pub fn fields(message: &str, version: i16) -> Vec<Node> {
    let prefix = format!("{message} {version} ");
    let mut root: Vec<Node> = Vec::new();
    let mut count = 0;
    for row in SCHEMA.iter().filter_map(|line| line.strip_prefix(&prefix)) {
        let columns: Vec<&str> = row.split(' ').collect();
        count += 1;
        let [path, kind, null, tag] = columns[..] else { continue };
        let mut level = &mut root;
        for _ in path.matches('.') {
            level = &mut level.last_mut().expect("a structure comes before its fields").inside;
        }
        level.push(Node {
            name: path.rsplit('.').next().unwrap_or(path).trim_end_matches("[]").to_owned(),
            kind: kind.trim_start_matches("[]").to_owned(),
            array: kind.starts_with("[]"),
            nullable: null == "null",
            tag: tag.parse().ok(),
            inside: Vec::new(),
        });
    }
    assert!(count > 0, "the schema has no {message} {version}");
    root
}

/// Appends a number in Kafka's variable-length encoding.
pub fn uvarint(mut value: u64, out: &mut Vec<u8>) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}
