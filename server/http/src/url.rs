//! The URL of a web server.

use std::fmt;
use std::str::FromStr;

use hyper::Uri;

/// An `http` or `https` URL without a login and a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpUrl {
    /// Whether its scheme is `https`.
    pub is_https: bool,
    /// Its host in lower case. An IPv6 address has brackets.
    pub host: String,
    /// Its port.
    pub port: u16,
    /// Its path without a slash at the end. It may be empty.
    pub path: String,
}

/// The reason why a text is no [`HttpUrl`].
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum UrlError {
    /// It has another scheme, no host, a query, or is no URL at all.
    #[error("write a URL as http://HOST:PORT or https://HOST/PATH")]
    Malformed,
    /// It has a user or a password, which would be shown with it.
    #[error(
        "the URL must not contain a login; that of a schema registry is basic.auth.user.info in the client properties"
    )]
    HasLogin,
}

impl HttpUrl {
    /// Returns the host, and the port unless it is the scheme's default.
    fn authority(&self) -> String {
        match (self.is_https, self.port) {
            (true, 443) | (false, 80) => self.host.clone(),
            (_, port) => format!("{}:{port}", self.host),
        }
    }

    /// Returns the URL as a browser names it in the header `Origin`.
    pub fn origin(&self) -> String {
        format!("http{}://{}", if self.is_https { "s" } else { "" }, self.authority())
    }
}

impl fmt::Display for HttpUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.origin(), self.path)
    }
}

impl FromStr for HttpUrl {
    type Err = UrlError;

    fn from_str(text: &str) -> Result<HttpUrl, UrlError> {
        let uri: Uri = text.trim().parse().map_err(|_| UrlError::Malformed)?;
        let (Some(scheme @ ("http" | "https")), Some(authority), None) =
            (uri.scheme_str(), uri.authority(), uri.query())
        else {
            return Err(UrlError::Malformed);
        };
        if authority.as_str().contains('@') {
            return Err(UrlError::HasLogin);
        }

        let is_https = scheme == "https";
        let port = match authority.port_u16() {
            _ if authority.host().is_empty() => return Err(UrlError::Malformed),
            Some(port) => port,
            None if authority.as_str() != authority.host() => return Err(UrlError::Malformed),
            None if is_https => 443,
            None => 80,
        };

        let path = uri.path().trim_end_matches('/').to_owned();
        Ok(HttpUrl { is_https, host: authority.host().to_ascii_lowercase(), port, path })
    }
}

#[test]
fn url_has_an_origin_and_a_path_and_no_login() {
    let url: HttpUrl = "https://Ops.Example.com:443/kafka/".parse().unwrap();
    assert_eq!((url.origin().as_str(), url.path.as_str()), ("https://ops.example.com", "/kafka"));
    assert_eq!("http://[::1]:81".parse::<HttpUrl>().unwrap().origin(), "http://[::1]:81");

    for wrong in ["registry:8081", "ftp://a", "http://a?b", "http://a:99999", "http://:1", ""] {
        assert_eq!(wrong.parse::<HttpUrl>(), Err(UrlError::Malformed), "{wrong}");
    }
    assert_eq!("http://user:secret@a".parse::<HttpUrl>(), Err(UrlError::HasLogin));
}
