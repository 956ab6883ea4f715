//! A user's password, and the previous one during a rotation.

use std::fmt;

use hmac::Mac as _;
use raftmq_net::remoting::signature;
use raftmq_protocol::credentials::Secret;

/// The secret key with which a user's clients sign requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Password {
    secret: Secret,
    id: PasswordId,
}

/// Tells the passwords of a user apart, equally on all servers. It is a part of a signature, which is too short to sign
/// with, but allows guessing the password like any signature. So only servers may see it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PasswordId(pub u64);

/// A password that was replaced, and stays valid for a time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PreviousPassword {
    pub password: Password,
    /// The time of the group's clock from which the password is invalid.
    pub until_ms: i64,
}

impl Password {
    pub fn new(secret: Secret) -> Password {
        let digest = signature::keyed(&secret).chain_update(b"password id").finalize().into_bytes();
        let id = digest.iter().take(8).fold(0, |id, byte| id << 8 | u64::from(*byte));
        Password { secret, id: PasswordId(id) }
    }

    pub fn secret(&self) -> &Secret {
        &self.secret
    }

    pub fn id(&self) -> PasswordId {
        self.id
    }
}

impl fmt::Debug for PasswordId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(Secret::MASK)
    }
}
