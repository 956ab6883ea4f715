//! Fields that front ends and brokers add to RocketMQ's requests and responses.

/// In `END_TRANSACTION`: the request may be a retry, and succeeds if the transaction has already ended with the same
/// outcome.
pub const MAY_BE_REPEATED: &str = "mayBeRepeated";
/// In the response to `ACK_MESSAGE`: the visibility timeout had expired, so the message may be redelivered.
pub const IS_LATE: &str = "isLate";
/// In `ACK_MESSAGE` and `CHANGE_MESSAGE_INVISIBLETIME`: another front end may have renewed the message's lease, and so
/// replaced the receipt handle.
pub const MAY_BE_RENEWED: &str = "mayBeRenewed";
/// The user on whose behalf another member or a front end sends a request.
pub const USER: &str = "raftUser";
/// The client address of the user on whose behalf a request is sent, without a port.
pub const USER_ADDRESS: &str = "raftUserAddress";
/// In a POP for a gRPC client: the text that the client has signed. With it, the broker can tell whether the client's
/// password is still valid when a message arrives.
pub const USER_SIGNED_TEXT: &str = "raftUserSignedText";
/// The client's signature of [`USER_SIGNED_TEXT`].
pub const USER_SIGNATURE: &str = "raftUserSignature";
/// In the response to `CHECK_ACCESS`: this broker has authentication disabled, so its accounts cannot be trusted.
pub const IS_OPEN: &str = "isOpen";
/// In `CHECK_ACCESS` for a gRPC call: the name of the method that the client has called.
pub const GRPC_METHOD: &str = "grpcMethod";
/// In `CHECK_ACCESS` for a gRPC call: `ip:port` of the client's connection.
pub const CLIENT_ADDRESS: &str = "clientAddress";
/// In the response to `GET_NAMESRV_CONFIG`: the addresses that were refused lately, separated by commas.
pub const REFUSED_ADDRESSES: &str = "refusedAddresses";
/// In the registration of a broker that checks accounts: whether any was ever stored in its group. A new group knows
/// only the first user of its file. Only a leader's value counts.
pub const HAS_ACCOUNTS: &str = "raftHasAccounts";
/// In `UPDATE_CONSUMER_OFFSET`: the commit has no effect if the group's offset is higher.
pub const ONLY_FORWARD: &str = "raftOnlyForward";
/// In the response to a registration: a group of the broker's cluster has accounts. In the refusal of a `CHECK_ACCESS`
/// for a gRPC call: this group has none yet, so another one has to say who may sign in.
pub const ACCOUNTS_ELSEWHERE: &str = "raftAccountsElsewhere";
