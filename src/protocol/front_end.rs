//! Fields that front ends and brokers add to RocketMQ's requests and answers. Brokers of 53e8eb0 ignore them.

/// In `END_TRANSACTION`: the request may be a repetition, and succeeds if the transaction has ended that way.
pub const MAY_BE_REPEATED: &str = "mayBeRepeated";
/// In the answer to `ACK_MESSAGE`: the message's invisible time was over, so it may be delivered again.
pub const IS_LATE: &str = "isLate";
/// In `ACK_MESSAGE` and `CHANGE_MESSAGE_INVISIBLETIME`: another front end may have renewed the message's lease, and so
/// replaced the receipt handle.
pub const MAY_BE_RENEWED: &str = "mayBeRenewed";
/// The user for whom another member or a front end sends a request.
pub const USER: &str = "raftUser";
/// The address of that user's client, without a port.
pub const USER_ADDRESS: &str = "raftUserAddress";
/// In the answer to `CHECK_ACCESS`: this broker lets everybody in, so its accounts prove nothing.
pub const IS_OPEN: &str = "isOpen";
