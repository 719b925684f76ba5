//! H19: an id that the schema registry has answered is never lost, changed or used again, and every
//! instance finds it at once.

use std::collections::BTreeMap;

use crate::claims::Verdict;
use crate::history::History;
use crate::history::schemas::{DOOMED, SCHEMAS_TOPIC, SchemaHistory, SchemaLookup};

/// Checks the claim.
pub fn check(history: &History) -> Verdict {
    let SchemaHistory { answered, lookups, found_at_end } = &history.schemas;
    if !applies(history) {
        return Ok(());
    }

    let mut texts = BTreeMap::new();
    let found = found_at_end.as_deref().unwrap_or_default();
    for version in answered.iter().chain(found) {
        let first = *texts.entry(version.id).or_insert(&version.text);
        if *first != version.text {
            return Err(format!("id {} was given to {first:?}, and to {version:?}", version.id));
        }
    }

    if let Some(lost) = answered.iter().find(|it| it.subject != DOOMED && !found.contains(it)) {
        return Err(format!("{lost:?} was answered, but in the end the registry has {found:?}"));
    }

    // Like any Kafka client, an instance may ask a broker that does not know that it is cut off.
    let outdated = || history.deposed_listed.iter().chain(&history.fenced_described);
    let is_wrong = |lookup: &&SchemaLookup| match &lookup.text {
        Some(text) => texts.get(&lookup.id) != Some(&text),
        None => !outdated().any(|at| (lookup.asked_at..=lookup.at).contains(at)),
    };
    match lookups.iter().find(is_wrong) {
        Some(lookup) => Err(format!("{lookup:?}, after {:?} was answered", texts.get(&lookup.id))),
        None => Ok(()),
    }
}

/// Returns whether an id was answered, and no damage has excused the topic.
pub fn applies(history: &History) -> bool {
    !history.schemas.answered.is_empty() && !history.is_topic_impaired(SCHEMAS_TOPIC)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::schemas::SchemaVersion;

    fn version(subject: &str, id: i64, text: &str) -> SchemaVersion {
        SchemaVersion { subject: subject.into(), version: 1, id, text: text.into() }
    }

    fn history(answered: &[SchemaVersion], found: &[SchemaVersion]) -> History {
        let found_at_end = Some(found.to_vec());
        let schemas = SchemaHistory { answered: answered.to_vec(), found_at_end, lookups: vec![] };

        History { schemas, ..History::default() }
    }

    #[test]
    fn only_a_deleted_version_may_be_missing() {
        assert!(check(&history(&[version("a", 1, "one")], &[])).is_err());
        assert!(check(&history(&[version(DOOMED, 1, "one")], &[])).is_ok());
    }

    #[test]
    fn id_of_a_deleted_version_is_not_used_again() {
        let deleted = [version(DOOMED, 1, "one")];

        assert!(check(&history(&deleted, &[version("a", 1, "two")])).is_err());
        assert!(check(&history(&deleted, &[version("a", 1, "one")])).is_ok());
    }

    #[test]
    fn only_a_deposed_leader_may_hide_an_id() {
        let one = [version("a", 1, "one")];
        let mut history = history(&one, &one);
        history.schemas.lookups.push(SchemaLookup { id: 1, text: None, asked_at: 5, at: 7 });
        assert!(check(&history).is_err());

        history.deposed_listed.push(6);
        assert!(check(&history).is_ok());
    }
}
