//! How many bytes of one queue a consumer gets if it names no limit.
//!
//! A stock consumer reads all its queues at once, and discards a response that comes after its timeout. On a slow link,
//! responses larger than RocketMQ's would all come too late.

use raftmq_config::BrokerConfig;

/// The most messages that a stock client asks for.
const STOCK_MESSAGES: usize = 32;
/// RocketMQ's default for `maxTransferBytesOnMessageInMemory`.
const STOCK_BYTES: usize = 256 << 10;
/// Our default for that key. Any other value is an operator's choice, and applies to all reads.
const DEFAULT_BYTES: usize = 1 << 20;

/// Returns the byte limit of a read of up to `messages` messages.
pub fn transfer_bytes(config: &BrokerConfig, messages: usize) -> usize {
    match config.max_transfer_bytes {
        DEFAULT_BYTES if messages <= STOCK_MESSAGES => STOCK_BYTES,
        configured => configured,
    }
}
