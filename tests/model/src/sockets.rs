//! A cluster of real processes, reached over TCP. All sequences share a few connections to each address.
//!
//! Invariant: a request is sent once. A connection that has failed is opened again for the next one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};
use std::time::{Duration, SystemTime};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedReadHalf;
use tokio::sync::{Mutex, mpsc, oneshot};
use tokio::time::{sleep, timeout};

use crate::channel::Channel;
use crate::{Cluster, Frame, GrpcCall};

/// The number of gRPC connections per address. Servers limit concurrent calls per connection, and long polls are slow.
const CHANNELS: usize = 8;
const QUEUED_FRAMES_MAX: usize = 1_024;
const FRAME_BYTES_MAX: u32 = 64 << 20;

/// The callers waiting for a response, by request id (`opaque`).
type Waiting = Arc<Mutex<BTreeMap<i64, oneshot::Sender<Frame>>>>;

/// A connection of the remoting protocol.
#[derive(Clone)]
struct Connection {
    frames: mpsc::Sender<Vec<u8>>,
    waiting: Waiting,
}

/// TCP connections to a real cluster. Requires a Tokio runtime.
#[derive(Default)]
pub struct Sockets {
    lines: Mutex<BTreeMap<String, Connection>>,
    channels: Mutex<BTreeMap<(String, usize), Channel>>,
    opaque: AtomicI64,
    calls: AtomicUsize,
}

fn duration(duration_ms: i64) -> Duration {
    Duration::from_millis(duration_ms.try_into().unwrap_or(0))
}

async fn connect(address: &str) -> Option<TcpStream> {
    let stream = TcpStream::connect(address).await.ok()?;
    stream.set_nodelay(true).ok()?;
    Some(stream)
}

/// Dispatches responses to the waiting callers until the connection closes.
async fn read_answers(reader: OwnedReadHalf, waiting: &Waiting) -> Option<()> {
    let mut reader = BufReader::new(reader);
    loop {
        let length = reader.read_u32().await.ok().filter(|length| *length <= FRAME_BYTES_MAX)?;
        let mut bytes = vec![0; length as usize];
        reader.read_exact(&mut bytes).await.ok()?;
        if let Some((opaque, answer)) = Frame::decode(&bytes)
            && let Some(tell) = waiting.lock().await.remove(&opaque)
        {
            // The caller may have timed out.
            let _ = tell.send(answer);
        }
    }
}

impl Sockets {
    async fn line(&self, address: &str) -> Option<Connection> {
        let mut lines = self.lines.lock().await;
        if let Some(line) = lines.get(address).filter(|line| !line.frames.is_closed()) {
            return Some(line.clone());
        }
        let (reader, mut writer) = connect(address).await?.into_split();
        let (frames, mut queued) = mpsc::channel::<Vec<u8>>(QUEUED_FRAMES_MAX);
        let line = Connection { frames, waiting: Waiting::default() };
        let waiting = Arc::clone(&line.waiting);
        tokio::spawn(async move {
            let write = async move {
                let mut frames = Vec::new();
                while queued.recv_many(&mut frames, QUEUED_FRAMES_MAX).await > 0 {
                    writer.write_all(&std::mem::take(&mut frames).concat()).await.ok()?;
                }
                Some(())
            };
            tokio::select! {
                _ = write => {}
                _ = read_answers(reader, &waiting) => {}
            }
            waiting.lock().await.clear();
        });
        lines.insert(address.to_owned(), line.clone());
        Some(line)
    }

    async fn channel(&self, address: &str) -> Option<Channel> {
        let key = (address.to_owned(), self.calls.fetch_add(1, Ordering::Relaxed) % CHANNELS);
        let mut channels = self.channels.lock().await;
        if let Some(channel) = channels.get(&key)
            && channel.is_open().await
        {
            return Some(channel.clone());
        }
        let channel = Channel::over(connect(address).await?).await?;
        channels.insert(key, channel.clone());
        Some(channel)
    }

    async fn call(&self, address: &str, call: GrpcCall) -> Option<Vec<Vec<u8>>> {
        let channel = self.channel(address).await?;
        let mut open =
            channel.open(call.method, &call.metadata, &call.request, call.is_stream).await?;
        open.read(|body| call.is_stream && !body.is_empty()).await?;
        if call.is_stream && !open.body.is_empty() {
            open.close()?;
            open.read(|_| false).await?;
        }
        open.messages()
    }
}

impl Cluster for Sockets {
    async fn remoting(&self, address: &str, request: &Frame, timeout_ms: i64) -> Option<Frame> {
        let opaque = self.opaque.fetch_add(1, Ordering::Relaxed) % i64::from(i32::MAX);
        let ask = async {
            let (line, (tell, told)) = (self.line(address).await?, oneshot::channel());
            if request.is_oneway {
                return line.frames.send(request.encode(opaque)).await.ok().and(None);
            }
            line.waiting.lock().await.insert(opaque, tell);
            line.frames.send(request.encode(opaque)).await.ok()?;
            told.await.ok()
        };
        timeout(duration(timeout_ms), ask).await.ok()?
    }

    async fn grpc(&self, address: &str, call: GrpcCall) -> Option<Vec<Vec<u8>>> {
        timeout(duration(call.timeout_ms), self.call(address, call)).await.ok()?
    }

    #[allow(clippy::disallowed_methods, reason = "real brokers go by the real clock")]
    fn now_ms(&self) -> i64 {
        let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        since.map_or(0, |since| since.as_millis() as i64)
    }

    async fn sleep(&self, duration_ms: i64) {
        sleep(duration(duration_ms)).await;
    }
}
