//! Directories and S3 buckets, through the crate `object_store`.
//!
//! Invariant: only the configured endpoint is contacted. `object_store` queries the cloud's metadata service whenever
//! it has no credentials, so it is either given credentials here or not called.

use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use object_store::aws::{AmazonS3Builder, AwsCredential, Checksum};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{BackoffConfig, ClientOptions, GetResult, ObjectStoreExt as _, RetryConfig};
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::multipart::{PART_BYTES, Parts, Upload};
use crate::{Answer, ArchiveError, Bucket, Location, ObjectStore, Pieces, credentials};

/// The largest object that is read whole. A block holds at most one segment.
const OBJECT_BYTES_MAX: u64 = raft_log::SEGMENT_BYTES_MAX + (1 << 20);
/// Default number of retries. Low, because callers retry themselves and report the error meanwhile.
const RETRIES_MAX: usize = 2;
const BACKOFF_MAX: Duration = Duration::from_secs(3);
/// Credentials are read again after this time.
const CREDENTIALS_AGE_MAX: Duration = Duration::from_secs(1);
/// How long a response may take to begin, and to continue. A download of any length has no other limit.
const READ_TIMEOUT: Duration = Duration::from_secs(if cfg!(test) { 2 } else { 20 });
/// An upload above this size gets [`UPLOAD_TIMEOUT`], because the read timeout runs while it is being sent.
const SMALL_UPLOAD_BYTES: usize = 256 << 10;
/// The time for one part, which needs 28 KB a second. TCP notices a dead peer much sooner.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(300);

type Client = Arc<dyn object_store::ObjectStore>;

pub(crate) struct Remote {
    location: Location,
    opened: Mutex<Option<(Instant, Arc<Clients>)>>,
    /// A bucket with Object Lock refuses uploads without a checksum header, and some other stores refuse that header.
    /// So it is sent once an upload has succeeded only with it.
    needs_checksum: AtomicBool,
}

struct Clients {
    credential: Option<AwsCredential>,
    plain: Client,
    for_uploads: Client,
    with_checksum: Client,
}

/// What a client is set up for.
#[derive(Clone, Copy)]
enum Use {
    /// Reads, and small uploads.
    Plain,
    Uploads,
    UploadsWithChecksum,
}

impl Remote {
    pub(crate) fn new(location: Location) -> Remote {
        Remote { location, opened: Mutex::default(), needs_checksum: AtomicBool::new(false) }
    }

    async fn clients(&self) -> Result<Arc<Clients>, ArchiveError> {
        let mut opened = self.opened.lock().await;
        let former = match opened.clone() {
            Some((at, clients)) if at.elapsed() < CREDENTIALS_AGE_MAX => return Ok(clients),
            former => former.map(|(_, clients)| clients),
        };
        let location = self.location.clone();
        // Use a blocking thread: a network directory may hang, and certificates are read from files.
        let renewed = tokio::task::spawn_blocking(move || renew(&location, former)).await;
        let clients = renewed.map_err(|error| failure(&error))??;
        *opened = Some((Instant::now(), Arc::clone(&clients)));
        Ok(clients)
    }

    async fn client(&self) -> Result<Client, ArchiveError> {
        Ok(Arc::clone(&self.clients().await?.plain))
    }

    /// Makes the folders of an object in a directory, because `object_store` would let every user read them. The
    /// directory itself is the operator's, and stays as it is.
    async fn make_folders(&self, object: &Path) -> Result<(), ArchiveError> {
        let Location::Directory(root) = &self.location else { return Ok(()) };
        let mut folder = root.clone();
        let mut names = Vec::from_iter(object.parts().map(|name| name.as_ref().to_owned()));
        names.pop();
        let make = move || {
            names.iter().try_for_each(|name| {
                folder.push(name);
                raft_log::create_private_dir(&folder)
                    .map_err(|error| ArchiveError::Store(format!("{}: {error}", folder.display())))
            })
        };
        tokio::task::spawn_blocking(make).await.map_err(|error| failure(&error))?
    }

    async fn find(&self, name: &str) -> Result<Option<GetResult>, ArchiveError> {
        match self.client().await?.get(&path(name)?).await {
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            found => found.map(Some).map_err(|error| failure(&error)),
        }
    }
}

/// Keeps the former clients, with their connections, while the credentials are the same.
fn renew(location: &Location, former: Option<Arc<Clients>>) -> Result<Arc<Clients>, ArchiveError> {
    let credential = match location {
        Location::Directory(_) => None,
        Location::Bucket(bucket) => credentials::find(bucket, |name| std::env::var(name).ok())?,
    };
    if let Some(former) = former.filter(|former| former.credential == credential) {
        return Ok(former);
    }
    let open = |used_for| open(location, credential.as_ref(), used_for);
    let (plain, for_uploads) = (open(Use::Plain)?, open(Use::Uploads)?);
    let with_checksum = open(Use::UploadsWithChecksum)?;
    Ok(Arc::new(Clients { credential, plain, for_uploads, with_checksum }))
}

fn open(
    location: &Location,
    credential: Option<&AwsCredential>,
    used_for: Use,
) -> Result<Client, ArchiveError> {
    match location {
        // A missing directory is not created: it may be a file system that is not mounted.
        Location::Directory(path) => match LocalFileSystem::new_with_prefix(path) {
            Ok(store) => Ok(Arc::new(store.with_fsync(true).with_automatic_cleanup(true))),
            Err(_) => Err(ArchiveError::Store(format!(
                "{} is no directory; create or mount it",
                path.display()
            ))),
        },
        Location::Bucket(bucket) => open_bucket(
            bucket,
            credential.map_or_else(AmazonS3Builder::from_env, signing),
            used_for,
        ),
    }
}

fn signing(AwsCredential { key_id, secret_key, token }: &AwsCredential) -> AmazonS3Builder {
    let builder =
        AmazonS3Builder::new().with_access_key_id(key_id).with_secret_access_key(secret_key);
    token.iter().fold(builder, AmazonS3Builder::with_token)
}

fn open_bucket(
    bucket: &Bucket,
    mut builder: AmazonS3Builder,
    used_for: Use,
) -> Result<Client, ArchiveError> {
    let (name, folder) = bucket.name.split_once('/').unwrap_or((&bucket.name, ""));
    let (scheme, host) = bucket.endpoint.split_once("://").unwrap_or(("https", &bucket.endpoint));
    if !host.is_empty() {
        builder = builder.with_endpoint(match bucket.is_virtual_hosted {
            true => format!("{scheme}://{name}.{host}"),
            false => format!("{scheme}://{host}"),
        });
    }
    // This fails only if a crypto provider is already installed.
    #[allow(
        deprecated,
        reason = "aws-lc-rs has newer key exchanges, but takes much longer to build"
    )]
    let _ = tokio_rustls::rustls::crypto::ring::default_provider().install_default();
    let options = ClientOptions::new()
        .with_allow_http(scheme == "http")
        .with_no_system_certificates(scheme == "http" && !bucket.may_ask_metadata);
    let options = match used_for {
        Use::Plain => options.with_timeout_disabled().with_read_timeout(READ_TIMEOUT),
        Use::Uploads | Use::UploadsWithChecksum => options.with_timeout(UPLOAD_TIMEOUT),
    };
    if let Use::UploadsWithChecksum = used_for {
        builder = builder.with_checksum_algorithm(Checksum::SHA256);
    }
    let store = builder
        .with_bucket_name(name)
        .with_region(&bucket.region)
        .with_virtual_hosted_style_request(bucket.is_virtual_hosted)
        .with_client_options(options)
        // Not every S3-compatible store supports bulk delete.
        .with_disable_bulk_delete(true)
        .with_retry(retries(bucket))
        .build()
        .map_err(|error| failure(&error))?;
    Ok(Arc::new(PrefixStore::new(store, path(folder)?)))
}

fn retries(bucket: &Bucket) -> RetryConfig {
    let backoff = BackoffConfig { max_backoff: BACKOFF_MAX, ..BackoffConfig::default() };
    match bucket.retry_for {
        Some(retry_timeout) => RetryConfig { backoff, max_retries: usize::MAX, retry_timeout },
        None => RetryConfig { backoff, max_retries: RETRIES_MAX, ..RetryConfig::default() },
    }
}

/// Returns whether the error is HTTP 400. `object_store` exposes the status only in the error text.
fn is_bad_request(error: &object_store::Error) -> bool {
    error.to_string().contains("400 Bad Request")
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
        self.put_pieces(name, stream::iter(content).map(Ok).boxed())
    }

    fn put_pieces<'a>(&'a self, name: &'a str, content: Pieces) -> Answer<'a, ()> {
        Box::pin(async move {
            let (clients, path, mut parts) =
                (self.clients().await?, path(name)?, Parts::new(content));
            let (first, needs_checksum) =
                (parts.next().await?, self.needs_checksum.load(Ordering::Relaxed));
            self.make_folders(&path).await?;
            let client = match first.content_length() {
                _ if needs_checksum => &clients.with_checksum,
                ..=SMALL_UPLOAD_BYTES => &clients.plain,
                _ => &clients.for_uploads,
            };
            if first.content_length() == PART_BYTES {
                let put = match client.put_multipart(&path).await {
                    Ok(upload) => Upload::new(upload).finish(first, parts).await?,
                    Err(error) => Err(error),
                };
                // The contents are used up, so it is the caller's next attempt that tries the other form.
                if put.as_ref().is_err_and(is_bad_request) {
                    self.needs_checksum.store(!needs_checksum, Ordering::Relaxed);
                }
                return put.map_err(|error| failure(&error));
            }
            if !needs_checksum {
                match client.put(&path, first.clone()).await {
                    Err(error) if is_bad_request(&error) => {}
                    put => return put.map(drop).map_err(|error| failure(&error)),
                }
            }
            let put = clients.with_checksum.put(&path, first).await;
            self.needs_checksum.store(put.is_ok(), Ordering::Relaxed);
            put.map(drop).map_err(|error| failure(&error))
        })
    }

    fn get<'a>(&'a self, name: &'a str) -> Answer<'a, Option<Bytes>> {
        Box::pin(async move {
            match self.find(name).await? {
                Some(found) if found.meta.size > OBJECT_BYTES_MAX => {
                    Err(ArchiveError::damaged(name, "it is larger than any object of an archive"))
                }
                Some(found) => found.bytes().await.map(Some).map_err(|error| failure(&error)),
                None => Ok(None),
            }
        })
    }

    fn get_pieces<'a>(&'a self, name: &'a str) -> Answer<'a, Option<Pieces>> {
        let pieces = |found: GetResult| found.into_stream().map_err(|it| failure(&it)).boxed();
        Box::pin(async move { Ok(self.find(name).await?.map(pieces)) })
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
    use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
    use tokio::net::TcpListener;

    use super::*;

    /// Starts a mock bucket on loopback. `status` chooses the response code from each request's headers.
    async fn bucket(mut status: impl FnMut(&str) -> u16 + Send + 'static) -> Bucket {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (mut stream, mut head) = (BufReader::new(stream), String::new());
                while stream.read_line(&mut head).await.unwrap() > 2 {}
                let length = head.lines().find_map(|it| it.strip_prefix("content-length: "));
                let mut body = vec![0; length.map_or(0, |it| it.parse().unwrap())];
                stream.read_exact(&mut body).await.unwrap();
                if head.starts_with("PUT /b/slow ") {
                    tokio::time::sleep(READ_TIMEOUT * 5 / 4).await;
                }
                let rest = "etag: 1\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";
                stream
                    .write_all(format!("HTTP/1.1 {} \r\n{rest}", status(&head)).as_bytes())
                    .await
                    .unwrap();
            }
        });
        let [name, region, access_key, secret_key] = ["b", "r", "a", "s"].map(str::to_owned);
        Bucket { endpoint, name, region, access_key, secret_key, ..Bucket::default() }
    }

    #[tokio::test]
    async fn the_s3_checksum_header_is_sent_only_to_buckets_that_require_it() {
        for is_locked in [true, false] {
            let status = move |head: &str| {
                if head.contains("x-amz-checksum-") == is_locked { 200 } else { 400 }
            };
            Location::Bucket(bucket(status).await).store().put("o", Vec::new()).await.unwrap();
        }
    }

    #[tokio::test]
    async fn an_upload_may_take_longer_than_the_read_timeout() {
        let store = Location::Bucket(bucket(|_| 200).await).store();
        store.put("slow", vec![vec![0; 1 << 20].into()]).await.unwrap();
    }

    #[tokio::test]
    async fn the_folders_in_a_directory_give_others_no_rights_and_the_directory_keeps_its_mode() {
        use std::os::unix::fs::PermissionsExt as _;
        let directory = tempfile::tempdir().unwrap();
        let path = |name| directory.path().join(name);
        for name in ["", "a%20cluster"] {
            std::fs::create_dir_all(path(name)).unwrap();
            std::fs::set_permissions(path(name), std::fs::Permissions::from_mode(0o775)).unwrap();
        }
        let store = Location::Directory(directory.path().to_owned()).store();
        store.put("a%20cluster/group/object", vec![Bytes::new()]).await.unwrap();
        let mode = |name| path(name).metadata().unwrap().permissions().mode() & 0o777;
        assert_eq!((mode(""), mode("a%20cluster")), (0o775, 0o770));
        assert_eq!(mode("a%20cluster/group") & 0o007, 0);
        assert!(path("a%20cluster/group/object").is_file());
    }

    #[tokio::test]
    async fn an_object_of_several_parts_appears_whole_or_not_at_all() {
        let directory = tempfile::tempdir().unwrap();
        let store = Location::Directory(directory.path().to_owned()).store();
        let piece = Bytes::from(Vec::from_iter(0..=250).repeat(PART_BYTES / 400));
        let failure = ArchiveError::Store("unreadable".to_owned());
        let pieces = |last| stream::iter([Ok(piece.clone()), Ok(piece.clone()), last]).boxed();
        assert_eq!(store.put_pieces("o", pieces(Err(failure.clone()))).await, Err(failure));
        assert_eq!(store.get("o").await, Ok(None));
        store.put_pieces("o", pieces(Ok(piece.clone()))).await.unwrap();
        assert!(store.get("o").await.unwrap().unwrap() == piece.repeat(3));
    }

    #[tokio::test]
    async fn a_busy_object_store_gets_extra_retries_only_if_a_retry_period_is_set() {
        for retry_for in [None, Some(Duration::from_secs(60))] {
            let mut busy = [503; RETRIES_MAX + 2].into_iter();
            let bucket = Bucket { retry_for, ..bucket(move |_| busy.next().unwrap_or(404)).await };
            assert_eq!(
                Location::Bucket(bucket).store().get("o").await.is_ok(),
                retry_for.is_some()
            );
        }
    }

    #[tokio::test]
    #[allow(clippy::disallowed_methods, reason = "another program writes this file")]
    async fn the_s3_client_reloads_rotated_credentials_from_their_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let write = |token: &str| {
            let keys = "aws_access_key_id = a\r\naws_secret_access_key=s\r\naws_session_token";
            std::fs::write(
                &file,
                format!("\u{feff}[other]\r\n{keys}=new==\r\n[default]\r\n{keys} = {token}"),
            )
            .unwrap();
        };
        let bucket =
            bucket(|head| if head.contains("security-token: new==") { 404 } else { 403 }).await;
        let bucket =
            Bucket { access_key: String::new(), credentials_file: file.path().into(), ..bucket };
        let store = Location::Bucket(bucket).store();
        write("expired");
        assert!(store.get("o").await.unwrap_err().to_string().contains("403"));
        write("new==");
        tokio::time::sleep(CREDENTIALS_AGE_MAX).await;
        assert_eq!(store.get("o").await, Ok(None));
    }
}
