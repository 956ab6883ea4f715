//! The files in conf/deploy/ and conf/helm/ fit the built program: its commands, keys, ports, exit codes and sources.
//! No container engine and no cluster is started; the files are parsed and compared.
//!
//! The second test injects errors into the files, to prove that each check can fail.

#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "drives real processes")]

mod chart;
mod compose;
mod image;
mod kubernetes;
mod network_policy;
mod program;
mod samples;
mod units;
mod yaml;

use std::fs;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

const FILES: &[&str] = &[
    "raftmq-namesrv.service",
    "raftmq-broker@.service",
    "raftmq-machine.service",
    "Containerfile",
    "compose.yaml",
    "kubernetes.yaml",
];

/// Minimum stop timeout. A stopping leader tries two leadership transfers of up to 12 s each, and drains its clients
/// for 35 s.
const STOP_SECONDS_MIN: i64 = 65;

/// Errors to inject: (file, original text, faulty replacement).
const MISTAKES: &[(&str, &str, &str)] = &[
    ("raftmq-broker@.service", "Restart=on-failure", "Restart=allways"),
    ("raftmq-broker@.service", "RestartSec=", "RestartSecs="),
    ("raftmq-broker@.service", "5 6 7 8 64", "5 6 8 64"),
    ("raftmq-broker@.service", "raftmq broker -c", "raftmq broker --config"),
    ("raftmq-broker@.service", "HOME=%S/raftmq/%i", "HOME=%S/raftmq"),
    ("raftmq-broker@.service", "LimitNOFILE=65536", "LimitNOFILE=1024"),
    ("raftmq-broker@.service", "TimeoutStopSec=90", "TimeoutStopSec=60"),
    ("raftmq-machine.service", "groups -m ;", "other -m ;"),
    ("raftmq-namesrv.service", "raftmq namesrv", "raftmq nameserver"),
    ("raftmq-namesrv.service", "ProtectSystem=strict", "ProtectSystem=none"),
    ("Containerfile", "rust:1.", "rust:0."),
    ("Containerfile", "debian:trixie-slim", "debian:bookworm-slim"),
    ("Containerfile", "debian:trixie-slim", "debian"),
    ("Containerfile", "COPY raft-log raft-log\n", ""),
    ("Containerfile", "COPY src src", "COPY source src"),
    ("Containerfile", "release/raftmq /usr", "release/raftmqd /usr"),
    ("Containerfile", "ENTRYPOINT [\"/usr/local/bin/raftmq\"]", "ENTRYPOINT raftmq"),
    ("Containerfile", "USER 10001", "USER root"),
    ("Containerfile", "STOPSIGNAL SIGTERM", "STOPSIGNAL SIGINT"),
    ("Containerfile", "9876 10911", "9876 10912"),
    ("Containerfile", "10.0.0.0/8", "0.0.0.0/0"),
    ("compose.yaml", "send-proxy-v2 ", ""),
    ("compose.yaml", "listenPort=9876", "listenPort=9877"),
    ("compose.yaml", "listenPort=10911", "listenPorts=10911"),
    ("compose.yaml", "metricsPromExporterPort=5557", "metricsPromExporterPort=5558"),
    ("compose.yaml", "grpcServerPort=8081", "grpcServerPort=8082"),
    ("compose.yaml", "8081:8081", "8081:8082"),
    ("compose.yaml", "${RAFTMQ_ADDRESS:-127.0.0.1}:9876", "9876"),
    ("compose.yaml", "127.0.0.1}:10909", "0.0.0.0}:10909"),
    ("compose.yaml", "restart: unless-stopped", "restart: on-failure"),
    ("compose.yaml", "groupAddressOnly=true", "groupAddressOnly=false"),
    ("compose.yaml", "GET /leader", "GET /live"),
    ("compose.yaml", "server n2 broker-2", "server n2 broker-1"),
    ("compose.yaml", "dLegerSelfId=n1", "dLegerSelfId=n2"),
    ("compose.yaml", "n1-broker-1:40911", "n1-broker-9:40911"),
    ("compose.yaml", "GET /ready", "GET /health"),
    ("compose.yaml", "store\n", "store/\n      flushDiskType=NEVER\n"),
    ("compose.yaml", "[broker, -c, /etc/raftmq/broker.conf]", "[broker, -c, /etc/broker.conf]"),
    ("compose.yaml", "broker-1:/var/lib", "broker-2:/var/lib"),
    ("compose.yaml", "conf/deploy/Containerfile", "Containerfile"),
    ("compose.yaml", "stop_grace_period", "stop_grace"),
    ("compose.yaml", "  namesrv:\n    image", "  namesrv: x\n    image"),
    ("kubernetes.yaml", "terminationGracePeriodSeconds: 90", "terminationGracePeriodSeconds: 60"),
    ("kubernetes.yaml", "publishNotReadyAddresses: true", "publishNotReadyAddresses: false"),
    ("kubernetes.yaml", "spec:\n  selector", "spec:\n  publishNotReadyAddresses: true\n  selector"),
    ("kubernetes.yaml", "spec:\n  selector", "spec:\n  clusterIP: None\n  selector"),
    ("kubernetes.yaml", "groupAddress=raftmq-group", "groupAddress=raftmq-broker"),
    ("kubernetes.yaml", "trustedNetworks=0.0.0.0/0,::/0", "trustedNetworks=10.0.0.0/8"),
    ("kubernetes.yaml", "{port: grpc}, ", ""),
    ("kubernetes.yaml", "      from:\n        - podSelector: {}\n", ""),
    ("kubernetes.yaml", "path: /ready", "path: /readyz"),
    ("kubernetes.yaml", "containerPort: 5557", "containerPort: 5556"),
    ("kubernetes.yaml", "containerPort: 8081", "containerPort: 8080"),
    ("kubernetes.yaml", "targetPort: raft}", "targetPort: dledger}"),
    ("kubernetes.yaml", "replicas: 3", "replicas: 5"),
    ("kubernetes.yaml", "pod-name: raftmq-broker-2", "pod-name: raftmq-broker-1"),
    ("kubernetes.yaml", "broker-a.conf: |", "broker-b.conf: |"),
    ("kubernetes.yaml", "$(POD_NAME)", "broker"),
    ("kubernetes.yaml", "minReadySeconds", "minReadySecond"),
    ("kubernetes.yaml", "policy/v1", "policy/v1beta1"),
    ("kubernetes.yaml", "kubernetes.io/hostname", "kubernetes.io/os"),
    ("kubernetes.yaml", "readinessProbe", "readyProbe"),
    ("kubernetes.yaml", "{matchLabels: {app: raftmq-broker}}", "{matchLabels: {app: broker}}"),
    ("kubernetes.yaml", "selector: {matchLabels: {app: raftmq-", "selector: {matchLabels: {app: "),
    ("kubernetes.yaml", "maxUnavailable: 1", "maxUnavailable: 2"),
    ("kubernetes.yaml", "mountPath: /var/lib/raftmq", "mountPath: /data"),
    ("kubernetes.yaml", "---\n", "---\nkind: Namespace\n---\n"),
];

/// The length of the request that a health check sends.
const REQUEST_BYTES: usize = 23;

/// One line for each problem.
type Problems = Vec<String>;

/// Adds `problem` if the condition does not hold.
fn expect(problems: &mut Problems, holds: bool, problem: impl FnOnce() -> String) {
    if !holds {
        problems.push(problem());
    }
}

fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

fn folder() -> PathBuf {
    root().join("conf/deploy")
}

fn read(name: &str) -> String {
    fs::read_to_string(folder().join(name)).unwrap()
}

fn problems_of(name: &str, text: &str) -> Problems {
    let mut problems = match name {
        "compose.yaml" => compose::check(text),
        "kubernetes.yaml" => kubernetes::check_manifest(text),
        "Containerfile" => image::check(text),
        _ => units::check(name, text),
    };
    let opening: Vec<&str> = text.lines().take_while(|line| line.starts_with('#')).collect();
    let commands = opening.iter().filter(|line| line.starts_with("#   ")).count();
    expect(&mut problems, commands == 2, || "opens with what it is and two commands".to_owned());
    problems
}

#[test]
fn all_deployment_files_pass_validation() {
    let mut names: Vec<_> =
        fs::read_dir(folder()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    names.sort();
    let mut expected = FILES.to_vec();
    expected.sort_unstable();
    assert_eq!(names, expected, "a file that nothing checks");
    for name in FILES {
        let problems = problems_of(name, &read(name));
        assert!(problems.is_empty(), "conf/deploy/{name}:\n{}", problems.join("\n"));
    }
}

#[test]
fn deployment_file_validation_detects_injected_errors() {
    for (name, stands, mistaken) in MISTAKES {
        let text = read(name);
        assert!(text.contains(stands), "{name}: no {stands:?} to make a mistake in");
        let problems = problems_of(name, &text.replacen(stands, mistaken, 1));
        assert!(!problems.is_empty(), "{name}: {mistaken:?} for {stands:?} goes unnoticed");
    }
}

/// Besides the test's own list of settings, systemd itself checks the units.
#[test]
fn systemd_analyze_accepts_the_unit_files() {
    let folder = tempfile::tempdir().unwrap();
    let verified = |name: &str, text: &str| {
        let path = folder.path().join(name);
        // The program need not be installed on the machine that runs the tests.
        fs::write(&path, text.replace(units::PROGRAM, "/bin/true")).unwrap();
        let mut command = Command::new("systemd-analyze");
        let output = command.arg("verify").arg(&path).stdin(Stdio::null()).output();
        let output = output.expect("this test needs systemd-analyze: `.ci/run` installs it");
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        // systemd also reports problems of the machine's other units.
        said.lines().filter(|line| line.contains("raftmq-")).collect::<Vec<_>>().join("\n")
    };
    for name in FILES.iter().filter(|name| name.ends_with(".service")) {
        let text = read(name);
        let unknown = verified(name, &text.replacen("[Service]", "[Service]\nNoSuchKey=1", 1));
        assert!(unknown.contains("NoSuchKey"), "{name}: {unknown}");
        assert_eq!(verified(name, &text), "", "{name}");
    }
}

/// Runs the health check commands as they are written, with other ports.
#[test]
fn compose_health_checks_pass_only_for_healthy_servers() {
    let [namesrv, broker] = compose::health_checks(&read("compose.yaml"));

    let mut port = String::new();
    for (status, well) in [("200 OK", true), ("503 Service Unavailable", false)] {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        port = address.port().to_string();
        let (found, asked) = std::thread::scope(|scope| {
            let answering = scope.spawn(|| answer_once(&listener, status));
            let found = healthy(&broker, "5557", &port);
            // If the command never connected, this connection ends the waiting thread.
            drop(TcpStream::connect(address));
            (found, answering.join().unwrap())
        });
        assert_eq!(asked.unwrap(), *b"GET /ready HTTP/1.0\r\n\r\n", "{status}");
        assert_eq!(found, well, "{status}");
    }
    assert!(!healthy(&broker, "5557", &port), "nobody listens");

    let config = program::in_file("listenPort=0\nbindAddress=127.0.0.1\n");
    let mut server = Command::new(program::PATH)
        .args(["namesrv", "-c"])
        .arg(config.path())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let said = BufReader::new(server.stdout.take().unwrap()).lines().map_while(Result::ok);
    let boot = said.into_iter().find(|line| line.contains("boot success")).unwrap();
    let port = boot.rsplit(':').next().unwrap();
    let well = healthy(&namesrv, "9876", port);
    server.kill().unwrap();
    server.wait().unwrap();
    assert!(well, "{namesrv:?}");
    assert!(!healthy(&namesrv, "9876", port), "nobody listens");
}

fn answer_once(listener: &TcpListener, status: &str) -> io::Result<[u8; REQUEST_BYTES]> {
    let (mut stream, _) = listener.accept()?;
    let mut request = [0; REQUEST_BYTES];
    stream.read_exact(&mut request)?;
    write!(stream, "HTTP/1.1 {status}\r\nContent-Length: 0\r\n\r\n")?;
    Ok(request)
}

fn healthy(command: &[String], from: &str, to: &str) -> bool {
    assert!(command.iter().any(|word| word.contains(from)), "{command:?}: no {from}");
    let mut words = command.iter().map(|word| word.replace(from, to));
    let program = words.next().unwrap();
    let program = if program == "raftmq" { Path::new(program::PATH) } else { Path::new(&program) };
    let mut command = Command::new(program);
    command.args(words).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command.status().unwrap().success()
}
