//! The HTTP/1 server loop of the metrics port, the console and `raftmq chaos`.
//!
//! Invariant: the number of connections is bounded, and so are the size of a request's head and the time to send it.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncReadExt as _, copy, sink};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Duration, sleep, timeout};

use crate::remoting::limits::ACCEPT_PAUSE;
use crate::tls::Port;

/// How long input is drained after the only response. Closing with unread input could make the client lose it.
const LINGER: Duration = Duration::from_millis(500);
const LINGER_BYTES_MAX: u64 = 64 << 10;

pub type Request = hyper::Request<Incoming>;
pub type Response = hyper::Response<Full<Bytes>>;

/// The limits and the TLS of a server. The size of a body is for the handler to limit.
#[derive(Debug, Clone)]
pub struct Options {
    pub connections_max: usize,
    /// Whether a connection beyond the maximum is closed at once. Otherwise it waits to be accepted.
    pub closes_excess: bool,
    /// Bytes of the request line and the headers together; at least 8 KiB.
    pub head_bytes_max: usize,
    /// Time for the TLS handshake, and for the head of each request.
    pub head_timeout: Duration,
    /// The age at which a connection closes after its next response. With `None` it serves one request.
    pub keep_alive: Option<Duration>,
    /// The age at which a connection is closed even in the middle of a request.
    pub age_max: Duration,
    pub tls: Option<Port>,
}

/// The sender of a request. Its connection counts against the maximum for as long as this value exists.
#[derive(Debug, Clone)]
pub struct Client {
    pub address: SocketAddr,
    _permit: Arc<OwnedSemaphorePermit>,
}

/// Serves requests until the future is dropped. An error of `respond` closes the connection.
///
/// All connections run in the caller's task, so `respond` need not be `Send`. It must spawn work that blocks, or that
/// has to finish even if the client disconnects.
pub async fn serve<Answer: Future<Output = io::Result<Response>>>(
    listener: TcpListener,
    options: Options,
    respond: impl Fn(Request, Client) -> Answer,
) -> ! {
    serve_with_strangers(listener, options, |_| true, respond).await
}

/// Like [`serve`], but clients that are not trusted have as many slots of their own, so that they cannot keep the
/// others out. Their connections beyond the maximum are closed at once.
pub async fn serve_with_strangers<Answer: Future<Output = io::Result<Response>>>(
    listener: TcpListener,
    options: Options,
    is_trusted: impl Fn(IpAddr) -> bool,
    respond: impl Fn(Request, Client) -> Answer,
) -> ! {
    let slots = || Arc::new(Semaphore::new(options.connections_max));
    let permits = Permits { trusted: slots(), strangers: slots() };
    let mut connections = FuturesUnordered::new();
    loop {
        let mut next = pin!(accept(&listener, &permits, &is_trusted, options.closes_excess));
        let (stream, client) = loop {
            tokio::select! {
                accepted = &mut next => break accepted,
                Some(ended) = connections.next() => if let Err(error) = ended {
                    tracing::debug!(%error, "an HTTP connection has failed");
                },
            }
        };
        connections.push(serve_connection(stream, client, &options, &respond));
    }
}

struct Permits {
    trusted: Arc<Semaphore>,
    strangers: Arc<Semaphore>,
}

async fn accept(
    listener: &TcpListener,
    permits: &Permits,
    is_trusted: &impl Fn(IpAddr) -> bool,
    closes_excess: bool,
) -> (TcpStream, Client) {
    loop {
        if !closes_excess {
            // Only this function takes permits, so the permit is still free after the accept.
            drop(permits.trusted.acquire().await);
        }
        match listener.accept().await {
            Ok((stream, address)) => {
                let own =
                    if is_trusted(address.ip()) { &permits.trusted } else { &permits.strangers };
                if let Ok(permit) = Arc::clone(own).try_acquire_owned() {
                    return (stream, Client { address, _permit: Arc::new(permit) });
                }
            }
            Err(error) => {
                tracing::debug!(%error, "an HTTP connection was not accepted");
                sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

async fn serve_connection<Answer: Future<Output = io::Result<Response>>>(
    stream: TcpStream,
    client: Client,
    options: &Options,
    respond: &impl Fn(Request, Client) -> Answer,
) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let mut stream = match &options.tls {
        Some(port) => timeout(options.head_timeout, port.open(stream)).await??,
        None => stream.into(),
    };
    let is_single = options.keep_alive.is_none();
    let mut builder = http1::Builder::new();
    builder.timer(TokioTimer::new()).header_read_timeout(options.head_timeout);
    builder.max_buf_size(options.head_bytes_max);
    // Scripts close their side after their only request, and search the response for `Content-Length`.
    builder.keep_alive(!is_single).half_close(is_single).title_case_headers(is_single);
    let service = service_fn(|request| respond(request, client.clone()));
    let served = async {
        let mut connection = pin!(builder.serve_connection(TokioIo::new(&mut stream), service));
        if let Some(age) = options.keep_alive {
            match timeout(age, connection.as_mut()).await {
                Ok(ended) => return ended,
                Err(_) => connection.as_mut().graceful_shutdown(),
            }
        }
        connection.await
    };
    let served = timeout(options.age_max, served).await?;
    if is_single {
        // The usual result is the end of the client's input. After an error or the timeout nothing is left to do.
        let _ = timeout(LINGER, copy(&mut stream.take(LINGER_BYTES_MAX), &mut sink())).await;
    }
    served.map_err(io::Error::other)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a failure fails the test")]
mod tests {
    use tokio::io::AsyncWriteExt as _;
    use tokio::sync::mpsc;
    use tokio::time::Instant;

    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);
    const OPTIONS: Options = Options {
        connections_max: 1,
        closes_excess: false,
        head_bytes_max: 8 << 10,
        head_timeout: Duration::from_secs(1000 * 3600),
        keep_alive: None,
        age_max: Duration::MAX,
        tls: None,
    };

    /// Starts a server that never answers `/stall`, and hands over the client of each request.
    async fn start(options: Options) -> (SocketAddr, mpsc::Receiver<Client>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, (tell, clients)) = (listener.local_addr().unwrap(), mpsc::channel(8));
        tokio::spawn(serve(listener, options, move |request, client| {
            // Most tests drop the receiver.
            let _ = tell.try_send(client);
            async move {
                if request.uri().path() == "/stall" {
                    std::future::pending::<()>().await;
                }
                Ok(Response::new("done".into()))
            }
        }));
        (address, clients)
    }

    async fn get(address: SocketAddr, path: &str) -> TcpStream {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(format!("GET {path} HTTP/1.1\r\n\r\n").as_bytes()).await.unwrap();
        stream
    }

    /// What arrives until the server closes or resets the connection.
    async fn rest(mut stream: TcpStream) -> String {
        let mut bytes = Vec::new();
        let _ = stream.read_to_end(&mut bytes).await;
        String::from_utf8(bytes).unwrap()
    }

    #[tokio::test]
    async fn a_connection_beyond_the_maximum_waits_until_the_handler_releases_its_client() {
        let (address, mut clients) = start(OPTIONS).await;
        assert!(rest(get(address, "/").await).await.ends_with("done"));
        let first = clients.recv().await.unwrap();
        let second = get(address, "/").await;
        tokio::time::pause();
        assert!(timeout(HOUR, clients.recv()).await.is_err());
        tokio::time::resume();
        drop(first);
        assert!(rest(second).await.ends_with("done"));
    }

    #[tokio::test]
    async fn a_connection_beyond_the_maximum_is_closed_if_the_options_say_so() {
        let (address, mut clients) = start(Options { closes_excess: true, ..OPTIONS }).await;
        let _first = (get(address, "/stall").await, clients.recv().await);
        assert_eq!(rest(get(address, "/").await).await, "");
    }

    #[tokio::test]
    async fn strangers_at_their_maximum_do_not_delay_a_trusted_client() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let is_trusted = move |client| client == address.ip();
        let done = |_, _| async { Ok(Response::new("done".into())) };
        tokio::spawn(serve_with_strangers(listener, OPTIONS, is_trusted, done));
        let stranger = async || {
            let socket = tokio::net::TcpSocket::new_v4().unwrap();
            socket.bind("127.0.0.2:0".parse().unwrap()).unwrap();
            socket.connect(address).await.unwrap()
        };
        let _silent = stranger().await;
        assert_eq!(rest(stranger().await).await, "");
        assert!(rest(get(address, "/").await).await.ends_with("done"));
    }

    #[tokio::test]
    async fn a_kept_connection_closes_at_its_age_and_a_stalled_one_at_the_maximum() {
        let options = Options { keep_alive: Some(HOUR), age_max: 2 * HOUR, ..OPTIONS };
        for (path, age) in [("/", HOUR), ("/stall", 2 * HOUR)] {
            let (begun, (address, mut clients)) = (Instant::now(), start(options.clone()).await);
            let stream = get(address, path).await;
            clients.recv().await.unwrap();
            tokio::time::pause();
            assert_eq!(rest(stream).await.ends_with("done"), path == "/");
            assert!(begun.elapsed() >= age, "{path}");
            assert!(begun.elapsed() < age + HOUR, "{path}");
            tokio::time::resume();
        }
    }
}
