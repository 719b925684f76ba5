//! The SASL login of the command line: PLAIN, SCRAM with a password or a delegation token, and
//! OAUTHBEARER with a token from a file or a form.

use base64ct::{Base64, Encoding};
use bytes::Bytes;
use quipu_base::sasl::FRAME_BYTES;
use quipu_base::sasl::mechanisms::Mechanism;
use quipu_base::security::scram::{ITERATIONS, Scram};
use quipu_protocol::wire::messages::sasl_authenticate::SaslAuthenticateRequest;
use quipu_protocol::wire::messages::sasl_handshake::SaslHandshakeRequest;
use quipu_protocol::wire::{self, Out, Request, RequestHeader, Response};
use quipu_transport::security::Socket;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::error::SecurityError;
use crate::handshake_error::LoginError;
use crate::jaas;
use crate::random::random;
use crate::settings::SecuritySettings;

pub(crate) const TOKEN_URL: &str = "sasl.oauthbearer.token.endpoint.url";

/// What a client logs in with.
pub(crate) struct Credentials {
    mechanism: Mechanism,
    user: String,
    /// The password, or the signed token.
    secret: String,
    /// The file from which the signed token is read at each login, in place of `secret`.
    token_file: Option<String>,
    /// Whether user and password are those of a delegation token.
    is_token: bool,
}

impl Credentials {
    /// Returns a login with a password, or with a signed token.
    pub(crate) fn entered(mechanism: Mechanism, user: &str, secret: &str) -> Credentials {
        Credentials {
            mechanism,
            user: user.into(),
            secret: secret.into(),
            token_file: None,
            is_token: false,
        }
    }

    pub(crate) fn read(settings: &SecuritySettings) -> Result<Credentials, SecurityError> {
        let name = settings.get("sasl.mechanism").ok_or(SecurityError::MissingMechanism)?;
        let mechanism = Mechanism::parse(name)
            .map_err(|why| SecurityError::ClientMechanism { reason: why.to_string() })?;
        if mechanism == Mechanism::Bearer {
            let file = settings.get(TOKEN_URL).and_then(|url| url.strip_prefix("file:"));
            let file = file.ok_or(SecurityError::MissingTokenFile)?;
            return Ok(Credentials {
                token_file: Some(file.into()),
                ..Credentials::entered(mechanism, "", "")
            });
        }

        // librdkafka has no JAAS, and names the login with these two properties.
        let login = settings.get("sasl.username").zip(settings.get("sasl.password"));
        if let Some((user, secret)) = login.filter(|_| settings.get("sasl.jaas.config").is_none()) {
            return Ok(Credentials::entered(mechanism, user, secret));
        }

        let mut options = jaas::of_client(settings, mechanism)?;
        let both = options.remove("username").zip(options.remove("password"));
        let (user, secret) = both.ok_or(SecurityError::MissingPassword)?;
        let is_token = options.get("tokenauth").is_some_and(|is| is == "true");
        Ok(Credentials { is_token, ..Credentials::entered(mechanism, &user, &secret) })
    }

    /// Returns the user, unless the login is a token, and the password or the token.
    pub(crate) fn into_parts(self) -> std::io::Result<(Option<String>, String)> {
        let secret = self.token_file.map_or(Ok(self.secret), std::fs::read_to_string)?;

        Ok(((self.mechanism != Mechanism::Bearer).then_some(self.user), secret))
    }

    pub(crate) async fn log_in(&self, socket: &mut Box<dyn Socket>) -> Result<(), LoginError> {
        let Credentials { mechanism, user, secret, .. } = self;
        call(socket, SaslHandshakeRequest { mechanism: mechanism.name().into() }.into()).await?;
        let message = match mechanism {
            Mechanism::Scram(scram) => return self.prove(*scram, socket).await,
            Mechanism::Plain => format!("\0{user}\0{secret}"),
            Mechanism::Bearer => {
                let token =
                    self.token_file.as_ref().map_or(Ok(secret.clone()), std::fs::read_to_string);
                let token = token.map_err(|cause| LoginError::TokenFile { cause })?;
                format!("n,,\x01auth=Bearer {}\x01\x01", token.trim())
            }
        };

        let error = send(socket, message).await?;
        if error.is_empty() { Ok(()) } else { Err(LoginError::Refused { message: error }) }
    }

    async fn prove(&self, scram: Scram, socket: &mut Box<dyn Socket>) -> Result<(), LoginError> {
        let name = self.user.replace('=', "=3D").replace(',', "=2C");
        let own = Base64::encode_string(&random()?);
        let first =
            format!("n={name},r={own}{}", if self.is_token { ",tokenauth=true" } else { "" });
        let challenge = send(socket, format!("n,,{first}")).await?;
        let field = |key| challenge.split(',').find_map(|field| field.strip_prefix(key));
        let (Some(nonce), Some(salt), Some(iterations)) = (
            field("r=").filter(|nonce| nonce.starts_with(&own)),
            field("s=").and_then(|salt| Base64::decode_vec(salt).ok()),
            field("i=")
                .and_then(|count| count.parse().ok())
                .filter(|count| ITERATIONS.contains(count)),
        ) else {
            return Err(LoginError::InvalidChallenge);
        };

        let last = format!("c=biws,r={nonce}");
        let (proof, signature) = scram.prove(
            &scram.salted(&self.secret, &salt, iterations),
            &format!("{first},{challenge},{last}"),
        );
        let answer = send(socket, format!("{last},p={}", Base64::encode_string(&proof))).await?;
        let knows =
            answer.split(',').next() == Some(&format!("v={}", Base64::encode_string(&signature)));

        if knows { Ok(()) } else { Err(LoginError::InvalidSignature) }
    }
}

async fn send(socket: &mut Box<dyn Socket>, message: String) -> Result<String, LoginError> {
    call(socket, SaslAuthenticateRequest { auth_bytes: message.into() }.into()).await
}

/// Sends one request of a login, checks its response, and returns the message in it.
async fn call(socket: &mut Box<dyn Socket>, request: Request) -> Result<String, LoginError> {
    let header = RequestHeader {
        api_key: request.key(),
        version: 1,
        correlation_id: 0,
        client_id: Some("quipu-cli".into()),
    };

    let mut out = Out::new();
    wire::encode_request(&mut out, &header, &request)
        .map_err(|e| LoginError::Wire { reason: e.to_string() })?;

    let exchange = async {
        socket.write_all(&out.take_joined()).await?;
        socket.flush().await?;
        let mut frame = vec![0; socket.read_u32().await?.min(FRAME_BYTES as u32) as usize];
        socket.read_exact(&mut frame).await.map(|_| Bytes::from(frame))
    };

    let frame = exchange.await.map_err(|cause| LoginError::Connection { cause })?;

    let (_, response) = wire::decode_response(header.api_key, 1, &frame)
        .map_err(|e| LoginError::Wire { reason: e.to_string() })?;
    match response {
        Response::SaslHandshake(r) if r.error_code.is_err() => {
            Err(LoginError::UnsupportedMechanism { mechanisms: r.mechanisms })
        }
        Response::SaslAuthenticate(r) if r.error_code.is_err() => Err(LoginError::Refused {
            message: r.error_message.unwrap_or(r.error_code.to_string()),
        }),
        Response::SaslAuthenticate(r) => Ok(String::from_utf8_lossy(&r.auth_bytes).into()),
        _ => Ok(String::new()),
    }
}
