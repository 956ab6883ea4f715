//! How stored headers begin, and telling one that a newer program wrote from a damaged one.
//!
//! Invariant: magic, version and the place of the first checksum stay where they are in every later format.
//! Without that, an older program would take a newer file for a damaged one.

use crate::entry::be32;

/// How a stored header or slot begins, and what it is protected by.
pub(crate) struct Format {
    /// The first four bytes.
    pub(crate) magic: u32,
    /// The next two: the newest version that this program reads.
    pub(crate) version: u16,
    /// So many bytes are covered by the checksum that follows them.
    pub(crate) checked_bytes: usize,
}

impl Format {
    /// Writes magic, version and checksum into a header whose other fields are filled in.
    pub(crate) fn seal(&self, header: &mut [u8]) {
        header[0..4].copy_from_slice(&self.magic.to_be_bytes());
        header[4..6].copy_from_slice(&self.version.to_be_bytes());
        let (checked, rest) = header.split_at_mut(self.checked_bytes);
        rest[..4].copy_from_slice(&crc32fast::hash(checked).to_be_bytes());
    }

    /// Whether the bytes begin with a whole header of this program's version.
    pub(crate) fn is_valid(&self, bytes: &[u8]) -> bool {
        self.version_of(bytes) == Some(self.version)
    }

    /// The version of a whole header that a newer program wrote.
    pub(crate) fn newer(&self, bytes: &[u8]) -> Option<u32> {
        self.version_of(bytes).filter(|&version| version > self.version).map(u32::from)
    }

    /// The version of a header whose magic and checksum match.
    fn version_of(&self, bytes: &[u8]) -> Option<u16> {
        let header = bytes.get(..self.checked_bytes + 4)?;
        let whole = be32(header, 0) == self.magic
            && be32(header, self.checked_bytes) == crc32fast::hash(&header[..self.checked_bytes]);
        whole.then(|| u16::from_be_bytes([header[4], header[5]]))
    }
}
