//! H19: an id that the schema registry has answered is never lost, changed or used again, and every
//! instance finds it at once.
//!
//! Damage to `_schemas` excuses the ids that were stored after the damage, and those of deleted
//! versions. Lost metadata excuses all ids, and so does damage to the topic of ids if `_schemas` is
//! then deleted.

use std::collections::BTreeMap;

use quipu_client::TopicPartition;

use crate::claims::Verdict;
use crate::history::History;
use crate::history::schemas::{
    AnsweredSchema, DOOMED, IDS_TOPIC, SCHEMAS_TOPIC, SchemaHistory, SchemaLookup,
};

/// Checks the claim.
pub fn check(history: &History) -> Verdict {
    let SchemaHistory { answered, lookups, found_at_end, .. } = &history.schemas;
    let found = found_at_end.as_deref().unwrap_or_default();

    let promised = answered.iter().filter(|answer| is_promised(history, answer));
    let promised = Vec::from_iter(promised.map(|answer| &answer.version));
    let texts = BTreeMap::from_iter(promised.iter().map(|version| (version.id, &version.text)));

    for version in answered.iter().map(|answer| &answer.version).chain(found) {
        if let Some(text) = texts.get(&version.id).filter(|text| ***text != version.text) {
            return Err(format!("id {} was given to {text:?}, and to {version:?}", version.id));
        }
    }

    let lost = promised.iter().find(|it| it.subject != DOOMED && !found.contains(it));
    if let Some(lost) = lost.filter(|_| applies(history)) {
        return Err(format!("{lost:?} was answered, but in the end the registry has {found:?}"));
    }

    // Like any Kafka client, an instance may ask a broker that does not know that it is cut off.
    let is_outdated = |lookup: &SchemaLookup| {
        history.schemas_outdated.iter().any(|at| (lookup.asked_at..=lookup.at).contains(at))
    };
    let is_wrong = |lookup: &&SchemaLookup| match (texts.get(&lookup.id), &lookup.text) {
        (Some(answered), Some(text)) => *answered != text,
        (Some(_), None) => !is_outdated(lookup),
        (None, _) => false,
    };
    match lookups.iter().find(is_wrong) {
        Some(lookup) => Err(format!("{lookup:?}, after {:?} was answered", texts.get(&lookup.id))),
        None => Ok(()),
    }
}

/// Returns whether an id was answered, and the topic can be read to its end.
pub fn applies(history: &History) -> bool {
    !history.schemas.answered.is_empty() && !history.is_topic_impaired(SCHEMAS_TOPIC)
}

/// Returns whether no damage excuses an answer. Compaction moves the trace of a deleted version
/// to a later record, and a new topic has other offsets.
fn is_promised(history: &History, answer: &AnsweredSchema) -> bool {
    let lost_from = history.excused.get(&TopicPartition::new(SCHEMAS_TOPIC, 0));
    let has_moved = answer.version.subject == DOOMED || history.schemas.is_topic_deleted;

    let has_lost_both = history.schemas.is_topic_deleted
        && history.excused.contains_key(&TopicPartition::new(IDS_TOPIC, 0));

    !history.lost_metadata
        && !has_lost_both
        && lost_from.is_none_or(|from| answer.stored_below <= *from && !has_moved)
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
        let answer = |version: &SchemaVersion| AnsweredSchema {
            version: version.clone(),
            stored_below: 2 * version.id,
        };
        let answered = answered.iter().map(answer).collect();
        let schemas = SchemaHistory { answered, found_at_end, ..SchemaHistory::default() };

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
    fn damage_excuses_only_the_ids_after_it() {
        for (lost_from, is_excused) in [(1, true), (2, false)] {
            let mut history = history(&[version("a", 1, "one"), version("a", 1, "two")], &[]);
            history.excuse_from(TopicPartition::new(SCHEMAS_TOPIC, 0), lost_from);

            assert_eq!(check(&history).is_ok(), is_excused);
        }
    }

    #[test]
    fn only_a_deposed_leader_may_hide_an_id() {
        let one = [version("a", 1, "one")];
        let mut history = history(&one, &one);
        history.schemas.lookups.push(SchemaLookup { id: 1, text: None, asked_at: 5, at: 7 });
        assert!(check(&history).is_err());

        history.schemas_outdated.push(6);
        assert!(check(&history).is_ok());
    }
}
