//! Parses requests to `/api/`.
//!
//! Invariant: list lengths are checked against their limits before a request is decoded.

use raftmq_protocol::credentials::Credentials;
use raftmq_protocol::json_limits;
use serde::de::DeserializeOwned;

use super::api_error::ApiError;
use super::commands::{self, CommandRequest};
use super::messages::{MessageLocation, Search};
use super::queries::Table;

/// A call that needs a session.
pub(super) enum Call {
    SignOut,
    Session,
    Command(CommandRequest),
    Table(Table),
    Brokers,
    Topic(String),
    Group(String),
    Messages(Search),
    Message(MessageLocation),
}

type Reader = fn(&[u8]) -> Result<Call, ApiError>;

const CALLS: [(&str, Reader); 9] = [
    ("sign-out", |_| Ok(Call::SignOut)),
    ("session", |_| Ok(Call::Session)),
    ("command", |body| decode(body).map(Call::Command)),
    ("table", |body| decode(body).map(Call::Table)),
    ("brokers", |_| Ok(Call::Brokers)),
    ("topic", |body| decode(body).map(Call::Topic)),
    ("group", |body| decode(body).map(Call::Group)),
    ("messages", |body| decode(body).map(Call::Messages)),
    ("message", |body| decode(body).map(Call::Message)),
];

impl Call {
    pub(super) fn read(name: &str, body: &[u8]) -> Result<Call, ApiError> {
        let known = CALLS.iter().find(|(known, _)| *known == name);
        known.ok_or_else(|| ApiError::missing("there is no such call"))?.1(body)
    }
}

/// Parses a sign-in request.
pub(super) fn credentials(body: &[u8]) -> Result<Option<Credentials>, ApiError> {
    decode(body)
}

fn decode<T: DeserializeOwned>(body: &[u8]) -> Result<T, ApiError> {
    json_limits::check_counts(body).map_err(|limit| ApiError::invalid(limit.to_string()))?;
    Ok(serde_json::from_slice(body)?)
}

/// Returns all calls that need a session and all commands with their flags, for exhaustive tests.
pub fn all() -> (Vec<&'static str>, Vec<(&'static str, &'static str)>) {
    (CALLS.map(|(name, _)| name).to_vec(), commands::listed().copied().collect())
}

/// Returns whether a call parses, without contacting a cluster. Used by the fuzz target.
pub fn is_understood(name: &str, body: &[u8]) -> bool {
    match Call::read(name, body) {
        Ok(Call::Command(asked)) => asked.parse().is_ok(),
        Ok(_) => true,
        Err(_) => name == "sign-in" && credentials(body).is_ok(),
    }
}
