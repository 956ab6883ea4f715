//! The limit on the body of a message, for clients of all protocols.

use raftmq_config::BrokerConfig;
use raftmq_protocol::code::response;
use raftmq_state_machine::GroupView;
use raftmq_state_machine::state::level;

use crate::member::feature_level;
use crate::request::answer::Failure;

/// From this size on, a body needs an entry that earlier versions do not accept.
const LARGE_BYTES: usize = 16 << 20;

pub fn check_body(view: &GroupView, config: &BrokerConfig, bytes: usize) -> Result<(), Failure> {
    let bytes_max = config.max_message_size;
    if bytes > bytes_max {
        let remark =
            format!("the message body of {bytes} bytes exceeds maxMessageSize {bytes_max}");
        return Err(Failure::new(response::MESSAGE_ILLEGAL, remark));
    }
    if bytes >= LARGE_BYTES {
        let what = "a message of 16 MiB or more";
        feature_level::require(view.level(), level::LARGE_MESSAGES, what)?;
    }
    Ok(())
}
