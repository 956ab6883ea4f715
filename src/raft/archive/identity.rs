//! The identity object, which marks a location as a group's archive and distinguishes it from an empty mount point.
//!
//! Like every object, it records its own name, which includes cluster and group. It also records the history that wrote
//! last, so that a restore detects when the newest run is missing.

use bytes::Bytes;
use raft_log::History;

use crate::{Archive, ArchiveError};

const IDENTITY: &str = "identity";

impl Archive {
    /// Returns the history that wrote last, or `None` if the archive is initialized but unused.
    ///
    /// # Errors
    /// When the object is missing or damaged, or the store fails. Earlier versions wrote none.
    pub async fn identity(&self) -> Result<Option<History>, ArchiveError> {
        Ok(History::decode(&self.get::<String>(IDENTITY).await?.0))
    }

    /// Writes the identity.
    ///
    /// # Errors
    /// When an object store request fails.
    pub async fn set_identity(&self, writer: Option<&History>) -> Result<(), ArchiveError> {
        self.put(IDENTITY, &writer.map(History::encode).unwrap_or_default(), Bytes::new()).await
    }
}
