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

/// Runs a server, and meanwhile returns free memory to the system. mimalloc does that only while it allocates, so an
/// idle server would keep the peak of its last load or replay.
pub async fn releasing_memory<T>(server: impl Future<Output = T>) -> T {
    // Each thread has a heap: the workers have served the load, and this thread has opened the store.
    tokio::spawn(collect());
    tokio::select! {
        outcome = server => outcome,
        never = collect() => match never {},
    }
}

async fn collect() -> Infallible {
    loop {
        tokio::time::sleep(RELEASE_PERIOD).await;
        // Without force, memory that was freed a moment ago stays for the load that will need it again.
        mi_collect(false);
    }
}
