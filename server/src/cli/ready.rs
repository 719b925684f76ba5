//! `quipu ready`: the health check of a container, which asks its broker or its schema registry for `/health/ready`.

use std::error::Error;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use bytes::Bytes;
use clap::Args;
use hyper::{Request, Response, StatusCode};
use quipu_cli::remote::put;
use quipu_cli::settings::error::messages;
use quipu_http::client::fetch;
use quipu_security::settings::SecuritySettings;
use quipu_security::{HTTP_LISTENER, web_client};

use crate::endpoint::Endpoint;
use crate::plan::http_settings;
use crate::registry::{image_variables, names};

/// How long a request may take.
const TIMEOUT: Duration = Duration::from_secs(2);
const ANSWER_BYTES: usize = 1 << 20;

/// Flags of `quipu ready`.
#[derive(Args, Debug)]
pub(crate) struct ReadyArgs {
    /// The broker's HTTP endpoint [default: that of its variables and its config file]
    #[arg(long, value_name = "HOST:PORT")]
    http_listen: Option<String>,

    /// The broker's config file
    #[arg(long, value_name = "FILE", env = "QUIPU_CONFIG")]
    config: Option<PathBuf>,
}

impl ReadyArgs {
    pub(crate) fn run(self) -> ExitCode {
        match self.ask() {
            Ok(answer) => {
                put(String::from_utf8_lossy(answer.body()).trim());
                ExitCode::from(u8::from(answer.status() != StatusCode::OK))
            }
            Err(why) => {
                eprintln!("error: {why}");
                ExitCode::FAILURE
            }
        }
    }

    fn ask(self) -> Result<Response<Bytes>, String> {
        let address = self.http_listen.or_else(address_of_registry);
        let (given, endpoint) =
            http_settings(self.config, address).map_err(|all| messages(all).join("; "))?;
        let mut endpoint = endpoint.ok_or("name the broker's HTTP endpoint with --http-listen")?;
        if endpoint.is_wildcard() {
            endpoint.host = "127.0.0.1".into();
        }

        let settings = SecuritySettings::new(given.iter().map(|it| (&it.name, &it.value)));
        let with_tls = given.iter().rfind(|it| it.name == "quipu.http.tls");
        let expects_tls = with_tls.is_some_and(|it| it.value.eq_ignore_ascii_case("true"));

        // A flag of the broker may have set what its variables do not.
        let get = |has_tls| get(&endpoint, &settings, has_tls);
        let answer = get(expects_tls).or_else(|why| get(!expects_tls).map_err(|_| why));
        answer.map_err(|why| format!("{endpoint} does not answer: {why}"))
    }
}

/// Returns the address of the schema registry, if the container is one.
fn address_of_registry() -> Option<String> {
    let variables =
        Some(image_variables::of_process()).filter(image_variables::ask_for_registry)?;

    image_variables::read(&variables).ok()?.0.settings.remove(names::LISTEN)
}

fn get(
    endpoint: &Endpoint,
    settings: &SecuritySettings,
    has_tls: bool,
) -> Result<Response<Bytes>, Box<dyn Error>> {
    let tls = has_tls.then(|| web_client::to_own_node(settings, HTTP_LISTENER)).transpose()?;
    let scheme = if has_tls { "https" } else { "http" };
    let request = Request::get(format!("{scheme}://{endpoint}/health/ready")).body(String::new())?;

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    Ok(runtime.block_on(fetch(request, tls.as_deref(), ANSWER_BYTES, TIMEOUT))?)
}
