//! Lists in the values of configs.

/// Returns the words of a list: separated by commas, trimmed, without empty ones.
pub fn words(value: &str) -> impl Iterator<Item = &str> {
    value.split(',').map(str::trim).filter(|word| !word.is_empty())
}
