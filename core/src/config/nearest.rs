//! Finding the name that a person probably meant: the nearest one by edit distance.

/// Returns the name nearest to `wrong`, or `None` if more than a third of its letters would have to
/// change.
pub fn nearest<'a>(wrong: &str, names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    // A name that is longer than any config is not a typing error, and comparing it would waste
    // time.
    if wrong.is_empty() || wrong.len() > 128 {
        return None;
    }

    let (distance, name) =
        names.into_iter().map(|name| (distance(wrong, name), name)).min_by_key(|(d, _)| *d)?;
    (distance <= wrong.chars().count().div_ceil(3)).then_some(name)
}

/// A name that is in no table, with the name that was probably meant.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("Unknown {what} '{name}'{}", hint(.nearest.as_deref()))]
pub struct UnknownName {
    what: String,
    name: String,
    nearest: Option<String>,
}

impl UnknownName {
    /// Looks for the nearest of `names`. `what` is the sort of name, such as "topic config".
    pub fn new<'a>(what: &str, wrong: &str, names: impl IntoIterator<Item = &'a str>) -> Self {
        UnknownName {
            what: what.to_owned(),
            name: wrong.chars().take(128).collect(),
            nearest: nearest(wrong, names).map(str::to_owned),
        }
    }
}

fn hint(nearest: Option<&str>) -> String {
    nearest.map(|name| format!("; did you mean '{name}'?")).unwrap_or_default()
}

/// Returns the error message for an unknown name. `what` is the sort of name: "topic config",
/// "setting".
pub fn unknown<'a>(what: &str, wrong: &str, names: impl IntoIterator<Item = &'a str>) -> String {
    UnknownName::new(what, wrong, names).to_string()
}

/// Returns the Levenshtein distance in characters.
fn distance(a: &str, b: &str) -> usize {
    let b: Vec<char> = b.chars().collect();
    let mut row: Vec<usize> = (0..=b.len()).collect();
    for (i, from) in a.chars().enumerate() {
        let mut diagonal = row[0];
        row[0] = i + 1;
        for (j, to) in b.iter().enumerate() {
            let replaced = diagonal + usize::from(from != *to);
            diagonal = row[j + 1];
            row[j + 1] = replaced.min(row[j] + 1).min(diagonal + 1);
        }
    }

    row[b.len()]
}

#[cfg(test)]
mod tests {
    use super::{distance, nearest, unknown};

    #[test]
    fn distance_counts_insertions_deletions_and_replacements() {
        assert_eq!(distance("kitten", "sitting"), 3);
        assert_eq!(distance("", "abc"), 3);
        assert_eq!(distance("abc", "abc"), 0);
    }

    #[test]
    fn misspelt_name_gets_a_suggestion() {
        let names = ["retention.ms", "retention.bytes", "segment.ms"];
        assert_eq!(nearest("retentoin.ms", names), Some("retention.ms"));
        assert_eq!(nearest("xyzzy", names), None);
        assert_eq!(nearest(&"x".repeat(5000), names), None);
        assert_eq!(
            unknown("topic config", "segmentms", names),
            "Unknown topic config 'segmentms'; did you mean 'segment.ms'?"
        );
    }
}
