//! Fuzzes `ssl.principal.mapping.rules`: a subject gets a user or an error, and its former spelling never renames it.

use quipu_credentials::mapping_rules::MappingRules;
use quipu_credentials::subject::Subject;

/// The bytes of an input that count. Longer ones only make patterns backtrack for longer.
const MAX_BYTES: usize = 200;

/// Runs one input: the rules, a line break, and a subject.
pub fn run(data: &[u8]) {
    let text = String::from_utf8_lossy(&data[..data.len().min(MAX_BYTES)]);
    let (rules, subject) = text.split_once('\n').unwrap_or((&text, "CN=a"));

    let default = MappingRules::parse(None).expect("the default is valid");
    assert_eq!(default.user(subject).as_deref(), Ok(subject));

    let rules = match MappingRules::parse(Some(rules)) {
        Ok(rules) => rules,
        Err(why) => return assert!(why.starts_with("ssl.principal.mapping.rules"), "{why}"),
    };
    let Some(subject) = Subject::parse(subject) else {
        return assert!(
            rules.user(subject).err().is_none_or(|why| why.contains("ssl.principal.mapping.rules"))
        );
    };

    let names = rules.user_names(&subject);
    match rules.user(subject.spelling()) {
        Ok(kafkas) => assert_eq!(names.map(|names| names.name), Ok(kafkas)),
        Err(_) => {
            let former = rules.user(subject.former_spelling());
            assert!(names.is_err() || names.map(|names| names.name) == former);
        }
    }
}
