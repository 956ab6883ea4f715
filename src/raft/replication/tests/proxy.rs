//! A TCP relay between two members that a test can cut, hold and restore.

use std::net::SocketAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// The connections from one member to another.
pub struct Link {
    pub address: SocketAddr,
    target: Arc<Mutex<Option<SocketAddr>>>,
    /// Counts the cuts. Odd while the link is cut.
    cuts: watch::Sender<u64>,
    is_held: watch::Sender<bool>,
}

impl Link {
    pub async fn new() -> Link {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let target: Arc<Mutex<Option<SocketAddr>>> = Arc::default();
        let (cuts, seen) = watch::channel(0);
        let is_held = watch::Sender::new(false);
        tokio::spawn(relay(listener, Arc::clone(&target), seen, is_held.subscribe()));
        Link { address, target, cuts, is_held }
    }

    /// Sets the target of new connections.
    pub fn lead_to(&self, target: SocketAddr) {
        *self.target.lock() = Some(target);
    }

    /// Closes every connection and refuses new ones until the link is restored.
    pub fn cut(&self) {
        self.cuts.send_modify(|cuts| *cuts |= 1);
    }

    /// While the link is held, the connections stay open, and the bytes for the target wait.
    pub fn hold(&self, is_held: bool) {
        self.is_held.send_replace(is_held);
    }

    pub fn mend(&self) {
        self.cuts.send_modify(|cuts| *cuts = (*cuts | 1) + 1);
    }
}

async fn relay(
    listener: TcpListener,
    target: Arc<Mutex<Option<SocketAddr>>>,
    cuts: watch::Receiver<u64>,
    is_held: watch::Receiver<bool>,
) {
    while let Ok((near, _)) = listener.accept().await {
        let (cuts, is_held) = (cuts.clone(), is_held.clone());
        let target = *target.lock();
        tokio::spawn(async move {
            let Some(target) = target else { return };
            let _ = pass(near, target, cuts, is_held).await;
        });
    }
}

async fn pass(
    mut near: TcpStream,
    target: SocketAddr,
    mut cuts: watch::Receiver<u64>,
    mut is_held: watch::Receiver<bool>,
) -> std::io::Result<()> {
    let count = *cuts.borrow();
    if count % 2 == 1 {
        return Ok(());
    }
    let mut far = TcpStream::connect(target).await?;
    near.set_nodelay(true)?;
    far.set_nodelay(true)?;
    let ((mut from_near, mut to_near), (mut from_far, mut to_far)) = (near.split(), far.split());
    let forth = async {
        let mut buffer = vec![0; 8 << 10];
        while let count @ 1.. = from_near.read(&mut buffer).await? {
            _ = is_held.wait_for(|is_held| !is_held).await;
            to_far.write_all(&buffer[..count]).await?;
        }
        to_far.shutdown().await
    };
    let back = async {
        tokio::io::copy(&mut from_far, &mut to_near).await?;
        to_near.shutdown().await
    };
    tokio::select! {
        biased;
        _ = cuts.wait_for(|now| *now != count) => {}
        _ = async { tokio::try_join!(forth, back) } => {}
    }
    Ok(())
}
