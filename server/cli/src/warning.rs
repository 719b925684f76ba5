//! Warnings and notes on standard error.

use std::fmt::Display;
use std::io::{Write, stderr};

use crate::table::printable;

/// Writes a warning.
pub(crate) fn warn(text: impl Display) {
    tell(format_args!("warning: {text}"));
}

/// Writes a line. The command goes on if nobody reads it any more, as after `| head`.
pub(crate) fn tell(text: impl Display) {
    let _unread = writeln!(stderr(), "{}", printable(&text.to_string()));
}

/// Warns that a flag or a setting has no effect.
pub(crate) fn without_effect(flag: impl Display, reason: impl Display) {
    warn(format_args!("{flag} has no effect: {reason}"));
}
