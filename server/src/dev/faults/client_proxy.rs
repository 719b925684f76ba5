//! Passes on the frames between a client and a broker, unless a fault strikes them.
//!
//! ```text
//! client ─► frames ─► link ─► rules ─► broker
//!                               └─► expected answers, in the order of the requests
//! client ◄─ link ◄─ rules ◄────────────────┴─ frames ◄─ broker
//! ```

use std::cell::RefCell;
use std::io;

use bytes::Bytes;
use futures::future::try_join;
use quipu_cli::remote::AUDIT_CLIENT_ID;
use quipu_protocol::wire::{Request, RequestHeader, decode_request};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::time::Instant;

use super::connection_state::ConnectionState;
use super::fault::End;
use super::request_rules::Verdict;
use super::traffic::Traffic;
use crate::dev::readiness::CLIENT_ID;

/// The most frames on their way in one direction.
const FRAMES: usize = 16;
/// The size of the largest frame, and how much memory one gets before its bytes have arrived.
const FRAME_BYTES: u32 = 256 << 20;
const RESERVED_BYTES: usize = 2 << 20;
const PREFIX_BYTES: usize = 4;
/// The clients that show, audit and control the cluster, and its schema registry. No fault strikes them.
const SPARED: [&str; 4] =
    [CLIENT_ID, AUDIT_CLIENT_ID, "quipu-console", quipu_registry::interface::CLIENT_ID];

/// A frame with its length, and when it has arrived.
type Frame = (Instant, Bytes);

/// What the client waits for.
enum Expected {
    /// The broker's answer to a request that no fault strikes, or that cannot be read.
    Untouched,
    /// The broker's answer to this request.
    Answer(RequestHeader, Request),
    /// This answer to a request that the broker has not seen.
    Refusal(RequestHeader, Frame),
}

/// Serves one connection until it ends.
pub(super) async fn serve(
    mut client: TcpStream,
    mut upstream: TcpStream,
    broker: u16,
    traffic: &Traffic,
) -> io::Result<()> {
    let (from_client, to_client) = client.split();
    let (from_broker, to_broker) = upstream.split();
    let (request_sender, requests) = channel(FRAMES);
    let (answer_sender, answers) = channel(FRAMES);
    let (expect, expected) = channel(FRAMES);
    let proxy = ClientProxy { broker, traffic, state: RefCell::default() };

    let readers =
        try_join(read_frames(from_client, request_sender), read_frames(from_broker, answer_sender));
    let others = try_join(readers, proxy.send_requests(requests, to_broker, expect));
    tokio::select! {
        biased;
        Err(error) = others => Err(error),
        ended = proxy.send_answers(expected, answers, to_client) => ended,
    }
}

/// Reads frames until the stream ends or breaks. Those that were read are still passed on.
async fn read_frames(from: impl AsyncRead + Unpin, frames: Sender<Frame>) -> io::Result<()> {
    let mut from = BufReader::new(from);

    while let Ok(length) = from.read_u32().await {
        if length > FRAME_BYTES {
            return Err(io::ErrorKind::InvalidData.into());
        }

        let mut frame = Vec::with_capacity(PREFIX_BYTES + RESERVED_BYTES.min(length as usize));
        frame.extend(length.to_be_bytes());
        let read = (&mut from).take(length.into()).read_to_end(&mut frame).await;
        if read.ok() != Some(length as usize) {
            break;
        }
        let _ = frames.send((Instant::now(), frame.into())).await;
    }
    Ok(())
}

struct ClientProxy<'a> {
    broker: u16,
    traffic: &'a Traffic,
    state: RefCell<ConnectionState>,
}

impl ClientProxy<'_> {
    async fn send_requests(
        &self,
        mut requests: Receiver<Frame>,
        mut to_broker: impl AsyncWrite + Unpin,
        expect: Sender<Expected>,
    ) -> io::Result<()> {
        while let Some((arrived, frame)) = requests.recv().await {
            let decoded = decode_request(&frame.slice(PREFIX_BYTES..)).ok();
            let is_spared = |header: &RequestHeader| SPARED.contains(&client_id(header));
            let Some((header, request)) = decoded.filter(|(header, _)| !is_spared(header)) else {
                let _ = expect.send(Expected::Untouched).await;
                to_broker.write_all(&frame).await?;
                continue;
            };

            self.cross(&header, arrived).await;
            let has_answer = !matches!(&request, Request::Produce(produce) if produce.acks == 0);
            let verdict =
                self.traffic.rules.judge_request(&header, &request, &mut self.state.borrow_mut());
            match verdict {
                Verdict::Pass => {
                    if has_answer {
                        let _ = expect.send(Expected::Answer(header, request)).await;
                    }
                    to_broker.write_all(&frame).await?;
                }
                Verdict::Answer(refusal) if has_answer => {
                    let _ = expect.send(Expected::Refusal(header, (Instant::now(), refusal))).await;
                }
                // A broker reports the error of a produce without acks in the same way.
                Verdict::Answer(_) | Verdict::Close => return Err(io::ErrorKind::Other.into()),
            }
        }

        to_broker.shutdown().await
    }

    async fn send_answers(
        &self,
        mut expected: Receiver<Expected>,
        mut answers: Receiver<Frame>,
        mut to_client: impl AsyncWrite + Unpin,
    ) -> io::Result<()> {
        loop {
            // A request is expected before it is sent, so without one, the broker can only close.
            let next = tokio::select! {
                biased;
                Some(next) = expected.recv() => next,
                _ = answers.recv() => return Ok(()),
            };

            let (header, (arrived, frame)) = match next {
                Expected::Refusal(header, refusal) => (Some(header), refusal),
                Expected::Untouched => (None, next_answer(&mut answers).await?),
                Expected::Answer(header, request) => {
                    let (arrived, frame) = next_answer(&mut answers).await?;
                    let body = frame.slice(PREFIX_BYTES..);
                    let verdict = self.traffic.rules.judge_answer(
                        &header,
                        &request,
                        &body,
                        &self.state.borrow(),
                    );
                    match verdict {
                        Verdict::Pass => (Some(header), (arrived, frame)),
                        Verdict::Answer(other) => (Some(header), (arrived, other)),
                        Verdict::Close => return Ok(()),
                    }
                }
            };

            if let Some(header) = header {
                self.cross(&header, arrived).await;
            }
            to_client.write_all(&frame).await?;
        }
    }

    async fn cross(&self, header: &RequestHeader, entered: Instant) {
        let link = [End::Client(client_id(header).to_owned()), End::Broker(self.broker)];
        self.traffic.links.cross(&link, entered).await;
    }
}

async fn next_answer(answers: &mut Receiver<Frame>) -> io::Result<Frame> {
    answers.recv().await.ok_or(io::ErrorKind::UnexpectedEof.into())
}

fn client_id(header: &RequestHeader) -> &str {
    header.client_id.as_deref().unwrap_or_default()
}
