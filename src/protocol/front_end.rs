//! Fields that front ends and brokers add to RocketMQ's requests and answers. Brokers of 53e8eb0 ignore them.

/// In `END_TRANSACTION`: the request may be a repetition, and succeeds if the transaction has ended that way.
pub const MAY_BE_REPEATED: &str = "mayBeRepeated";
