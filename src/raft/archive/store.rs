//! The object store interface that the archive needs.
//!
//! Every implementation keeps this contract: an object appears whole or not at all, and is durable and listed when its
//! `put` has returned. A call that failed may still take effect, also later.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt as _, TryStreamExt as _};

use crate::ArchiveError;

/// The future returned by an object store call.
pub type Answer<'a, T> = BoxFuture<'a, Result<T, ArchiveError>>;

/// An object's contents in pieces of any size.
pub type Pieces = BoxStream<'static, Result<Bytes, ArchiveError>>;

/// Objects by name. Names are paths with `/`.
pub trait ObjectStore: Send + Sync {
    /// Creates or replaces an object.
    fn put<'a>(&'a self, name: &'a str, content: Vec<Bytes>) -> Answer<'a, ()>;
    /// Returns an object's contents, or `None` if it does not exist.
    fn get<'a>(&'a self, name: &'a str) -> Answer<'a, Option<Bytes>>;
    /// Like `put`, for an object that may be too large for memory. After an error of `content`, nothing is stored.
    fn put_pieces<'a>(&'a self, name: &'a str, content: Pieces) -> Answer<'a, ()> {
        Box::pin(async move { self.put(name, content.try_collect().await?).await })
    }
    /// Like `get`, for an object that may be too large for memory.
    fn get_pieces<'a>(&'a self, name: &'a str) -> Answer<'a, Option<Pieces>> {
        Box::pin(
            async move { Ok(self.get(name).await?.map(|all| stream::iter([Ok(all)]).boxed())) },
        )
    }
    /// Lists the base names of the objects and folders directly under `folder`, sorted.
    fn list<'a>(&'a self, folder: &'a str) -> Answer<'a, Vec<String>>;
    /// Removes an object, if it is there.
    fn delete<'a>(&'a self, name: &'a str) -> Answer<'a, ()>;
}
