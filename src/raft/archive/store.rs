//! The object store interface that the archive needs.
//!
//! Every implementation keeps this contract: an object appears whole or not at all, and is durable and listed when its
//! `put` has returned. A call that failed may still take effect, also later.

use bytes::Bytes;
use futures_util::future::BoxFuture;

use crate::ArchiveError;

/// The future returned by an object store call.
pub type Answer<'a, T> = BoxFuture<'a, Result<T, ArchiveError>>;

/// Objects by name. Names are paths with `/`.
pub trait ObjectStore: Send + Sync {
    /// Creates or replaces an object.
    fn put<'a>(&'a self, name: &'a str, content: Vec<Bytes>) -> Answer<'a, ()>;
    /// Returns an object's contents, or `None` if it does not exist.
    fn get<'a>(&'a self, name: &'a str) -> Answer<'a, Option<Bytes>>;
    /// Lists the base names of the objects and folders directly under `folder`, sorted.
    fn list<'a>(&'a self, folder: &'a str) -> Answer<'a, Vec<String>>;
    /// Removes an object, if it is there.
    fn delete<'a>(&'a self, name: &'a str) -> Answer<'a, ()>;
}
