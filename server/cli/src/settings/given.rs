//! A setting as the user has written it, with the place where it was set.

use std::fmt;
use std::path::PathBuf;

/// A setting, and where it was set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Given {
    /// The name of the config.
    pub name: String,
    /// Its value, not checked yet.
    pub value: String,
    /// Where it was set, for error messages.
    pub origin: Origin,
}

/// The place where a setting was set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// A flag on the command line.
    Flag(&'static str),
    /// An environment variable.
    Variable(String),
    /// A line of a file, counted from 1.
    Line(PathBuf, usize),
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Origin::Flag(flag) => f.write_str(flag),
            Origin::Variable(name) => write!(f, "environment variable {name}"),
            Origin::Line(path, line) => write!(f, "{}:{line}", path.display()),
        }
    }
}

/// Returns whether a setting holds a secret. It may have any prefix.
pub fn is_secret(name: &str) -> bool {
    const ENDINGS: [&str; 6] =
        [".password", ".passphrase", ".secret", ".jaas.config", ".key", ".initial.users"];

    ENDINGS.iter().any(|ending| name.ends_with(ending))
}
