//! An S3 server on loopback: moto, set to check signatures.

use std::process::Command;
use std::time::Duration;

use super::official;
use super::process::Process;

const START_LIMIT: Duration = Duration::from_secs(180);
pub const SECRET_KEY: &str = "s3-secret";

pub struct S3 {
    pub process: Process,
    port: u16,
    _directory: tempfile::TempDir,
}

impl S3 {
    /// A server with one bucket.
    pub fn start() -> S3 {
        let home = official::prepared("s3", &["python3"]);
        let directory = tempfile::tempdir().unwrap();
        let mut command = Command::new(home.join("venv/bin/python"));
        command.arg(official::suites().join("s3/serve.py")).args(["archive", "raftmq", SECRET_KEY]);
        let process = Process::spawn("S3", command, &directory.path().join("s3.log"));
        let line = process.await_line("LISTENING", START_LIMIT);
        let port = line.split_once(' ').unwrap().1.parse().unwrap();
        S3 { process, port, _directory: directory }
    }

    /// The lines for a broker's file.
    pub fn settings(&self) -> String {
        format!(
            "objectStoreEndpoint=http://127.0.0.1:{}\nobjectStoreBucket=archive/of/tests\n\
             objectStoreAccessKey=raftmq\nobjectStoreSecretKey={SECRET_KEY}\n",
            self.port
        )
    }
}
