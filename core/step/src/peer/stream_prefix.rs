//! The first bytes of a stream between brokers. They identify connections that were not meant for
//! this port.

/// The first bytes that each side sends: the mark of a Quipu broker, and the version of the
/// hello.
pub const FRONT: [u8; 6] = *b"QPEER\x01";

/// What the other side of a stream probably is, if it is not a broker of this release.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ForeignStream {
    /// A broker with this version of the handshake.
    #[error(
        "it uses version {0} of the greeting, this release supports only version {own}; upgrade \
         the older of the two",
        own = FRONT[5]
    )]
    OtherVersion(u8),
    /// A TLS client.
    #[error("this looks like TLS, but brokers talk plaintext here")]
    Tls,
    /// An HTTP client or server.
    #[error("this looks like HTTP, but here only brokers of one cluster talk (quipu.peer.listen)")]
    Http,
    /// A Kafka client.
    #[error(
        "this looks like a Kafka client, but here only brokers of one cluster talk \
         (quipu.peer.listen); clients connect to one of the listeners"
    )]
    KafkaClient,
    /// Something else, which begins with these bytes.
    #[error("this is no broker of Quipu: it begins with {:?}", .0.escape_ascii().to_string())]
    Unknown([u8; FRONT.len()]),
}

/// Checks the first bytes of a stream.
///
/// # Errors
/// The other side is not a Quipu broker. The message says what it probably is.
pub fn check(first: [u8; FRONT.len()]) -> Result<(), ForeignStream> {
    if first == FRONT {
        return Ok(());
    }

    Err(match first {
        [b'Q', b'P', b'E', b'E', b'R', version] => ForeignStream::OtherVersion(version),
        [0x16, 3, 0..=4, ..] => ForeignStream::Tls,
        _ if HTTP.iter().any(|verb| first.starts_with(verb)) => ForeignStream::Http,
        // The length of a Kafka request, and its API key.
        [0, _, _, _, 0, _] => ForeignStream::KafkaClient,
        other => ForeignStream::Unknown(other),
    })
}

const HTTP: [&[u8]; 9] =
    [b"GET ", b"POST", b"PUT ", b"HEAD", b"OPTI", b"DELE", b"CONN", b"PRI ", b"HTTP"];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_protocols_are_recognized_on_the_peer_port() {
        assert_eq!(check(FRONT), Ok(()));
        for (first, words) in [
            (b"QPEER\x02", "upgrade the older"),
            (b"GET / ", "HTTP"),
            (b"HTTP/1", "HTTP"),
            (b"\x16\x03\x01\x02\x00\x01", "TLS"),
            (b"\x00\x00\x00\x1f\x00\x12", "Kafka client"),
            (b"SSH-2.", "SSH-2."),
            (b"\xff\xff\xff\xff\xff\xff", "no broker of Quipu"),
        ] {
            let told = check(*first).unwrap_err().to_string();
            assert!(told.contains(words), "{first:?}: {told}");
        }
    }
}
