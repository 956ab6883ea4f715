//! AES-256 and SM4 in Galois/Counter Mode.
//!
//! Invariant: callers use each key and nonce pair for only one plaintext.

use aes_gcm::aead::consts::U12;
use aes_gcm::aes::Aes256;
use aes_gcm::{AeadInOut as _, AesGcm, KeyInit as _};
use ctr::Ctr32BE;
use ctr::cipher::{KeyIvInit as _, StreamCipher as _, StreamCipherSeek as _};
use ghash::GHash;
use ghash::universal_hash::UniversalHash as _;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, UnboundKey};
use sm4::Sm4;
use zeroize::Zeroizing;

pub(crate) type Key = [u8; 32];
pub(crate) type Nonce = [u8; 12];
pub(crate) type Tag = [u8; 16];

const BLOCK_BYTES: usize = 16;
/// GCM masks its tag with this counter's block, and encrypts the text from the next one on.
const TAG_COUNTER: u32 = 1;
const TEXT_FITS: &str = "a text is far below GCM's 64 GiB";

/// A cipher. The discriminant is its id in the envelope header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Cipher {
    Aes256Gcm = 1,
    /// SM4-GCM, of RFC 8998.
    Sm4Gcm = 2,
}

impl Cipher {
    pub const ALL: [Cipher; 2] = [Cipher::Aes256Gcm, Cipher::Sm4Gcm];

    /// The name in configurations and reports.
    pub fn name(self) -> &'static str {
        match self {
            Cipher::Aes256Gcm => "AES-256-GCM",
            Cipher::Sm4Gcm => "SM4-GCM",
        }
    }

    /// The cipher with this number.
    pub fn of_number(number: u8) -> Option<Cipher> {
        Cipher::ALL.into_iter().find(|cipher| *cipher as u8 == number)
    }

    pub(crate) fn encrypt(self, key: &Key, nonce: &Nonce, bound: &[u8], text: &mut [u8]) -> Tag {
        match self {
            Cipher::Aes256Gcm => {
                let tag = aes(key).seal_in_place_separate_tag(once(nonce), Aad::from(bound), text);
                tag.expect(TEXT_FITS).as_ref().try_into().expect("GCM's tag has 16 bytes")
            }
            Cipher::Sm4Gcm => {
                let tag = sm4(key).encrypt_inout_detached(nonce.into(), bound, text.into());
                tag.expect(TEXT_FITS).into()
            }
        }
    }

    /// Decrypts `text` in place. Returns false if the authentication tag does not match.
    pub(crate) fn decrypt(
        self,
        key: &Key,
        nonce: &Nonce,
        bound: &[u8],
        text: &mut [u8],
        tag: &Tag,
    ) -> bool {
        match self {
            Cipher::Aes256Gcm => aes(key)
                .open_in_place_separate_tag(once(nonce), Aad::from(bound), (*tag).into(), text, 0..)
                .is_ok(),
            Cipher::Sm4Gcm => sm4(key)
                .decrypt_inout_detached(nonce.into(), bound, text.into(), tag.into())
                .is_ok(),
        }
    }

    /// Decrypts the part of a ciphertext that starts at `offset`, without verifying the tag.
    pub(crate) fn decrypt_part(self, key: &Key, nonce: &Nonce, offset: u64, part: &mut [u8]) {
        self.keystream(key, counter_block(nonce, TAG_COUNTER + 1), offset).apply(part);
    }

    /// Returns the counter mode's keystream, from `offset` bytes after the block `first` on.
    fn keystream(self, key: &Key, first: [u8; BLOCK_BYTES], offset: u64) -> Keystream {
        match self {
            Cipher::Aes256Gcm => {
                let mut stream = Ctr32BE::new(key.into(), &first.into());
                stream.seek(offset);
                Keystream::Aes(stream)
            }
            Cipher::Sm4Gcm => {
                let mut stream = Ctr32BE::new(half(key).into(), &first.into());
                stream.seek(offset);
                Keystream::Sm4(stream)
            }
        }
    }
}

#[allow(
    clippy::large_enum_variant,
    reason = "a pull makes one for each record, without allocating"
)]
enum Keystream {
    Aes(Ctr32BE<Aes256>),
    Sm4(Ctr32BE<Sm4>),
}

impl Keystream {
    fn apply(&mut self, text: &mut [u8]) {
        match self {
            Keystream::Aes(stream) => stream.apply_keystream(text),
            Keystream::Sm4(stream) => stream.apply_keystream(text),
        }
    }
}

fn counter_block(nonce: &Nonce, counter: u32) -> [u8; BLOCK_BYTES] {
    let mut block = [0; BLOCK_BYTES];
    block[..12].copy_from_slice(nonce);
    block[12..].copy_from_slice(&counter.to_be_bytes());
    block
}

/// GCM over a text that comes in pieces, after NIST SP 800-38D. Its results are those of [`Cipher::encrypt`].
pub(crate) struct PiecewiseGcm {
    keystream: Keystream,
    hash: GHash,
    tag_mask: Tag,
    /// The ciphertext after the last whole block, which is not hashed yet.
    unhashed: Vec<u8>,
    bound_bytes: u64,
    text_bytes: u64,
}

impl PiecewiseGcm {
    pub(crate) fn new(cipher: Cipher, key: &Key, nonce: &Nonce, bound: &[u8]) -> PiecewiseGcm {
        let (mut hash_key, mut tag_mask) = (Zeroizing::new([0; BLOCK_BYTES]), [0; BLOCK_BYTES]);
        cipher.keystream(key, [0; BLOCK_BYTES], 0).apply(&mut *hash_key);
        let mut keystream = cipher.keystream(key, counter_block(nonce, TAG_COUNTER), 0);
        keystream.apply(&mut tag_mask);
        let mut hash = GHash::new((&*hash_key).into());
        hash.update_padded(bound);
        let (unhashed, bound_bytes) = (Vec::new(), bound.len() as u64);
        PiecewiseGcm { keystream, hash, tag_mask, unhashed, bound_bytes, text_bytes: 0 }
    }

    pub(crate) fn encrypt(&mut self, piece: &mut [u8]) {
        self.keystream.apply(piece);
        self.authenticate(piece);
    }

    pub(crate) fn decrypt(&mut self, piece: &mut [u8]) {
        self.authenticate(piece);
        self.keystream.apply(piece);
    }

    fn authenticate(&mut self, ciphertext: &[u8]) {
        self.text_bytes += ciphertext.len() as u64;
        self.unhashed.extend_from_slice(ciphertext);
        let whole_bytes = self.unhashed.len() - self.unhashed.len() % BLOCK_BYTES;
        self.hash.update_padded(&self.unhashed[..whole_bytes]);
        self.unhashed.drain(..whole_bytes);
    }

    /// Returns the tag of the text so far.
    pub(crate) fn tag(&self) -> Tag {
        let mut hash = self.hash.clone();
        hash.update_padded(&self.unhashed);
        let bits = [self.bound_bytes, self.text_bytes].map(|bytes| (8 * bytes).to_be_bytes());
        hash.update_padded(bits.as_flattened());
        let hash = hash.finalize();
        std::array::from_fn(|at| hash[at] ^ self.tag_mask[at])
    }
}

fn aes(key: &Key) -> LessSafeKey {
    LessSafeKey::new(UnboundKey::new(&AES_256_GCM, key).expect("a key has 32 bytes"))
}

fn once(nonce: &Nonce) -> ring::aead::Nonce {
    ring::aead::Nonce::assume_unique_for_key(*nonce)
}

fn sm4(key: &Key) -> AesGcm<Sm4, U12> {
    AesGcm::new(half(key).into())
}

/// Returns the first half of the key, because SM4 keys have 128 bits.
fn half(key: &Key) -> &[u8; 16] {
    key.first_chunk().expect("a key has 32 bytes")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_ciphertext_range_decrypts_independently() {
        let plain: Vec<u8> = (0..=255).cycle().take(1_000).collect();
        for cipher in Cipher::ALL {
            let mut text = plain.clone();
            cipher.encrypt(&[7; 32], &[9; 12], b"bound", &mut text);
            for part in [0..1_000, 0..1, 15..17, 16..32, 333..999, 1_000..1_000] {
                let mut bytes = text[part.clone()].to_vec();
                cipher.decrypt_part(&[7; 32], &[9; 12], part.start as u64, &mut bytes);
                assert_eq!(bytes, plain[part], "{cipher:?}");
            }
        }
    }
}
