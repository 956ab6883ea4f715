//! Finds single messages by their position or by a key.
//!
//! Every member answers from its own applied entries. A follower that finds no message catches up first. If it finds
//! some messages with a key, the newest ones may be missing.

use bytes::{Bytes, BytesMut};
use raftmq_access::{Principal, Reading};
use raftmq_net::remoting::header::{QueryMessageHeader, ViewMessageHeader};
use raftmq_protocol::code::response;
use raftmq_state_machine::KeyQuery;

use crate::access::AccessControl;
use crate::produce::held_message::stored_at;
use crate::request::answer::{Failure, Outcome, success, success_with};
use crate::request::fields::named;

/// Maximum number of messages with the same unique key. Clients use the last of them.
const UNIQUE_KEY_MESSAGES_MAX: usize = 32;
/// Maximum number of messages that one query may return.
const MESSAGES_MAX: usize = 1_000;
/// Maximum number of bytes in one response, unless its first message alone is larger.
const ANSWER_BYTES_MAX: usize = 8 << 20;

/// The message stored at a position.
pub fn by_id(access: &AccessControl, asked: &ViewMessageHeader, principal: &Principal) -> Outcome {
    let stored = stored_at(&access.member.view, asked.offset)?;
    access.check_reads(principal, &stored, Reading::LooksUp)?;
    Ok(success_with(stored))
}

/// Returns a topic's messages with a given key and store time range, filtered by the caller's permissions.
pub fn by_key(
    access: &AccessControl,
    asked: &QueryMessageHeader,
    principal: &Principal,
) -> Outcome {
    let (topic, key) = (named("topic", &asked.topic)?, named("key", &asked.key)?);
    let (begin_ms, end_ms) = (asked.begin_timestamp, asked.end_timestamp);
    let wanted = asked.max_num;
    let messages_max = match usize::try_from(wanted) {
        _ if asked.is_unique_key => UNIQUE_KEY_MESSAGES_MAX,
        Ok(wanted) => wanted.clamp(1, MESSAGES_MAX),
        Err(_) => {
            return Err(Failure::invalid(format!("maxNum is {wanted}, but must not be negative")));
        }
    };
    let query = KeyQuery { topic, key, messages: messages_max, begin_ms, end_ms };
    let mut found = access.member.view.query_keys(query)?;
    let mut denial = None;
    found.records.retain(|stored| {
        access
            .check_reads(principal, stored, Reading::LooksUp)
            .map_err(|it| denial = Some(it))
            .is_ok()
    });
    if found.records.is_empty() {
        if denial.is_none() {
            access.member.view.check_keys_are_indexed(topic)?;
        }
        let remark = "can not find message, maybe time range not correct";
        return Err(denial.unwrap_or_else(|| Failure::new(response::QUERY_NOT_FOUND, remark)));
    }
    let mut answer = success();
    answer.ext_fields.insert("indexLastUpdateTimestamp", found.last_store_timestamp_ms);
    answer.ext_fields.insert("indexLastUpdatePhyoffset", found.last_position.0);
    answer.body = gather(&found.records);
    Ok(answer)
}

fn gather(records: &[Bytes]) -> Bytes {
    let mut body = BytesMut::new();
    for record in records {
        if !body.is_empty() && body.len() + record.len() > ANSWER_BYTES_MAX {
            break;
        }
        body.extend_from_slice(record);
    }
    body.freeze()
}
