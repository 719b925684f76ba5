//! The task that reads one accepted connection of another broker: first the handshake, then every
//! message, until it ends.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quipu_protocol::ids::BrokerId;
use quipu_step::peer::frame::{self, KEEP_ALIVE, LARGEST_FRAME, PROGRESS_INTERVAL};
use quipu_step::peer::handshake::{Hello, Reception};
use quipu_step::peer::message::{Channel, PeerMessage};
use quipu_step::peer::stream_prefix::ForeignStream;
use quipu_step::peer::{kafka_clients, probe, release_1_0};
use quipu_transport::rt::{self, Either, OwnedSemaphorePermit, ReadSide, WriteSide};
use quipu_transport::security::HandshakeFailure;

use crate::peer::error::{HandshakeReadError, InboundError, InvalidFrame, StreamError};
use crate::peer::event::{Deliver, PeerEvent};
use crate::peer::link_changes;
use crate::peer::shared::{InboundConnection, Shared};
use crate::peer::stream::Stream;
use crate::phase::Phase;
use crate::socket_writes::write_all;
use crate::stats::add;

/// A frame with more bytes than this is decoded while the runtime moves other tasks to other
/// threads. Its checksums take about a millisecond. A usual fetch response is smaller, and not
/// worth the change of threads.
const LONG_CHECK_BYTES: usize = 8 * 1024 * 1024;

/// A connection that has just been accepted.
pub(super) struct AcceptedPeer {
    pub(super) shared: Arc<Shared>,
    pub(super) halves: (ReadSide, WriteSide),
    pub(super) address: SocketAddr,
    pub(super) deliver: Arc<Deliver>,
    /// The permit of this connection. It is given back once the connection has sent its handshake.
    pub(super) room: OwnedSemaphorePermit,
}

/// Reads a connection until it ends.
pub(super) async fn serve(accepted: AcceptedPeer) {
    let shared = Arc::clone(&accepted.shared);
    rt::first(shared.phases.at_least(Phase::Stopped), run(accepted)).await;
}

async fn run(accepted: AcceptedPeer) {
    let AcceptedPeer { shared, halves, address, deliver, room } = accepted;
    let completed = rt::timeout(shared.limits.handshake, handshake(&shared, halves)).await;
    drop(room);

    let (inbound, stream, write) = match completed.unwrap_or(Err(InboundError::TimedOut)) {
        Ok(Some(completed)) => completed,
        Ok(None) => return,
        Err(why) => {
            add(&shared.stats.refused, 1);
            let what = format_args!("refused {address} at quipu.peer.listen: {why}");
            return shared.warnings.warn(address.ip(), shared.clock.mono(), what);
        }
    };

    add(&shared.stats.accepted, 1);
    let from = inbound.from;
    deliver(from, PeerEvent::Handshake(inbound.identity.clone()));

    if inbound.is_doubled {
        add(&shared.stats.doubled, 1);
        let what = format_args!(
            "two brokers have node.id={from} and replace each other's connections, last from \
             {address}: stop one of them, or change its node.id"
        );
        shared.warnings.warn(address.ip(), shared.clock.mono(), what);
    }

    tracing::debug!(broker = from.0, peer = %address, "broker {from} connected from {address}");
    let end = Arc::clone(&inbound.end);
    let channel = inbound.channel;
    let reader =
        MessageReader { shared: &shared, stream, write, deliver: &*deliver, from, channel };

    // The broker that opened the connection warns if the network ends it.
    match rt::first(end.notified(), reader.run()).await {
        Either::First(()) => {
            tracing::debug!(
                broker = from.0,
                peer = %address,
                "closed the connection of broker {from} from {address}: the broker opened a newer \
                 one"
            )
        }
        Either::Second(why @ (End::Stream(_) | End::KeepAlivesUnread)) => {
            tracing::debug!(
                broker = from.0,
                peer = %address,
                "the connection of broker {from} from {address} ended: {why}"
            )
        }
        Either::Second(why @ (End::Invalid(_) | End::Silent(_))) => {
            add(&shared.stats.cut, 1);
            let what = format_args!("closed the connection of broker {from} from {address}: {why}");
            shared.warnings.warn(address.ip(), shared.clock.mono(), what);
        }
    }
}

/// Reads the handshake and answers it. If the other side is neither a broker of Quipu nor a Kafka
/// client, it gets no answer: it would not understand it. Returns `None` if the other side only
/// checked the port, or asked for the id of this node or for the voters.
async fn handshake(
    shared: &Arc<Shared>,
    halves: (ReadSide, WriteSide),
) -> Result<Option<(InboundConnection, Stream, WriteSide)>, InboundError> {
    let ((read, mut write), _) = match shared.security.accept(halves).await {
        Err(HandshakeFailure::Left) => return Ok(None),
        accepted => accepted.map_err(InboundError::Tls)?,
    };

    let mut stream = Stream::new(read);
    let bytes = match stream.read_handshake().await {
        Err(
            why @ HandshakeReadError::Invalid(InvalidFrame::Foreign(ForeignStream::KafkaClient)),
        ) => {
            rt::timeout(shared.limits.handshake / 2, refuse_kafka_client(stream, write)).await;
            return Err(why.into());
        }
        read => read?,
    };

    let hello = release_1_0::read_hello(&bytes);
    if let Some(answer) = hello.as_ref().ok().and_then(|hello| answer_probe(shared, hello)) {
        // The other side asks again if it gets no answer.
        let _ = write_answer(&mut write, &bytes, answer).await;
        return Ok(None);
    }

    let admitted = hello.and_then(|hello| link_changes::admit(shared, &hello));
    let answer = match &admitted {
        Ok(_) => Reception::Welcome(shared.me().welcome()),
        Err(why) => Reception::refused(why.clone()),
    };
    let written = write_answer(&mut write, &bytes, answer).await;

    let inbound = admitted?;
    written.map_err(InboundError::ReplyNotSent)?;
    Ok(Some((inbound, stream, write)))
}

/// Returns the answer to a hello that only asks for the id of this node or for the voters.
fn answer_probe(shared: &Shared, hello: &Hello) -> Option<Reception> {
    match hello.to {
        probe::FOR_ID => Some(Reception::Id(shared.me().id)),
        probe::FOR_VOTERS => Some(probe::voters(shared.table().members_for(hello.from))),
        _ => None,
    }
}

/// Writes the answer to a hello, in the form that its sender reads.
pub(super) async fn write_answer(
    write: &mut WriteSide,
    hello: &[u8],
    answer: Reception,
) -> io::Result<()> {
    write_all(write, release_1_0::readable_for(hello, answer).to_bytes().into()).await
}

/// Answers the first requests of a Kafka client, so that it reports an error at once.
async fn refuse_kafka_client(mut stream: Stream, mut write: WriteSide) -> Option<()> {
    for _ in 0..kafka_clients::MAX_REQUESTS {
        let request = loop {
            match stream.next(kafka_clients::MAX_REQUEST_BYTES).ok()? {
                Some(request) => break request,
                None => stream.more().await.ok()?,
            };
        };

        write_all(&mut write, kafka_clients::respond(&request)?).await.ok()?;
    }

    Some(())
}

/// The reason why an accepted connection ends.
#[derive(Debug, thiserror::Error)]
enum End {
    /// The other side or the network has closed it.
    #[error(transparent)]
    Stream(StreamError),
    /// A keep-alive cannot be written.
    #[error("it does not read keep-alives")]
    KeepAlivesUnread,
    /// This broker closes it after an invalid frame.
    #[error(transparent)]
    Invalid(InvalidFrame),
    /// This broker closes it after so long a silence.
    #[error("silent for {} s", .0.as_secs_f32())]
    Silent(Duration),
}

/// The reader of a connection whose handshake is complete.
struct MessageReader<'a> {
    shared: &'a Shared,
    stream: Stream,
    write: WriteSide,
    deliver: &'a Deliver,
    from: BrokerId,
    channel: Channel,
}

impl MessageReader<'_> {
    async fn run(mut self) -> End {
        let limits = &self.shared.limits;
        let mut answered = self.shared.clock.mono();
        let mut reported = answered;
        loop {
            // Even if the last frame was invalid, the messages before it are delivered.
            let mut messages = Vec::new();
            let taken = self.take(&mut messages);

            let read_at = self.shared.clock.mono();

            if messages.is_empty()
                && self.stream.has_begun()
                && read_at.since(reported) >= PROGRESS_INTERVAL
            {
                reported = read_at;
                (self.deliver)(self.from, PeerEvent::Arriving(self.channel));
            }
            if !messages.is_empty() {
                reported = read_at;
                add(&self.shared.stats.received, messages.len());
                (self.deliver)(self.from, PeerEvent::Messages(messages));
            }

            if let Err(why) = taken {
                return End::Invalid(why);
            }

            match rt::timeout(limits.silence, self.stream.more()).await {
                None => return End::Silent(limits.silence),
                Some(Err(why)) => return End::Stream(why),
                Some(Ok(read)) => add(&self.shared.stats.bytes_in, read),
            }

            let now = self.shared.clock.mono();
            if now.since(answered) >= limits.keep_alive {
                answered = now;
                let written = write_all(&mut self.write, Bytes::from_static(&KEEP_ALIVE));
                if !matches!(rt::timeout(limits.silence, written).await, Some(Ok(()))) {
                    return End::KeepAlivesUnread;
                }
            }
        }
    }

    /// Takes all whole messages out of the buffer.
    fn take(&mut self, messages: &mut Vec<PeerMessage>) -> Result<(), InvalidFrame> {
        while let Some(frame) = self.stream.next(LARGEST_FRAME)? {
            if frame.is_empty() {
                continue;
            }
            let is_long = frame.len() > LONG_CHECK_BYTES;
            let decoded =
                if is_long { rt::computing(|| frame::decode(frame)) } else { frame::decode(frame) };
            messages.push(decoded.map_err(InvalidFrame::Frame)?);
        }

        Ok(())
    }
}
