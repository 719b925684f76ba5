//! The client's side of SASL on madsim: a relay on each connection, which logs in as the clients of
//! the event simulator do, with their mistakes and their reauthentication.

use std::sync::{Arc, Mutex, MutexGuard};
use std::{fmt, io};

use bytes::Bytes;
use quipu_protocol::ids::ConnId;
use quipu_protocol::wire::{self, ApiKey};
use quipu_transport::security::{Connector, Handshake, Socket};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc;

use super::stage::Stage;
use crate::claims::connections::requests_need_a_login::REQUESTS_NEED_A_LOGIN;
use crate::plan::LoginPlan;
use crate::world::logins::{LoginTime, Logins};

/// The bytes that a client can write ahead of its relay, and the other way round.
const BUFFER_BYTES: usize = 64 << 10;

/// The connections of one client.
pub(super) struct SaslConnector(Arc<Client>);

struct Client {
    stage: Arc<Stage>,
    state: Mutex<State>,
}

struct State {
    logins: Logins,
    last_connection: u64,
}

/// One connection.
struct Relay {
    client: Arc<Client>,
    conn: ConnId,
    /// The frames for the broker.
    frames: mpsc::UnboundedSender<Bytes>,
    /// The correlation ids of the requests that were sent before any login had succeeded.
    anonymous: Mutex<Vec<i32>>,
}

impl SaslConnector {
    pub(super) fn new(stage: Arc<Stage>, plan: LoginPlan) -> SaslConnector {
        let state = Mutex::new(State { logins: Logins::new(plan), last_connection: 0 });

        SaslConnector(Arc::new(Client { stage, state }))
    }
}

impl Connector for SaslConnector {
    fn connect<'a>(
        &'a self,
        _host: &'a str,
        broker: Box<dyn Socket>,
    ) -> Handshake<'a, Box<dyn Socket>> {
        let (for_client, for_relay) = tokio::io::duplex(BUFFER_BYTES);
        drop(tokio::spawn(relay(Arc::clone(&self.0), Box::new(for_relay), broker)));

        Box::pin(async { Ok(Box::new(for_client) as Box<dyn Socket>) })
    }
}

/// Passes frames on until either side closes the connection.
async fn relay(client: Arc<Client>, to_client: Box<dyn Socket>, to_broker: Box<dyn Socket>) {
    let (requests, responses_out) = tokio::io::split(to_client);
    let (responses, mut requests_out) = tokio::io::split(to_broker);
    let (frames, mut queued) = mpsc::unbounded_channel();
    let conn = client.next_connection();
    let relay = Relay { client, conn, frames, anonymous: Mutex::default() };

    let send = async {
        while let Some(frame) = queued.recv().await {
            write_frame(&mut requests_out, &frame).await?;
        }
        io::Result::Ok(())
    };

    tokio::select! {
        biased;
        _ = relay.pass_responses(responses, responses_out) => {}
        _ = send => {}
        _ = relay.pass_requests(requests) => {}
    }
    relay.client.state().logins.forget(conn);
}

impl Client {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("a panic under this lock has ended the run")
    }

    fn next_connection(&self) -> ConnId {
        let mut state = self.state();

        state.last_connection += 1;
        ConnId(state.last_connection)
    }
}

impl Relay {
    async fn pass_requests(&self, mut client: impl AsyncRead + Unpin) -> io::Result<()> {
        loop {
            let frame = read_frame(&mut client).await?;
            let stage = &self.client.stage;
            let time = LoginTime { now: stage.now(), is_loading: stage.told().is_loading };

            let frames = self.client.state().logins.request(time, self.conn, frame);
            self.send(frames);
        }
    }

    async fn pass_responses(
        &self,
        mut broker: impl AsyncRead + Unpin,
        mut client: impl AsyncWrite + Unpin,
    ) -> io::Result<()> {
        loop {
            let frame = read_frame(&mut broker).await?;

            if Logins::expects(&frame) {
                let frames = self.client.state().logins.response(self.conn, &frame);
                self.send(frames);
            } else {
                self.check(&frame);
                write_frame(&mut client, &frame).await?;
            }
        }
    }

    fn send(&self, frames: Vec<Bytes>) {
        let has_logged_in = self.client.state().logins.has_logged_in(self.conn);

        for frame in frames {
            self.anonymous().extend(needs_login(&frame).filter(|_| !has_logged_in));

            // The receiver lives as long as the relay.
            let _ = self.frames.send(frame);
        }
    }

    fn check(&self, response: &Bytes) {
        let stage = &self.client.stage;
        let id = wire::response_correlation_id(response);

        if id.is_some_and(|id| self.anonymous().contains(&id)) {
            let (claim, says) = REQUESTS_NEED_A_LOGIN;
            stage.wrong(claim, says, format!("request {id:?} was answered without a login"));
        }
        stage.told().reach.has_login |= self.client.state().logins.has_logged_in(self.conn);
    }

    fn anonymous(&self) -> MutexGuard<'_, Vec<i32>> {
        self.anonymous.lock().expect("a panic under this lock has ended the run")
    }
}

/// Returns the correlation id of a request, unless it is allowed before a login.
fn needs_login(request: &Bytes) -> Option<i32> {
    let free = [ApiKey::ApiVersions, ApiKey::SaslHandshake, ApiKey::SaslAuthenticate];
    let is_free = free.iter().any(|key| request.starts_with(&(*key as i16).to_be_bytes()));
    let id = request.get(4..8)?.try_into().ok().map(i32::from_be_bytes);

    id.filter(|_| !is_free)
}

async fn read_frame(socket: &mut (impl AsyncRead + Unpin)) -> io::Result<Bytes> {
    let mut frame = vec![0; socket.read_u32().await? as usize];

    socket.read_exact(&mut frame).await?;
    Ok(frame.into())
}

async fn write_frame(socket: &mut (impl AsyncWrite + Unpin), frame: &[u8]) -> io::Result<()> {
    socket.write_all(&(frame.len() as u32).to_be_bytes()).await?;
    socket.write_all(frame).await?;
    socket.flush().await
}

impl fmt::Debug for SaslConnector {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("simulated logins")
    }
}
