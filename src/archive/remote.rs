//! Directories and S3 buckets, through the crate `object_store`.
//!
//! Invariant: no address is asked but the configured one. That crate asks the cloud's metadata service whenever it has
//! no credentials, so it gets them here, or is not called.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use object_store::aws::AmazonS3Builder;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{ClientOptions, ObjectStoreExt as _, RetryConfig};
use tokio::sync::OnceCell;

use crate::{Answer, ArchiveError, Bucket, Location, ObjectStore};

/// A block has at most one segment, and a snapshot is smaller.
const OBJECT_BYTES_MAX: u64 = raft_log::SEGMENT_BYTES_MAX + (1 << 20);
/// Callers try again themselves, and show the error meanwhile.
const RETRIES_MAX: usize = 2;
/// A connection that delivers nothing for so long is given up.
const SILENCE_MAX: Duration = Duration::from_secs(20);
const REQUEST_LIMIT: Duration = Duration::from_secs(300);

type Client = Arc<dyn object_store::ObjectStore>;

pub(crate) struct Remote {
    location: Location,
    client: OnceCell<Client>,
}

impl Remote {
    pub(crate) fn new(location: Location) -> Remote {
        Remote { location, client: OnceCell::new() }
    }

    async fn client(&self) -> Result<&Client, ArchiveError> {
        let location = self.location.clone();
        // A directory on a network may hang, and certificates are read from files.
        let open = || async {
            let opened = tokio::task::spawn_blocking(move || open(&location)).await;
            opened.map_err(|error| failure(&error))?
        };
        self.client.get_or_try_init(open).await
    }
}

fn open(location: &Location) -> Result<Client, ArchiveError> {
    match location {
        // A missing directory is not created: it may be a file system that is not mounted.
        Location::Directory(path) => match LocalFileSystem::new_with_prefix(path) {
            Ok(store) => Ok(Arc::new(store.with_fsync(true).with_automatic_cleanup(true))),
            Err(_) => Err(ArchiveError::Store(format!(
                "{} is no directory; create or mount it",
                path.display()
            ))),
        },
        Location::Bucket(bucket) => open_bucket(bucket, |name| std::env::var(name).ok()),
    }
}

fn open_bucket(
    bucket: &Bucket,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<Client, ArchiveError> {
    let mut builder = with_credentials(bucket, variable)?;
    let (name, folder) = bucket.name.split_once('/').unwrap_or((&bucket.name, ""));
    let (scheme, host) = bucket.endpoint.split_once("://").unwrap_or(("https", &bucket.endpoint));
    if !host.is_empty() {
        builder = builder.with_endpoint(match bucket.is_virtual_hosted {
            true => format!("{scheme}://{name}.{host}"),
            false => format!("{scheme}://{host}"),
        });
    }
    // It fails only if a provider is installed already.
    #[allow(
        deprecated,
        reason = "aws-lc-rs has newer key exchanges, but takes much longer to build"
    )]
    let _ = tokio_rustls::rustls::crypto::ring::default_provider().install_default();
    let options = ClientOptions::new()
        .with_allow_http(scheme == "http")
        .with_no_system_certificates(scheme == "http" && !bucket.may_ask_metadata)
        .with_timeout(REQUEST_LIMIT)
        .with_read_timeout(SILENCE_MAX);
    let store = builder
        .with_bucket_name(name)
        .with_region(&bucket.region)
        .with_virtual_hosted_style_request(bucket.is_virtual_hosted)
        .with_client_options(options)
        // Not every store that speaks S3 has it.
        .with_disable_bulk_delete(true)
        .with_retry(RetryConfig { max_retries: RETRIES_MAX, ..RetryConfig::default() })
        .build()
        .map_err(|error| failure(&error))?;
    Ok(Arc::new(PrefixStore::new(store, path(folder)?)))
}

fn with_credentials(
    bucket: &Bucket,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<AmazonS3Builder, ArchiveError> {
    let signed = |access_key: &str, secret_key: &str| {
        AmazonS3Builder::new().with_access_key_id(access_key).with_secret_access_key(secret_key)
    };
    if !bucket.access_key.is_empty() && !bucket.secret_key.is_empty() {
        return Ok(signed(&bucket.access_key, &bucket.secret_key));
    }
    match (variable("AWS_ACCESS_KEY_ID"), variable("AWS_SECRET_ACCESS_KEY")) {
        (Some(access_key), Some(secret_key)) => {
            let builder = signed(&access_key, &secret_key);
            Ok(variable("AWS_SESSION_TOKEN").into_iter().fold(builder, AmazonS3Builder::with_token))
        }
        _ if bucket.may_ask_metadata => Ok(AmazonS3Builder::from_env()),
        _ => Err(ArchiveError::Store(
            "there are no credentials; set objectStoreAccessKey and objectStoreSecretKey, or AWS_ACCESS_KEY_ID and \
             AWS_SECRET_ACCESS_KEY"
                .to_owned(),
        )),
    }
}

fn path(name: &str) -> Result<Path, ArchiveError> {
    Path::parse(name).map_err(|error| failure(&error))
}

/// The error with its innermost cause, such as a refused connection, on one line.
fn failure(error: &dyn Error) -> ArchiveError {
    let mut text = error.to_string();
    let cause = std::iter::successors(error.source(), |cause| (*cause).source()).last();
    if let Some(cause) = cause.map(ToString::to_string).filter(|cause| !text.contains(cause)) {
        text = format!("{text}: {cause}");
    }
    ArchiveError::Store(Vec::from_iter(text.split_whitespace()).join(" "))
}

impl ObjectStore for Remote {
    fn put<'a>(&'a self, name: &'a str, content: Vec<Bytes>) -> Answer<'a, ()> {
        Box::pin(async move {
            let put = self.client().await?.put(&path(name)?, content.into_iter().collect()).await;
            put.map(drop).map_err(|error| failure(&error))
        })
    }

    fn get<'a>(&'a self, name: &'a str) -> Answer<'a, Option<Bytes>> {
        Box::pin(async move {
            match self.client().await?.get(&path(name)?).await {
                Ok(found) if found.meta.size > OBJECT_BYTES_MAX => {
                    Err(ArchiveError::damaged(name, "it is larger than any object of an archive"))
                }
                Ok(found) => found.bytes().await.map(Some).map_err(|error| failure(&error)),
                Err(object_store::Error::NotFound { .. }) => Ok(None),
                Err(error) => Err(failure(&error)),
            }
        })
    }

    fn list<'a>(&'a self, folder: &'a str) -> Answer<'a, Vec<String>> {
        Box::pin(async move {
            let listed = self.client().await?.list_with_delimiter(Some(&path(folder)?)).await;
            let listed = listed.map_err(|error| failure(&error))?;
            let objects = listed.objects.iter().map(|object| &object.location);
            let paths = objects.chain(&listed.common_prefixes);
            let mut names = Vec::from_iter(paths.filter_map(Path::filename).map(str::to_owned));
            names.sort_unstable();
            Ok(names)
        })
    }

    fn delete<'a>(&'a self, name: &'a str) -> Answer<'a, ()> {
        Box::pin(async move {
            match self.client().await?.delete(&path(name)?).await {
                Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
                Err(error) => Err(failure(&error)),
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_credentials_no_client_is_made() {
        let bucket =
            Bucket { name: "b".to_owned(), access_key: "only".to_owned(), ..Bucket::default() };
        let refused = with_credentials(&bucket, |_| None).unwrap_err();
        assert!(refused.to_string().contains("objectStoreSecretKey"), "{refused}");
        assert!(with_credentials(&bucket, |_| Some("from the environment".to_owned())).is_ok());
    }
}
