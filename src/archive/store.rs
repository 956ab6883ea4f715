//! What an archive asks of an object store.
//!
//! Every implementation keeps this contract: an object appears whole or not at all, and is durable and listed when its
//! `put` has returned. A call that failed may still take effect, also later.

use bytes::Bytes;
use futures_util::future::BoxFuture;

use crate::ArchiveError;

/// The outcome of a call.
pub type Answer<'a, T> = BoxFuture<'a, Result<T, ArchiveError>>;

/// Objects by name. Names are paths with `/`.
pub trait ObjectStore: Send + Sync {
    /// Creates or replaces an object.
    fn put<'a>(&'a self, name: &'a str, content: Vec<Bytes>) -> Answer<'a, ()>;
    /// An object; none if there is no such object.
    fn get<'a>(&'a self, name: &'a str) -> Answer<'a, Option<Bytes>>;
    /// The objects and folders right below a folder, by their last part, sorted.
    fn list<'a>(&'a self, folder: &'a str) -> Answer<'a, Vec<String>>;
    /// Removes an object, if it is there.
    fn delete<'a>(&'a self, name: &'a str) -> Answer<'a, ()>;
}
