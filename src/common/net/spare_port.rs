//! Optional ports: a process listens on them by default, and releases them when another process on this host is
//! explicitly configured to use them.
//!
//! A broker listens on `listenPort - 2` for clients that expect it there, but that may be another broker's main port. A
//! process that finds its configured port in use requests its release, by connecting to an abstract Unix socket named
//! after the port. The current holder then releases the port.
//!
//! Invariant: a port is released only to processes of the same user or of root, and is free before the requester
//! continues.

use std::io;

use tokio::net::TcpListener;
#[cfg(not(madsim))]
use tokio::{
    io::AsyncReadExt as _,
    net::{UnixListener, UnixStream},
    time::{Duration, timeout},
};

/// How long to wait for a port after requesting its release.
#[cfg(not(madsim))]
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);

/// Binds a configured port with `bind`. If the port is in use, requests its release and retries once.
///
/// # Errors
/// Any error from `bind`.
#[cfg(not(madsim))]
pub async fn listen<F>(port: u16, bind: impl Fn() -> F) -> io::Result<TcpListener>
where
    F: Future<Output = io::Result<TcpListener>>,
{
    match bind().await {
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
            request_release(port).await;
            bind().await
        }
        bound => bound,
    }
}

/// Simulated processes have no optional ports.
#[cfg(madsim)]
pub async fn listen<F>(_port: u16, bind: impl Fn() -> F) -> io::Result<TcpListener>
where
    F: Future<Output = io::Result<TcpListener>>,
{
    bind().await
}

/// Requests the port's release and waits for it. Returns immediately if no process listens for release requests.
#[cfg(not(madsim))]
async fn request_release(port: u16) {
    let given_up = async {
        let mut call = UnixStream::connect(name_of(port)).await?;
        // The holder confirms the release by closing the connection.
        call.read(&mut [0]).await
    };
    let _ = timeout(RELEASE_TIMEOUT, given_up).await;
}

/// Returns the abstract socket name for a port. Like ports, such names are scoped to the host or container and are
/// freed when the process exits.
#[cfg(not(madsim))]
fn name_of(port: u16) -> String {
    format!("\0raftmq/spare-port/{port}")
}

/// Listens for requests to release a port. Must be created before the port is bound.
#[cfg(not(madsim))]
pub struct Calls(UnixListener);

/// A request to release the port. The requesting process waits until this value is dropped.
#[cfg(not(madsim))]
pub struct Caller(#[allow(dead_code, reason = "its end is the answer")] UnixStream);

#[cfg(not(madsim))]
impl Calls {
    /// Starts listening for requests to release `port`.
    ///
    /// # Errors
    /// When another process already holds this optional port and listens for its release requests.
    pub fn for_port(port: u16) -> io::Result<Calls> {
        UnixListener::bind(name_of(port)).map(Calls)
    }

    /// Waits for a release request from the same user or from root.
    pub async fn next(self) -> Caller {
        let own = rustix::process::geteuid().as_raw();
        loop {
            // If the accept fails, the requester retries or times out.
            let Ok((call, _)) = self.0.accept().await else {
                tokio::time::sleep(RELEASE_TIMEOUT).await;
                continue;
            };
            if call.peer_cred().is_ok_and(|caller| [own, 0].contains(&caller.uid())) {
                return Caller(call);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_default_listener_releases_its_port_to_an_explicitly_configured_listener() {
        let unasked = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = unasked.local_addr().unwrap();
        let calls = Calls::for_port(address.port()).unwrap();
        let giving = tokio::spawn(async move {
            let caller = calls.next().await;
            drop(unasked);
            drop(caller);
        });
        let told = listen(address.port(), || TcpListener::bind(address)).await.unwrap();
        giving.await.unwrap();
        let refused = listen(address.port(), || TcpListener::bind(address)).await.unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::AddrInUse, "nobody gives up what it was told");
        drop(told);
    }
}
