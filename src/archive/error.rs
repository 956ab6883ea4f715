//! Why an archive cannot be read or written.

/// A failure of the archive.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ArchiveError {
    /// The store cannot be reached, or refuses.
    #[error("the archive's store fails: {0}")]
    Store(String),
    /// An object that others refer to is not there.
    #[error("the archive lacks {0}; copy it back from a copy of the archive")]
    Missing(String),
    /// An object does not check.
    #[error("{name} in the archive is damaged: {reason}; copy it back from a copy of the archive")]
    Damaged {
        /// The object.
        name: String,
        /// What is wrong with it.
        reason: String,
    },
    /// A newer program wrote an object.
    #[error(
        "{name} in the archive has format {version}; use the newer version of raftmq that wrote it"
    )]
    Newer {
        /// The object.
        name: String,
        /// Its format.
        version: u16,
    },
}

impl ArchiveError {
    /// The object that is missing or damaged; none for other errors, which say nothing of the objects.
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

/// What was read of an object, or its *flaw*: that it is missing or damaged.
pub type Checked<T> = Result<T, ArchiveError>;

/// Separates the flaw of one object, after which a caller can go on, from the other errors.
///
/// # Errors
/// Those other errors.
pub fn checked<T>(read: Result<T, ArchiveError>) -> Result<Checked<T>, ArchiveError> {
    match read {
        Err(error) if error.object().is_none() => Err(error),
        read => Ok(read),
    }
}
