//! The limits that both ends of a connection apply.

use std::time::Duration;

/// A write without progress for this long breaks the connection.
pub(super) const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// Read timeout of a peer connection. A live peer sends something at least twice a second.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(5);
/// How long a new connection may take to send a frame of its handshake.
pub(super) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Largest handshake frame. It holds a membership.
pub(super) const HANDSHAKE_BYTES_MAX: usize = 16 << 10;
