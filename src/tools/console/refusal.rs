//! Error responses of the console's API.

use http::StatusCode;
use raftmq_client::ClientError;
use raftmq_net::remoting::limits::REMARK_BYTES_MAX;
use raftmq_protocol::code::response;

/// An HTTP status and a message for the operator.
#[derive(Debug)]
pub struct Refusal {
    pub status: StatusCode,
    pub why: String,
}

impl Refusal {
    pub fn new(status: StatusCode, why: impl Into<String>) -> Refusal {
        let mut why = why.into();
        why.truncate(why.floor_char_boundary(REMARK_BYTES_MAX));
        Refusal { status, why }
    }

    pub fn invalid(why: impl Into<String>) -> Refusal {
        Refusal::new(StatusCode::BAD_REQUEST, why)
    }

    pub fn forbidden(why: impl Into<String>) -> Refusal {
        Refusal::new(StatusCode::FORBIDDEN, why)
    }

    pub fn missing(why: impl Into<String>) -> Refusal {
        Refusal::new(StatusCode::NOT_FOUND, why)
    }
}

impl From<ClientError> for Refusal {
    fn from(error: ClientError) -> Refusal {
        let status = match &error {
            ClientError::NoRoute(_) => StatusCode::NOT_FOUND,
            _ if error.code() == Some(response::NO_PERMISSION) => StatusCode::FORBIDDEN,
            _ => StatusCode::BAD_GATEWAY,
        };
        Refusal::new(status, error.to_string())
    }
}

impl From<serde_json::Error> for Refusal {
    fn from(error: serde_json::Error) -> Refusal {
        Refusal::invalid(format!("invalid JSON for this call: {error}"))
    }
}
