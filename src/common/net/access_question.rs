//! The `CHECK_ACCESS` request, with which a server without up-to-date accounts delegates an access check to a broker.
//!
//! Invariant: requests waiting for an access check use bounded memory, so a flood of unauthenticated clients costs
//! little.

use std::net::IpAddr;
use std::sync::Arc;

use crate::remoting::{RemotingCommand, frame};
use bytes::BytesMut;
use raftmq_protocol::code::request;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Maximum total size of waiting requests. A larger request uses the whole budget.
const WAITING_BYTES_MAX: u32 = 32 << 20;
/// Minimum size charged per request, so that at most 4,096 requests wait.
const COUNTED_BYTES_MIN: u32 = 8 << 10;

/// Memory budget for requests that wait for a broker's access check.
pub struct Questions(Arc<Semaphore>);

impl Default for Questions {
    fn default() -> Questions {
        Questions(Arc::new(Semaphore::new(WAITING_BYTES_MAX as usize)))
    }
}

impl Questions {
    /// Reserves budget for a request until the permit is dropped. The error text is sent to the client.
    pub fn take(&self, command: &RemotingCommand) -> Result<OwnedSemaphorePermit, &'static str> {
        let bytes = u32::try_from(command.ext_fields.bytes() + command.body.len());
        let bytes = bytes.unwrap_or(u32::MAX).clamp(COUNTED_BYTES_MIN, WAITING_BYTES_MAX);
        let room = Arc::clone(&self.0).try_acquire_many_owned(bytes);
        room.map_err(|_| "too many requests are waiting for signature verification; try again")
    }
}

/// Builds the `CHECK_ACCESS` request for a command received from the given address.
pub fn about(command: &RemotingCommand, from: IpAddr) -> RemotingCommand {
    let mut checked = BytesMut::new();
    frame::encode(command, &mut checked);
    let question = RemotingCommand::request(request::CHECK_ACCESS);
    question.with_ext("address", from.to_string()).with_body(checked.freeze())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn access_checks_are_rejected_while_a_pending_one_exhausts_their_memory_budget() {
        let (questions, small) = (Questions::default(), RemotingCommand::request(105));
        let large = small.clone().with_body(vec![0; 40 << 20]);
        let room = questions.take(&large);
        assert!(room.is_ok() && questions.take(&small).is_err());
        drop(room);
        assert!(questions.take(&small).is_ok());
    }
}
