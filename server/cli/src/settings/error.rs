//! The errors of config files, variables and flags.

#![allow(missing_docs, reason = "the message of each error says what it is")]

use std::io;
use std::path::PathBuf;

use super::given::Origin;

/// The reason why a source of settings cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum SettingsError {
    #[error("{origin}: a private key is cut short; end each of its lines but the last with \\")]
    TruncatedKey { origin: Origin },
    #[error("{origin}: {reason}{hint}")]
    InvalidValue { origin: Origin, reason: String, hint: &'static str },
    #[error("--set {text}: expected name=value")]
    InvalidSet { text: String },
    #[error("environment variable {name} is not UTF-8")]
    VariableNotUtf8 { name: String },
    #[error("{path}:{line}: {reason}{hint}")]
    TomlSyntax { path: PathBuf, line: usize, reason: String, hint: &'static str },
    #[error("{path}:{line}: {name}: {cause}")]
    TomlValue { path: PathBuf, line: usize, name: String, cause: TomlValueError },
    #[error("{origin}: {name}: {cause}")]
    Variable { origin: Origin, name: String, cause: Box<VariableError> },
    #[error(
        "{origin}: {name}: a variable in it lacks its closing brace, has an unknown provider, or \
         is not found; write ${{env:NAME}} or ${{file:PATH:KEY}}"
    )]
    SecretVariable { origin: Origin, name: String },
    #[error("cannot read the config file {path}: {cause}")]
    Read { path: PathBuf, cause: io::Error },
    #[error("{origin}: \\u{digits} is no character")]
    InvalidEscape { origin: Origin, digits: String },
    /// The settings that `listeners` has replaced do not make an address.
    #[error("{reason}")]
    InvalidAddress { reason: String },
    #[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))]
    Several(Vec<SettingsError>),
}

/// The reason why a value in TOML is not a setting.
#[derive(Debug, thiserror::Error)]
pub enum TomlValueError {
    #[error("the number is too large")]
    TooLarge,
    #[error("a setting cannot be a date; put the value in quotes")]
    Date,
    #[error("a setting cannot be a table")]
    Table,
    #[error("a list holds words or numbers, nothing else")]
    NestedList,
}

/// A variable in a value that cannot be replaced.
#[derive(Debug, thiserror::Error)]
#[error("{variable}: {cause}")]
pub struct VariableError {
    pub(super) variable: String,
    pub(super) cause: ProviderError,
}

/// The reason why a config provider has no value for a variable.
#[derive(Debug, thiserror::Error)]
pub enum ProviderError {
    #[error("the class of the config provider {name} is not in this version")]
    UnsupportedClass { name: String },
    #[error("there is no config provider {name}; write ${{env:NAME}} for an environment variable")]
    UnknownProvider { name: String },
    #[error("the environment variable {variable} is not set")]
    NotSet { variable: String },
    #[error("an environment variable has neither a path nor a default")]
    PathOfVariable,
    #[error("{path} has no {key}")]
    MissingKey { path: String, key: String },
    #[error("expected a path, a colon and a name in it")]
    MissingPath,
    #[error("cannot read {path}: {cause}")]
    Read { path: PathBuf, cause: io::Error },
    #[error(transparent)]
    Properties(Box<SettingsError>),
}

/// Returns the message of each error.
pub fn messages(errors: Vec<impl ToString>) -> Vec<String> {
    errors.iter().map(ToString::to_string).collect()
}
