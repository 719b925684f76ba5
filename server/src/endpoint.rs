//! Parses the addresses in `listeners` and `advertised.listeners`: `NAME://host:port`, `host:port`,
//! or just `host`.

use std::fmt;

/// Kafka's port, the default for addresses without one.
const PORT: u16 = 9092;

/// A listener's name, host and port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Endpoint {
    /// The name of the listener, in upper case. The default is `PLAINTEXT`.
    pub(crate) name: String,
    /// A host name or an address, without brackets. An empty one stands for all addresses.
    pub(crate) host: String,
    /// The port. With 0, the system chooses one.
    pub(crate) port: u16,
}

impl Endpoint {
    /// Parses an endpoint. The default port is Kafka's, 9092. The error says what is wrong.
    pub(crate) fn parse(text: &str) -> Result<Endpoint, EndpointError> {
        let (name, address) = match text.split_once("://") {
            Some((name, address)) => (name.trim().to_ascii_uppercase(), address.trim()),
            None => ("PLAINTEXT".to_string(), text.trim()),
        };
        let (host, port) = match address.rsplit_once(':') {
            _ if is_bare(address) => (address, None),
            Some((host, port)) => (host, Some(port)),
            None => {
                return Err(EndpointError::MissingHost {
                    text: text.to_string(),
                    address: address.to_string(),
                });
            }
        };

        let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
        if bare.is_none() && host.contains(':') {
            return Err(EndpointError::MissingBrackets { text: text.to_string() });
        }

        let host = bare.unwrap_or(host);
        if host.contains(|c: char| c.is_whitespace() || c == '/' || c == ',') {
            return Err(EndpointError::InvalidHost {
                text: text.to_string(),
                host: host.to_string(),
            });
        }

        let port = port.map_or(Ok(PORT), |port| {
            port.parse().map_err(|_| EndpointError::InvalidPort {
                text: text.to_string(),
                port: port.to_string(),
            })
        })?;

        Ok(Endpoint { name, host: host.to_string(), port })
    }

    /// Returns whether the endpoint stands for all addresses of the machine. Clients cannot connect
    /// to such an address.
    pub(crate) fn is_wildcard(&self) -> bool {
        matches!(self.host.as_str(), "" | "0.0.0.0" | "::" | "*")
    }

    /// Returns the address to bind as `host:port`, with an IPv6 address in brackets.
    pub(crate) fn bind_address(&self) -> String {
        match self.host.as_str() {
            "" | "*" => format!("0.0.0.0:{}", self.port),
            host if host.contains(':') => format!("[{host}]:{}", self.port),
            host => format!("{host}:{}", self.port),
        }
    }
}

/// Returns whether an address is a host without a port. A number alone is a port without a host.
pub(crate) fn is_bare(address: &str) -> bool {
    let host = address.split_once("://").map_or(address, |(_, host)| host).trim();
    host.ends_with(']') || !host.contains(':') && host.parse::<u16>().is_err()
}

/// Formats the endpoint as clients write it: `host:port`.
impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.bind_address())
    }
}

/// The reason why a text is not an endpoint.
#[derive(Debug, thiserror::Error)]
pub(crate) enum EndpointError {
    #[error("'{text}' has no host; write :{address} or HOST:{address}")]
    MissingHost { text: String, address: String },
    #[error("'{text}': an IPv6 address must be in brackets, as in [::1]:9092")]
    MissingBrackets { text: String },
    #[error("'{text}': '{host}' is no host")]
    InvalidHost { text: String, host: String },
    #[error("'{text}': '{port}' is no port (0 to 65535)")]
    InvalidPort { text: String, port: String },
}

#[cfg(test)]
mod tests {
    use super::Endpoint;

    fn parse(text: &str) -> (String, String, u16) {
        let endpoint = Endpoint::parse(text).unwrap();
        (endpoint.name, endpoint.host, endpoint.port)
    }

    #[test]
    fn endpoint_has_name_host_and_port() {
        assert_eq!(parse("PLAINTEXT://host:9092"), ("PLAINTEXT".into(), "host".into(), 9092));
        assert_eq!(parse("127.0.0.1:0"), ("PLAINTEXT".into(), "127.0.0.1".into(), 0));
        assert_eq!(parse("internal://[::1]:1"), ("INTERNAL".into(), "::1".into(), 1));
        assert_eq!(parse("PLAINTEXT://:9092"), ("PLAINTEXT".into(), String::new(), 9092));
        assert_eq!(Endpoint::parse("[::1]:1").unwrap().to_string(), "[::1]:1");
    }

    #[test]
    fn endpoint_port_defaults_to_kafkas() {
        assert_eq!(parse("localhost"), ("PLAINTEXT".into(), "localhost".into(), 9092));
        assert_eq!(parse("[::1]"), ("PLAINTEXT".into(), "::1".into(), 9092));
        assert_eq!(parse("OUT://10.0.0.1"), ("OUT".into(), "10.0.0.1".into(), 9092));
    }

    #[test]
    fn invalid_endpoints_are_reported() {
        let message = |text: &str| Endpoint::parse(text).unwrap_err().to_string();
        assert!(message("9092").contains("has no host; write :9092"));
        assert!(message("localhost:").contains("is no port"));
        assert!(message("localhost:99999").contains("is no port"));
        assert!(message("::1:9092").contains("brackets"));
        assert!(message("a b:1").contains("is no host"));
    }

    #[test]
    fn equal_addresses_in_other_spellings_are_recognised() {
        for text in [":1", "0.0.0.0:1", "[::]:1", "PLAINTEXT://:1"] {
            assert!(Endpoint::parse(text).unwrap().is_wildcard(), "{text}");
        }
        assert!(!Endpoint::parse("10.0.0.1:1").unwrap().is_wildcard());
    }
}
