//! The identity object, which marks a location as a group's archive and distinguishes it from an empty mount point.
//!
//! Like every object, it records its own name, which includes cluster and group. It also records the history that wrote
//! last, so that a restore detects when the newest run is missing.

use bytes::Bytes;
use raft_log::History;

use crate::{Archive, ArchiveError, checked};

const IDENTITY: &str = "identity";
const SUCCESSOR: &str = "successor";

impl Archive {
    /// Returns the history that wrote last, or `None` if the archive is initialized but unused.
    ///
    /// # Errors
    /// When the object is missing or damaged, or the store fails. Earlier versions wrote none.
    pub async fn identity(&self) -> Result<Option<History>, ArchiveError> {
        Ok(History::decode(&self.get::<String>(IDENTITY).await?.0))
    }

    /// Returns the successor that an operator began last, whether or not it has started.
    ///
    /// # Errors
    /// When an object store request fails.
    pub async fn successor(&self) -> Result<Option<History>, ArchiveError> {
        let read = checked(self.get::<String>(SUCCESSOR).await)?;
        Ok(read.ok().and_then(|(text, _)| History::decode(&text)))
    }

    /// Records a successor, so that the next one ranks above it.
    ///
    /// # Errors
    /// When an object store request fails.
    pub async fn set_successor(&self, history: &History) -> Result<(), ArchiveError> {
        self.put(SUCCESSOR, &history.encode(), Bytes::new()).await
    }

    /// Writes the identity.
    ///
    /// # Errors
    /// When an object store request fails.
    pub async fn set_identity(&self, writer: Option<&History>) -> Result<(), ArchiveError> {
        self.put(IDENTITY, &writer.map(History::encode).unwrap_or_default(), Bytes::new()).await
    }
}
