//! `quipu dev fault`: a client of the HTTP interface.

use std::error::Error;
use std::net::SocketAddr;
use std::time::Duration;

use clap::{Args, Subcommand};
use hyper::header::AUTHORIZATION;
use hyper::{Method, Request};
use quipu_http::client::fetch;
use serde_json::Value;

use super::error::FaultError;
use super::fault::Fault;
use crate::dev::terminal::{Stream, say};

/// How long the slowest fault may take: a restart, which waits twice.
const TIMEOUT: Duration = Duration::from_secs(120);
const ANSWER_BYTES: usize = 64 << 20;

/// Flags of `quipu dev fault`.
#[derive(Args, Debug)]
pub(in crate::dev) struct FaultArgs {
    /// The URL that `quipu dev` has printed
    #[arg(long, global = true, env = "QUIPU_FAULTS_URL", value_parser = address)]
    url: Option<SocketAddr>,

    /// The token that `quipu dev` has printed
    #[arg(long, global = true, env = "QUIPU_FAULTS_TOKEN", hide_env_values = true)]
    token: Option<String>,

    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    #[command(flatten)]
    Cause(Fault),
    /// Show the end of the brokers' log, and the faults so far
    Report,
}

impl FaultArgs {
    pub(in crate::dev) async fn run(&self) -> Result<(), FaultError> {
        let Some((address, token)) = self.url.zip(self.token.as_deref()) else {
            let why = "name the cluster with --url and --token, or with QUIPU_FAULTS_URL and \
                       QUIPU_FAULTS_TOKEN; `quipu dev --faults` and `quipu dev --ephemeral` print them";
            return Err(FaultError::Invalid(why.into()));
        };

        let (method, body, shown) = match &self.action {
            Action::Cause(fault) => (Method::POST, serde_json::json!(fault).to_string(), "done"),
            Action::Report => (Method::GET, String::new(), "report"),
        };
        let answer = exchange(address, token, method, body).await.map_err(|cause| {
            FaultError::Unreachable { url: format!("http://{address}"), cause: cause.to_string() }
        })?;

        let refused = || {
            FaultError::NotNow(answer["error"].as_str().unwrap_or("this is not `quipu dev`").into())
        };
        say(Stream::Output, answer[shown].as_str().ok_or_else(refused)?.trim_end());
        Ok(())
    }
}

async fn exchange(
    address: SocketAddr,
    token: &str,
    method: Method,
    body: String,
) -> Result<Value, Box<dyn Error + Send + Sync>> {
    let request = Request::builder().method(method).uri(format!("http://{address}/faults"));
    let request = request.header(AUTHORIZATION, format!("Bearer {token}")).body(body)?;

    Ok(serde_json::from_slice(fetch(request, None, ANSWER_BYTES, TIMEOUT).await?.body())?)
}

fn address(url: &str) -> Result<SocketAddr, &'static str> {
    let address = url.trim_start_matches("http://").trim_end_matches('/').parse::<SocketAddr>();
    address
        .ok()
        .filter(|it| it.ip().is_loopback())
        .ok_or("write http://127.0.0.1:PORT, as `quipu dev` has printed it")
}
