//! AES-256 and SM4 in Galois/Counter Mode.
//!
//! Invariant: callers use each key and nonce pair for only one plaintext.

use aes_gcm::aead::consts::U12;
use aes_gcm::aes::Aes256;
use aes_gcm::{AeadInOut as _, AesGcm, KeyInit as _};
use ctr::Ctr32BE;
use ctr::cipher::{KeyIvInit as _, StreamCipher as _, StreamCipherSeek as _};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, UnboundKey};
use sm4::Sm4;

pub(crate) type Key = [u8; 32];
pub(crate) type Nonce = [u8; 12];
pub(crate) type Tag = [u8; 16];

/// The first counter value for data. GCM reserves counter 1 for the tag.
const FIRST_COUNTER: u32 = 2;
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
        let mut first = [0; 16];
        first[..12].copy_from_slice(nonce);
        first[12..].copy_from_slice(&FIRST_COUNTER.to_be_bytes());
        match self {
            Cipher::Aes256Gcm => {
                let mut stream = Ctr32BE::<Aes256>::new(key.into(), &first.into());
                stream.seek(offset);
                stream.apply_keystream(part);
            }
            Cipher::Sm4Gcm => {
                let mut stream = Ctr32BE::<Sm4>::new(half(key).into(), &first.into());
                stream.seek(offset);
                stream.apply_keystream(part);
            }
        }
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
