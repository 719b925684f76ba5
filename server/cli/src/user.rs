//! `quipu user`: the users of SASL/SCRAM. A password is read from standard input, and only its
//! salted hash is sent.

use std::io::{self, BufRead, stdin};

use clap::{Args, Subcommand};
use quipu_admin::users::{self, UserCredential};
use quipu_base::security::scram::Scram;
use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};
use serde_json::{Value, json};

use crate::error::{ArgumentError, CommandError};
use crate::remote::{Format, Remote, put};
use crate::table::{printable, table};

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
    #[arg(value_parser = mechanism)]
    mechanism: Vec<Scram>,
    #[command(flatten)]
    remote: Remote,
}

impl UserCommand {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        let (UserArgs { name, mut mechanism, remote }, password) = match self {
            UserCommand::List(remote) => return list(&remote).await,
            UserCommand::Set { user, iterations } => (user, Some((read_password()?, iterations))),
            UserCommand::Delete(user) => (user, None),
        };

        let cluster = remote.reach().await?;
        if password.is_none() {
            let known = users::describe(&cluster, Some(&name)).await?;
            mechanism.retain(|scram| known.iter().any(|has| has.scram == *scram));
        }

        if mechanism.is_empty() {
            return Err(CommandError::NoSuchPassword { user: printable(&name) });
        }

        for scram in mechanism {
            match &password {
                Some((password, iterations)) => {
                    users::set_password(&cluster, &name, scram, password, *iterations).await?
                }
                None => users::delete_password(&cluster, &name, scram).await?,
            }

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

async fn list(remote: &Remote) -> Result<(), CommandError> {
    let all = users::describe(&remote.reach().await?, None).await?.into_iter();
    if remote.format == Format::Json {
        put(all
            .map(|UserCredential { user, scram, iterations }| {
                json!({
                    "user": user,
                    "mechanism": scram.name(),
                    "iterations": iterations,
                })
            })
            .collect::<Value>());
    } else {
        let rows = all.map(|UserCredential { user, scram, iterations }| {
            vec![printable(&user), scram.name().into(), iterations.to_string()]
        });
        put(table(&["USER", "MECHANISM", "ITERATIONS"], rows).trim_end());
    }

    Ok(())
}

fn mechanism(name: &str) -> Result<Scram, ArgumentError> {
    Scram::named(&name.to_uppercase()).ok_or(ArgumentError::UnknownMechanism)
}

/// Reads one line. A terminal does not show it.
fn read_password() -> Result<String, CommandError> {
    let read = || -> io::Result<String> {
        let Ok(usual) = tcgetattr(stdin()) else {
            return first_line(stdin().lock());
        };

        let mut silent = usual.clone();
        silent.local_modes = (usual.local_modes - LocalModes::ECHO) | LocalModes::ECHONL;
        tcsetattr(stdin(), OptionalActions::Now, &silent)?;
        eprint!("password: ");

        let line = first_line(stdin().lock());
        tcsetattr(stdin(), OptionalActions::Now, &usual)?;
        line
    };

    read().map_err(|cause| CommandError::ReadPassword { cause })
}

fn first_line(input: impl BufRead) -> io::Result<String> {
    quipu_text::decoded(input).lines().next().unwrap_or(Ok(String::new()))
}

#[test]
fn byte_order_mark_is_no_part_of_a_password() {
    for input in [&b"pw"[..], b"\xef\xbb\xbfpw\r\n", b"\xff\xfep\0w\0\r\0\n\0"] {
        assert_eq!(first_line(input).unwrap(), "pw", "{input:?}");
    }
}
