//! Fuzzes `ssl.principal.mapping.rules`: a subject gets an error, or the user of one of its
//! spellings.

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
        Err(why) => {
            return assert!(why.to_string().starts_with("ssl.principal.mapping.rules"), "{why}");
        }
    };
    let Some(subject) = Subject::parse(subject) else {
        return assert!(
            rules
                .user(subject)
                .err()
                .is_none_or(|why| why.to_string().contains("ssl.principal.mapping.rules"))
        );
    };

    let Ok(names) = rules.user_names(&subject) else { return };
    let of_either =
        [subject.spelling(), subject.former_spelling()].map(|spelling| rules.user(spelling));
    assert!(of_either.contains(&Ok(names.name.clone())), "{names:?} is none of {of_either:?}");

    if subject.spelling() == subject.former_spelling() {
        assert_eq!(names.former_name, None);
    }
}
