//! The common prefix of stored headers, which distinguishes a newer format from corruption.
//!
//! Invariant: magic, version and the place of the first checksum stay where they are in every later format.
//! Without that, an older program would take a newer file for a damaged one.

use crate::entry::be32;

/// The magic number, version and checksum range of a stored header or slot.
pub(crate) struct Format {
    /// The magic number in the first four bytes.
    pub(crate) magic: u32,
    /// The newest format version that this program reads; stored in the two bytes after the magic.
    pub(crate) version: u16,
    /// Number of leading bytes covered by the checksum that follows them.
    pub(crate) checked_bytes: usize,
}

impl Format {
    /// Returns the length of a header: its checked bytes and their checksum.
    pub(crate) const fn header_bytes(&self) -> usize {
        self.checked_bytes + size_of::<u32>()
    }

    /// Writes magic, version and checksum into a header whose other fields are filled in.
    pub(crate) fn seal(&self, header: &mut [u8]) {
        header[0..4].copy_from_slice(&self.magic.to_be_bytes());
        header[4..6].copy_from_slice(&self.version.to_be_bytes());
        let (checked, rest) = header.split_at_mut(self.checked_bytes);
        rest[..4].copy_from_slice(&crc32fast::hash(checked).to_be_bytes());
    }

    /// Returns whether the bytes start with a valid header of the current version.
    pub(crate) fn is_valid(&self, bytes: &[u8]) -> bool {
        self.version_of(bytes) == Some(self.version)
    }

    /// Returns the version of a valid header if it is newer than this program supports.
    pub(crate) fn newer(&self, bytes: &[u8]) -> Option<u32> {
        self.version_of(bytes).filter(|&version| version > self.version).map(u32::from)
    }

    /// The version of a header whose magic and checksum match.
    fn version_of(&self, bytes: &[u8]) -> Option<u16> {
        let header = bytes.get(..self.header_bytes())?;
        let whole = be32(header, 0) == self.magic
            && be32(header, self.checked_bytes) == crc32fast::hash(&header[..self.checked_bytes]);
        whole.then(|| u16::from_be_bytes([header[4], header[5]]))
    }
}
