//! The state of the registry. Only records of the topic change it.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use serde_json::{Value, json};

use crate::records::{Fields, Key, NewRecord, SchemaValue};
use crate::schema::{Guid, Schema};

/// All subjects, schemas and settings.
#[derive(Default)]
pub(crate) struct Schemas {
    subjects: BTreeMap<Arc<str>, Versions>,
    by_id: BTreeMap<i32, StoredSchema>,
    by_guid: BTreeSet<(Guid, i32)>,
    /// Each id with a subject and a version that have it.
    uses: BTreeSet<(i32, Arc<str>, i32)>,
    /// Each subject and version with the id of a schema that refers to it.
    referrers: BTreeSet<(String, i32, i32)>,
    /// The values of the keys of configs and modes.
    settings: BTreeMap<Key, Fields>,
    highest_id: i32,
    /// Whether the beginning of the topic is deleted, and with it perhaps a higher id.
    may_lack_ids: bool,
    /// The time of the last restore of the cluster after which ids were skipped, or 0.
    restored_at: i64,
    /// The bytes of keys that another registry has spelt in another way.
    spellings: BTreeMap<Key, BTreeSet<Bytes>>,
    /// The versions whose records cannot be read.
    unreadable: BTreeSet<(String, i32)>,
}

pub(crate) type Versions = BTreeMap<i32, Version>;

/// A version of a subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Version {
    pub(crate) id: i32,
    pub(crate) is_deleted: bool,
}

/// A schema that has an id.
#[derive(Clone)]
pub(crate) struct StoredSchema {
    pub(crate) schema: Schema,
    pub(crate) guid: Guid,
    /// Such as `metadata` and `ruleSet`.
    pub(crate) others: Fields,
    /// The hash of its normalized text, once a request has needed that.
    pub(crate) normalized: OnceCell<Option<Guid>>,
}

impl Schemas {
    /// Returns the versions of a subject, also the soft-deleted ones, unless it has none.
    pub(crate) fn versions(&self, subject: &str) -> Option<&Versions> {
        self.subjects.get(subject)
    }

    pub(crate) fn version(&self, subject: &str, version: i32) -> Option<Version> {
        self.versions(subject)?.get(&version).copied()
    }

    /// Returns the subjects with a prefix, in order.
    pub(crate) fn subjects(&self, prefix: &str) -> impl Iterator<Item = (&str, &Versions)> {
        let all = self.subjects.range(Arc::<str>::from(prefix)..);

        all.map(|(name, versions)| (&**name, versions))
            .take_while(move |(name, _)| name.starts_with(prefix))
    }

    pub(crate) fn get(&self, id: i32) -> Option<&StoredSchema> {
        self.by_id.get(&id)
    }

    /// Returns the schema of a version.
    pub(crate) fn of(&self, version: Version) -> &StoredSchema {
        &self.by_id[&version.id]
    }

    /// Returns the ids with a GUID. Imports can give one schema several.
    pub(crate) fn ids_of(&self, guid: Guid) -> impl Iterator<Item = i32> {
        self.by_guid.range((guid, i32::MIN)..=(guid, i32::MAX)).map(|(_, id)| *id)
    }

    /// Returns the subjects and versions that have an id.
    pub(crate) fn uses(&self, id: i32, with_deleted: bool) -> impl Iterator<Item = (&str, i32)> {
        let from = self.uses.range((id, Arc::from(""), i32::MIN)..);
        let all = from.take_while(move |(of, ..)| *of == id);

        all.map(|(_, subject, number)| (&**subject, *number)).filter(move |(subject, number)| {
            with_deleted || self.version(subject, *number).is_some_and(|it| !it.is_deleted)
        })
    }

    /// Returns the ids of the schemas that refer to a version.
    pub(crate) fn referrers(&self, subject: &str, version: i32) -> impl Iterator<Item = i32> {
        let bound = |id| (subject.to_owned(), version, id);

        self.referrers.range(bound(i32::MIN)..=bound(i32::MAX)).map(|(.., id)| *id)
    }

    pub(crate) fn setting(&self, key: &Key) -> Option<&Fields> {
        self.settings.get(key)
    }

    pub(crate) fn settings(&self) -> impl Iterator<Item = (&Key, &Fields)> {
        self.settings.iter()
    }

    /// Returns the highest id that was ever given out.
    pub(crate) fn highest_id(&self) -> i32 {
        self.highest_id
    }

    /// Returns whether ids may have been given out whose records were deleted from the topic.
    pub(crate) fn may_lack_ids(&self) -> bool {
        self.may_lack_ids
    }

    pub(crate) fn restored_at(&self) -> i64 {
        self.restored_at
    }

    /// Notes that the topic lacks its first records.
    pub(crate) fn lose_beginning(&mut self) {
        self.may_lack_ids = true;
    }

    /// Returns the record that keeps all ids so far from being given out again.
    pub(crate) fn highest_id_record(&self, is_sure: bool) -> NewRecord {
        self.skip_ids_record(0, is_sure)
    }

    /// Returns the same record, which also skips the ids up to this one.
    pub(crate) fn skip_ids_record(&self, last: i32, is_sure: bool) -> NewRecord {
        highest_id_record(self.highest_id.max(last), is_sure, self.restored_at)
    }

    /// Returns the same record, which also says that they are skipped for this restore.
    pub(crate) fn restore_record(&self, last: i32, restored_at: i64) -> NewRecord {
        highest_id_record(self.highest_id.max(last), !self.may_lack_ids, restored_at)
    }

    /// Returns a version of a subject whose record cannot be read.
    pub(crate) fn unreadable_version(&self, subject: &str) -> Option<i32> {
        let bound = |version| (subject.to_owned(), version);

        self.unreadable.range(bound(i32::MIN)..=bound(i32::MAX)).next().map(|(_, number)| *number)
    }

    /// Returns a tombstone for each spelling of a key. With only one, compaction would bring the
    /// value back.
    pub(crate) fn tombstones(&self, key: &Key) -> Vec<NewRecord> {
        let others = self.spellings.get(key).into_iter().flatten().cloned();

        others.chain([key.encode()]).map(|bytes| (bytes, None)).collect()
    }

    /// Applies a committed record. The error says why it was skipped, or what is wrong with it.
    pub(crate) fn apply(&mut self, key_bytes: &[u8], value: Option<&[u8]>) -> Result<(), String> {
        let key = Key::decode(key_bytes).map_err(|why| format!("its key is invalid: {why}"))?;
        let Some(key) = key else { return Ok(()) };
        self.note_spelling(&key, key_bytes, value.is_some());

        let Some(value) = value else {
            self.remove(&key);
            return Ok(());
        };
        let fields = || serde_json::from_slice::<Fields>(value).map_err(invalid_value);

        match key {
            Key::Schema { subject, version } => return self.apply_schema(subject, version, value),
            Key::Config(_) | Key::Mode(_) => drop(self.settings.insert(key, fields()?)),
            Key::DeleteSubject(subject) => self.delete_up_to(&subject, number(value, "version")?),
            Key::ClearSubject(subject) => self.clear(subject.as_deref()),
            Key::HighestId => {
                self.highest_id = self.highest_id.max(number(value, "id")?);

                let fields = Value::Object(fields()?);
                self.may_lack_ids &= fields["sure"] != true;
                self.restored_at = fields["restoredAt"].as_i64().unwrap_or(0);
            }
        }
        Ok(())
    }

    fn note_spelling(&mut self, key: &Key, bytes: &[u8], has_value: bool) {
        if key.encode() == bytes {
            return;
        }

        let spellings = self.spellings.entry(key.clone()).or_default();
        if has_value {
            spellings.insert(Bytes::copy_from_slice(bytes));
        } else if spellings.remove(bytes) && spellings.is_empty() {
            self.spellings.remove(key);
        }
    }

    fn apply_schema(&mut self, subject: String, version: i32, value: &[u8]) -> Result<(), String> {
        let value: SchemaValue = match serde_json::from_slice(value) {
            Ok(value) => value,
            Err(why) => {
                self.highest_id = self.highest_id.max(number(value, "id").unwrap_or(0));
                self.unreadable.insert((subject, version));
                return Err(invalid_value(why));
            }
        };

        let SchemaValue { id, deleted, .. } = value;
        self.remove_version(&subject, version);
        self.highest_id = self.highest_id.max(id);

        let subject = match self.subjects.get_key_value(subject.as_str()) {
            Some((known, _)) => Arc::clone(known),
            None => Arc::from(subject),
        };
        self.uses.insert((id, Arc::clone(&subject), version));
        self.subjects
            .entry(subject)
            .or_default()
            .insert(version, Version { id, is_deleted: deleted });

        self.add_schema(id, StoredSchema::of(value))
    }

    fn add_schema(&mut self, id: i32, stored: StoredSchema) -> Result<(), String> {
        match self.by_id.get(&id) {
            Some(known) if known.schema == stored.schema => Ok(()),
            Some(_) => {
                Err(format!("it has another schema with the id {id}; the earlier one counts"))
            }
            None => {
                let references = stored.schema.references.iter();
                self.referrers.extend(references.map(|to| (to.subject.clone(), to.version, id)));
                self.by_guid.insert((stored.guid, id));
                self.by_id.insert(id, stored);
                Ok(())
            }
        }
    }

    fn remove(&mut self, key: &Key) {
        match key {
            Key::Schema { subject, version } => self.remove_version(subject, *version),
            other => drop(self.settings.remove(other)),
        }
    }

    fn remove_version(&mut self, subject: &str, number: i32) {
        self.unreadable.remove(&(subject.to_owned(), number));

        let Some(versions) = self.subjects.get_mut(subject) else { return };
        let Some(Version { id, .. }) = versions.remove(&number) else { return };
        if versions.is_empty() {
            self.subjects.remove(subject);
        }

        self.uses.remove(&(id, subject.into(), number));
        if self.uses(id, true).next().is_some() {
            return;
        }

        let stored = self.by_id.remove(&id).expect("each version has a schema");
        self.by_guid.remove(&(stored.guid, id));
        for to in stored.schema.references {
            self.referrers.remove(&(to.subject, to.version, id));
        }
    }

    fn delete_up_to(&mut self, subject: &str, last: i32) {
        let versions = self.subjects.get_mut(subject).into_iter();

        versions.flat_map(|all| all.range_mut(..=last)).for_each(|(_, it)| it.is_deleted = true);
    }

    fn clear(&mut self, subject: Option<&str>) {
        let mut gone = Vec::new();

        for (name, versions) in self.subjects(subject.unwrap_or_default()) {
            if subject.is_none_or(|subject| subject == name) {
                let deleted = versions.iter().filter(|(_, version)| version.is_deleted);
                gone.extend(deleted.map(|(number, _)| (name.to_owned(), *number)));
            }
        }

        gone.iter().for_each(|(name, number)| self.remove_version(name, *number));
    }
}

impl StoredSchema {
    fn of(value: SchemaValue) -> StoredSchema {
        let schema = Schema {
            kind: value.kind.unwrap_or_default(),
            text: value.schema.into(),
            references: value.references.unwrap_or_default().into(),
        };
        let guid = value.guid.as_deref().and_then(Guid::parse).unwrap_or_else(|| schema.guids()[0]);

        // The offset and the time belong to one record, and not to the schema.
        let is_kept = |(name, value): &(String, Value)| {
            !value.is_null() && !matches!(name.as_str(), "offset" | "ts")
        };
        let others = value.others.into_iter().filter(is_kept).collect();

        StoredSchema { schema, guid, others, normalized: OnceCell::new() }
    }

    /// Returns the record of a version with this schema.
    pub(crate) fn record(&self, subject: &str, number: i32, version: Version) -> NewRecord {
        let Schema { kind, text, references } = &self.schema;
        let value = SchemaValue {
            subject: subject.into(),
            version: number,
            id: version.id,
            guid: Some(self.guid.to_string()),
            kind: (*kind != Default::default()).then_some(*kind),
            references: (!references.is_empty()).then(|| references.to_vec()),
            schema: text.to_string(),
            deleted: version.is_deleted,
            others: self.others.clone(),
        };

        Key::Schema { subject: subject.into(), version: number }.with(&value)
    }
}

/// Returns the highest id that these records name, or 0.
pub(crate) fn highest_id_in(records: &[NewRecord]) -> i32 {
    let ids = records.iter().filter_map(|(_, value)| number(value.as_deref()?, "id").ok());

    ids.max().unwrap_or(0)
}

fn highest_id_record(id: i32, is_sure: bool, restored_at: i64) -> NewRecord {
    Key::HighestId.with(&json!({ "id": id, "sure": is_sure, "restoredAt": restored_at }))
}

/// Returns a number in a value.
fn number(value: &[u8], name: &str) -> Result<i32, String> {
    let value: Value = serde_json::from_slice(value).map_err(invalid_value)?;
    let number = value[name].as_i64().and_then(|number| number.try_into().ok());

    number.ok_or_else(|| format!("its value lacks the number `{name}`"))
}

fn invalid_value(why: serde_json::Error) -> String {
    format!("its value is invalid: {why}")
}
