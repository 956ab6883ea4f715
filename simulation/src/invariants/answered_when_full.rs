//! Checks that while followers' disks are full, the leader responds to each send in time, with success or a retriable
//! error. Once one of these followers has free space, the group stores messages again.
//!
//! Responses are checked only while the group is stable, because another fault may delay them.

use std::time::Duration;

use raftmq_protocol::code::response;

use super::Findings;

const ANSWERED: &str = "a group whose followers are full answers its producers";
const GOES_ON: &str = "a group stores messages again when a majority has room";

/// The deadline for a response, allowing for the slowest disk and network.
pub const ANSWER_LIMIT: Duration = Duration::from_secs(3);
/// The deadline for storing a message after a follower's disk has free space again.
pub const ROOM_LIMIT: Duration = Duration::from_secs(10);

/// Checks the response to a send while followers' disks are full. `code` is `None` on timeout.
pub fn judge(code: Option<i32>, findings: &Findings) {
    let what = match code {
        Some(response::SUCCESS | response::SERVICE_NOT_AVAILABLE) => return,
        Some(code) => format!("a send was answered with code {code}"),
        None => format!("a send had no answer within {} s", ANSWER_LIMIT.as_secs()),
    };
    findings.report(ANSWERED, what);
}

/// Checks that a message was stored in time after a majority had free space again.
pub fn judge_room(is_stored: bool, findings: &Findings) {
    if !is_stored {
        let what = format!("no message was stored within {} s", ROOM_LIMIT.as_secs());
        findings.report(GOES_ON, what);
    }
}
