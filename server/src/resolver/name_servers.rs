//! Asks name servers for the addresses of one full name: over UDP, and over TCP if the answer is
//! long (RFC 1035).

use std::io::{self, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream, UdpSocket};
use std::thread;
use std::time::{Duration, Instant};

use quipu_cli::entropy::entropy;
use quipu_transport::names;
use resolv_conf::Config;
use simple_dns::rdata::RData;
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, RCODE, TYPE};

/// The most name servers, seconds for a query, and attempts, as in glibc.
const MAX_SERVERS: usize = 3;
const MAX_TIMEOUT_S: u32 = 30;
const MAX_ATTEMPTS: u32 = 5;
/// The size of the largest datagram that is read. Servers should send at most 512 bytes.
const DATAGRAM_BYTES: usize = 4096;

/// The name servers of this machine.
pub(super) struct NameServers {
    addresses: Vec<SocketAddr>,
    timeout: Duration,
    attempts: u32,
    uses_only_tcp: bool,
    asks_for_ipv6: bool,
}

/// The reason why a name has no address.
#[derive(Debug, thiserror::Error)]
pub(super) enum LookupError {
    #[error("neither /etc/hosts nor the name servers know the name")]
    Unknown,
    #[error("the name server has answered {0:?}")]
    Failed(RCODE),
    #[error("no name server in /etc/resolv.conf answers: {0}")]
    Silent(#[from] io::Error),
}

impl NameServers {
    /// Returns the servers of a `resolv.conf`, which listen at that port.
    pub(super) fn new(config: &Config, port: u16) -> NameServers {
        let servers = config.get_nameservers_or_local().into_iter().take(MAX_SERVERS);
        let addresses = servers.flat_map(|server| names::addresses_of(&server.to_string(), port));

        NameServers {
            addresses: addresses.flatten().collect(),
            timeout: Duration::from_secs(config.timeout.clamp(1, MAX_TIMEOUT_S).into()),
            attempts: config.attempts.clamp(1, MAX_ATTEMPTS),
            uses_only_tcp: config.use_vc,
            asks_for_ipv6: !config.no_aaaa,
        }
    }

    /// Returns the addresses of a name, those of IPv4 first. Asks the servers in turn, until one
    /// knows whether the name exists.
    pub(super) fn addresses_of(&self, name: &str) -> Result<Vec<IpAddr>, LookupError> {
        let is_valid = name.len() <= 253 && name.split('.').all(|l| (1..=63).contains(&l.len()));
        if !is_valid {
            return Err(LookupError::Unknown);
        }

        let mut error = LookupError::Unknown;
        for server in (0..self.attempts).flat_map(|_| &self.addresses) {
            match self.ask_for_both(*server, name) {
                Ok(found) if found.is_empty() => return Err(LookupError::Unknown),
                Ok(found) => return Ok(found),
                Err(failed) if !matches!(error, LookupError::Failed(_)) => error = failed,
                Err(_) => {}
            }
        }

        Err(error)
    }

    /// Asks for IPv4 and IPv6 at the same time. The addresses of one are enough: some servers fail
    /// for the other.
    fn ask_for_both(&self, server: SocketAddr, name: &str) -> Result<Vec<IpAddr>, LookupError> {
        if !self.asks_for_ipv6 {
            return self.ask(server, name, TYPE::A);
        }

        thread::scope(|scope| {
            let ipv6 = thread::Builder::new()
                .spawn_scoped(scope, || self.ask(server, name, TYPE::AAAA))?;
            let ipv4 = self.ask(server, name, TYPE::A);
            let ipv6 = ipv6.join().unwrap_or(Err(LookupError::Failed(RCODE::FormatError)));

            match (ipv4, ipv6) {
                (Ok(ipv4), Ok(ipv6)) => Ok([ipv4, ipv6].concat()),
                (Ok(found), Err(_)) | (Err(_), Ok(found)) if !found.is_empty() => Ok(found),
                (Err(error), _) | (_, Err(error)) => Err(error),
            }
        })
    }

    fn ask(&self, server: SocketAddr, name: &str, kind: TYPE) -> Result<Vec<IpAddr>, LookupError> {
        let query = Query::new(name, kind)?;

        let short = if self.uses_only_tcp { None } else { query.over_udp(server, self.timeout)? };
        let answer = match short {
            Some(answer) => answer,
            None => query.over_tcp(server, self.timeout)?,
        };

        addresses_in(&answer)
    }
}

/// One question, encoded.
struct Query {
    /// A random number that the answer repeats.
    id: u16,
    bytes: Vec<u8>,
}

impl Query {
    fn new(name: &str, kind: TYPE) -> io::Result<Query> {
        let [high, low, ..] = entropy().map_err(io::Error::other)?;
        let id = u16::from_be_bytes([high, low]);

        // The names of containers need not be valid host names.
        let question =
            Question::new(Name::new_unchecked(name), kind.into(), CLASS::IN.into(), false);
        let mut packet = Packet::new_query(id);
        packet.set_flags(PacketFlag::RECURSION_DESIRED);
        packet.questions.push(question);

        Ok(Query { id, bytes: packet.build_bytes_vec().map_err(io::Error::other)? })
    }

    /// Returns the answer, or `None` if it is too long for UDP.
    fn over_udp(&self, server: SocketAddr, timeout: Duration) -> io::Result<Option<Vec<u8>>> {
        let any: IpAddr = if server.is_ipv4() {
            Ipv4Addr::UNSPECIFIED.into()
        } else {
            Ipv6Addr::UNSPECIFIED.into()
        };
        let socket = UdpSocket::bind((any, 0))?;
        socket.connect(server)?;
        socket.send(&self.bytes)?;

        let deadline = Instant::now() + timeout;
        let mut buffer = [0; DATAGRAM_BYTES];

        loop {
            socket.set_read_timeout(Some(time_until(deadline)?))?;
            let answer = match socket.recv(&mut buffer) {
                Ok(length) => &buffer[..length],
                Err(error) if may_wait_again(&error) => continue,
                Err(error) => return Err(error),
            };

            if self.is_answered_by(answer) {
                let is_truncated = has_flag(answer, PacketFlag::TRUNCATION);
                return Ok((!is_truncated).then(|| answer.to_vec()));
            }
        }
    }

    fn over_tcp(&self, server: SocketAddr, timeout: Duration) -> io::Result<Vec<u8>> {
        let deadline = Instant::now() + timeout;
        let mut stream = TcpStream::connect_timeout(&server, timeout)?;
        stream.write_all(&[&(self.bytes.len() as u16).to_be_bytes(), &self.bytes[..]].concat())?;

        let length = read_exactly(&mut stream, 2, deadline)?;
        let length = u16::from_be_bytes([length[0], length[1]]);
        let answer = read_exactly(&mut stream, length.into(), deadline)?;

        if !self.is_answered_by(&answer) {
            return Err(io::Error::other("its answer belongs to another query"));
        }
        Ok(answer)
    }

    fn is_answered_by(&self, answer: &[u8]) -> bool {
        answer.starts_with(&self.id.to_be_bytes()) && has_flag(answer, PacketFlag::RESPONSE)
    }
}

/// Reads a flag from the header alone: the rest of a truncated answer may be unreadable.
fn has_flag(answer: &[u8], flag: PacketFlag) -> bool {
    let flags = answer.get(2..4).map_or(0, |bytes| u16::from_be_bytes([bytes[0], bytes[1]]));

    flags & flag.bits() != 0
}

/// Returns the addresses in an answer. The server has followed the aliases already.
fn addresses_in(answer: &[u8]) -> Result<Vec<IpAddr>, LookupError> {
    let packet = Packet::parse(answer).map_err(|_| LookupError::Failed(RCODE::FormatError))?;
    if !matches!(packet.rcode(), RCODE::NoError | RCODE::NameError) {
        return Err(LookupError::Failed(packet.rcode()));
    }

    let addresses = packet.answers.iter().filter_map(|record| match &record.rdata {
        RData::A(ipv4) => Some(Ipv4Addr::from(ipv4.address).into()),
        RData::AAAA(ipv6) => Some(Ipv6Addr::from(ipv6.address).into()),
        _ => None,
    });
    Ok(addresses.collect())
}

fn read_exactly(stream: &mut TcpStream, length: usize, deadline: Instant) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; length];
    let mut filled = 0;

    while filled < length {
        stream.set_read_timeout(Some(time_until(deadline)?))?;
        match stream.read(&mut bytes[filled..]) {
            Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Ok(read) => filled += read,
            Err(error) if may_wait_again(&error) => {}
            Err(error) => return Err(error),
        }
    }

    Ok(bytes)
}

fn time_until(deadline: Instant) -> io::Result<Duration> {
    let left = deadline.saturating_duration_since(Instant::now());

    if left.is_zero() { Err(io::ErrorKind::TimedOut.into()) } else { Ok(left) }
}

/// Returns whether a read has ended only because of its timeout or a signal.
fn may_wait_again(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted)
}
