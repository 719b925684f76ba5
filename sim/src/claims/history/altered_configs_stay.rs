//! H13: an acknowledged change of a config stays in force, and no broker returns to an older value
//! that the change had replaced. Every value that an administrator is shown is possible.

use crate::claims::Verdict;
use crate::history::{Alteration, Fate, History, Shown};

/// Checks the claim.
pub fn check(history: &History) -> Verdict {
    if let Some(nonsense) = history.nonsense.first() {
        return Err(nonsense.clone());
    }
    if history.lost_metadata {
        return Ok(());
    }
    history.shown.iter().enumerate().try_for_each(|(place, shown)| {
        let alterations = || history.alterations.iter().filter(|a| a.topic == shown.topic);
        let told = || alterations().filter(|a| a.value == shown.value && a.fate != Fate::Failed);
        // Before the first change, the topic has no value of its own.
        let first = shown.value.is_none().then_some(&BEGINNING);
        let mut possible = told().filter(|a| a.at < shown.at).chain(first);
        let known = known_before(history, place);
        let is_new_enough = |a: &Alteration| {
            let passed = |next: &Alteration| {
                matches!(next.fate, Fate::Done(_))
                    && a.done_at < next.at
                    && is_known(next, shown, &known)
            };
            !matches!(a.fate, Fate::Done(_)) || !alterations().any(passed)
        };
        if possible.any(is_new_enough) {
            return Ok(());
        }
        let Shown { topic, by, value, asked_at, at } = shown;
        let who = by.map_or("in the end a broker".into(), |id| format!("broker {id}"));
        Err(format!(
            "{topic}: {who}, asked at {asked_at} us, shows {value:?} at {at} us; altered: {:?}",
            alterations().collect::<Vec<_>>()
        ))
    })
}

/// The state before the first change: no topic has a value of its own.
static BEGINNING: Alteration =
    Alteration { topic: String::new(), value: None, at: 0, done_at: 0, fate: Fate::Done(None) };

/// Returns the values that the same broker had shown before this one was requested.
fn known_before(history: &History, place: usize) -> Vec<&Option<String>> {
    let shown = &history.shown[place];
    let before = |s: &&Shown| s.by == shown.by && s.topic == shown.topic && s.at < shown.asked_at;
    history.shown.iter().filter(before).map(|s| &s.value).collect()
}

/// Returns true if a broker must know of a change: because it has shown the new value before, or
/// because all brokers agreed at the end of the run.
fn is_known(alteration: &Alteration, shown: &Shown, before: &[&Option<String>]) -> bool {
    let has_shown = alteration.value.is_some() && before.contains(&&alteration.value);
    has_shown || shown.by.is_none() && alteration.done_at < shown.asked_at
}

#[cfg(test)]
mod tests {
    use super::*;

    fn altered(value: Option<&str>, at: u64, done_at: u64, fate: Fate) -> Alteration {
        Alteration { topic: "t".into(), value: value.map(str::to_string), at, done_at, fate }
    }

    fn shown(by: Option<i32>, value: Option<&str>, at: u64) -> Shown {
        Shown { topic: "t".into(), by, value: value.map(str::to_string), asked_at: at, at: at + 1 }
    }

    fn holds(alterations: Vec<Alteration>, shown: Vec<Shown>) -> bool {
        check(&History { alterations, shown, ..History::default() }).is_ok()
    }

    #[test]
    fn acknowledged_config_must_be_in_effect_at_the_end() {
        let both =
            |fate| vec![altered(Some("1"), 1, 2, Fate::Done(None)), altered(Some("2"), 3, 4, fate)];
        assert!(holds(both(Fate::Done(None)), vec![shown(None, Some("2"), 9)]));
        assert!(!holds(both(Fate::Done(None)), vec![shown(None, Some("1"), 9)]), "older");
        assert!(!holds(both(Fate::Done(None)), vec![shown(None, None, 9)]), "none");
        assert!(holds(both(Fate::Unknown), vec![shown(None, Some("1"), 9)]));
        assert!(holds(both(Fate::Unknown), vec![shown(None, Some("2"), 9)]));
        assert!(!holds(both(Fate::Failed), vec![shown(None, Some("2"), 9)]), "it was refused");
        assert!(!holds(both(Fate::Done(None)), vec![shown(None, Some("3"), 9)]), "nobody said so");
    }

    #[test]
    fn broker_may_lag_but_not_return_to_an_older_config() {
        let all = || {
            vec![
                altered(Some("1"), 1, 2, Fate::Done(None)),
                altered(None, 3, 4, Fate::Done(None)),
                altered(Some("2"), 5, 6, Fate::Done(None)),
            ]
        };
        assert!(holds(all(), vec![shown(Some(1), Some("1"), 9), shown(Some(1), Some("2"), 12)]));
        assert!(!holds(all(), vec![shown(Some(1), Some("2"), 9), shown(Some(1), Some("1"), 12)]));
        assert!(!holds(all(), vec![shown(Some(1), Some("2"), 9), shown(Some(1), None, 12)]));
        assert!(
            holds(all(), vec![shown(Some(1), Some("2"), 9), shown(Some(2), Some("1"), 12)]),
            "another"
        );
        assert!(!holds(all(), vec![shown(Some(1), Some("2"), 3)]), "before it was asked for");
    }

    #[test]
    fn config_value_that_was_never_set_breaks_the_claim() {
        let nonsense = vec!["a broker is told twice".to_string()];
        assert!(check(&History { nonsense, ..History::default() }).is_err());
    }
}
