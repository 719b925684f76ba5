//! Reads the messages of the logins of simulated clients, without the broker's SASL code.

use bytes::Bytes;
use quipu_base::sasl::FrameAction;
use quipu_protocol::wire::{self, ApiKey, Request, Response};

/// The name and the password with which a client logs in.
#[derive(Clone, Debug)]
pub(super) struct Identity {
    pub(super) user: String,
    pub(super) password: String,
}

/// A frame of a client.
pub(super) enum Message {
    /// The choice of a mechanism.
    Handshake(String),
    /// The only message of PLAIN.
    Plain(Identity),
    /// The first message of SCRAM. Its nonce is the password.
    ScramFirst(Identity),
    /// The last message of SCRAM.
    ScramProof,
    /// ApiVersions, which needs no login.
    Negotiation,
    /// Any other request.
    Request,
}

/// Returns whether a frame is a request of this API.
pub(super) fn is_of(frame: &Bytes, api: ApiKey) -> bool {
    frame.starts_with(&(api as i16).to_be_bytes())
}

/// Reads a frame.
pub(super) fn read(frame: &Bytes) -> Message {
    if is_of(frame, ApiKey::ApiVersions) {
        return Message::Negotiation;
    }
    if !is_of(frame, ApiKey::SaslHandshake) && !is_of(frame, ApiKey::SaslAuthenticate) {
        return Message::Request;
    }

    match wire::decode_request(frame) {
        Ok((_, Request::SaslHandshake(handshake))) => Message::Handshake(handshake.mechanism),
        Ok((_, Request::SaslAuthenticate(request))) => {
            read_text(&String::from_utf8_lossy(&request.auth_bytes))
        }
        _ => Message::Request,
    }
}

fn read_text(text: &str) -> Message {
    let identity = |prefix: &str, separator: &str| {
        let (user, password) = text.strip_prefix(prefix)?.split_once(separator)?;
        Some(Identity { user: user.into(), password: password.into() })
    };

    let plain = identity("\0", "\0").map(Message::Plain);
    let scram = identity("n,,n=", ",r=").map(Message::ScramFirst);
    plain.or(scram).unwrap_or(Message::ScramProof)
}

/// Returns whether the client is told that its message was right.
pub(super) fn is_accepted(step: &FrameAction) -> bool {
    match step {
        FrameAction::Reply(_, Response::SaslHandshake(response)) => response.error_code.is_none(),
        FrameAction::Reply(_, Response::SaslAuthenticate(response)) => {
            response.error_code.is_none()
        }
        _ => false,
    }
}
