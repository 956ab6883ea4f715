//! Where an archive is.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::ObjectStore;

/// See [`Location::with_retries`].
const RETRY_FOR: Duration = Duration::from_secs(60);

/// A directory or a bucket.
#[derive(Clone, PartialEq, Eq)]
pub enum Location {
    /// A directory that exists.
    Directory(PathBuf),
    /// A bucket of a store that speaks S3.
    Bucket(Bucket),
}

/// How to reach a bucket.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Bucket {
    /// The store's URL; empty for Amazon's.
    pub endpoint: String,
    /// The region in signatures.
    pub region: String,
    /// The bucket's name, perhaps followed by `/` and a folder.
    pub name: String,
    /// The name of the credentials; empty if the environment has them.
    pub access_key: String,
    /// Their secret.
    pub secret_key: String,
    /// A file with credentials that may change; empty if there is none.
    pub credentials_file: PathBuf,
    /// The bucket is a part of the host's name, and not of the path.
    pub is_virtual_hosted: bool,
    /// Without other credentials, the cloud's metadata service may be asked for them.
    pub may_ask_metadata: bool,
    /// How long a request is repeated while the store is busy or away. Brokers try again themselves.
    pub retry_for: Option<Duration>,
}

impl Location {
    /// The location for a long command, which repeats a request while the store is busy or away.
    #[must_use]
    pub fn with_retries(self) -> Location {
        match self {
            Location::Bucket(bucket) => {
                Location::Bucket(Bucket { retry_for: Some(RETRY_FOR), ..bucket })
            }
            directory => directory,
        }
    }

    /// The store. It connects at its first use.
    pub fn store(&self) -> Arc<dyn ObjectStore> {
        #[cfg(madsim)]
        return crate::memory::simulated();
        #[cfg(not(madsim))]
        Arc::new(crate::remote::Remote::new(self.clone()))
    }
}

impl fmt::Display for Location {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Location::Directory(path) => write!(formatter, "{}", path.display()),
            Location::Bucket(bucket) => write!(formatter, "s3://{}", bucket.name),
        }
    }
}
