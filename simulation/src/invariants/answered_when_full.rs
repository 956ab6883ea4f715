//! While followers have no room on their disks, the leader answers each send in time: with success, or with a code on
//! which clients send again. When one of them has room, the group stores messages again.
//!
//! Only the answers of a steady group are judged. Another fault may delay them.

use std::time::Duration;

use raftmq_protocol::code::response;

use super::Findings;

const ANSWERED: &str = "a group whose followers are full answers its producers";
const GOES_ON: &str = "a group stores messages again when a majority has room";

/// The longest time for an answer, the slowest disk and network included.
pub const ANSWER_LIMIT: Duration = Duration::from_secs(3);
/// The longest time from room on a follower's disk to a stored message.
pub const ROOM_LIMIT: Duration = Duration::from_secs(10);

/// Judges the answer to a send while followers are full. `code` is `None` if there was none in time.
pub fn judge(code: Option<i32>, findings: &Findings) {
    let what = match code {
        Some(response::SUCCESS | response::SERVICE_NOT_AVAILABLE) => return,
        Some(code) => format!("a send was answered with code {code}"),
        None => format!("a send had no answer within {} s", ANSWER_LIMIT.as_secs()),
    };
    findings.report(ANSWERED, what);
}

/// Judges whether a message was stored in time after a majority had room again.
pub fn judge_room(is_stored: bool, findings: &Findings) {
    if !is_stored {
        let what = format!("no message was stored within {} s", ROOM_LIMIT.as_secs());
        findings.report(GOES_ON, what);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silence_and_codes_that_end_a_send_are_found() {
        let found = |code| {
            let findings = Findings::default();
            judge(code, &findings);
            !findings.is_empty()
        };
        assert!(!found(Some(response::SUCCESS)) && !found(Some(response::SERVICE_NOT_AVAILABLE)));
        assert!(found(None) && found(Some(response::SYSTEM_ERROR)));
        let findings = Findings::default();
        judge_room(true, &findings);
        assert!(findings.is_empty());
        judge_room(false, &findings);
        assert!(!findings.is_empty());
    }
}
