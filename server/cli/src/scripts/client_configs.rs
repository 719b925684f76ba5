//! `kafka-configs` for users, clients and addresses: their quotas and SCRAM credentials.

use quipu_admin::connection::Connection;
use quipu_admin::{quotas, users};
use quipu_base::security::quotas::Name;
use quipu_base::security::scram::{ITERATIONS, Scram};

use super::error::ScriptError;
use crate::error::CommandError;
use crate::remote::put;
use crate::scripts::console_consumer::formatter::java_double;
use crate::table::printable;

/// A type of entity, and its name or `None` for the default.
pub(super) type Part<'a> = (&'static str, Option<&'a str>);

pub(super) async fn alter(
    cluster: &Connection,
    parts: Vec<Part<'_>>,
    set: &[(String, String)],
    deleted: &[String],
) -> Result<(), CommandError> {
    let entity = quotas::entity(parts.iter().copied())?;
    let changes = set
        .iter()
        .map(|(key, value)| (key, Some(value)))
        .chain(deleted.iter().map(|key| (key, None)));
    let credentials: Vec<_> =
        changes.filter_map(|(key, value)| Some((Scram::named(key)?, value))).collect();

    match &entity.0 {
        _ if credentials.is_empty() => quotas::alter(cluster, &entity, set, deleted).await?,
        [Name::Exact(name), Name::Absent, _] if credentials.len() == set.len() + deleted.len() => {
            for (scram, value) in credentials {
                match value.map(|value| password(value)).transpose()? {
                    Some((password, iterations)) => {
                        users::set_password(cluster, name, scram, &password, iterations).await?
                    }
                    None => users::delete_password(cluster, name, scram).await?,
                }
            }
        }
        _ => {
            return Err(ScriptError::CredentialsWithQuotas.into());
        }
    }

    match (parts[0].0.trim_end_matches("-id"), parts[0].1) {
        (kind, Some(name)) => {
            put(format!("Completed updating config for {kind} {}.", printable(name)))
        }
        (kind, None) => {
            put(format!("Completed updating default config for {kind}s in the cluster."))
        }
    }

    Ok(())
}

/// Reads `iterations=8192,password=secret`.
fn password(value: &str) -> Result<(String, i32), ScriptError> {
    let given = value.strip_prefix("iterations=").and_then(|rest| rest.split_once(','));
    let (iterations, rest) = given
        .map_or((Some(*ITERATIONS.start()), value), |(count, rest)| (count.parse().ok(), rest));
    let password = rest.strip_prefix("password=").map(str::to_owned);
    password.zip(iterations).ok_or(ScriptError::InvalidCredential)
}

/// Shows the entities that have exactly these types. The first types have names.
pub(super) async fn describe(
    cluster: &Connection,
    types: &[&str],
    named: &[Part<'_>],
) -> Result<(), CommandError> {
    for (entity, values) in quotas::describe(cluster).await? {
        let parts: Vec<Part<'_>> = entity.parts().collect();
        let has_types =
            parts.len() == types.len() && parts.iter().all(|(kind, _)| types.contains(kind));

        if has_types && named.iter().all(|part| parts.contains(part)) {
            let values: Vec<String> =
                values.iter().map(|v| format!("{}={}", v.key, java_double(v.value))).collect();
            put(format!(
                "Quota configs for {} are {}",
                parts.iter().map(words).collect::<Vec<_>>().join(", "),
                values.join(", ")
            ));
        }
    }

    if types == ["user"] && named != [("user", None)] {
        for own in users::describe(cluster, named.first().and_then(|part| part.1))
            .await?
            .chunk_by(|a, b| a.user == b.user)
        {
            let all: Vec<String> = own
                .iter()
                .map(|one| format!("{}=iterations={}", one.scram.name(), one.iterations))
                .collect();
            put(format!(
                "SCRAM credential configs for {} are {}",
                words(&("user", Some(&own[0].user))),
                all.join(", ")
            ));
        }
    }

    Ok(())
}

fn words(part: &Part<'_>) -> String {
    let (kind, name) = part;
    let kind = if *kind == "user" { "user-principal" } else { kind };
    name.map_or(format!("the default {kind}"), |name| format!("{kind} '{}'", printable(name)))
}
