//! Numbers that a test reads from environment variables: a seed, a number of rounds.

/// Returns the number in an environment variable, if the variable is set.
///
/// # Panics
/// Panics if the variable is not a number.
pub fn number(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|error| panic!("{name}={text}: {error}")))
}
