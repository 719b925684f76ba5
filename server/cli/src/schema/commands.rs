//! `quipu schema`: lists, shows, registers, compares and checks schemas.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Subcommand, ValueHint};
use quipu_registry_client::requests::{RegistryClient, Schema, Verdict, Version};
use quipu_schemas::differences::{self, readable};
use quipu_schemas::framing::SchemaId;
use serde_json::json;

use super::error::SchemaError;
use super::file::{SchemaFile, read_text};
use super::location::{RegistryFlag, failed};
use crate::arguments::seconds;
use crate::client_file::ClientFile;
use crate::remote::{Format, put};
use crate::table::printable;
use crate::warning::warn;

/// The exit code of a check that has found a reason, as of `quipu audit`.
const INCOMPATIBLE: u8 = 3;

/// The subcommands of `quipu schema`.
#[derive(Debug, Subcommand)]
pub(crate) enum SchemaCommand {
    /// Show all subjects, or the versions of one
    List {
        /// The subject, such as orders-value
        subject: Option<String>,
        #[command(flatten)]
        flags: Flags,
    },
    /// Write a schema to standard output
    Show {
        /// The subject, such as orders-value
        #[arg(required_unless_present = "id")]
        subject: Option<String>,
        /// Its version [default: the latest]
        #[arg(value_name = "VERSION")]
        number: Option<i32>,
        /// The schema with this id, in place of a subject
        #[arg(long, conflicts_with = "subject")]
        id: Option<u32>,
        #[command(flatten)]
        flags: Flags,
    },
    /// Add a schema to a subject, unless it has that schema already
    Register {
        /// The subject, such as orders-value
        subject: String,
        #[command(flatten)]
        file: SchemaFile,
        #[command(flatten)]
        flags: Flags,
    },
    /// Show the lines in which two versions differ
    #[command(visible_alias = "compare")]
    Diff {
        /// The subject, such as orders-value
        subject: String,
        /// The older version [default: the one before the newer; with --file, the latest]
        from: Option<i32>,
        /// The newer version [default: the latest]
        to: Option<i32>,
        /// A file, in place of the newer version
        #[arg(long, conflicts_with = "to")]
        file: Option<PathBuf>,
        #[command(flatten)]
        flags: Flags,
    },
    /// Ask whether a schema could be registered; the exit code is 3 if it is incompatible
    Check {
        /// The subject, such as orders-value
        subject: String,
        #[command(flatten)]
        file: SchemaFile,
        /// Pass if the subject does not exist yet. Without this, a misspelt subject fails
        #[arg(long)]
        allow_new: bool,
        #[command(flatten)]
        flags: Flags,
    },
    /// Have a running instance of Quipu's registry write to its topic what that has lost
    WriteBack {
        #[command(flatten)]
        flags: Flags,
    },
}

// No doc comment: clap would show it as the description of each command.
#[derive(Args, Debug)]
pub(crate) struct Flags {
    #[command(flatten)]
    registry: RegistryFlag,
    /// The output format
    #[arg(long, value_enum, default_value_t = Format::Text)]
    format: Format,
    /// How long a request may take, in seconds
    #[arg(long, value_name = "SECONDS", default_value = "30", value_parser = seconds)]
    timeout: Duration,
    /// A file with properties of Confluent's clients: schema.registry.url, basic.auth.*,
    /// bearer.auth.token, schema.registry.ssl.*
    #[arg(
        long,
        value_name = "FILE",
        value_hint = ValueHint::AnyPath,
        env = "QUIPU_COMMAND_CONFIG",
        value_parser = ClientFile::read_properties
    )]
    command_config: Option<ClientFile>,
}

/// A registry, and the format of the output.
struct Session {
    client: RegistryClient,
    format: Format,
}

impl SchemaCommand {
    pub(crate) async fn run(self) -> Result<ExitCode, SchemaError> {
        match self {
            SchemaCommand::List { subject, flags } => flags.open()?.list(subject).await?,
            SchemaCommand::Show { subject: Some(subject), number, flags, .. } => {
                flags.open()?.show(&subject, number).await?;
            }
            SchemaCommand::Show { subject: None, id, flags, .. } => {
                flags.open()?.show_id(id.unwrap_or_default()).await?;
            }
            SchemaCommand::Register { subject, file, flags } => {
                flags.open()?.register(&subject, &file).await?;
            }
            SchemaCommand::Diff { subject, from, to, file, flags } => {
                flags.open()?.diff(&subject, from, to, file).await?;
            }
            SchemaCommand::Check { subject, file, allow_new, flags } => {
                return flags.open()?.check(&subject, &file, allow_new).await;
            }
            SchemaCommand::WriteBack { flags } => flags.open()?.write_back().await?,
        }

        Ok(ExitCode::SUCCESS)
    }
}

impl Flags {
    fn open(self) -> Result<Session, SchemaError> {
        let file = self.command_config.unwrap_or_default();
        let of_variable = std::env::var("QUIPU_BOOTSTRAP").unwrap_or_default();
        let mut brokers = Vec::from_iter(of_variable.split(',').filter_map(|it| it.parse().ok()));
        brokers.extend(file.bootstrap.iter().cloned());

        let client = self.registry.client(&brokers, &file, self.timeout)?;
        Ok(Session { client, format: self.format })
    }
}

impl Session {
    async fn version(&self, subject: &str, number: Option<i32>) -> Result<Version, SchemaError> {
        self.client.version(subject, number).await.map_err(failed(&self.client))
    }

    /// Returns the latest version, or `None` if there is no such subject.
    async fn latest(&self, subject: &str) -> Result<Option<Version>, SchemaError> {
        match self.client.version(subject, None).await {
            Err(why) if why.is_unknown_subject() => Ok(None),
            found => found.map(Some).map_err(failed(&self.client)),
        }
    }

    async fn list(&self, subject: Option<String>) -> Result<(), SchemaError> {
        let all = match subject {
            Some(subject) => self.client.versions(&subject).await.map(|all| json!(all)),
            None => self.client.subjects().await.map(|all| json!(all)),
        };
        let all = all.map_err(failed(&self.client))?;

        match self.format {
            Format::Json => put(all),
            Format::Text => all.as_array().into_iter().flatten().for_each(|item| {
                put(item.as_str().map_or_else(|| item.to_string(), printable));
            }),
        }
        Ok(())
    }

    async fn show(&self, subject: &str, number: Option<i32>) -> Result<(), SchemaError> {
        let version = self.version(subject, number).await?;

        match self.format {
            Format::Json => put(json!(version)),
            Format::Text => print_schema(&describe(&version), &version.schema),
        }
        Ok(())
    }

    async fn show_id(&self, id: u32) -> Result<(), SchemaError> {
        let schema = self.client.schema(SchemaId::Id(id)).await.map_err(failed(&self.client))?;

        match self.format {
            Format::Json => put(json!(schema)),
            Format::Text => print_schema(&format!("id {id}"), &schema),
        }
        Ok(())
    }

    async fn register(&self, subject: &str, file: &SchemaFile) -> Result<(), SchemaError> {
        let before = self.latest(subject).await?;
        let schema = file.read(before.as_ref().map(|latest| latest.schema.kind))?;
        let version = self.client.register(subject, &schema).await.map_err(failed(&self.client))?;

        let is_new = before.is_none_or(|latest| latest.version < version.version);
        match self.format {
            Format::Json => {
                put(
                    json!({ "subject": subject, "version": version.version, "id": version.id, "new": is_new }),
                );
            }
            Format::Text if is_new => put(format_args!("registered {}", describe(&version))),
            Format::Text => put(format_args!("it was registered already: {}", describe(&version))),
        }
        Ok(())
    }

    async fn diff(
        &self,
        subject: &str,
        from: Option<i32>,
        to: Option<i32>,
        file: Option<PathBuf>,
    ) -> Result<(), SchemaError> {
        let texts = match file {
            Some(path) => {
                let old = self.version(subject, from).await?.schema;
                [old.readable(), readable(old.kind, &read_text(&path)?)]
            }
            None => {
                let new = self.version(subject, to).await?;
                let old = self.version(subject, Some(self.older(&new, from).await?)).await?;
                [old, new].map(|version| with_references(&version.schema))
            }
        };

        let lines = differences::compare(&texts[0], &texts[1]);
        let differ = lines.iter().any(|line| line.mark != ' ');
        let near = differences::near_changes(&lines).filter(|_| differ);
        let near = Vec::from_iter(near.map(|line| format!("{} {}", line.mark, line.text)));

        match self.format {
            Format::Json => put(json!({ "differ": differ, "lines": near })),
            Format::Text if differ => put(near.join("\n")),
            Format::Text => eprintln!("the texts are equal"),
        }
        Ok(())
    }

    /// Returns the number of the version with which one is compared.
    async fn older(&self, new: &Version, chosen: Option<i32>) -> Result<i32, SchemaError> {
        let numbers = self.client.versions(&new.subject).await.map_err(failed(&self.client))?;
        let before = numbers.into_iter().rfind(|number| *number < new.version);

        chosen.or(before).ok_or_else(|| SchemaError::NothingToCompare {
            subject: new.subject.clone(),
            version: new.version,
        })
    }

    async fn write_back(&self) -> Result<(), SchemaError> {
        let mut written = 0;
        let mut moved = Vec::new();
        let mut taken = Vec::new();

        loop {
            let part = self.client.write_back().await.map_err(failed(&self.client))?;
            written += part.written;
            moved.extend(part.moved);
            taken.extend(part.taken);

            if part.left == 0 || part.written == 0 {
                break;
            }
        }

        if written == 0 {
            warn(
                "this instance has nothing that its topic lacks. If schemas are still missing, give \
                 --schema-registry the URL of an instance that has run since before the loss",
            );
        }

        match self.format {
            Format::Json => put(json!({ "written": written, "moved": moved, "taken": taken })),
            Format::Text => {
                put(format_args!("versions, configs and modes written back: {written}"));
                moved.iter().for_each(|version| put(format_args!("in another subject: {version}")));
                taken.iter().for_each(|version| put(format_args!("with another id: {version}")));
            }
        }
        if taken.is_empty() { Ok(()) } else { Err(SchemaError::Taken) }
    }

    async fn check(
        &self,
        subject: &str,
        file: &SchemaFile,
        allows_new: bool,
    ) -> Result<ExitCode, SchemaError> {
        let latest = match allows_new {
            true => self.latest(subject).await?,
            false => Some(self.version(subject, None).await?),
        };
        let schema = file.read(latest.as_ref().map(|latest| latest.schema.kind))?;

        let verdict = match self.client.check(subject, &schema).await {
            // Some registries check nothing without a subject.
            Err(why) if latest.is_none() && why.status() == Some(404) => {
                warn("this registry does not validate the first schema of a subject in advance");
                Verdict { is_compatible: true, messages: Vec::new() }
            }
            verdict => verdict.map_err(failed(&self.client))?,
        };

        match (self.format, verdict.is_compatible) {
            (Format::Json, _) => put(json!(verdict)),
            (Format::Text, true) => put(format_args!("compatible with {}", printable(subject))),
            (Format::Text, false) => {
                put(format_args!("incompatible with {}", printable(subject)));
                verdict.messages.iter().for_each(|why| put(format_args!("  {}", printable(why))));
            }
        }
        Ok(if verdict.is_compatible { ExitCode::SUCCESS } else { ExitCode::from(INCOMPATIBLE) })
    }
}

fn describe(version: &Version) -> String {
    format!("version {} of {}, id {}", version.version, printable(&version.subject), version.id)
}

/// Standard output gets only the schema, so that it can be saved and registered again.
fn print_schema(title: &str, schema: &Schema) {
    eprintln!("{title}, {}", schema.kind.name());
    references(schema).for_each(|line| eprintln!("{}", printable(&line)));

    put(schema.readable());
}

fn with_references(schema: &Schema) -> String {
    Vec::from_iter(references(schema).chain([schema.readable()])).join("\n")
}

fn references(schema: &Schema) -> impl Iterator<Item = String> {
    schema
        .references
        .iter()
        .map(|to| format!("reference {}={}:{}", to.name, to.subject, to.version))
}
