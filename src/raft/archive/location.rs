//! Where an archive is.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::ObjectStore;

/// How long commands retry a request; see [`Location::with_retries`].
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
    /// The region used to sign requests.
    pub region: String,
    /// The bucket's name, perhaps followed by `/` and a folder.
    pub name: String,
    /// The access key id; empty if the credentials come from the environment.
    pub access_key: String,
    /// The secret access key.
    pub secret_key: String,
    /// A file with credentials that may change; empty if there is none.
    pub credentials_file: PathBuf,
    /// Whether the bucket name goes in the host name instead of the path (virtual-hosted style).
    pub is_virtual_hosted: bool,
    /// Without other credentials, the cloud's metadata service may be asked for them.
    pub may_ask_metadata: bool,
    /// How long a request is retried while the store is busy or unreachable. Brokers do their own retries.
    pub retry_for: Option<Duration>,
}

impl Location {
    /// Enables retries while the store is busy or unreachable, for long-running commands.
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
