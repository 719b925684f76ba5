//! The address of a broker, as users write it and as brokers send it.

use std::fmt;

/// The host and port on which a broker listens.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Address {
    /// A host name or an IP address. IPv6 addresses have no brackets.
    pub host: String,
    /// The port.
    pub port: u16,
}

/// The reason why a text is not an address.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AddressError {
    /// This text has an invalid host or port.
    #[error("'{0}' is not host:port")]
    Malformed(String),
    /// This text is only a port.
    #[error("'{0}' is a port without a host: write HOST:{0}")]
    NoHost(String),
    /// The text is a listener with a protocol other than PLAINTEXT.
    #[error("'{text}': this client does not speak {protocol} yet")]
    UnsupportedProtocol {
        /// The text.
        text: String,
        /// The protocol.
        protocol: String,
    },
}

impl Address {
    /// Converts an address from a response, where ports are 32-bit numbers. Returns `None` if the
    /// port is invalid.
    pub(crate) fn of(host: &str, port: i32) -> Option<Address> {
        Some(Address { host: host.to_string(), port: u16::try_from(port).ok()? })
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

impl std::str::FromStr for Address {
    type Err = AddressError;

    /// Parses `host:port`, `[v6]:port` or `host` alone, for which the port is 9092. A listener such
    /// as `PLAINTEXT://host:port` is accepted, too.
    fn from_str(text: &str) -> Result<Address, AddressError> {
        let bad = || AddressError::Malformed(text.to_owned());
        let text = text.trim();
        let text = match text.split_once("://") {
            Some((protocol, address)) if protocol.eq_ignore_ascii_case("PLAINTEXT") => address,
            Some((protocol, _)) => {
                let protocol = protocol.to_owned();
                return Err(AddressError::UnsupportedProtocol { text: text.to_owned(), protocol });
            }
            None => text,
        };
        if text.parse::<u16>().is_ok() {
            return Err(AddressError::NoHost(text.to_owned()));
        }

        let (host, port) = match text.rsplit_once(':') {
            Some((host, port)) if !host.contains(':') || host.starts_with('[') => (host, port),
            _ => (text, "9092"),
        };
        let host = host.strip_prefix('[').and_then(|h| h.strip_suffix(']')).unwrap_or(host);
        if host.is_empty() || host.contains(['[', ']', ' ', '/']) {
            return Err(bad());
        }

        let port = port.parse().map_err(|_| bad())?;
        Ok(Address { host: host.to_string(), port })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_is_host_and_port_with_kafkas_default_port() {
        let read = |text: &str| text.parse::<Address>().map(|a| (a.host, a.port));
        assert_eq!(read("localhost:19092"), Ok(("localhost".into(), 19092)));
        assert_eq!(read("broker-1"), Ok(("broker-1".into(), 9092)));
        assert_eq!(read("[::1]:9093"), Ok(("::1".into(), 9093)));
        assert_eq!(read("::1"), Ok(("::1".into(), 9092)));
        assert_eq!(read(" PLAINTEXT://a:1"), Ok(("a".into(), 1)));
        assert!(read("SSL://a:1").is_err_and(|why| why.to_string().contains("does not speak SSL")));
        assert!(read("9092").is_err_and(|why| why.to_string().contains("write HOST:9092")));
        assert!(
            read("localhost:port").is_err() && read(":9092").is_err() && read("a:70000").is_err()
        );
    }
}
