//! The bytes before an encrypted text. They name its key and its cipher.
//!
//! Invariant: the encrypted text is as long as the plain one, so a record keeps its distance from the text's start.

use crate::cipher::{Cipher, Nonce, Tag};
use crate::keys::{KeyError, KeyId};

/// The length of an envelope.
pub const ENVELOPE_BYTES: usize = 56;
/// The tag covers this much of the envelope, and stands behind it.
const BOUND_BYTES: usize = 40;
/// As the first word of a payload, this asks for feature level 10 and announces more commands than an entry may have.
/// So an earlier program stops at it, and no plain payload begins with it.
const MARK: [u8; 4] = [0xaf, 0xff, 0xff, 0xff];

/// With a master key, it gives the key of some texts. Each salt has its own key, so nonces only have to count.
pub type Salt = [u8; 16];

/// A master key and a cipher.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Seal {
    /// The master key.
    pub key: KeyId,
    /// The cipher.
    pub cipher: Cipher,
}

/// See the module.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Envelope {
    /// How the text is encrypted.
    pub seal: Seal,
    pub(crate) salt: Salt,
    pub(crate) counter: u64,
    pub(crate) tag: Tag,
}

/// Whether the bytes begin with an envelope.
pub fn is_encrypted(bytes: &[u8]) -> bool {
    bytes.starts_with(&MARK)
}

impl Envelope {
    /// The envelope with which the bytes begin.
    ///
    /// # Errors
    /// When they begin with none that this program knows.
    pub fn of(bytes: &[u8]) -> Result<Envelope, KeyError> {
        let head = bytes.get(..ENVELOPE_BYTES).filter(|head| is_encrypted(head));
        let head = head.ok_or(KeyError::Unreadable)?;
        let cipher = Cipher::of_number(head[4]).ok_or(KeyError::Unreadable)?;
        Ok(Envelope {
            seal: Seal { key: KeyId(u64::from_be_bytes(field(head, 8))), cipher },
            salt: field(head, 16),
            counter: u64::from_be_bytes(field(head, 32)),
            tag: field(head, BOUND_BYTES),
        })
    }

    pub(crate) fn encode(&self) -> [u8; ENVELOPE_BYTES] {
        let mut head = [0; ENVELOPE_BYTES];
        head[..4].copy_from_slice(&MARK);
        head[4] = self.seal.cipher as u8;
        head[8..16].copy_from_slice(&self.seal.key.0.to_be_bytes());
        head[16..32].copy_from_slice(&self.salt);
        head[32..BOUND_BYTES].copy_from_slice(&self.counter.to_be_bytes());
        head[BOUND_BYTES..].copy_from_slice(&self.tag);
        head
    }

    pub(crate) fn nonce(&self) -> Nonce {
        let mut nonce = [0; 12];
        nonce[4..].copy_from_slice(&self.counter.to_be_bytes());
        nonce
    }

    /// GCM's associated data: the envelope, and the index of the text's entry, so that no text passes for another.
    pub(crate) fn bound(&self, index: u64) -> [u8; BOUND_BYTES + 8] {
        let mut bound = [0; BOUND_BYTES + 8];
        bound[..BOUND_BYTES].copy_from_slice(&self.encode()[..BOUND_BYTES]);
        bound[BOUND_BYTES..].copy_from_slice(&index.to_be_bytes());
        bound
    }
}

fn field<const N: usize>(head: &[u8], at: usize) -> [u8; N] {
    *head[at..].first_chunk().expect("an envelope has all of its fields")
}
