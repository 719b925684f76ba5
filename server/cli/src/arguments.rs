//! Parsers for the values that several commands take.

use std::time::Duration;

use quipu_client::Address;

use crate::error::ArgumentError;

/// Parses `NAME=VALUE`.
pub(crate) fn pair(text: &str) -> Result<(String, String), ArgumentError> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_string(), value.to_string())),
        _ => Err(ArgumentError::NotAPair { text: text.to_string() }),
    }
}

/// Parses a time in seconds.
pub(crate) fn seconds(text: &str) -> Result<Duration, ArgumentError> {
    let seconds: f64 =
        text.parse().map_err(|_| ArgumentError::NotSeconds { text: text.to_string() })?;
    Duration::try_from_secs_f64(seconds)
        .ok()
        .filter(|d| *d >= Duration::from_millis(1) && *d <= Duration::from_secs(86_400))
        .ok_or_else(|| ArgumentError::SecondsOutOfRange { text: text.to_string() })
}

/// Parses an address, which may begin with the name of a listener: `INTERNAL://kafka:9092`.
pub(crate) fn address(text: &str) -> Result<Address, ArgumentError> {
    let address = match text.split_once("://") {
        Some((listener, rest)) if !listener.contains("SSL") && !listener.contains("SASL") => rest,
        _ => text,
    };
    address
        .parse::<Address>()
        .map_err(|why| ArgumentError::InvalidAddress { reason: why.to_string() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeout_is_in_seconds_and_bounded() {
        assert_eq!(seconds("1.5"), Ok(Duration::from_millis(1500)));
        for bad in ["", "ten", "-1", "0", "NaN", "inf", "1e9"] {
            assert!(seconds(bad).is_err(), "{bad}");
        }
    }
}
