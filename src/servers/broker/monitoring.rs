//! Answers monitoring systems: GET of a few paths, one request for each connection.
//!
//! Invariant: the number of connections is bounded, and so are the memory and time that each takes. An address
//! that is not trusted learns only the status codes of the health probes.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use http::{Method, StatusCode, header};
use raftmq_net::http_server::{self, Options, Request, Response};
use raftmq_net::trusted_networks::TrustedNetworks;
use tokio::net::TcpListener;
use tokio::time::Duration;

const OPTIONS: Options = Options {
    connections_max: 32,
    closes_excess: false,
    head_bytes_max: 8 << 10,
    head_timeout: Duration::from_secs(5),
    keep_alive: None,
    age_max: Duration::from_secs(30),
    tls: None,
};

/// An HTTP answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer {
    pub status: StatusCode,
    /// The `Content-Type` of the body.
    pub content_type: &'static str,
    pub body: String,
}

/// Provides the content of the paths.
pub trait Site: Send + Sync + 'static {
    /// The response to a GET of a path; none if the path does not exist. The call may take a while.
    fn get(&self, path: &str) -> Option<Answer>;
    /// Whether a path is a health probe, which every address may ask.
    fn is_probe(&self, path: &str) -> bool;
    /// All paths, as an error message lists them.
    fn paths(&self) -> &'static str;
}

impl Answer {
    /// A response with one line of plain text.
    pub fn text(status: StatusCode, line: impl Into<String>) -> Answer {
        let mut body = line.into();
        body.push('\n');
        Answer { status, content_type: "text/plain; charset=utf-8", body }
    }
}

/// Serves requests until the future is dropped.
pub async fn serve(listener: TcpListener, site: Arc<dyn Site>, networks: Arc<TrustedNetworks>) {
    let is_trusted = |client| networks.trusts(client);
    http_server::serve_with_strangers(listener, OPTIONS, is_trusted, |request, client| {
        respond(request, client.address.ip(), Arc::clone(&site), &networks)
    })
    .await
}

async fn respond(
    request: Request,
    client: IpAddr,
    site: Arc<dyn Site>,
    networks: &TrustedNetworks,
) -> io::Result<Response> {
    let mut response = http::Response::builder();
    let Answer { status, content_type, body } = match *request.method() {
        Method::GET | Method::HEAD => page_for(client, request.uri().path(), site, networks).await,
        _ => {
            response = response.header(header::ALLOW, "GET, HEAD");
            Answer::text(StatusCode::METHOD_NOT_ALLOWED, "only GET and HEAD are answered")
        }
    };
    let response = response.status(status).header(header::CONTENT_TYPE, content_type);
    response.body(body.into()).map_err(io::Error::other)
}

async fn page_for(
    client: IpAddr,
    path: &str,
    site: Arc<dyn Site>,
    networks: &TrustedNetworks,
) -> Answer {
    if !site.is_probe(path)
        && let Err(untrusted) = networks.check(client)
    {
        let line = format!(
            "{untrusted}\nThis port has no sign-in, so it needs that line even with accounts."
        );
        return Answer::text(StatusCode::FORBIDDEN, line);
    }
    let answer = page(path.to_owned(), site).await;
    match networks.trusts(client) {
        true => answer,
        false => Answer::text(answer.status, answer.status.as_str()),
    }
}

async fn page(path: String, site: Arc<dyn Site>) -> Answer {
    let paths = site.paths();
    // Collecting metrics takes many lookups, which must not delay the tasks that serve clients.
    match tokio::task::spawn_blocking(move || site.get(&path)).await {
        Ok(Some(answer)) => answer,
        Ok(None) => Answer::text(StatusCode::NOT_FOUND, format!("available paths: {paths}")),
        Err(_) => Answer::text(StatusCode::INTERNAL_SERVER_ERROR, "the log says why"),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpStream;

    use super::*;

    struct Here;

    impl Site for Here {
        fn get(&self, path: &str) -> Option<Answer> {
            match path {
                "/here" => Some(Answer::text(StatusCode::OK, "yes")),
                "/ready" => Some(Answer::text(StatusCode::SERVICE_UNAVAILABLE, "no leader")),
                _ => None,
            }
        }
        fn is_probe(&self, path: &str) -> bool {
            path == "/ready"
        }
        fn paths(&self) -> &'static str {
            "/here"
        }
    }

    async fn ask(request: &[u8]) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let serving = tokio::spawn(serve(listener, Arc::new(Here), Arc::default()));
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
        long.resize(OPTIONS.head_bytes_max + 100, b'x');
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

    #[tokio::test]
    async fn an_untrusted_address_gets_only_the_status_of_health_probes() {
        let networks = TrustedNetworks::new("203.0.113.1".parse().unwrap());
        let get = async |last, path| {
            let answer =
                page_for([203, 0, 113, last].into(), path, Arc::new(Here), &networks).await;
            (answer.status.as_u16(), answer.body)
        };
        assert_eq!(get(1, "/here").await, (200, "yes\n".into()));
        assert_eq!(get(1, "/ready").await, (503, "no leader\n".into()));
        assert_eq!(get(2, "/ready").await, (503, "503\n".into()));
        assert!(networks.refused_lately().is_empty());
        for path in ["/here", "/there"] {
            let (status, body) = get(2, path).await;
            assert!(status == 403 && body.contains("trustedNetworks=203.0.113.2"), "{body}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_incomplete_http_request_times_out() {
        let asked = tokio::time::Instant::now();
        assert_eq!(ask(b"GET /here HTTP/1.1\r\n").await, "");
        assert!((OPTIONS.head_timeout..OPTIONS.age_max).contains(&asked.elapsed()));
    }
}
