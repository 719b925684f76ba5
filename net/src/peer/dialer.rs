//! The task that maintains one link: connects, sends the handshake, writes queued messages, and
//! reconnects when the link is lost.

use std::collections::VecDeque;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quipu_step::peer::frame::KEEP_ALIVE;
use quipu_step::peer::handshake::{Hello, Reception, SPEAKS, recent_enough, validate_welcome};
use quipu_step::peer::message::Channel;
use quipu_step::peer::refusal::Refusal;
use quipu_step::peer::release_1_0;
use quipu_transport::rt::{self, Either, WriteSide};

use crate::peer::connect;
use crate::peer::error::{HandshakeReadError, LinkError, StreamError};
use crate::peer::event::PeerEvent;
use crate::peer::link::{Link, Outgoing};
use crate::peer::outage::{Down, Outage};
use crate::peer::shared::Shared;
use crate::peer::stream::Stream;
use crate::phase::Phase;
use crate::socket_writes;
use crate::stats::add;

/// A link that was up for less than this does not end an outage: the backoff continues to grow, and
/// nothing is logged again.
const STEADY: Duration = Duration::from_secs(1);

/// Maintains a link until it is no longer wanted.
pub(super) async fn maintain(shared: Arc<Shared>, link: Arc<Link>) {
    let unwanted = rt::first(shared.phases.at_least(Phase::Stopped), link.end.notified());
    let dialer =
        |channel| Dialer { shared: &shared, link: &link, channel, outage: Outage::default() };

    // Only a leader needs the connection for records.
    let records = async {
        if link.channel(Channel::Records).status().waiting == 0 {
            link.channel(Channel::Records).queued().await;
        }
        dialer(Channel::Records).run().await;
    };
    let both = async {
        link.until_needed().await;
        rt::first(dialer(Channel::Control).run(), records).await;
    };
    rt::first(unwanted, both).await;
}

struct Dialer<'a> {
    shared: &'a Shared,
    link: &'a Link,
    channel: Channel,
    outage: Outage,
}

/// A connection whose handshake is complete.
struct Established {
    stream: Stream,
    write: WriteSide,
    /// The run of the broker that has answered.
    incarnation: u64,
}

impl Dialer<'_> {
    fn outgoing(&self) -> &Outgoing {
        self.link.channel(self.channel)
    }

    async fn run(mut self) {
        let mut failed = 0;
        loop {
            let down = match self.connect().await {
                Ok(Established { stream, write, incarnation }) => {
                    let since = self.shared.clock.mono();
                    self.report_up(incarnation);
                    let why = self.exchange(stream, write).await;
                    self.shared.report(self.link.to, PeerEvent::Unlinked);

                    if self.shared.clock.mono().since(since) >= STEADY {
                        failed = 0;
                        self.outage = Outage::default();
                    }
                    Down::Lost(why)
                }
                Err(down) => down,
            };

            failed += 1;
            self.report_down(&down);
            rt::sleep(self.shared.limits.backoff.pause(self.shared.seed, self.link.to, failed))
                .await;
        }
    }

    fn report_up(&mut self, incarnation: u64) {
        add(&self.shared.stats.linked, 1);
        self.outgoing().set_up(incarnation);
        let Link { to, address, .. } = self.link;

        if self.outage.should_log_recovery() {
            tracing::info!(
                broker = to.0,
                peer = %address,
                "the link to broker {to} at {address} is up again"
            );
        } else {
            tracing::debug!(
                broker = to.0,
                peer = %address,
                "the link to broker {to} at {address} is up"
            );
        }
    }

    fn report_down(&mut self, down: &Down) {
        self.outgoing().set_down(&down.to_string());
        let Link { to, address, .. } = self.link;

        // If both connections are down, one line says so.
        if self.channel == Channel::Records && !self.link.channel(Channel::Control).status().is_up {
            self.outage = Outage::default();
            return;
        }

        if self.outage.should_log(down, self.shared.clock.mono()) {
            tracing::warn!(
                broker = to.0,
                peer = %address,
                "no link to broker {to} at {address}: {down}; trying again"
            );
        } else {
            tracing::debug!(
                broker = to.0,
                peer = %address,
                "no link to broker {to} at {address}: {down}"
            );
        }
    }

    /// Connects in the newest version of the protocol that the other broker reads. Each attempt
    /// begins with the newest one, because that broker may have been upgraded since the last.
    async fn connect(&self) -> Result<Established, Down> {
        match self.connect_in(SPEAKS).await {
            Err(Down::RefusedInText(_)) => {
                let oldest = self.shared.table().oldest_protocol;
                recent_enough(self.link.to, release_1_0::PROTOCOL, oldest)?;
                self.connect_in(release_1_0::PROTOCOL).await
            }
            connected => connected,
        }
    }

    /// Connects and exchanges handshakes in one version of the protocol.
    async fn connect_in(&self, protocol: u16) -> Result<Established, Down> {
        let limits = &self.shared.limits;
        let (host, port) = split(&self.link.address).ok_or_else(|| {
            Down::Refused(format!("{:?} is not host:port: correct quipu.voters", self.link.address))
        })?;

        let opened = connect::open(&self.shared.security, host, port, limits.connect).await;
        let (read, write) = opened.map_err(|error| match error.kind() {
            ErrorKind::TimedOut => LinkError::ConnectTimedOut(limits.connect),
            ErrorKind::ConnectionRefused => {
                self.shared.report(self.link.to, PeerEvent::Absent);
                LinkError::Connect(error.into())
            }
            _ => LinkError::Connect(error.into()),
        })?;

        let completed =
            rt::timeout(limits.handshake, self.handshake(protocol, Stream::new(read), write)).await;
        completed.unwrap_or(Err(LinkError::HandshakeTimedOut(limits.handshake).into()))
    }

    async fn handshake(
        &self,
        protocol: u16,
        mut stream: Stream,
        mut write: WriteSide,
    ) -> Result<Established, Down> {
        let me = self.shared.me();
        let to = self.link.to;
        let hello = Hello { protocol, channel: self.channel, ..me.hello(to) };
        let mut pieces = VecDeque::from([Bytes::from(hello.to_bytes())]);
        write_all(&mut write, &mut pieces).await.map_err(LinkError::Stream)?;

        let answer = match stream.read_handshake().await {
            Ok(answer) => answer,
            Err(HandshakeReadError::Silent(error)) if self.shared.security.connector.is_some() => {
                return Err(LinkError::UnansweredAfterTls(error).into());
            }
            Err(HandshakeReadError::Silent(error)) => {
                return Err(LinkError::Unanswered(error).into());
            }
            Err(error) => return Err(Down::Refused(error.to_string())),
        };

        match release_1_0::typed(Reception::read(&answer)?) {
            Reception::Welcome(welcome) => {
                validate_welcome(&welcome, &me, to)?;
                self.shared.report_handshake(welcome.speaker(protocol));
                Ok(Established { stream, write, incarnation: welcome.incarnation })
            }
            Reception::Refused(why) => {
                if why == Refusal::SkippedRelease {
                    self.shared.report(to, PeerEvent::TooOld);
                }
                Err(why.into())
            }
            Reception::Text(why) => Err(Down::RefusedInText(why)),
            Reception::Id(_) | Reception::Voters(_) => Err(Refusal::Malformed.into()),
        }
    }

    /// Writes messages and reads keep-alives until the link is lost. Returns the reason.
    async fn exchange(&self, stream: Stream, write: WriteSide) -> LinkError {
        match rt::first(self.read_keep_alives(stream), self.write_messages(write)).await {
            Either::First(why) | Either::Second(why) => why,
        }
    }

    /// Reads the other broker's keep-alives. They confirm that it receives what this link sends.
    async fn read_keep_alives(&self, mut stream: Stream) -> LinkError {
        let limits = &self.shared.limits;
        loop {
            match stream.next(0) {
                Ok(Some(_)) => continue,
                Ok(None) => {}
                Err(_) => return LinkError::UnexpectedMessage,
            }

            match rt::timeout(limits.unanswered, stream.more()).await {
                None => return LinkError::NoKeepAlive(limits.unanswered),
                Some(Err(error)) => return error.into(),
                Some(Ok(_)) => {}
            }
        }
    }

    /// Writes queued messages, and a keep-alive when the link has been idle for long.
    async fn write_messages(&self, mut write: WriteSide) -> LinkError {
        let stats = &self.shared.stats;
        let mut pieces = VecDeque::new();
        // Messages expire only while the link is down. Behind a large one they may wait for long.
        let up_since = self.shared.clock.mono();

        loop {
            let taken = self.outgoing().take(&mut pieces, up_since);
            add(&stats.dropped, taken.dropped);
            if pieces.is_empty() {
                let keep_alive = self.shared.limits.keep_alive;
                if rt::timeout(keep_alive, self.outgoing().queued()).await.is_some() {
                    continue;
                }
                pieces.push_back(Bytes::from_static(&KEEP_ALIVE));
            }

            match write_all(&mut write, &mut pieces).await {
                Ok(written) => add(&stats.bytes_out, written),
                Err(error) => return error.into(),
            }
            add(&stats.sent, taken.messages);
        }
    }
}

/// Writes all pieces. Returns the number of bytes.
async fn write_all(
    write: &mut WriteSide,
    pieces: &mut VecDeque<Bytes>,
) -> Result<usize, StreamError> {
    let mut all = 0;
    while !pieces.is_empty() {
        let written = socket_writes::write_some(write, pieces).await;
        let written = written.map_err(StreamError::Broken)?;
        socket_writes::advance(pieces, written);
        all += written;
    }

    Ok(all)
}

/// Splits `host:port`. An IPv6 address must be in brackets.
fn split(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    Some((host, port.parse().ok()?)).filter(|(host, _)| !host.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_has_a_name_or_number_and_a_port() {
        assert_eq!(split("broker-1.example:9093"), Some(("broker-1.example", 9093)));
        assert_eq!(split("[::1]:9093"), Some(("::1", 9093)));
        for wrong in ["", "broker-1", ":9093", "broker-1:", "broker-1:x", "broker-1:65536"] {
            assert_eq!(split(wrong), None, "{wrong:?}");
        }
    }
}
