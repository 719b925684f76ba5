//! Configs and modes, of one subject or of all.

use quipu_protocol::quoted::quoted;
use serde_json::{Value, json};

use crate::api::view::{Decided, Decision, View};
use crate::error::ApiError;
use crate::levels::Mode;
use crate::records::{Fields, Key};
use crate::request::{NewConfig, Query};

const LEVEL: &str = "compatibilityLevel";

fn config_key(subject: Option<&str>) -> Key {
    Key::Config(subject.map(str::to_owned))
}

fn mode_key(subject: Option<&str>) -> Key {
    Key::Mode(subject.map(str::to_owned))
}

pub(super) fn config(view: View<'_>, subject: Option<&str>, query: &Query) -> Decided {
    let own = view.schemas.setting(&config_key(subject));
    if let Some(subject) = subject.filter(|_| own.is_none() && !query.default_to_global) {
        return Err(not_configured(40408, subject, "compatibility"));
    }

    let mut fields = own.or(view.schemas.setting(&config_key(None))).cloned().unwrap_or_default();
    fields
        .retain(|name, value| !value.is_null() && !matches!(&**name, "subject" | "offset" | "ts"));
    fields.insert(LEVEL.into(), view.level(subject).name().into());
    Ok(Decision::json(&fields))
}

/// Changes the fields that the request names, and keeps all others.
pub(super) fn set_config(view: View<'_>, subject: Option<&str>, new: &NewConfig) -> Decided {
    view.check_writable(subject)?;

    let key = config_key(subject);
    let mut fields = view.schemas.setting(&key).cloned().unwrap_or_default();
    let mut answer = Fields::new();

    // Other registries expect a level in each record.
    let level = Value::from(new.level.unwrap_or(view.level(subject)).name());
    fields.insert(LEVEL.into(), level.clone());
    answer.insert("compatibility".into(), level);
    fields.extend(subject.map(|subject| ("subject".into(), subject.into())));

    if let Some(normalize) = new.normalize {
        fields.insert("normalize".into(), normalize.into());
        answer.insert("normalize".into(), normalize.into());
    }
    Ok(Decision::json(&answer).after(vec![key.with(&fields)]))
}

pub(super) fn delete_config(view: View<'_>, subject: Option<&str>) -> Decided {
    let key = config_key(subject);
    if let Some(subject) = subject.filter(|_| view.schemas.setting(&key).is_none()) {
        return Err(ApiError::subject_not_found(subject));
    }
    view.check_writable(subject)?;

    Ok(config(view, subject, &Query::default())?.after(view.schemas.tombstones(&key)))
}

pub(super) fn mode(view: View<'_>, subject: Option<&str>, query: &Query) -> Decided {
    match subject {
        Some(name) if view.own_mode(subject).is_none() && !query.default_to_global => {
            Err(not_configured(40409, name, "mode"))
        }
        _ => Ok(Decision::json(&json!({ "mode": view.mode(subject).name() }))),
    }
}

pub(super) fn set_mode(
    view: View<'_>,
    subject: Option<&str>,
    mode: Mode,
    query: &Query,
) -> Decided {
    let has_versions = |name: &str| view.latest(name, false).is_ok();
    let has_schemas = || match subject {
        Some(name) => has_versions(name),
        None => view.schemas.subjects("").any(|(name, _)| has_versions(name)),
    };

    if mode == Mode::Import && view.mode(subject) != mode && !query.force && has_schemas() {
        let why =
            "Cannot import since there are schemas already; add force=true to import beside them";
        return Err(ApiError::not_permitted(why));
    }

    let value = json!({ "subject": subject, "mode": mode.name() });
    let mut records = vec![mode_key(subject).with(&value)];

    // The operator vouches that no record has a higher id than the topic.
    if subject.is_none() && mode == Mode::ReadWrite && query.force {
        records.push(view.schemas.highest_id_record(true));
    }
    Ok(Decision::json(&json!({ "mode": mode.name() })).after(records))
}

pub(super) fn delete_mode(view: View<'_>, subject: Option<&str>) -> Decided {
    if let Some(subject) = subject.filter(|_| view.own_mode(subject).is_none()) {
        return Err(ApiError::subject_not_found(subject));
    }

    Ok(mode(view, subject, &Query::default())?.after(view.schemas.tombstones(&mode_key(subject))))
}

fn not_configured(code: u32, subject: &str, what: &str) -> ApiError {
    let subject = quoted(subject);

    ApiError::new(
        code,
        format!("Subject '{subject}' does not have subject-level {what} configured"),
    )
}
