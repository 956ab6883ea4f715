//! The envelope: a header before each ciphertext that identifies its key and cipher.
//!
//! Invariant: ciphertext and plaintext have the same length, so encryption preserves each record's offset.

use crate::cipher::{Cipher, Nonce, Tag};
use crate::keys::{KeyError, KeyId};

/// The length of an envelope.
pub const ENVELOPE_BYTES: usize = 56;
/// Length of the envelope prefix that the tag authenticates. The tag follows it.
const AUTHENTICATED_BYTES: usize = 40;
const _: () = assert!(AUTHENTICATED_BYTES + size_of::<Tag>() == ENVELOPE_BYTES);
/// The envelope's magic number. Read as a plain payload, it requires feature level 10 and declares more commands than
/// an entry may have. So older releases stop at it, and no plain payload starts with it.
const MAGIC: [u8; 4] = [0xaf, 0xff, 0xff, 0xff];

/// Derives a data key from a master key. Each salt yields a different key, so a counter suffices as the nonce.
pub type Salt = [u8; 16];

/// A master key and a cipher.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Seal {
    /// The master key.
    pub key: KeyId,
    pub cipher: Cipher,
}

/// The header of a ciphertext: key id, cipher, salt, nonce counter and authentication tag.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Envelope {
    /// The master key and cipher used.
    pub seal: Seal,
    pub(crate) salt: Salt,
    pub(crate) counter: u64,
    pub(crate) tag: Tag,
}

/// Whether the bytes begin with an envelope.
pub fn is_encrypted(bytes: &[u8]) -> bool {
    bytes.starts_with(&MAGIC)
}

impl Envelope {
    /// Parses the envelope at the start of `bytes`.
    ///
    /// # Errors
    /// When the bytes do not start with a supported envelope.
    pub fn of(bytes: &[u8]) -> Result<Envelope, KeyError> {
        let head = bytes.get(..ENVELOPE_BYTES).filter(|head| is_encrypted(head));
        let head = head.ok_or(KeyError::Unreadable)?;
        let cipher = Cipher::of_number(head[4]).ok_or(KeyError::Unreadable)?;
        Ok(Envelope {
            seal: Seal { key: KeyId(u64::from_be_bytes(field(head, 8))), cipher },
            salt: field(head, 16),
            counter: u64::from_be_bytes(field(head, 32)),
            tag: field(head, AUTHENTICATED_BYTES),
        })
    }

    pub(crate) fn encode(&self) -> [u8; ENVELOPE_BYTES] {
        let mut head = [0; ENVELOPE_BYTES];
        head[..4].copy_from_slice(&MAGIC);
        head[4] = self.seal.cipher as u8;
        head[8..16].copy_from_slice(&self.seal.key.0.to_be_bytes());
        head[16..32].copy_from_slice(&self.salt);
        head[32..AUTHENTICATED_BYTES].copy_from_slice(&self.counter.to_be_bytes());
        head[AUTHENTICATED_BYTES..].copy_from_slice(&self.tag);
        head
    }

    pub(crate) fn nonce(&self) -> Nonce {
        let mut nonce = [0; 12];
        nonce[4..].copy_from_slice(&self.counter.to_be_bytes());
        nonce
    }

    /// Returns GCM's associated data: the envelope and the entry's index, so that ciphertexts cannot be swapped.
    pub(crate) fn bound(&self, index: u64) -> [u8; AUTHENTICATED_BYTES + 8] {
        let mut bound = [0; AUTHENTICATED_BYTES + 8];
        bound[..AUTHENTICATED_BYTES].copy_from_slice(&self.encode()[..AUTHENTICATED_BYTES]);
        bound[AUTHENTICATED_BYTES..].copy_from_slice(&index.to_be_bytes());
        bound
    }
}

fn field<const N: usize>(head: &[u8], at: usize) -> [u8; N] {
    *head[at..].first_chunk().expect("an envelope has all of its fields")
}
