//! Warnings on standard error.

use std::fmt::Display;

use super::table::printable;

/// Writes a warning.
pub(crate) fn warn(text: impl Display) {
    eprintln!("warning: {}", printable(&text.to_string()));
}

/// Warns that a flag or a setting has no effect.
pub(crate) fn without_effect(flag: impl Display, reason: impl Display) {
    warn(format_args!("{flag} has no effect: {reason}"));
}
