//! Why an archive cannot be read or written.

/// A failure of the archive.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ArchiveError {
    /// The object store is unreachable or rejects the request.
    #[error("the archive's store fails: {0}")]
    Store(String),
    /// A referenced object is missing.
    #[error("the archive lacks {0}; copy it back from a copy of the archive")]
    Missing(String),
    /// An object is corrupt.
    #[error("{name} in the archive is damaged: {reason}; copy it back from a copy of the archive")]
    Damaged {
        /// The object.
        name: String,
        /// Description of the corruption.
        reason: String,
    },
    /// A newer program wrote an object.
    #[error(
        "{name} in the archive has format {version}; use the newer version of raftmq that wrote it"
    )]
    Newer {
        /// The object.
        name: String,
        /// The object's format version.
        version: u16,
    },
}

impl ArchiveError {
    /// Returns the name of the missing or corrupt object, or `None` for other errors.
    pub fn object(&self) -> Option<&str> {
        match self {
            ArchiveError::Missing(name) | ArchiveError::Damaged { name, .. } => Some(name),
            ArchiveError::Store(_) | ArchiveError::Newer { .. } => None,
        }
    }

    /// See [`ArchiveError::Damaged`].
    pub fn damaged(name: &str, reason: impl ToString) -> ArchiveError {
        ArchiveError::Damaged { name: name.to_owned(), reason: reason.to_string() }
    }
}

/// The result of reading an object, where the only error is a *flaw*: the object is missing or corrupt.
pub type Checked<T> = Result<T, ArchiveError>;

/// Moves a missing or corrupt object's error into the inner result, since a caller can continue after it.
///
/// # Errors
/// Any error other than a missing or corrupt object.
pub fn checked<T>(read: Result<T, ArchiveError>) -> Result<Checked<T>, ArchiveError> {
    match read {
        Err(error) if error.object().is_none() => Err(error),
        read => Ok(read),
    }
}
