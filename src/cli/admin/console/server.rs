//! The console's HTTP server: static files and the calls under `/api/`.
//!
//! Invariant: connections, the size of a request and its time are bounded. Only files and signing in need no session.

use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::TryFutureExt as _;
use http::{HeaderValue, Method, StatusCode, header};
use http_body_util::{BodyExt as _, Full, Limited};
use raftmq_net::http_server::{self, Client, Options, Request, Response};
use raftmq_net::tls::Port;
use raftmq_net::trusted_networks::TrustedNetworks;
use raftmq_protocol::credentials::Credentials;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};

use super::api_error::ApiError;
use super::commands::CommandRequest;
use super::requests::{self, Call};
use super::sessions::{Session, Sessions};
use super::{guard, messages, queries};

const CONNECTIONS_MAX: usize = 256;
const HEAD_BYTES_MAX: usize = 64 << 10;
const BODY_BYTES_MAX: usize = 1 << 20;
/// Timeout for the TLS handshake and for each request's headers.
const HEADER_TIMEOUT: Duration = Duration::from_secs(30);
const CALL_TIME_MAX: Duration = Duration::from_secs(60);
/// Age at which a connection closes after its next response, so that a stalled client cannot hold a slot forever.
const CONNECTION_AGE_MAX: Duration = Duration::from_secs(300);
const EXPIRY_INTERVAL: Duration = Duration::from_secs(60);
const JSON: &str = "application/json";

#[derive(rust_embed::Embed)]
#[folder = "console/page/"]
struct Page;

/// What all connections share.
pub struct ConsoleState {
    pub sessions: Sessions,
    pub tls: Option<Port>,
    pub host_names: Vec<String>,
    pub is_read_only: bool,
    pub trusted_networks: Arc<TrustedNetworks>,
}

/// One request. It holds its connection's slot until it completes.
struct Exchange {
    site: Rc<ConsoleState>,
    client: Client,
}

pub async fn accept(listener: TcpListener, site: Rc<ConsoleState>) -> ! {
    let options = Options {
        connections_max: CONNECTIONS_MAX,
        closes_excess: true,
        head_bytes_max: HEAD_BYTES_MAX,
        head_timeout: HEADER_TIMEOUT,
        keep_alive: Some(CONNECTION_AGE_MAX),
        age_max: CONNECTION_AGE_MAX + CALL_TIME_MAX,
        tls: site.tls.clone(),
    };
    spawn_local(expire_sessions(Rc::clone(&site)));
    let is_trusted = |client| site.trusted_networks.trusts(client);
    http_server::serve_with_strangers(listener, options, is_trusted, |request, client| {
        // Spawn a task, so that a change completes even if the browser disconnects.
        let exchange = Exchange { site: Rc::clone(&site), client };
        spawn_local(exchange.answer(request)).map_err(io::Error::other)
    })
    .await
}

/// Ends old sessions, with their connections to the cluster, even if no requests arrive.
async fn expire_sessions(site: Rc<ConsoleState>) {
    loop {
        sleep(EXPIRY_INTERVAL).await;
        site.sessions.expire();
    }
}

impl Exchange {
    async fn answer(self, request: Request) -> Response {
        let late = |_| {
            let why =
                "the call took too long; a change may have been made, so look before you repeat it";
            ApiError::new(StatusCode::GATEWAY_TIMEOUT, why)
        };
        let answered = timeout(CALL_TIME_MAX, self.route(request)).await.map_err(late).flatten();
        answered.unwrap_or_else(|ApiError { status, why }| {
            let mut response = respond(JSON, json!({"error": why}).to_string());
            *response.status_mut() = status;
            response
        })
    }

    async fn route(&self, request: Request) -> Result<Response, ApiError> {
        let (head, body) = request.into_parts();
        guard::check_host(&head.headers, &self.site.host_names)?;
        match (head.method, head.uri.path().strip_prefix("/api/")) {
            (Method::GET | Method::HEAD, None) => file(head.uri.path()),
            (Method::POST, Some(name)) => {
                guard::check_call(&head.headers)?;
                let body = Limited::new(body, BODY_BYTES_MAX).collect().await.map_err(|_| {
                    let why = format!("a request may have at most {BODY_BYTES_MAX} bytes");
                    ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, why)
                })?;
                let answer = self.call(name, guard::token(&head.headers), &body.to_bytes()).await?;
                Ok(respond(JSON, answer))
            }
            _ => Err(ApiError::new(StatusCode::METHOD_NOT_ALLOWED, "GET a file, or POST a call")),
        }
    }

    async fn call(&self, name: &str, token: &str, body: &[u8]) -> Result<String, ApiError> {
        if name == "sign-in" {
            return Ok(self.sign_in(requests::credentials(body)?).await?.to_string());
        }
        let session = self.site.sessions.find(token)?;
        let admin = &session.admin();
        let answer = match Call::read(name, body)? {
            Call::SignOut => {
                self.site.sessions.close(token);
                Value::Null
            }
            Call::Session => json!({
                "user": session.user,
                "isReadOnly": self.site.is_read_only,
                "nameServers": admin.name_servers().join(";"),
            }),
            Call::Command(asked) => self.command(&session, &asked).await?,
            Call::Table(table) => return queries::table(admin, &table).await,
            Call::Brokers => queries::brokers(admin).await?,
            Call::Topic(topic) => queries::topic(admin, &topic).await?,
            Call::Group(group) => queries::group(admin, &group).await?,
            Call::Messages(search) => messages::find(admin, search).await?,
            Call::Message(place) => messages::whole(admin, place).await?,
        };
        Ok(answer.to_string())
    }

    async fn sign_in(&self, credentials: Option<Credentials>) -> Result<Value, ApiError> {
        let user = credentials.as_ref().map(|given| format!("{:.64}", given.access_key));
        let (browser, networks) = (self.client.address.ip(), &self.site.trusted_networks);
        let opened = self.site.sessions.open(credentials, browser, networks).await;
        if user.is_some() {
            tracing::info!(user, from = %self.client.address, succeeded = opened.is_ok(), "sign-in at the console");
        }
        Ok(json!({"token": opened?}))
    }

    async fn command(&self, session: &Session, asked: &CommandRequest) -> Result<Value, ApiError> {
        if asked.is_change() {
            if self.site.is_read_only {
                return Err(ApiError::forbidden("this console was started with --readOnly"));
            }
            // Log the browser's address, because brokers see only the console's.
            let (user, command) = (&session.user, &asked.name);
            tracing::info!(user, from = %self.client.address, command, "change requested through the console");
        }
        asked.run(&session.admin()).await
    }
}

fn file(path: &str) -> Result<Response, ApiError> {
    let name = path.strip_prefix('/').filter(|name| !name.is_empty()).unwrap_or("index.html");
    // Only listed names, because a debug build reads from the disk.
    let file = Page::iter().find(|known| known == name).and_then(|known| Page::get(&known));
    let file = file.ok_or_else(|| ApiError::missing("there is no such file"))?;
    let content_type = match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "application/octet-stream",
    };
    Ok(respond(content_type, file.data.into_owned()))
}

fn respond(content_type: &'static str, body: impl Into<Bytes>) -> Response {
    let mut response = Response::new(Full::new(body.into()));
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    guard::protect(response.headers_mut());
    response
}
