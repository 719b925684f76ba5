//! Splits a command of a transcript into words and `name=value` pairs.

use std::collections::BTreeMap;

/// A command: its words, and its arguments that have a name.
pub(super) struct Arguments<'a> {
    pub(super) words: Vec<&'a str>,
    pub(super) named: BTreeMap<&'a str, &'a str>,
}

impl<'a> Arguments<'a> {
    /// Parses a line.
    pub(super) fn read(line: &'a str) -> Arguments<'a> {
        let (named, words): (Vec<&str>, Vec<&str>) =
            line.split_whitespace().partition(|w| w.contains('='));
        Arguments { words, named: named.into_iter().filter_map(|w| w.split_once('=')).collect() }
    }

    /// Returns the number that was given as `name=..`, or a default.
    pub(super) fn number<T: std::str::FromStr>(&self, name: &str, default: T) -> T {
        self.named.get(name).map_or(default, |v| v.parse().unwrap_or_else(|_| panic!("{name}={v}")))
    }

    /// Returns the word that was given as `name=..`, or an empty string.
    pub(super) fn word(&self, name: &str) -> String {
        self.named.get(name).map(ToString::to_string).unwrap_or_default()
    }

    /// Returns a list of numbers, as in `replicas=1,2`.
    pub(super) fn list(&self, name: &str) -> Option<Vec<i32>> {
        let numbers = |text: &&str| text.split(',').map(|n| n.parse().expect("a number")).collect();
        self.named.get(name).map(numbers)
    }
}
