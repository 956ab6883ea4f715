//! Error responses of the console's API.

use http::StatusCode;
use raftmq_client::ClientError;
use raftmq_net::remoting::limits::REMARK_BYTES_MAX;
use raftmq_protocol::code::response;

/// An HTTP status and a message for the operator.
#[derive(Debug)]
pub struct ApiError {
    pub status: StatusCode,
    pub why: String,
}

impl ApiError {
    pub fn new(status: StatusCode, why: impl Into<String>) -> ApiError {
        let mut why = why.into();
        why.truncate(why.floor_char_boundary(REMARK_BYTES_MAX));
        ApiError { status, why }
    }

    pub fn invalid(why: impl Into<String>) -> ApiError {
        ApiError::new(StatusCode::BAD_REQUEST, why)
    }

    pub fn forbidden(why: impl Into<String>) -> ApiError {
        ApiError::new(StatusCode::FORBIDDEN, why)
    }

    pub fn missing(why: impl Into<String>) -> ApiError {
        ApiError::new(StatusCode::NOT_FOUND, why)
    }
}

impl From<ClientError> for ApiError {
    fn from(error: ClientError) -> ApiError {
        let status = match &error {
            ClientError::NoRoute(_) => StatusCode::NOT_FOUND,
            _ if error.code() == Some(response::NO_PERMISSION) => StatusCode::FORBIDDEN,
            _ => StatusCode::BAD_GATEWAY,
        };
        ApiError::new(status, error.to_string())
    }
}

impl From<serde_json::Error> for ApiError {
    fn from(error: serde_json::Error) -> ApiError {
        ApiError::invalid(format!("invalid JSON for this call: {error}"))
    }
}
