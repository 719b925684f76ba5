//! `quipu ready`: the health check of a container, which asks its broker or its schema registry for `/health/ready`.

use std::io::{self, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use quipu_cli::remote::put;
use quipu_cli::settings::error::messages;
use quipu_security::own_endpoint;
use quipu_security::settings::SecuritySettings;

use crate::plan::http_settings;
use crate::registry::{image_variables, names};

/// How long each step of a request may take.
const TIMEOUT: Duration = Duration::from_secs(2);
const ANSWER_BYTES: u64 = 1 << 20;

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
                put(answer.split_once("\r\n\r\n").map_or("", |(_, body)| body.trim()));
                ExitCode::from(u8::from(answer.split(' ').nth(1) != Some("200")))
            }
            Err(why) => {
                eprintln!("error: {why}");
                ExitCode::FAILURE
            }
        }
    }

    fn ask(self) -> Result<String, String> {
        let address = self.http_listen.or_else(address_of_registry);
        let (given, endpoint) =
            http_settings(self.config, address).map_err(|all| messages(all).join("; "))?;
        let endpoint = endpoint.ok_or("name the broker's HTTP endpoint with --http-listen")?;
        let host = if endpoint.is_wildcard() { "127.0.0.1" } else { &endpoint.host };

        let settings = SecuritySettings::new(given.iter().map(|it| (&it.name, &it.value)));
        let with_tls = given.iter().rfind(|it| it.name == "quipu.http.tls");
        let expects_tls = with_tls.is_some_and(|it| it.value.eq_ignore_ascii_case("true"));

        let get = |has_tls: bool| {
            let stream = connect(host, endpoint.port)?;
            if has_tls {
                exchange(own_endpoint::secure(&settings, stream)?)
            } else {
                exchange(stream)
            }
        };

        // A flag of the broker may have set what its variables do not.
        let answer = get(expects_tls).or_else(|why| get(!expects_tls).map_err(|_| why));
        answer.map_err(|why| format!("{host}:{} does not answer: {why}", endpoint.port))
    }
}

/// Returns the address of the schema registry, if the container is one.
fn address_of_registry() -> Option<String> {
    let variables =
        Some(image_variables::of_process()).filter(image_variables::ask_for_registry)?;

    image_variables::read(&variables).ok()?.0.settings.remove(names::LISTEN)
}

fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    let mut connected = Err(io::ErrorKind::AddrNotAvailable.into());
    for address in (host, port).to_socket_addrs()? {
        connected = connected.or_else(|_| TcpStream::connect_timeout(&address, TIMEOUT));
    }

    let stream = connected?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    Ok(stream)
}

fn exchange(mut stream: impl Read + Write) -> io::Result<String> {
    stream.write_all(b"GET /health/ready HTTP/1.0\r\n\r\n")?;

    // The end of a TLS stream may be an error, after the whole answer.
    let mut answer = Vec::new();
    let ended = stream.take(ANSWER_BYTES).read_to_end(&mut answer);
    if answer.starts_with(b"HTTP/") {
        return Ok(String::from_utf8_lossy(&answer).into_owned());
    }
    Err(ended.err().unwrap_or_else(|| io::Error::other("it has closed the connection")))
}
