//! Fields that front ends and brokers add to RocketMQ's requests and answers. Brokers of 53e8eb0 ignore them.

/// In `END_TRANSACTION`: the request may be a repetition, and succeeds if the transaction has ended that way.
pub const MAY_BE_REPEATED: &str = "mayBeRepeated";
/// In the answer to `ACK_MESSAGE`: the message's invisible time was over, so it may be delivered again.
pub const IS_LATE: &str = "isLate";
