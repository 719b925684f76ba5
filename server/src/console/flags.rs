//! The flags of the console that all commands with one have.

use clap::Args;
use quipu_cli::settings::{Given, Origin};

use super::names::{READ_ONLY, SCHEMA_REGISTRY};

// No doc comment: clap would show it as the description of each command.
#[derive(Args, Debug, Default)]
pub(crate) struct ConsoleFlags {
    /// Make the console refuse all changes; other clients are not affected
    #[arg(long)]
    pub(crate) read_only: bool,

    /// The schema registry with which the console decodes Avro, Protobuf and JSON Schema
    #[arg(long, value_name = "URL")]
    schema_registry: Option<String>,
}

impl ConsoleFlags {
    /// Returns the configs that the flags set.
    pub(crate) fn given(&self) -> impl Iterator<Item = Given> {
        let all = [
            ("--read-only", READ_ONLY, self.read_only.then(|| "true".to_owned())),
            ("--schema-registry", SCHEMA_REGISTRY, self.schema_registry.clone()),
        ];

        all.into_iter().filter_map(|(flag, name, value)| {
            Some(Given { name: name.to_owned(), value: value?, origin: Origin::Flag(flag) })
        })
    }
}
