//! Refuses requests that another site has made a browser send.

use std::net::IpAddr;

use hyper::HeaderMap;
use hyper::header::{COOKIE, HOST, HeaderName, ORIGIN};
use hyper::http::uri::Authority;
use quipu_http::url::HttpUrl;

/// Why a request is refused.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refusal {
    #[error(
        "The console does not answer to this host name. Open it as localhost or by its IP \
         address, or name its URL in quipu.console.url (--url of `quipu console`)."
    )]
    Host,
    #[error(
        "This form was not sent from a page of the console, so nothing was changed. Behind a \
         proxy, name the console's URL in quipu.console.url (--url of `quipu console`)."
    )]
    Origin,
}

/// Accepts only names that no stranger can point at this machine (DNS rebinding).
pub(crate) fn check_host(headers: &HeaderMap, urls: &[HttpUrl]) -> Result<(), Refusal> {
    let authority: Authority = header(headers, HOST).parse().map_err(|_| Refusal::Host)?;
    let host = authority.host().to_ascii_lowercase();

    let is_own = host == "localhost"
        || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
        || urls.iter().any(|url| url.host == host);
    if is_own { Ok(()) } else { Err(Refusal::Host) }
}

/// Accepts only a form of the console's own pages. The host must have been checked.
pub(crate) fn check_origin(headers: &HeaderMap, urls: &[HttpUrl]) -> Result<(), Refusal> {
    let origin = header(headers, ORIGIN);
    let authority = origin.strip_prefix("http://").or(origin.strip_prefix("https://"));

    let is_own = authority.is_some_and(|it| it.eq_ignore_ascii_case(header(headers, HOST)))
        || urls.iter().any(|url| url.origin() == origin);
    if is_own { Ok(()) } else { Err(Refusal::Origin) }
}

/// Returns whether the browser has sent a form from a page with TLS, also through a proxy.
pub(crate) fn is_from_https(headers: &HeaderMap) -> bool {
    header(headers, ORIGIN).starts_with("https://")
}

/// Returns the values of the cookies with this name. A browser may have one for each path.
pub(crate) fn cookies<'a>(headers: &'a HeaderMap, name: &'a str) -> impl Iterator<Item = &'a str> {
    let lines = headers.get_all(COOKIE).iter().map(|line| line.as_bytes());

    // The cookies of other applications on the same host need not be ASCII.
    lines
        .flat_map(|line| line.split(|byte| *byte == b';'))
        .filter_map(|pair| std::str::from_utf8(pair).ok())
        .filter_map(move |pair| pair.trim().strip_prefix(name)?.strip_prefix('='))
}

fn header(headers: &HeaderMap, name: HeaderName) -> &str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(host: &str, origin: &str) -> Result<(), Refusal> {
        let urls = ["https://ops.example.com/kafka".parse().unwrap()];
        let pairs = [(HOST, host), (ORIGIN, origin)];
        let headers = pairs.map(|(name, value)| (name, value.parse().unwrap()));
        let headers = HeaderMap::from_iter(headers);

        check_host(&headers, &urls).and_then(|()| check_origin(&headers, &urls))
    }

    #[test]
    fn only_addresses_and_configured_names_are_hosts() {
        for host in ["localhost:9080", "10.0.0.7", "[::1]:9080", "OPS.example.com"] {
            assert_eq!(check(host, &format!("http://{host}")), Ok(()), "{host}");
        }
        for host in ["", "other.example", "localhost.other.example", "127.0.0.1.other.example"] {
            assert_eq!(check(host, &format!("http://{host}")), Err(Refusal::Host), "{host}");
        }
    }

    #[test]
    fn form_needs_the_consoles_own_origin() {
        assert_eq!(check("10.0.0.7:9080", "https://ops.example.com"), Ok(()));
        for origin in ["", "null", "http://localhost:3000", "http://ops.example.com"] {
            assert_eq!(check("localhost:9080", origin), Err(Refusal::Origin), "{origin}");
        }
    }
}
