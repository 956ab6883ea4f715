//! Runs the short exchanges in which refused clients are told why, apart from the connections that are served.
//!
//! Invariant: refused clients take no connection slot. They hold a bounded number of descriptors, each for a bounded
//! time, and none when descriptors are scarce.

use std::sync::Arc;

use raftmq_base::open_files::{self, OpenFiles};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::time::{Duration, timeout};

/// The most refused connections that one port keeps open.
pub(crate) const CONNECTIONS_MAX: usize = 32;
/// The longest time for which a refused connection stays open.
const AGE_MAX: Duration = Duration::from_secs(5);

/// The refused connections of one port.
#[derive(Debug)]
pub struct Refusals(Arc<Semaphore>);

impl Default for Refusals {
    fn default() -> Refusals {
        Refusals(Arc::new(Semaphore::new(CONNECTIONS_MAX)))
    }
}

impl Refusals {
    /// Runs `tell` on a task of its own. Closes the connection at once if there is no room for it.
    pub fn spawn<Told: Future + Send + 'static>(
        &self,
        stream: TcpStream,
        tell: impl FnOnce(TcpStream) -> Told,
    ) {
        let files = OpenFiles::now().for_gateways();
        if files.has_room_for_client(open_files::number_of(&stream))
            && let Ok(permit) = Arc::clone(&self.0).try_acquire_owned()
        {
            let told = timeout(AGE_MAX, tell(stream));
            tokio::spawn(async move {
                // The refusal is logged already, and a client that does not read it needs nothing more.
                let _ = told.await;
                drop(permit);
            });
        }
    }
}
