//! The task that reads one accepted connection of another broker: first the greeting, then every
//! message, until it ends.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use quipu_core::ids::BrokerId;
use quipu_core::peer::frame::{self, KEEP_ALIVE, LARGEST_FRAME};
use quipu_core::peer::handshake::{Hello, Reception};
use quipu_core::peer::id_probe;
use quipu_core::peer::message::PeerMessage;

use crate::outbox::write_all;
use crate::peer::entrance::Arrival;
use crate::peer::shared::{Ear, Shared};
use crate::peer::stream::Stream;
use crate::peer::{Deliver, Heard};
use crate::phase::Phase;
use crate::rt::{self, Either, ReadSide, WriteSide};
use crate::stats::add;

/// A frame with more bytes than this is decoded while the runtime moves other tasks to other
/// threads. Its checksums take about a millisecond. A usual fetch response is smaller, and not
/// worth the change of threads.
const LONG_CHECK_BYTES: usize = 8 * 1024 * 1024;

/// Reads a connection until it ends.
pub(super) async fn serve(arrival: Arrival) {
    let shared = Arc::clone(&arrival.shared);
    rt::first(shared.phases.at_least(Phase::Stopped), live(arrival)).await;
}

async fn live(arrival: Arrival) {
    let Arrival { shared, halves, address, deliver, room } = arrival;
    let greeted = rt::timeout(shared.limits.handshake, greet(&shared, halves)).await;
    drop(room);
    let (ear, stream, write) =
        match greeted.unwrap_or_else(|| Err("it sent no greeting in time".to_owned())) {
            Ok(Some(greeted)) => greeted,
            Ok(None) => return,
            Err(why) => {
                add(&shared.stats.refused, 1);
                let what = format_args!("refused {address} at quipu.peer.listen: {why}");
                return shared.complaints.warn(address.ip(), shared.clock.mono(), what);
            }
        };
    add(&shared.stats.accepted, 1);
    let from = ear.from;
    deliver(from, Heard::Greeted(ear.speaker.clone()));
    if ear.is_doubled {
        add(&shared.stats.doubled, 1);
        let what = format_args!(
            "two brokers have node.id={from} and replace each other's connections, last from \
             {address}: stop one of them, or change its node.id"
        );
        shared.complaints.warn(address.ip(), shared.clock.mono(), what);
    }
    tracing::debug!("broker {from} connected from {address}");
    let end = Arc::clone(&ear.end);
    let hearing = Hearing { shared: &shared, stream, write, deliver: &*deliver, from };
    match rt::first(end.notified(), hearing.run()).await {
        Either::First(()) => {
            tracing::debug!(
                "closed the connection of broker {from} from {address}: the broker opened a newer \
                 one"
            )
        }
        Either::Second(End::Gone(why)) => {
            tracing::debug!("the connection of broker {from} from {address} ended: {why}")
        }
        Either::Second(End::Cut(why)) => cut(&shared, &ear, address, &why),
    }
}

fn cut(shared: &Shared, ear: &Ear, address: SocketAddr, why: &str) {
    add(&shared.stats.cut, 1);
    let what = format_args!("closed the connection of broker {} from {address}: {why}", ear.from);
    shared.complaints.warn(address.ip(), shared.clock.mono(), what);
}

/// Reads the greeting and answers it. If the other side is not a broker of Quipu, it gets no
/// answer: it would not understand it. Returns `None` if the other side only checked the port, or
/// asked for the id of this node.
async fn greet(
    shared: &Arc<Shared>,
    halves: (ReadSide, WriteSide),
) -> Result<Option<(Ear, Stream, WriteSide)>, String> {
    let ((read, mut write), _) = match shared.security.accept(halves).await {
        Err(why) if why.is_empty() => return Ok(None),
        accepted => accepted?,
    };
    let mut stream = Stream::new(read);
    let greeting = stream.greeting().await.map_err(|(why, _)| why)?;
    let hello = Hello::read(&greeting);
    let is_probe = hello.as_ref().is_ok_and(id_probe::is_question);
    let judged = hello.and_then(|hello| shared.admit(&hello));
    let reception = match &judged {
        Ok(ear) => Reception::Welcome(shared.me().welcome(ear.speaker.protocol)),
        Err(why) => Reception::refused(why),
    };
    let told = write_all(&mut write, Bytes::from(reception.to_bytes())).await;
    if is_probe {
        return Ok(None);
    }
    let ear = judged?;
    told.map_err(|error| format!("the reply to its greeting could not be sent: {error}"))?;
    Ok(Some((ear, stream, write)))
}

/// The reason why an accepted connection ends.
enum End {
    /// The other side or the network closed it. The broker that opened the connection logs it if
    /// necessary.
    Gone(String),
    /// This broker closes it, for that reason.
    Cut(String),
}

struct Hearing<'a> {
    shared: &'a Shared,
    stream: Stream,
    write: WriteSide,
    deliver: &'a Deliver,
    from: BrokerId,
}

impl Hearing<'_> {
    async fn run(mut self) -> End {
        let limits = &self.shared.limits;
        let mut answered = self.shared.clock.mono();
        loop {
            // Even if the last frame was invalid, the messages before it are delivered.
            let mut messages = Vec::new();
            let taken = self.take(&mut messages);
            if !messages.is_empty() {
                add(&self.shared.stats.received, messages.len());
                (self.deliver)(self.from, Heard::Said(messages));
            }
            if let Err(why) = taken {
                return End::Cut(why);
            }
            match rt::timeout(limits.silence, self.stream.more()).await {
                None => return End::Cut(format!("silent for {} s", limits.silence.as_secs_f32())),
                Some(Err(why)) => return End::Gone(why),
                Some(Ok(read)) => add(&self.shared.stats.bytes_in, read),
            }
            let now = self.shared.clock.mono();
            if now.since(answered) >= limits.keep_alive {
                answered = now;
                let told = write_all(&mut self.write, Bytes::from_static(&KEEP_ALIVE));
                if !matches!(rt::timeout(limits.silence, told).await, Some(Ok(()))) {
                    return End::Gone("it does not read keep-alives".to_owned());
                }
            }
        }
    }

    /// Takes all whole messages out of the buffer.
    fn take(&mut self, messages: &mut Vec<PeerMessage>) -> Result<(), String> {
        while let Some(frame) = self.stream.next(LARGEST_FRAME)? {
            if frame.is_empty() {
                continue;
            }
            let is_long = frame.len() > LONG_CHECK_BYTES;
            messages.push(if is_long {
                rt::computing(|| frame::decode(frame))
            } else {
                frame::decode(frame)
            }?);
        }
        Ok(())
    }
}
