//! A schema in a file, with its language and its references.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use quipu_registry::languages::SchemaType;
use quipu_registry_client::requests::{Reference, Schema};
use serde_json::Value;

use super::error::SchemaError;

/// The most bytes that are read. A registry takes far fewer.
const FILE_BYTES: u64 = 16 << 20;

// No doc comment: clap would show it as the description of each command.
#[derive(Args, Debug)]
pub(crate) struct SchemaFile {
    /// The file with the schema; - is standard input
    file: PathBuf,
    /// Its language [default: by the file's ending and contents]
    #[arg(long = "type", value_enum, ignore_case = true)]
    language: Option<Language>,
    /// A schema that it uses, by the name of its type, its import or its $ref; may be given more
    /// than once
    #[arg(long, value_name = "NAME=SUBJECT:VERSION", value_parser = reference)]
    reference: Vec<Reference>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Language {
    Avro,
    Json,
    Protobuf,
}

impl SchemaFile {
    /// Reads the schema. `of_subject` is the language of the version before it.
    pub(super) fn read(&self, of_subject: Option<SchemaType>) -> Result<Schema, SchemaError> {
        let text = read_text(&self.file)?;
        let named = self.language.map(|language| match language {
            Language::Avro => SchemaType::Avro,
            Language::Json => SchemaType::Json,
            Language::Protobuf => SchemaType::Protobuf,
        });

        let kind = named.or_else(|| language_of(&self.file, &text)).or(of_subject);
        let kind = kind.ok_or_else(|| SchemaError::UnknownLanguage(self.file.clone()))?;
        Ok(Schema { text, kind, references: self.reference.clone() })
    }
}

/// Returns the text of a file, the same on every operating system.
pub(super) fn read_text(path: &Path) -> Result<String, SchemaError> {
    let mut bytes = Vec::new();
    let read = match path.as_os_str() == "-" {
        true => std::io::stdin().take(FILE_BYTES).read_to_end(&mut bytes),
        false => File::open(path).and_then(|file| file.take(FILE_BYTES).read_to_end(&mut bytes)),
    };
    let text = read
        .and_then(|_| quipu_text::decode(&bytes))
        .map_err(|cause| SchemaError::ReadFile { path: path.into(), cause })?;

    // UTF-16 without a byte-order mark is valid UTF-8, with a zero in every other byte.
    if text.contains('\0') {
        return Err(SchemaError::NotUtf8(path.into()));
    }
    Ok(text.replace("\r\n", "\n"))
}

/// Returns the language that a file's ending or its text leave no doubt about.
fn language_of(path: &Path, text: &str) -> Option<SchemaType> {
    let ending = path.extension().unwrap_or_default().to_ascii_lowercase();
    let json: Value = serde_json::from_str(text).unwrap_or_default();

    match (ending.to_str()?, json["type"].as_str()) {
        ("proto", _) => Some(SchemaType::Protobuf),
        ("avsc", _) | (_, Some("record" | "enum" | "fixed")) => Some(SchemaType::Avro),
        (_, Some("object")) => Some(SchemaType::Json),
        _ => json.get("$schema").map(|_| SchemaType::Json),
    }
}

fn reference(text: &str) -> Result<Reference, SchemaError> {
    let parsed = text.rsplit_once('=').and_then(|(name, target)| {
        let (subject, version) = target.rsplit_once(':')?;
        Some(Reference {
            name: name.into(),
            subject: subject.into(),
            version: version.parse().ok()?,
        })
    });

    parsed.ok_or_else(|| SchemaError::InvalidReference(text.into()))
}

#[test]
fn language_is_not_guessed_where_two_would_fit() {
    let language = |name: &str, text| language_of(name.as_ref(), text);

    assert_eq!(language("a.PROTO", ""), Some(SchemaType::Protobuf));
    assert_eq!(language("a.json", r#"{"type": "record"}"#), Some(SchemaType::Avro));
    assert_eq!(language("-", r#"{"type": "object"}"#), Some(SchemaType::Json));
    assert_eq!(language("a.json", r#"{"type": "string"}"#), None);
}
