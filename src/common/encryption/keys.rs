//! The master keys that a member knows: those of its key file, and former ones that a known key wraps.
//!
//! After a key rotation, the old key is still needed for the data that it encrypted. So it is wrapped with its
//! successor, and members store and exchange the wrapped keys. The operator then needs only the newest key.
//!
//! Invariants: no key is ever dropped, and the active key can unwrap all of the group's earlier keys. No key is wrapped
//! by an older one. The log determines key order, because a key file may be outdated or unordered.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use hmac::{Hmac, KeyInit as _, Mac as _};
use parking_lot::RwLock;
use sha2::Sha256;
use zeroize::Zeroizing;

use crate::cipher::{Cipher, Key};
use crate::envelope::{ENVELOPE_BYTES, Envelope, Salt, Seal};

const WRAP_BYTES: usize = ENVELOPE_BYTES + size_of::<Key>();
/// Maximum number of wrapped keys: enough for ten years of monthly rotation, and few enough for the peer handshake.
const WRAPS_MAX: usize = 128;
/// Placeholder for the entry index when the plaintext is a key.
const NO_ENTRY: u64 = u64::MAX;

/// A master key. Kept on the heap, so that moves leave no unzeroed copies.
pub(crate) type Master = Arc<Zeroizing<Key>>;

/// The fingerprint of a master key. It reveals nothing about the key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyId(pub u64);

impl fmt::Display for KeyId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:016x}", self.0)
    }
}

/// Why a key file was rejected or decryption failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// The data is encrypted with a key that this member does not have.
    #[error(
        "wrong or missing key: the data is encrypted with master key {0}, which encryptionKeyFile does not hold. \
         Nothing is damaged: put that key into the file"
    )]
    Unknown(KeyId),
    /// The key is known, but the authentication tag does not match.
    #[error("the key is right, but the encrypted bytes were changed after they were written")]
    Changed,
    /// The bytes do not start with a supported envelope.
    #[error("the bytes are not encrypted in a form that this program knows")]
    Unreadable,
    /// A line of the key file is not a valid key.
    #[error(
        "line {0} is not a valid key: a key is a line of 64 hexadecimal digits, as `openssl rand -hex 32` prints"
    )]
    Line(usize),
    /// There are too many former keys.
    #[error("a group keeps at most {WRAPS_MAX} former keys")]
    TooMany,
}

/// A member's keyring of master keys. Empty without a key file.
#[derive(Default)]
pub struct Keys(RwLock<Keyring>);

#[derive(Clone, Default)]
struct Keyring {
    current: Option<Seal>,
    /// The active key and cipher: those of the last applied entry.
    in_use: Option<Seal>,
    /// The keys that the replicated state lists as retired.
    replaced: Vec<KeyId>,
    /// The keys that this process has seen active. Needed at low feature levels, where the state lists no retired keys.
    seen: BTreeSet<KeyId>,
    /// The active key, wrapped by a newly configured key that the group has not activated yet. It lets the member start
    /// with only the new key. Not sent to peers, because the key file may be wrong.
    pending: Option<((KeyId, KeyId), Vec<u8>)>,
    known: BTreeMap<KeyId, Master>,
    /// Wrapped keys, indexed by (wrapping key, wrapped key).
    wraps: BTreeMap<(KeyId, KeyId), Vec<u8>>,
}

impl Keys {
    /// The length of one wrapped key.
    pub const WRAP_BYTES: usize = WRAP_BYTES;

    /// Loads the keys of a key file. The first one becomes the current key.
    ///
    /// # Errors
    /// When the text is not a list of keys. The keys are then unchanged.
    pub fn load(&self, text: &str, wrapped: &[u8], cipher: Cipher) -> Result<(), KeyError> {
        let lines = (1..).zip(text.lines().map(str::trim));
        let lines = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
        let keys = lines.map(|(number, line)| parse(line).ok_or(KeyError::Line(number)));
        let keys = keys.collect::<Result<Vec<Master>, _>>()?;
        let current = id_of(keys.first().ok_or(KeyError::Line(1))?);
        let mut guard = self.0.write();
        let mut ring = Keyring { current: Some(Seal { key: current, cipher }), ..guard.clone() };
        ring.known.extend(keys.iter().map(|key| (id_of(key), Arc::clone(key))));
        // Skip what the old keyring could unwrap: the stored keys include `pending`, which must stay local.
        ring.hear(&guard.undecryptable_wraps(wrapped));
        ring.wrap();
        if ring.pending.is_some() && ring.wraps.len() >= WRAPS_MAX {
            return Err(KeyError::TooMany);
        }
        *guard = ring;
        Ok(())
    }

    /// Records the group's active key and cipher, and its retired keys.
    pub fn follow(&self, in_use: Seal, replaced: impl IntoIterator<Item = KeyId>) {
        let mut ring = self.0.write();
        let taken = ring.pending.take().filter(|((by, _), _)| *by == in_use.key);
        ring.wraps.extend(taken);
        (ring.in_use, ring.replaced) = (Some(in_use), replaced.into_iter().collect());
        ring.seen.insert(in_use.key);
        ring.wrap();
    }

    /// The first key of the key file.
    pub fn current(&self) -> Option<KeyId> {
        self.0.read().current.map(|seal| seal.key)
    }

    /// Whether the group has replaced a key. Nothing is encrypted with it again.
    pub fn is_retired(&self, key: KeyId) -> bool {
        self.0.read().is_retired(key)
    }

    /// Returns the configured key and cipher, or the active ones if the configured key is retired.
    pub fn newest(&self) -> Option<Seal> {
        let ring = self.0.read();
        ring.current.filter(|seal| !ring.is_retired(seal.key)).or(ring.in_use)
    }

    /// Returns a retired key that can unwrap the active key, if any. Earlier versions caused this after loading a wrong
    /// key file.
    pub fn exposed_to(&self) -> Option<KeyId> {
        let ring = self.0.read();
        let in_use = ring.in_use?.key;
        let mut older = ring.unwrapped_by(in_use).into_iter().filter(|key| *key != in_use);
        older.find(|key| ring.unwrapped_by(*key).contains(&in_use))
    }

    /// All keys with which this member can decrypt.
    pub fn known(&self) -> Vec<KeyId> {
        self.0.read().known.keys().copied().collect()
    }

    /// Checks that the data is unencrypted or that its key is known, without decrypting it.
    ///
    /// # Errors
    /// [`KeyError::Unknown`].
    pub fn check_known(&self, text: &[u8]) -> Result<(), KeyError> {
        Envelope::of(text).map_or(Ok(()), |it| self.0.read().key(it.seal.key).map(drop))
    }

    /// The former keys, each encrypted with a later one.
    pub fn wrapped(&self) -> Vec<u8> {
        self.0.read().wraps.values().flatten().copied().collect()
    }

    /// Returns the wrapped keys to persist in place of `stored`. Those that no known key unwraps are kept, in case the
    /// right key is supplied later.
    pub fn to_store(&self, stored: &[u8]) -> Vec<u8> {
        let ring = self.0.read();
        let own = ring.wraps.values().chain(ring.pending.iter().map(|(_, wrap)| wrap));
        own.flatten().copied().chain(ring.undecryptable_wraps(stored)).collect()
    }

    /// Imports the keys from a peer's [`Keys::wrapped`] that a known key can unwrap.
    pub fn hear(&self, wrapped: &[u8]) {
        self.0.write().hear(wrapped);
    }

    /// Encrypts `buffer` after its first [`ENVELOPE_BYTES`], and writes the envelope into that prefix. The caller must
    /// never reuse a salt and counter pair.
    ///
    /// # Errors
    /// When the key is not known.
    pub fn encrypt_in_place(
        &self,
        seal: Seal,
        (salt, counter): (Salt, u64),
        index: u64,
        buffer: &mut [u8],
    ) -> Result<(), KeyError> {
        let master = self.0.read().key(seal.key)?;
        encrypt(&master, Envelope { seal, salt, counter, tag: [0; 16] }, index, buffer);
        Ok(())
    }

    /// Returns the envelope followed by the ciphertext. The salt is derived from the plaintext, so all members produce
    /// the same bytes.
    ///
    /// # Errors
    /// When the key is not known.
    pub fn encrypt(&self, seal: Seal, index: u64, text: &[u8]) -> Result<Vec<u8>, KeyError> {
        let master = self.0.read().key(seal.key)?;
        Ok(encrypted(&master, seal, index, text))
    }

    /// Verifies the authentication tag and returns the plaintext.
    ///
    /// # Errors
    /// When the key is not known, or the bytes are not those that were encrypted for this index.
    pub fn decrypt(&self, index: u64, bytes: &[u8]) -> Result<Vec<u8>, KeyError> {
        let envelope = Envelope::of(bytes)?;
        let master = self.0.read().key(envelope.seal.key)?;
        decrypted(&master, &envelope, index, bytes)
    }

    /// Decrypts the part of a ciphertext that starts at `offset`. The tag covers only the whole ciphertext, so the
    /// caller must verify the part by other means.
    ///
    /// # Errors
    /// When the key is not known.
    pub fn decrypt_part(
        &self,
        envelope: &Envelope,
        offset: u64,
        part: &mut [u8],
    ) -> Result<(), KeyError> {
        let master = self.0.read().key(envelope.seal.key)?;
        let key = data_key(&master, envelope);
        envelope.seal.cipher.decrypt_part(&key, &envelope.nonce(), offset, part);
        Ok(())
    }

    /// Returns a keyed hash of `name`, a pseudonym that only holders of the key can link to it.
    ///
    /// # Errors
    /// When the key is not known.
    pub fn alias(&self, key: KeyId, name: &[u8]) -> Result<[u8; 32], KeyError> {
        let master = self.0.read().key(key)?;
        Ok(derive(&master, b'a', &[name]))
    }

    pub(crate) fn master(&self, key: KeyId) -> Result<Master, KeyError> {
        self.0.read().key(key)
    }
}

impl Keyring {
    fn key(&self, id: KeyId) -> Result<Master, KeyError> {
        self.known.get(&id).cloned().ok_or(KeyError::Unknown(id))
    }

    /// Returns the wrapped keys that no known key can unwrap.
    fn undecryptable_wraps(&self, wrapped: &[u8]) -> Vec<u8> {
        let is_closed = |&wrap: &&[u8; WRAP_BYTES]| {
            Envelope::of(wrap).is_ok_and(|it| !self.known.contains_key(&it.seal.key))
        };
        wrapped.as_chunks().0.iter().filter(is_closed).flatten().copied().collect()
    }

    fn hear(&mut self, wrapped: &[u8]) {
        let mut closed: Vec<&[u8; WRAP_BYTES]> =
            wrapped.as_chunks().0.iter().take(2 * WRAPS_MAX).collect();
        // Repeat, because an unwrapped key may unwrap further keys.
        loop {
            let before = closed.len();
            closed.retain(|&wrap| self.open(wrap).is_none());
            if closed.len() == before {
                return;
            }
        }
    }

    fn open(&mut self, wrap: &[u8]) -> Option<()> {
        let envelope = Envelope::of(wrap).ok()?;
        let master = self.key(envelope.seal.key).ok()?;
        let plain = Zeroizing::new(decrypted(&master, &envelope, NO_ENTRY, wrap).ok()?);
        let key = Master::new(Zeroizing::new(plain[..].try_into().ok()?));
        self.known.insert(id_of(&key), Arc::clone(&key));
        if self.wraps.len() < WRAPS_MAX {
            self.wraps.entry((envelope.seal.key, id_of(&key))).or_insert_with(|| wrap.to_vec());
        }
        Some(())
    }

    fn is_retired(&self, key: KeyId) -> bool {
        let is_wrapped = self.wraps.keys().any(|(_, wrapped)| *wrapped == key);
        self.in_use.is_none_or(|seal| seal.key != key)
            && (is_wrapped || self.seen.contains(&key) || self.replaced.contains(&key))
    }

    fn wrap(&mut self) {
        let Some(in_use) = self.in_use else { return };
        // Wrap the newest retired key first, because it already unwraps the older ones.
        for key in self.replaced.clone().into_iter().rev() {
            let wrap = self.missing_wrap(in_use, key);
            self.wraps.extend(wrap);
        }
        let next = self.current.filter(|seal| !self.is_retired(seal.key));
        self.pending = next.and_then(|next| self.missing_wrap(next, in_use.key));
    }

    /// Wraps `key` with `by`. Returns `None` if `by` can already unwrap it, or either key is unknown.
    fn missing_wrap(&self, by: Seal, key: KeyId) -> Option<((KeyId, KeyId), Vec<u8>)> {
        let (master, wrapped) = (self.known.get(&by.key)?, self.known.get(&key)?);
        let is_missing = !self.unwrapped_by(by.key).contains(&key);
        is_missing.then(|| ((by.key, key), encrypted(master, by, NO_ENTRY, &wrapped[..])))
    }

    fn unwrapped_by(&self, key: KeyId) -> BTreeSet<KeyId> {
        let (mut opened, mut next) = (BTreeSet::from([key]), vec![key]);
        while let Some(key) = next.pop() {
            let wraps = self.wraps.range((key, KeyId(0))..=(key, KeyId(u64::MAX)));
            next.extend(wraps.map(|((_, wrapped), _)| *wrapped).filter(|id| opened.insert(*id)));
        }
        opened
    }
}

fn parse(line: &str) -> Option<Master> {
    let digits: &[u8; 64] = line.as_bytes().try_into().ok()?;
    let digit = |at: usize| Some(char::from(digits[at]).to_digit(16)? as u8);
    let mut key = Master::default();
    for (at, byte) in Arc::make_mut(&mut key).iter_mut().enumerate() {
        *byte = digit(2 * at)? << 4 | digit(2 * at + 1)?;
    }
    Some(key)
}

/// Derives 32 bytes from a master key with HMAC-SHA-256. The leading `purpose` byte separates the uses.
fn derive(master: &Key, purpose: u8, parts: &[&[u8]]) -> [u8; 32] {
    let mut digest = derivation(master, purpose);
    parts.iter().for_each(|part| digest.update(part));
    digest.finalize().into_bytes().into()
}

fn derivation(master: &Key, purpose: u8) -> Hmac<Sha256> {
    let digest = Hmac::<Sha256>::new_from_slice(master).expect("HMAC takes any key");
    digest.chain_update([purpose])
}

/// Derives a salt from a text, so that equal texts give equal bytes, and different texts never share a key.
pub(crate) struct SaltOfText(Hmac<Sha256>);

impl SaltOfText {
    pub(crate) fn new(master: &Key, index: u64) -> SaltOfText {
        SaltOfText(derivation(master, b's').chain_update(index.to_be_bytes()))
    }

    pub(crate) fn add(&mut self, text: &[u8]) {
        self.0.update(text);
    }

    pub(crate) fn finish(self) -> Salt {
        first(self.0.finalize().into_bytes().into())
    }
}

fn first<const N: usize>(digest: [u8; 32]) -> [u8; N] {
    std::array::from_fn(|at| digest[at])
}

fn id_of(master: &Key) -> KeyId {
    KeyId(u64::from_be_bytes(first(derive(master, b'i', &[]))))
}

pub(crate) fn data_key(master: &Key, envelope: &Envelope) -> Zeroizing<Key> {
    derive(master, b'k', &[&[envelope.seal.cipher as u8], &envelope.salt]).into()
}

fn encrypt(master: &Key, mut envelope: Envelope, index: u64, buffer: &mut [u8]) {
    let (head, text) = buffer.split_at_mut(ENVELOPE_BYTES);
    let (key, cipher) = (data_key(master, &envelope), envelope.seal.cipher);
    envelope.tag = cipher.encrypt(&key, &envelope.nonce(), &envelope.bound(index), text);
    head.copy_from_slice(&envelope.encode());
}

fn encrypted(master: &Key, seal: Seal, index: u64, text: &[u8]) -> Vec<u8> {
    let mut salt = SaltOfText::new(master, index);
    salt.add(text);
    let salt = salt.finish();
    let mut buffer = [&[0; ENVELOPE_BYTES], text].concat();
    encrypt(master, Envelope { seal, salt, counter: 0, tag: [0; 16] }, index, &mut buffer);
    buffer
}

fn decrypted(
    master: &Key,
    envelope: &Envelope,
    index: u64,
    bytes: &[u8],
) -> Result<Vec<u8>, KeyError> {
    let (key, mut text) = (data_key(master, envelope), bytes[ENVELOPE_BYTES..].to_vec());
    let (nonce, bound) = (envelope.nonce(), envelope.bound(index));
    let is_intact = envelope.seal.cipher.decrypt(&key, &nonce, &bound, &mut text, &envelope.tag);
    is_intact.then_some(text).ok_or(KeyError::Changed)
}

#[cfg(test)]
mod tests {
    use super::*;

    const AES: Cipher = Cipher::Aes256Gcm;

    fn line(number: u8) -> String {
        format!("{number:064x}\n")
    }

    fn keys(text: &str, wrapped: &[u8]) -> Keys {
        let keys = Keys::default();
        keys.load(text, wrapped, AES).unwrap();
        keys
    }

    fn seal(keys: &Keys, cipher: Cipher) -> Seal {
        Seal { key: keys.current().unwrap(), cipher }
    }

    #[test]
    fn decryption_distinguishes_a_wrong_key_from_tampered_bytes() {
        for cipher in Cipher::ALL {
            let right = keys(&line(1), &[]);
            let bytes = right.encrypt(seal(&right, cipher), 7, b"secret").unwrap();
            assert_eq!(right.decrypt(7, &bytes).unwrap(), b"secret");
            let unknown = KeyError::Unknown(right.current().unwrap());
            assert_eq!(keys(&line(2), &[]).decrypt(7, &bytes), Err(unknown));
            assert_eq!(right.decrypt(8, &bytes), Err(KeyError::Changed), "another entry's");
            for at in 16..bytes.len() {
                let mut changed = bytes.clone();
                changed[at] ^= 1;
                assert_eq!(right.decrypt(7, &changed), Err(KeyError::Changed), "byte {at}");
            }
            assert_eq!(right.decrypt(7, &bytes[..20]), Err(KeyError::Unreadable));
        }
    }

    /// The expected bytes are from OpenSSL, by the description in docs/understand/log-format.md.
    #[test]
    fn the_ciphertext_matches_the_openssl_test_vector() {
        let keys = keys(&line(1), &[]);
        let bytes = keys.encrypt(seal(&keys, AES), 7, b"abc").unwrap();
        let hexadecimal: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        let expected = "afffffff010000008cf39ee08e6918f1d6548f99a7c7c8ea348e8157ef7a4724\
                        0000000000000000568dc02a6489f13be56d87cd8a8d89f80e601a";
        assert_eq!(hexadecimal, expected);
    }

    #[test]
    fn the_newest_encryption_key_can_read_old_data_but_an_old_key_cannot_read_new_data() {
        let member = keys(&line(1), &[]);
        let oldest = member.encrypt(seal(&member, AES), 1, b"old").unwrap();
        for number in 1..=5 {
            member.load(&line(number), &[], AES).unwrap();
            member.follow(seal(&member, AES), []);
        }
        assert_eq!(member.wrapped().len(), 4 * WRAP_BYTES, "one wrap for each replacement");
        let newest = member.encrypt(seal(&member, AES), 2, b"new").unwrap();
        let joining = keys(&line(5), &[]);
        assert!(joining.decrypt(1, &oldest).is_err());
        joining.hear(&member.wrapped());
        assert_eq!(joining.decrypt(1, &oldest).unwrap(), b"old");
        assert!(keys(&line(4), &member.wrapped()).decrypt(2, &newest).is_err());
        let stranger = keys(&line(9), &member.wrapped());
        assert_eq!((stranger.known().len(), stranger.wrapped().len()), (1, 0));
    }

    #[test]
    fn reloading_an_invalid_encryption_key_file_fails_and_keeps_the_loaded_keys() {
        let text = format!("# new\r\n  {}\r\n\r\n{}", "Ab".repeat(32), line(1));
        let keys = keys(&text, &[]);
        let before = (keys.current(), keys.known());
        assert_eq!(before.1.len(), 2);
        let short = format!("{}abc", line(3));
        for (text, number) in [("", 1), (&short[..], 2), (&"g".repeat(64), 1), (&"é".repeat(32), 1)]
        {
            assert_eq!(keys.load(text, &[], AES), Err(KeyError::Line(number)));
            assert_eq!((keys.current(), keys.known()), before);
        }
    }

    #[test]
    fn a_key_file_reload_never_lets_a_retired_or_unrelated_key_unwrap_the_active_key() {
        let [old, new] = [1, 2].map(|number| seal(&keys(&line(number), &[]), AES));
        let member = keys(&(line(1) + &line(2)), &[]);
        member.follow(old, []);
        member.follow(new, [old.key]);
        let mut stored = Vec::new();
        for file in [line(2), line(1), line(1) + &line(2), line(9), line(9), line(2)] {
            member.load(&file, &stored, AES).unwrap();
            stored = member.to_store(&stored);
            assert_eq!(keys(&line(1), &stored).known(), [old.key]);
            assert_eq!(keys(&line(9), &member.wrapped()).known().len(), 1);
            assert!(member.newest() != Some(old) && member.exposed_to().is_none());
        }
        assert_eq!(stored, member.wrapped());
        assert!(keys(&line(2), &stored).known().contains(&old.key));

        member.hear(&member.encrypt(old, NO_ENTRY, &parse(line(2).trim()).unwrap()[..]).unwrap());
        assert_eq!(member.exposed_to(), Some(old.key), "as an earlier version wrapped it");
        member.load(&line(3), &stored, AES).unwrap();
        member.follow(seal(&member, AES), [old.key, new.key]);
        assert_eq!(member.exposed_to(), None);
    }

    #[test]
    fn a_member_can_restart_with_only_the_new_key_during_key_rotation() {
        let member = keys(&line(1), &[]);
        member.follow(seal(&member, AES), []);
        member.load(&line(2), &[], AES).unwrap();
        assert_eq!(keys(&line(2), &member.to_store(&[])).known(), member.known());
    }
}
