//! Fuzzes JAAS, as a setting and as a file: errors quote nothing, and options survive being written
//! and read again.

use quipu_credentials::jaas;
use quipu_credentials::jaas::Entry;

/// Runs one input, which is the text.
pub fn run(data: &[u8]) {
    let text = String::from_utf8_lossy(data);

    if let Some(entry) = jaas::single_entry(&text) {
        check_round_trip(&entry);
    }

    match jaas::file(&text) {
        Ok(sections) => sections.values().flatten().for_each(check_round_trip),
        Err(why) => check_error(&why.to_string()),
    }
}

fn check_round_trip(entry: &Entry) {
    let quote = |text: &str| format!("\"{}\"", text.replace('\\', r"\\").replace('"', "\\\""));
    let options =
        entry.options.iter().map(|(name, value)| format!(" {}={}", quote(name), quote(value)));

    let written = format!("{} required{};", quote(&entry.module), options.collect::<String>());
    let read = jaas::single_entry(&written).expect("a written entry can be read");

    assert_eq!((&read.module, &read.options), (&entry.module, &entry.options));
}

/// Checks that an error is the number of a line, and one of the texts that do not depend on the
/// file.
fn check_error(why: &str) {
    let reason = |why: &str| {
        let (line, reason) = why.strip_prefix("line ")?.split_once(": ")?;
        line.parse::<usize>().is_ok().then(|| reason.to_owned())
    };
    let known = ["?", "A {}; A {};"].map(|text| reason(&jaas::file(text).err()?.to_string()));

    assert!(reason(why).is_some() && known.contains(&reason(why)), "{why}");
}
