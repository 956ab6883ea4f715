//! Runs work that blocks, such as a read of a file, on another thread than that of an async task.

/// Runs `work` on a thread that may block. If the caller is dropped, the work still runs to its end.
///
/// # Panics
/// When `work` panics.
// In a simulation `spawn_blocking` runs in place and is marked as deprecated.
#[cfg_attr(madsim, allow(deprecated))]
pub async fn run<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => result,
        // The runtime is shutting down, and drops the caller too.
        Err(error) if error.is_cancelled() => std::future::pending().await,
        Err(error) => panic!("{error}"),
    }
}

/// Advances an iterator whose steps block. Returns the next item, and the iterator.
pub async fn next<I>(mut items: I) -> Option<(I::Item, I)>
where
    I: Iterator<Item: Send> + Send + 'static,
{
    run(move || Some((items.next()?, items))).await
}
