//! The program's allocator. This is the crate's one place with `unsafe`.

use std::convert::Infallible;
use std::time::Duration;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const RELEASE_PERIOD: Duration = Duration::from_secs(2);

// SAFETY: this is the signature in mimalloc.h, and any thread may call the function at any time.
unsafe extern "C" {
    safe fn mi_collect(force: bool);
}

/// Runs a server while periodically returning free memory to the OS. By itself mimalloc does that only during
/// allocations, so an idle server would keep the peak memory of its last load or replay.
pub async fn releasing_memory<T>(server: impl Future<Output = T>) -> T {
    // Heaps are per thread, so collect both on the workers, which served the load, and on this thread, which opened the
    // store.
    tokio::spawn(collect());
    tokio::select! {
        outcome = server => outcome,
        never = collect() => match never {},
    }
}

async fn collect() -> Infallible {
    loop {
        tokio::time::sleep(RELEASE_PERIOD).await;
        // Without `force`, recently freed memory is kept for reuse under load.
        mi_collect(false);
    }
}
