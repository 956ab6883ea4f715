//! Errors that close a channel or connection. Their texts start like RabbitMQ's, because some clients parse them.

use raftmq_gateway::{Context, Permission, Refusal, User};

/// A reply code with its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Code(pub u16, &'static str);

pub const CONTENT_TOO_LARGE: Code = Code(311, "CONTENT_TOO_LARGE");
pub const CONNECTION_FORCED: Code = Code(320, "CONNECTION_FORCED");
pub const ACCESS_REFUSED: Code = Code(403, "ACCESS_REFUSED");
pub const NOT_FOUND: Code = Code(404, "NOT_FOUND");
pub const RESOURCE_LOCKED: Code = Code(405, "RESOURCE_LOCKED");
pub const PRECONDITION_FAILED: Code = Code(406, "PRECONDITION_FAILED");
pub const FRAME_ERROR: Code = Code(501, "FRAME_ERROR");
pub const COMMAND_INVALID: Code = Code(503, "COMMAND_INVALID");
pub const CHANNEL_ERROR: Code = Code(504, "CHANNEL_ERROR");
pub const UNEXPECTED_FRAME: Code = Code(505, "UNEXPECTED_FRAME");
pub const RESOURCE_ERROR: Code = Code(506, "RESOURCE_ERROR");
pub const NOT_ALLOWED: Code = Code(530, "NOT_ALLOWED");
pub const NOT_IMPLEMENTED: Code = Code(540, "NOT_IMPLEMENTED");

impl Code {
    pub fn because(self, reason: impl std::fmt::Display) -> Error {
        Error { code: self, text: format!("{} - {reason}", self.1) }
    }
}

/// Why an AMQP method failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Error {
    pub code: Code,
    pub text: String,
}

impl Error {
    /// Whether the error closes the whole connection, not just a channel.
    pub fn is_hard(&self) -> bool {
        self.code.0 >= 500 || self.code == CONNECTION_FORCED
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Error {
        match refusal {
            Refusal::Denied(reason) => ACCESS_REFUSED.because(reason),
            Refusal::Busy(reason) => RESOURCE_ERROR.because(reason),
            Refusal::Invalid(reason) => PRECONDITION_FAILED.because(reason),
        }
    }
}

/// Checks a permission. A denial is reported to the broker and returned as `ACCESS_REFUSED`.
pub fn require(context: &Context, user: &User, right: Permission<'_>) -> Result<(), Error> {
    context.host.check(user, right).map_err(|reason| {
        context.host.note_denied(user, &reason);
        ACCESS_REFUSED.because(reason)
    })
}
