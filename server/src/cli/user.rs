//! `quipu user`: the users of SASL/SCRAM. A password is read from standard input, and only its
//! salted hash is sent.

use std::io::stdin;

use clap::{Args, Subcommand};
use quipu_client::Target;
use quipu_core::security::scram::{self, Scram};
use quipu_core::wire::ErrorCode;
use quipu_core::wire::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, ScramCredentialDeletion,
    ScramCredentialUpsertion,
};
use quipu_core::wire::messages::describe_user_scram_credentials::{
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse, UserName,
};
use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};
use serde_json::{Value, json};

use super::remote::{Cluster, Failed, Format, Remote, accepted, put};
use super::table::{printable, table};
use crate::security::random;

/// The subcommands of `quipu user`.
#[derive(Debug, Subcommand)]
pub(crate) enum UserCommand {
    /// Show all users
    List(Remote),
    /// Create a user or change its password, which is read from standard input
    Set {
        #[command(flatten)]
        user: UserArgs,
        /// How often the password is hashed, from 4096 to 16384
        #[arg(long, default_value_t = 8192)]
        iterations: i32,
    },
    /// Delete a user's passwords; its ACLs, quotas and delegation tokens stay
    Delete(UserArgs),
}

// No doc comment: clap would show it as the description of each command.
#[derive(Args, Debug)]
pub(crate) struct UserArgs {
    /// The user
    name: String,
    /// The mechanisms
    #[arg(long, value_delimiter = ',', default_value = "SCRAM-SHA-256,SCRAM-SHA-512")]
    #[arg(value_parser = |name: &str| Scram::named(&name.to_uppercase()).ok_or("write SCRAM-SHA-256 or SCRAM-SHA-512"))]
    mechanism: Vec<Scram>,
    #[command(flatten)]
    remote: Remote,
}

impl UserCommand {
    pub(crate) async fn run(self) -> Result<(), Failed> {
        let (UserArgs { name, mut mechanism, remote }, password) = match self {
            UserCommand::List(remote) => return list(&remote).await,
            UserCommand::Set { user, iterations } => (user, Some((read_password()?, iterations))),
            UserCommand::Delete(user) => (user, None),
        };
        let cluster = remote.open();
        if password.is_none() {
            let known = describe(&cluster, Some(&name)).await?;
            mechanism.retain(|scram| known.iter().any(|(_, has, _)| has == scram));
        }
        if mechanism.is_empty() {
            return Err(Failed::one(format!(
                "'{}' has no such password; `quipu user list` shows all",
                printable(&name)
            )));
        }
        for scram in mechanism {
            alter(&cluster, &name, scram, password.clone()).await?;
            let done = if password.is_some() { "set" } else { "deleted" };
            match remote.format {
                Format::Json => put(json!({"user": name, done: scram.name()})),
                Format::Text => {
                    put(format!("{done} the {} password of {}", scram.name(), printable(&name)))
                }
            }
        }
        Ok(())
    }
}

async fn list(remote: &Remote) -> Result<(), Failed> {
    let all = describe(&remote.open(), None).await?.into_iter();
    if remote.format == Format::Json {
        put(all
            .map(|(user, scram, count)| json!({"user": user, "mechanism": scram.name(), "iterations": count}))
            .collect::<Value>());
    } else {
        let rows: Vec<_> = all
            .map(|(user, scram, count)| {
                vec![printable(&user), scram.name().into(), count.to_string()]
            })
            .collect();
        put(table(&["USER", "MECHANISM", "ITERATIONS"], &rows).trim_end());
    }
    Ok(())
}

/// Reads one line. A terminal does not show it.
fn read_password() -> Result<String, String> {
    let read = || -> std::io::Result<String> {
        let Ok(usual) = tcgetattr(stdin()) else {
            return stdin().lines().next().unwrap_or(Ok(String::new()));
        };
        let mut silent = usual.clone();
        silent.local_modes = (usual.local_modes - LocalModes::ECHO) | LocalModes::ECHONL;
        tcsetattr(stdin(), OptionalActions::Now, &silent)?;
        eprint!("password: ");
        let line = stdin().lines().next();
        tcsetattr(stdin(), OptionalActions::Now, &usual)?;
        line.unwrap_or(Ok(String::new()))
    };
    read().map_err(|e| format!("cannot read the password from standard input: {e}"))
}

/// Returns the credentials of one user or of all, each with its iterations.
pub(super) async fn describe(
    cluster: &Cluster,
    user: Option<&str>,
) -> Result<Vec<(String, Scram, i32)>, Failed> {
    let request = DescribeUserScramCredentialsRequest {
        users: user.map(|name| vec![UserName { name: name.into() }]),
    };
    let response: DescribeUserScramCredentialsResponse = cluster.ask(Target::Any, request).await?;
    accepted(response.error_code, &response.error_message)?;
    let mut all = Vec::new();
    for r in response.results.iter().filter(|r| r.error_code != ErrorCode::RESOURCE_NOT_FOUND) {
        accepted(r.error_code, &r.error_message)?;
        all.extend(
            r.credential_infos.iter().filter_map(|c| {
                Some((r.user.clone(), Scram::from_code(c.mechanism)?, c.iterations))
            }),
        );
    }
    Ok(all)
}

/// Sets a password with so many iterations, or deletes it.
pub(super) async fn alter(
    cluster: &Cluster,
    user: &str,
    scram: Scram,
    password: Option<(String, i32)>,
) -> Result<(), Failed> {
    let mut request = AlterUserScramCredentialsRequest::default();
    let name = user.into();
    let mechanism = scram as i8;
    match password {
        Some((password, _)) if password.is_empty() => {
            return Err(Failed::one("the password is empty"));
        }
        Some((password, iterations)) => {
            let salt = random()?.to_vec();
            scram::check(user, &salt, iterations)?;
            let salted_password = scram.salted(&password, &salt, iterations).into();
            request.upsertions.push(ScramCredentialUpsertion {
                name,
                mechanism,
                iterations,
                salt: salt.into(),
                salted_password,
            });
        }
        None => request.deletions.push(ScramCredentialDeletion { name, mechanism }),
    }
    let response: AlterUserScramCredentialsResponse = cluster.ask(Target::Any, request).await?;
    response.results.iter().try_for_each(|r| accepted(r.error_code, &r.error_message))
}
