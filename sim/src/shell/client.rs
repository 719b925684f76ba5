//! The task of one simulated client: a workload that uses the real client over simulated
//! connections.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quipu_transport::client::Kafka;
use quipu_transport::security::{Connector, Security};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, sleep_until};

use super::sasl::SaslConnector;
use super::stage::{PORT, Stage, host};

/// How long a connection that bypasses the client stays open.
const INTRUSION: Duration = Duration::from_millis(300);

/// Runs a workload with its client until the process is killed.
pub(super) async fn play(stage: Arc<Stage>, id: usize) {
    let connector = stage.login(id).map(|plan| {
        Arc::new(SaslConnector::new(Arc::clone(&stage), plan.clone())) as Arc<dyn Connector>
    });
    let security = Security { connector, ..Security::default() };

    let (kafka, mut events) = Kafka::open_secured(stage.settings(id), security);
    let mut turn = stage.act(id, |workload, env| workload.started(env));
    let mut ticks_at = None;
    loop {
        for command in turn.commands {
            kafka.tell(command).await;
        }
        for frames in turn.frames {
            tokio::spawn(intrude(host(1 + id % stage.machines.len()), frames));
        }
        ticks_at = turn.tick_in.map(|wait| Instant::now() + wait).or(ticks_at);
        turn = tokio::select! {
            biased;
            event = events.next() => {
                let Some(event) = event else { panic!("the client of user {id} has stopped by itself") };
                stage.tell(id, event)
            }
            () = until(ticks_at) => {
                ticks_at = None;
                stage.act(id, |workload, env| workload.tick(env))
            }
        };
    }
}

async fn until(moment: Option<Instant>) {
    match moment {
        Some(moment) => sleep_until(moment).await,
        None => pending().await,
    }
}

/// Sends frames over a connection that bypasses the client. The responses are never read.
async fn intrude(host: String, frames: Vec<Bytes>) {
    let Ok(mut stream) = TcpStream::connect((host.as_str(), PORT)).await else { return };
    for frame in frames {
        let length = (frame.len() as u32).to_be_bytes();
        let written = async {
            stream.write_all(&length).await?;
            stream.write_all(&frame).await?;
            stream.flush().await
        };
        if written.await.is_err() {
            return;
        }
    }
    sleep(INTRUSION).await;
}
