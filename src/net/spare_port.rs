//! Optional ports: a process listens on them by default, and gives them up when another process of this machine is
//! configured to use them.
//!
//! A broker listens on `listenPort - 2` for clients that expect it there, but that may be another broker's own port.
//! A process that is configured for a port and finds it taken calls for it: it connects to an abstract socket that
//! is named after the port. The process that listens by default then gives the port up.
//!
//! Invariant: a port is given up only to processes of the same user or of root, and it is free before they go on.

use std::io;

use tokio::net::TcpListener;
#[cfg(not(madsim))]
use tokio::{
    io::AsyncReadExt as _,
    net::{UnixListener, UnixStream},
    time::{Duration, timeout},
};

/// The longest time for a port to become free after the call.
#[cfg(not(madsim))]
const GIVEN_UP_WITHIN: Duration = Duration::from_secs(2);

/// Listens on a port for which this process is configured, as `bind` does.
///
/// # Errors
/// Those of `bind`.
#[cfg(not(madsim))]
pub async fn listen<F>(port: u16, bind: impl Fn() -> F) -> io::Result<TcpListener>
where
    F: Future<Output = io::Result<TcpListener>>,
{
    match bind().await {
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
            call_for(port).await;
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

/// Returns when the port was given up, or when no process listens for calls.
#[cfg(not(madsim))]
async fn call_for(port: u16) {
    let given_up = async {
        let mut call = UnixStream::connect(name_of(port)).await?;
        // The other process answers by closing the connection.
        call.read(&mut [0]).await
    };
    let _ = timeout(GIVEN_UP_WITHIN, given_up).await;
}

/// The name of an abstract socket. Like ports, such names belong to the machine or container and end with their
/// process.
#[cfg(not(madsim))]
fn name_of(port: u16) -> String {
    format!("\0raftmq/spare-port/{port}")
}

/// Listens for calls for a port. It must exist before the port is taken.
#[cfg(not(madsim))]
pub struct Calls(UnixListener);

/// A process that called for the port. It waits until this is dropped.
#[cfg(not(madsim))]
pub struct Caller(#[allow(dead_code, reason = "its end is the answer")] UnixStream);

#[cfg(not(madsim))]
impl Calls {
    /// Listens for calls.
    ///
    /// # Errors
    /// When another process listens for these calls, because it has the port by default too.
    pub fn for_port(port: u16) -> io::Result<Calls> {
        UnixListener::bind(name_of(port)).map(Calls)
    }

    /// Waits for a call that must be answered.
    pub async fn next(self) -> Caller {
        let own = rustix::process::geteuid().as_raw();
        loop {
            // A caller that cannot be accepted now calls again or gives up.
            let Ok((call, _)) = self.0.accept().await else {
                tokio::time::sleep(GIVEN_UP_WITHIN).await;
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
    async fn who_is_told_to_listen_gets_the_port_from_who_has_it_unasked() {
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
