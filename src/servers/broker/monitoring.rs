//! The HTTP/1.1 server for monitoring systems: GET of a few paths, one request for each connection.
//!
//! Invariant: the number of connections is bounded, and so are the memory and time that each takes.

use std::io;
use std::sync::Arc;

use http::{Method, Request, Response, header};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{Duration, sleep, timeout};

/// Connections that are served at once; others wait to be accepted.
const CONNECTIONS_MAX: usize = 32;
/// Bytes of the request line and the headers together.
const HEAD_BYTES_MAX: usize = 8 << 10;
/// Time for the request to arrive.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// Total time limit per connection: receiving the request, building the response, and sending it.
const CONNECTION_AGE_MAX: Duration = Duration::from_secs(30);
/// How long input is drained after the response. Closing with unread input could make the client lose the response.
const LINGER: Duration = Duration::from_millis(500);
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// An HTTP answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer {
    /// The status code and its text.
    pub status: &'static str,
    /// The `Content-Type` of the body.
    pub content_type: &'static str,
    pub body: String,
}

/// Provides the content of the paths.
pub trait Site: Send + Sync + 'static {
    /// The response to a GET of a path; none if the path does not exist. The call may take a while.
    fn get(&self, path: &str) -> Option<Answer>;
    /// All paths, as an error message lists them.
    fn paths(&self) -> &'static str;
}

impl Answer {
    /// A response with one line of plain text.
    pub fn text(status: &'static str, line: impl Into<String>) -> Answer {
        let mut body = line.into();
        body.push('\n');
        Answer { status, content_type: "text/plain; charset=utf-8", body }
    }
}

/// Serves requests until the future is dropped.
pub async fn serve(listener: TcpListener, site: Arc<dyn Site>) {
    let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    loop {
        let Ok(permit) = Arc::clone(&permits).acquire_owned().await else { return };
        match listener.accept().await {
            Ok((stream, _)) => {
                let site = Arc::clone(&site);
                tokio::spawn(async move {
                    if let Err(error) = converse(stream, site).await {
                        tracing::debug!(%error, "a request for metrics was not answered");
                    }
                    drop(permit);
                });
            }
            Err(error) => {
                tracing::debug!(%error, "a connection for metrics was not accepted");
                sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

async fn converse(mut stream: TcpStream, site: Arc<dyn Site>) -> io::Result<()> {
    let service = service_fn(|request| respond(request, Arc::clone(&site)));
    let mut builder = http1::Builder::new();
    builder.timer(TokioTimer::new()).header_read_timeout(READ_TIMEOUT).max_buf_size(HEAD_BYTES_MAX);
    // Scripts close their side after the request, and search the response for `Content-Length`.
    builder.keep_alive(false).half_close(true).title_case_headers(true);
    let connection = builder.serve_connection(TokioIo::new(&mut stream), service);
    let served = timeout(CONNECTION_AGE_MAX, connection).await?;
    // The usual result is the end of the client's input. After an error or the timeout nothing is left to do either.
    let _ = timeout(LINGER, drain(&mut stream)).await;
    served.map_err(io::Error::other)
}

async fn drain(stream: &mut TcpStream) -> io::Result<()> {
    let mut discarded = [0; 1024];
    for _ in 0..64 {
        if stream.read(&mut discarded).await? == 0 {
            break;
        }
    }
    Ok(())
}

async fn respond(
    request: Request<Incoming>,
    site: Arc<dyn Site>,
) -> http::Result<Response<String>> {
    let mut response = Response::builder();
    let Answer { status, content_type, body } = match *request.method() {
        Method::GET | Method::HEAD => page(request.uri().path().to_owned(), site).await,
        _ => {
            response = response.header(header::ALLOW, "GET, HEAD");
            Answer::text("405 Method Not Allowed", "only GET and HEAD are answered")
        }
    };
    let code = status.split(' ').next().unwrap_or_default();
    response.status(code).header(header::CONTENT_TYPE, content_type).body(body)
}

async fn page(path: String, site: Arc<dyn Site>) -> Answer {
    let paths = site.paths();
    // Collecting metrics takes many lookups, which must not delay the tasks that serve clients.
    match tokio::task::spawn_blocking(move || site.get(&path)).await {
        Ok(Some(answer)) => answer,
        Ok(None) => Answer::text("404 Not Found", format!("available paths: {paths}")),
        Err(_) => Answer::text("500 Internal Server Error", "the log says why"),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use tokio::io::AsyncWriteExt as _;

    use super::*;

    struct Here;

    impl Site for Here {
        fn get(&self, path: &str) -> Option<Answer> {
            (path == "/here").then(|| Answer::text("200 OK", "yes"))
        }
        fn paths(&self) -> &'static str {
            "/here"
        }
    }

    async fn ask(request: &[u8]) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let serving = tokio::spawn(serve(listener, Arc::new(Here)));
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(request).await.unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        serving.abort();
        answer
    }

    #[tokio::test]
    async fn http_get_returns_the_body_and_head_only_the_headers() {
        let answer = ask(b"GET /here?x=1 HTTP/1.1\r\nHost: a\r\n\r\n").await;
        assert!(answer.starts_with("HTTP/1.1 200 OK\r\n"), "{answer}");
        assert!(answer.contains("Content-Length: 4\r\n") && answer.ends_with("\r\n\r\nyes\n"));
        let answer = ask(b"HEAD /here HTTP/1.0\r\n\r\n").await;
        assert!(answer.contains("Content-Length: 4\r\n") && answer.ends_with("\r\n\r\n"));
    }

    #[tokio::test]
    async fn bad_http_requests_get_a_4xx_status_with_the_reason() {
        let mut long = b"GET /here HTTP/1.1\r\nX: ".to_vec();
        long.resize(HEAD_BYTES_MAX + 100, b'x');
        for (request, status, why) in [
            (&b"GET /there HTTP/1.1\r\n\r\n"[..], "404", "/here"),
            (b"POST /here HTTP/1.1\r\n\r\n", "405", "GET"),
            (b"GET /here\r\n\r\n", "400", "Bad Request"),
            (b"\xff\xfe\r\n\r\n", "400", "Bad Request"),
            (&long, "431", "Too Large"),
        ] {
            let answer = ask(request).await;
            assert!(answer.starts_with(&format!("HTTP/1.1 {status} ")), "{answer}");
            assert!(answer.contains(why), "{answer}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_incomplete_http_request_times_out() {
        let asked = tokio::time::Instant::now();
        assert_eq!(ask(b"GET /here HTTP/1.1\r\n").await, "");
        assert!((READ_TIMEOUT..CONNECTION_AGE_MAX).contains(&asked.elapsed()));
    }
}
