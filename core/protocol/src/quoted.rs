//! Quotes names that come from outside in messages for people. Such a name may contain control
//! characters, and may be as long as a request.

/// The most characters of a name that are quoted: the length of the longest valid topic name.
const MAX_LENGTH: usize = 249;

/// Returns a name as messages quote it: escaped, and shortened if it is longer than any valid name.
/// The limit matters because one request can cause such a message for each of ten thousand
/// partitions.
pub fn quoted(text: &str) -> String {
    let mut out: String = text.chars().take(MAX_LENGTH).flat_map(char::escape_default).collect();
    if text.chars().nth(MAX_LENGTH).is_some() {
        out.push_str("...");
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_no_name_is_escaped_and_cut_and_a_good_one_stands_as_it_is() {
        let long = "x".repeat(MAX_LENGTH);
        assert_eq!(quoted(&long), long);
        assert_eq!(quoted(&(long.clone() + "y")), long + "...");
        assert_eq!(quoted("a\n\u{1b}[31m"), "a\\n\\u{1b}[31m");
        assert!(quoted(&"\0".repeat(30_000)).len() < 2_000);
    }
}
