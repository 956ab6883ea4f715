//! Keeps one thread ready for blocking work, whatever the machine's limit on threads is.
//!
//! The runtime starts a thread when it has blocking work and none is idle. If the system cannot start one, the work
//! waits until more blocking work is submitted, which may never happen. So this task submits empty work regularly.
//! That keeps one thread from ending, and makes the runtime check waiting work again.

use tokio::time::{Duration, sleep};

/// Keep-alive interval for the spare thread. Below the time after which the runtime stops an idle thread.
const PERIOD: Duration = Duration::from_secs(2);

/// Keeps a blocking thread alive until the runtime shuts down.
pub async fn keep() {
    loop {
        // The result is not awaited, because this work may have to wait for a thread too.
        drop(tokio::task::spawn_blocking(|| {}));
        sleep(PERIOD).await;
    }
}
