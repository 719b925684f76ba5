//! What all decisions read, and what they return.

use std::collections::BTreeSet;

use quipu_protocol::quoted::quoted;
use serde::Serialize;
use serde_json::Value;

use crate::error::ApiError;
use crate::languages::{Languages, Resolved};
use crate::levels::{Level, Mode};
use crate::loss::Earlier;
use crate::records::{Key, NewRecord};
use crate::request::VersionName;
use crate::rights::{Operation, Rights, topic_of};
use crate::schema::{Reference, Schema};
use crate::schemas::{Schemas, Version};
use crate::skipped_ids::Evidence;

/// The most schemas that one may refer to, directly or not, and the most bytes of their texts.
const REFERENCES: usize = 256;
const REFERENCED_BYTES: usize = 4 << 20;

/// The state, with the rules for it.
#[derive(Clone, Copy)]
pub(crate) struct View<'a> {
    pub(crate) schemas: &'a Schemas,
    /// What the instance had before, if the topic has lost some of it.
    pub(crate) earlier: Option<&'a Earlier>,
    /// Only the last decision of a change has it.
    pub(crate) evidence: Evidence,
    pub(crate) languages: &'a dyn Languages,
    pub(crate) default_level: Level,
    /// The topic with the schemas.
    pub(crate) topic: &'a str,
    /// The rights of the request's user, if it has one.
    pub(crate) rights: Option<&'a Rights>,
}

/// The answer to a request, which holds once these records are committed.
#[derive(Clone, Debug)]
pub(crate) struct Decision {
    pub(crate) answer: String,
    pub(crate) records: Vec<NewRecord>,
}

pub(crate) type Decided = Result<Decision, ApiError>;

impl Decision {
    pub(super) fn text(answer: impl Into<String>) -> Decision {
        Decision { answer: answer.into(), records: Vec::new() }
    }

    pub(super) fn json(answer: &impl Serialize) -> Decision {
        Decision::text(serde_json::to_string(answer).expect("plain values always encode"))
    }

    pub(super) fn after(self, records: Vec<NewRecord>) -> Decision {
        Decision { records, ..self }
    }
}

impl<'a> View<'a> {
    /// Returns whether the user may know of a subject.
    pub(super) fn shows(self, subject: &str) -> bool {
        self.rights.is_none_or(|rights| rights.allows(Operation::Describe, &topic_of(subject)))
    }

    /// Returns the versions of a subject with their numbers, in order.
    pub(super) fn versions(
        self,
        subject: &str,
        with_deleted: bool,
    ) -> impl DoubleEndedIterator<Item = (i32, Version)> + use<'a> {
        let all = self.schemas.versions(subject).into_iter().flatten();

        all.map(|(number, version)| (*number, *version))
            .filter(move |(_, version)| with_deleted || !version.is_deleted)
    }

    /// Returns the last version of a subject. Fails if it has none.
    pub(super) fn latest(
        self,
        subject: &str,
        with_deleted: bool,
    ) -> Result<(i32, Version), ApiError> {
        let latest = self.versions(subject, with_deleted).next_back();

        latest.ok_or_else(|| ApiError::subject_not_found(subject))
    }

    pub(super) fn version(
        self,
        subject: &str,
        name: VersionName,
        with_deleted: bool,
    ) -> Result<(i32, Version), ApiError> {
        let latest = self.latest(subject, with_deleted)?;
        let VersionName::Number(number) = name else { return Ok(latest) };

        match self.schemas.version(subject, number) {
            Some(version) if with_deleted || !version.is_deleted => Ok((number, version)),
            _ => Err(ApiError::version_not_found(number)),
        }
    }

    /// Returns a field of the config of a subject, or else of the global one.
    pub(super) fn config(self, subject: Option<&str>, name: &str) -> Option<&'a Value> {
        [subject, None].into_iter().find_map(|subject| {
            let config = self.schemas.setting(&Key::Config(subject.map(str::to_owned)))?;
            config.get(name).filter(|value| !value.is_null())
        })
    }

    pub(super) fn level(self, subject: Option<&str>) -> Level {
        let name = self.config(subject, "compatibilityLevel").and_then(Value::as_str);

        name.and_then(Level::parse).unwrap_or(self.default_level)
    }

    /// Returns the mode that was set. One that this registry does not know allows no changes.
    pub(super) fn own_mode(self, subject: Option<&str>) -> Option<Mode> {
        let fields = self.schemas.setting(&Key::Mode(subject.map(str::to_owned)))?;

        Some(Mode::parse(fields.get("mode")?.as_str()?).unwrap_or(Mode::ReadOnly))
    }

    pub(super) fn mode(self, subject: Option<&str>) -> Mode {
        match self.own_mode(None) {
            Some(Mode::ReadOnlyOverride) => Mode::ReadOnlyOverride,
            global => self.own_mode(subject).or(global).unwrap_or(Mode::ReadWrite),
        }
    }

    /// Checks that a subject, or the global config, may be changed.
    pub(super) fn check_writable(self, subject: Option<&str>) -> Result<(), ApiError> {
        let name =
            || subject.map_or("The registry".into(), |it| format!("Subject '{}'", quoted(it)));

        if matches!(self.mode(subject), Mode::ReadOnly | Mode::ReadOnlyOverride) {
            let why = format!("{} is in read-only mode; change that with PUT /mode", name());
            return Err(ApiError::not_permitted(why));
        }

        match subject.and_then(|subject| self.schemas.unreadable_version(subject)) {
            Some(version) => Err(ApiError::store(format!(
                "{} has a record for version {version} that this registry cannot read, and a \
                 change could replace it. The registry's log names its offset; write a valid \
                 record or a tombstone with its key",
                name()
            ))),
            None => Ok(()),
        }
    }

    /// Finds all that a schema refers to. Soft-deleted versions count, since their records remain.
    pub(super) fn resolve(self, schema: &'a Schema) -> Result<Resolved<'a>, String> {
        let mut resolved =
            Resolved { kind: schema.kind, text: &schema.text, references: Vec::new() };
        self.add_references(schema, &mut BTreeSet::new(), &mut resolved)?;

        let bytes: usize = resolved.references.iter().map(|(_, text)| text.len()).sum();
        match bytes <= REFERENCED_BYTES {
            true => Ok(resolved),
            false => Err(format!("its references have more than {REFERENCED_BYTES} bytes")),
        }
    }

    fn add_references(
        self,
        schema: &'a Schema,
        names: &mut BTreeSet<&'a str>,
        resolved: &mut Resolved<'a>,
    ) -> Result<(), String> {
        for reference in &schema.references {
            if !names.insert(&reference.name) {
                continue;
            }
            if names.len() > REFERENCES {
                return Err(format!("it refers to more than {REFERENCES} schemas"));
            }

            let version = self.schemas.version(&reference.subject, reference.version);
            let target = &self.schemas.of(version.ok_or_else(|| missing(reference))?).schema;
            self.add_references(target, names, resolved)?;
            resolved.references.push((&reference.name, &target.text));
        }
        Ok(())
    }
}

/// Returns the reason why a schema with this reference is invalid.
pub(super) fn missing(reference: &Reference) -> String {
    format!(
        "its reference '{}' names version {} of subject '{}', which is not registered",
        quoted(&reference.name),
        reference.version,
        quoted(&reference.subject)
    )
}
