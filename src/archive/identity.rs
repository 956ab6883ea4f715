//! The object that makes a location the archive of a group. An empty mount point lacks it.
//!
//! Like every object it states its own name, and so cluster and group. It also names the history that wrote last, so
//! that a restore notices when the newest run is gone.

use bytes::Bytes;
use raft_log::History;

use crate::{Archive, ArchiveError};

const IDENTITY: &str = "identity";

impl Archive {
    /// The history that wrote last; none if the archive is only prepared.
    ///
    /// # Errors
    /// When the object is missing or damaged, or the store fails. Earlier versions wrote none.
    pub async fn identity(&self) -> Result<Option<History>, ArchiveError> {
        Ok(History::decode(&self.get::<String>(IDENTITY).await?.0))
    }

    /// Writes the identity.
    ///
    /// # Errors
    /// Of the store.
    pub async fn set_identity(&self, writer: Option<&History>) -> Result<(), ArchiveError> {
        self.put(IDENTITY, &writer.map(History::encode).unwrap_or_default(), Bytes::new()).await
    }
}
