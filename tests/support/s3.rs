//! An S3 server on loopback: SeaweedFS, which checks signatures.

use std::process::Command;
use std::time::Duration;

use super::official::say;
use super::ports::HeldPorts;
use super::process::Process;

const PORT_FLAGS: [&str; 8] = [
    "s3.port",
    "s3.port.grpc",
    "master.port",
    "master.port.grpc",
    "volume.port",
    "volume.port.grpc",
    "filer.port",
    "filer.port.grpc",
];
const START_LIMIT: Duration = Duration::from_secs(180);
pub const SECRET_KEY: &str = "s3-secret";

pub struct S3 {
    pub process: Process,
    port: u16,
    _ports: HeldPorts,
    _directory: tempfile::TempDir,
}

/// `.ci/run` installs it.
fn program() -> Option<&'static str> {
    let found = Command::new("weed").arg("version").output().is_ok().then_some("weed");
    if found.is_none() {
        say("NOT RUN: the archive in S3: no weed (SeaweedFS) on this machine");
        assert!(std::env::var("CI").as_deref() != Ok("true"), "the gate must test S3");
    }
    found
}

impl S3 {
    /// A server with one bucket. `None` if the machine lacks the program.
    pub fn start() -> Option<S3> {
        let (directory, ports) = (tempfile::tempdir().unwrap(), HeldPorts::new(PORT_FLAGS.len()));
        let identities = serde_json::json!({ "identities": [{
            "name": "raftmq",
            "credentials": [{ "accessKey": "raftmq", "secretKey": SECRET_KEY }],
            "actions": ["Admin", "Read", "Write", "List"],
        }] });
        std::fs::write(directory.path().join("s3.json"), identities.to_string()).unwrap();
        let mut command = Command::new(program()?);
        command.current_dir(directory.path()).args([
            "server",
            "-s3",
            "-dir=.",
            "-s3.config=s3.json",
        ]);
        command.args(["-ip=127.0.0.1", "-master.telemetry=false", "-s3.port.iceberg=0"]);
        command.args(["-master.volumeSizeLimitMB=64", "-volume.max=100", "-volume.minFreeSpace=0"]);
        command.args(["-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock"]);
        command.args(
            PORT_FLAGS.iter().zip(ports.numbers()).map(|(flag, port)| format!("-{flag}={port}")),
        );
        let process = Process::spawn("weed", command, &directory.path().join("weed.log"));
        let port = ports.numbers()[0];
        let answers = || std::net::TcpStream::connect(("127.0.0.1", port)).ok();
        super::poll::until("the S3 server listens", START_LIMIT, answers);
        let mut shell = Command::new("weed");
        let [master, master_grpc] = [2, 3].map(|flag| ports.numbers()[flag]);
        shell
            .args(["shell", &format!("-master=127.0.0.1:{master}.{master_grpc}")])
            .current_dir(directory.path());
        let mut shell = Process::spawn("weed shell", shell, &directory.path().join("shell.log"));
        shell.say("s3.bucket.create -name archive");
        shell.await_line("created bucket", START_LIMIT);
        Some(S3 { process, port, _ports: ports, _directory: directory })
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
