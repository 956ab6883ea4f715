//! Encrypts and decrypts a text that is too large to copy. The bytes are those of [`Keys::encrypt`].
//!
//! Invariant: a decrypting reader reaches its end only if the tag matches. What it returned before is unverified.

use std::io::{self, Read, Write};

use subtle::ConstantTimeEq as _;

use crate::cipher::{PiecewiseGcm, Tag};
use crate::envelope::{ENVELOPE_BYTES, Envelope, Seal, is_encrypted};
use crate::keys::{KeyError, Keys, Master, SaltOfText, data_key};

/// The most bytes that are encrypted at a time.
const PIECE_BYTES: usize = 64 << 10;

impl Keys {
    /// Writes the ciphertext to `out`, and returns the envelope that precedes it. `write_text` is called twice, because
    /// the salt is derived from the text. It must write the same bytes both times.
    ///
    /// # Errors
    /// When the key is not known, and the errors of `out` and `write_text`.
    pub fn encrypt_stream(
        &self,
        seal: Seal,
        index: u64,
        write_text: &dyn Fn(&mut dyn Write) -> io::Result<()>,
        out: &mut dyn Write,
    ) -> io::Result<[u8; ENVELOPE_BYTES]> {
        let master = self.master(seal.key).map_err(io::Error::other)?;
        let mut salt = SaltOfText::new(&master, index);
        write_text(&mut Pieces(|piece: &[u8]| {
            salt.add(piece);
            Ok(())
        }))?;
        let envelope = Envelope { seal, salt: salt.finish(), counter: 0, tag: Tag::default() };
        let (mut gcm, mut buffer) = (gcm(&master, &envelope, index), Vec::new());
        write_text(&mut Pieces(|piece: &[u8]| {
            piece.clone_into(&mut buffer);
            gcm.encrypt(&mut buffer);
            out.write_all(&buffer)
        }))?;
        Ok(Envelope { tag: gcm.tag(), ..envelope }.encode())
    }

    /// Returns a reader of the plaintext. Bytes without an envelope are passed on as they are.
    ///
    /// # Errors
    /// Those of `stored`, and a [`KeyError`] as the inner error when the key is not known.
    pub fn decrypt_stream(
        &self,
        index: u64,
        mut stored: Box<dyn Read + Send>,
    ) -> io::Result<Box<dyn Read + Send>> {
        let mut head = Vec::new();
        stored.by_ref().take(ENVELOPE_BYTES as u64).read_to_end(&mut head)?;
        if !is_encrypted(&head) {
            return Ok(Box::new(io::Cursor::new(head).chain(stored)));
        }
        let envelope = Envelope::of(&head).map_err(io::Error::other)?;
        let master = self.master(envelope.seal.key).map_err(io::Error::other)?;
        Ok(Box::new(Decrypting { stored, gcm: gcm(&master, &envelope, index), tag: envelope.tag }))
    }
}

fn gcm(master: &Master, envelope: &Envelope, index: u64) -> PiecewiseGcm {
    let key = data_key(master, envelope);
    PiecewiseGcm::new(envelope.seal.cipher, &key, &envelope.nonce(), &envelope.bound(index))
}

/// A writer that passes each piece to a function.
struct Pieces<F>(F);

impl<F: FnMut(&[u8]) -> io::Result<()>> Write for Pieces<F> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let piece = &bytes[..bytes.len().min(PIECE_BYTES)];
        (self.0)(piece).map(|()| piece.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct Decrypting {
    stored: Box<dyn Read + Send>,
    gcm: PiecewiseGcm,
    tag: Tag,
}

impl Read for Decrypting {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let wanted = buffer.len().min(PIECE_BYTES);
        let bytes = self.stored.read(&mut buffer[..wanted])?;
        self.gcm.decrypt(&mut buffer[..bytes]);
        if bytes == 0 && wanted > 0 && !bool::from(self.gcm.tag().ct_eq(&self.tag)) {
            return Err(io::Error::other(KeyError::Changed));
        }
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Cipher;

    fn keys(cipher: Cipher) -> (Keys, Seal) {
        let keys = Keys::default();
        keys.load(&"7".repeat(64), &[], cipher).unwrap();
        let seal = keys.newest().unwrap();
        (keys, seal)
    }

    fn decrypted(keys: &Keys, index: u64, stored: &[u8]) -> Result<Vec<u8>, KeyError> {
        let mut text = Vec::new();
        let reader = keys.decrypt_stream(index, Box::new(io::Cursor::new(stored.to_vec())));
        let read = reader.and_then(|mut reader| reader.read_to_end(&mut text));
        read.map(|_| text).map_err(|error| error.downcast().unwrap())
    }

    #[test]
    fn a_text_encrypted_in_pieces_has_the_bytes_of_one_encrypted_whole() {
        for cipher in Cipher::ALL {
            let (keys, seal) = keys(cipher);
            for length in [0, 1, 15, 16, 17, 1_000, PIECE_BYTES + 5] {
                let text = Vec::from_iter((0..=250).cycle().take(length));
                let whole = keys.encrypt(seal, 7, &text).unwrap();
                for piece_bytes in [1, 7, 16, 300, usize::MAX] {
                    let write = |out: &mut dyn Write| {
                        text.chunks(piece_bytes).try_for_each(|piece| out.write_all(piece))
                    };
                    let mut ciphertext = Vec::new();
                    let envelope = keys.encrypt_stream(seal, 7, &write, &mut ciphertext).unwrap();
                    assert_eq!([&envelope[..], &ciphertext].concat(), whole, "{cipher:?} {length}");
                }
                assert_eq!(decrypted(&keys, 7, &whole), Ok(text.clone()));
                assert_eq!(decrypted(&keys, 7, &text), Ok(text), "a plain text passes");
            }
        }
    }

    #[test]
    fn a_changed_or_truncated_ciphertext_is_not_read_to_its_end() {
        for cipher in Cipher::ALL {
            let (keys, seal) = keys(cipher);
            let stored = keys.encrypt(seal, 7, &[1; 40]).unwrap();
            assert_eq!(decrypted(&keys, 8, &stored), Err(KeyError::Changed));
            assert_eq!(decrypted(&Keys::default(), 7, &stored), Err(KeyError::Unknown(seal.key)));
            for at in 16..stored.len() {
                let mut changed = stored.clone();
                changed[at] ^= 1;
                assert_eq!(decrypted(&keys, 7, &changed), Err(KeyError::Changed), "byte {at}");
                assert!(decrypted(&keys, 7, &stored[..at]).is_err(), "{at} bytes");
            }
        }
    }
}
