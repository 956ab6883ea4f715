//! `raftmq chaos do`: finds a cluster of `--serve`, and asks it for a fault.
//!
//! Invariant: a cluster's address and token are in a file that only its user can read, locked while it runs.

use std::fs::{self, File, TryLockError};
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt as _;
use std::time::Duration;

use clap::Args;
use raftmq_base::output;
use serde_json::{Value, json};
use tempfile::NamedTempFile;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::Failure;

pub(super) const URL_VARIABLE: &str = "RAFTMQ_CHAOS_URL";
pub(super) const TOKEN_VARIABLE: &str = "RAFTMQ_CHAOS_TOKEN";
const FILE_PREFIX: &str = "raftmq-serve-";
/// Longer than a cluster waits for its recovery.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(90);
const ANSWER_BYTES_MAX: u64 = 64 << 10;

/// Arguments of `raftmq chaos do`.
#[derive(Debug, Clone, Args)]
pub(super) struct DoArgs {
    /// kill, restart, freeze, partition, silence, delay, lose-disk, refuse-send, refuse-message, drop-answer,
    /// redeliver, drop-transaction-commit or drop-transaction-rollback; or heal, which ends all faults and waits for
    /// the cluster; or status.
    fault: String,
    /// leader, follower, all, name-server, or a member such as n1. Default: application.
    on: Option<String>,
    /// How long the fault lasts. Default: until heal.
    #[arg(long = "for", value_name = "TIME")]
    lasts: Option<String>,
    /// The latency that delay adds.
    #[arg(long, value_name = "TIME")]
    by: Option<String>,
}

/// Lets `do` find this cluster for as long as the result is kept.
pub(super) fn register(addresses: &Value) -> io::Result<NamedTempFile> {
    let mut file = NamedTempFile::with_prefix(FILE_PREFIX)?;
    write!(file, "{addresses}")?;
    file.as_file().lock().map(|()| file)
}

/// Returns the URL and the token from the environment, or else those of this user's only cluster.
fn locate() -> Result<[String; 2], Failure> {
    if let Ok(url) = std::env::var(URL_VARIABLE) {
        return Ok([url, std::env::var(TOKEN_VARIABLE).unwrap_or_default()]);
    }
    let read = |entry: fs::DirEntry| {
        entry.file_name().to_str()?.strip_prefix(FILE_PREFIX)?;
        entry
            .metadata()
            .ok()
            .filter(|it| it.is_file() && it.uid() == rustix::process::geteuid().as_raw())?;
        let file = File::options().read(true).open(entry.path()).ok()?;
        let is_running = matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock));
        serde_json::from_reader::<_, Value>(file).ok().filter(|_| is_running)
    };
    match &Vec::from_iter(fs::read_dir(std::env::temp_dir())?.flatten().filter_map(read))[..] {
        [only] => Ok([URL_VARIABLE, TOKEN_VARIABLE]
            .map(|it| only[it].as_str().unwrap_or_default().to_owned())),
        [] => Err("no cluster is served: start one with raftmq chaos --serve".into()),
        _ => {
            Err(format!("several clusters are served: set {URL_VARIABLE} and {TOKEN_VARIABLE}")
                .into())
        }
    }
}

impl DoArgs {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let [url, token] = locate()?;
        let address = url.trim_start_matches("http://").trim_end_matches('/').parse::<SocketAddr>();
        let address = address
            .map_err(|_| format!("set {URL_VARIABLE} to the value that --serve has printed"))?;
        let target = match self.fault.as_str() {
            "heal" | "status" if self.on.is_some() => {
                return Err(format!("{} takes no machine", self.fault).into());
            }
            "heal" => "POST /heal",
            "status" => "GET /status",
            _ => "POST /faults",
        };
        let body =
            json!({"do": self.fault, "on": self.on, "for": self.lasts, "by": self.by}).to_string();
        let (token, bytes, mut response) = (token.escape_debug(), body.len(), String::new());
        let request = format!(
            "{target} HTTP/1.0\r\nAuthorization: Bearer {token}\r\nContent-Length: {bytes}\r\n\r\n{body}"
        );
        let asking = async {
            let mut stream = TcpStream::connect(address).await?;
            stream.write_all(request.as_bytes()).await?;
            stream.take(ANSWER_BYTES_MAX).read_to_string(&mut response).await
        };
        let asked = timeout(ANSWER_TIMEOUT, asking).await.map_err(io::Error::from).flatten();
        asked.map_err(|error| {
            format!("{url} does not answer ({error}): does raftmq chaos --serve still run?")
        })?;
        let answer: Value =
            serde_json::from_str(response.split_once("\r\n\r\n").unwrap_or_default().1)?;
        answer["error"].as_str().map_or(Ok(()), Err)?;
        output::announce(answer);
        Ok(())
    }
}
