//! Every port of every server is closed to a client on another machine that has no account.
//!
//! The ports are those on which the servers' machine listens, and each must answer one of the [`probes`]. So a new port
//! fails these tests until it refuses strangers, and a new protocol until it has a probe.

mod machines;
mod probes;

use std::collections::BTreeSet;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};

use self::machines::{CLIENT, Machine, SERVER, in_namespaces};
use self::probes::{GroupNames, Verdict};
use crate::support::cluster::BOOT_LIMIT;
use crate::support::disk::ROOMY_DISK;
use crate::support::poll;
use crate::support::process::Process;

/// A broker with every port, and a network that is not the client's.
const ALL_PORTS: &str = "brokerName=a\ndLegerGroup=a\ndLegerSelfId=n0\ndLegerPeers=n0-10.77.0.10:40911\n\
    brokerIP1=10.77.0.10\nnamesrvListenPort=9876\ngrpcServerPort=8081\nmqttPort=1883\namqpPort=5672\n\
    metricsExporterType=PROM\nconsolePort=8443\nconsoleBindAddress=0.0.0.0\ntrustedNetworks=10.77.0.0/24\n";
/// A broker without accounts behind a proxy or a console.
const BACK_END: &str = "bindAddress=127.0.0.1\nbrokerIP1=127.0.0.1\ngrpcServerPort=0\nnamesrvListenPort=9876\n\
    brokerName=a\ndLegerGroup=a\ndLegerSelfId=n0\ndLegerPeers=n0-127.0.0.1:40911\n";
const SECRET: &str = "innerClientAuthenticationCredentials=\
    {\"accessKey\":\"cluster\",\"secretKey\":\"a-long-secret\"}\n";
const FIRST_USER: &str =
    "initAuthenticationUser={\"username\":\"admin\",\"password\":\"another-secret\"}\n";
/// The exit code for a file that a server refuses.
const BAD_CONFIG: i32 = 78;

/// Each switch for access or TLS, alone and with the fewest lines that let a server start.
fn switches() -> Vec<String> {
    vec![
        "authenticationEnabled=true\n".into(),
        "authorizationEnabled=true\n".into(),
        "aclEnable=true\n".into(),
        SECRET.into(),
        FIRST_USER.into(),
        format!("{SECRET}authenticationEnabled=true\n"),
        format!("{SECRET}authenticationEnabled=true\nauthorizationEnabled=false\n"),
        format!("{SECRET}authenticationEnabled=true\nauthorizationEnabled=true\n"),
        "tls.enable=true\n".into(),
        "tls.server.mode=enforcing\n".into(),
        "tls.server.need.client.auth=require\n".into(),
    ]
}

/// A running server. It is killed when dropped.
struct Server {
    process: Process,
    /// The command and its file, for messages.
    what: String,
    names: GroupNames,
}

impl Server {
    /// Starts a server with a file of this text, or without a file. Returns `None` if it refuses the file.
    fn start(machine: &Machine, kind: &str, text: Option<&str>) -> Option<Server> {
        let (home, mut arguments) = (machine.home(), vec![kind]);
        let text = text.map(|it| {
            let home = home.to_str().unwrap();
            let it = it
                .replace("/etc/raftmq", home)
                .replace("/mnt/raftmq-archive", &format!("{home}/archive"));
            if kind == "broker" {
                format!("{it}\n{ROOMY_DISK}mappedFileSizeCommitLog=16777216\n")
            } else {
                it
            }
        });
        if let Some(text) = &text {
            fs::write(home.join("server.conf"), text).unwrap();
            arguments.extend(["-c", "server.conf"]);
        }
        let has = |key: &str| text.iter().flat_map(|it| it.lines()).any(|it| it.starts_with(key));
        if has("tls.peer.certPath") {
            fs::create_dir(home.join("archive")).unwrap();
            let made = machine.raftmq(&home, &["secure", "-c", "server.conf"]).output().unwrap();
            assert!(made.status.success(), "{made:?}");
        }
        if kind == "proxy" {
            arguments.extend(["-n", "127.0.0.1:9876"]);
        }
        let what = format!("{kind} with {text:?}");
        let mut process =
            Process::spawn(kind, machine.raftmq(&home, &arguments), &home.join("log"));
        let last_line = if has("consolePort") { "The console is at" } else { "boot success" };
        let ended = poll::until(&what, BOOT_LIMIT, || match process.ended() {
            None => process.said(last_line).then_some(None),
            ended => Some(ended),
        });
        if let Some(status) = ended {
            let keys = ["trustedNetworks", "Enabled", "Credentials", "tls."];
            let says_why = keys.iter().any(|key| process.said(key));
            assert!(status.code() == Some(BAD_CONFIG) && says_why, "{what}\n{}", process.tail());
            return None;
        }
        let names = if kind == "broker" {
            group_names(machine, &home, arguments)
        } else {
            GroupNames::default()
        };
        Some(Server { process, what, names })
    }

    fn console(machine: &Machine, flags: &[&str]) -> Server {
        let arguments =
            [&["console", "-n", "127.0.0.1:9876", "-l", "0.0.0.0:5558"], flags].concat();
        let home = machine.home();
        let process =
            Process::spawn("console", machine.raftmq(&home, &arguments), &home.join("log"));
        process.await_line("The console is at", BOOT_LIMIT);
        Server { process, what: arguments.join(" "), names: GroupNames::default() }
    }

    /// Returns the verdicts of each port. A port may answer nothing while it waits for a leader or a route.
    fn verdicts(&self, machine: &Machine) -> Vec<(SocketAddr, Verdict)> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let ports = machine.ports();
        assert!(!ports.is_empty(), "{}", self.what);
        let of_port = |port: SocketAddr| {
            // With a certificate demanded, the refusal is a failed handshake.
            let wants_certificate =
                port.port() == 40911 && self.what.contains("\\ntls.peer.certPath");
            let verdicts = poll::until_or_none(BOOT_LIMIT, || {
                let both = runtime.block_on(probes::all(port, self.names.clone()));
                (wants_certificate || both.iter().any(Option::is_some)).then_some(both)
            });
            let silent =
                || panic!("{port} answers no probe: {}\n{}", self.what, self.process.tail());
            verdicts
                .unwrap_or_else(silent)
                .into_iter()
                .flatten()
                .map(move |verdict| (port, verdict))
        };
        ports.into_iter().flat_map(of_port).collect()
    }

    /// Asserts that no port serves the client, and returns the refusals.
    fn assert_closed(&self, machine: &Machine) -> Vec<(SocketAddr, String)> {
        let refusal = |(port, verdict)| match verdict {
            Verdict::Refused(text) => (port, text),
            Verdict::Served(protocol) => panic!("{port} serves {protocol}: {}", self.what),
        };
        self.verdicts(machine).into_iter().map(refusal).collect()
    }

    /// Asserts that each refusal and the log have the line to add. Returns the number of refusals.
    fn assert_names_the_line(&self, machine: &Machine) -> usize {
        let (line, refusals) = (format!("trustedNetworks={CLIENT}"), self.assert_closed(machine));
        for (port, text) in &refusals {
            assert!(text.contains(&line), "{port} answers {text:?}: {}", self.what);
        }
        poll::until("the refusal is logged", BOOT_LIMIT, || self.process.said(&line).then_some(()));
        refusals.len()
    }

    /// Asserts that every port serves the client, and returns their protocols.
    fn assert_open(&self, machine: &Machine) -> BTreeSet<&'static str> {
        let protocol = |(port, verdict)| match verdict {
            Verdict::Served(protocol) => protocol,
            Verdict::Refused(text) => panic!("{port} answers {text:?}: {}", self.what),
        };
        self.verdicts(machine).into_iter().map(protocol).collect()
    }
}

fn group_names(machine: &Machine, home: &Path, mut arguments: Vec<&str>) -> GroupNames {
    // Without any setting, the program would print the reference.
    arguments.extend(["-p", "fileReservedTime=72"]);
    let printed = machine.raftmq(home, &arguments).output().unwrap().stdout;
    let printed = String::from_utf8(printed).unwrap();
    let value = |key: &str| {
        let found = printed.lines().find_map(|it| it.strip_prefix(key)?.strip_prefix('='));
        found.unwrap_or_else(|| panic!("no {key} in {printed}")).to_owned()
    };
    let raft_id = value("dLegerSelfId")[1..].parse::<i64>().unwrap() + 1;
    GroupNames { cluster: value("brokerClusterName"), group: value("dLegerGroup"), raft_id }
}

/// Returns the config files below a folder.
fn samples(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let files = paths.flat_map(|path| if path.is_dir() { samples(&path) } else { vec![path] });
    let is_sample = |path: &PathBuf| {
        path.extension().is_some_and(|it| it == "conf") && !path.ends_with("keepalived.conf")
    };
    files.filter(is_sample).collect()
}

/// Returns a sample with its member as a group of one, which elects a leader and so could serve every protocol.
fn alone(sample: &str) -> String {
    let value = |key| sample.lines().find_map(|line| line.strip_prefix(key));
    let own = format!("{}-", value("dLegerSelfId=").unwrap_or("n0"));
    let peer = value("dLegerPeers=").and_then(|it| it.split(';').find(|it| it.starts_with(&own)));
    peer.map_or(sample.to_owned(), |peer| format!("{sample}\ndLegerPeers={peer}\n"))
}

#[test]
fn every_port_names_the_line_to_add_and_serves_the_client_once_it_is_there() {
    in_namespaces(|machine| {
        let start = |kind, text: &str| Server::start(machine, kind, Some(text)).unwrap();
        let line = format!("trustedNetworks={CLIENT}\n");

        let broker = start("broker", ALL_PORTS);
        let refusals = broker.assert_names_the_line(machine);
        assert_eq!(refusals, machine.ports().len() + 6, "six ports refuse over TLS too");
        let mut doctor =
            machine.raftmq(&machine.home(), &["admin", "doctor", "-n", "127.0.0.1:9876"]);
        let findings = String::from_utf8(doctor.output().unwrap().stdout).unwrap();
        let listed = findings.lines().filter(|it| it.ends_with(&format!("last hour: {CLIENT}")));
        assert_eq!(listed.count(), 2, "the group and its name server: {findings}");
        drop(broker);
        await_no_ports(machine);
        let protocols = start("broker", &format!("{ALL_PORTS}{line}")).assert_open(machine);
        assert_eq!(protocols, ["AMQP", "HTTP", "MQTT", "Raft", "gRPC", "remoting"].into());
        await_no_ports(machine);

        for kind in ["broker", "namesrv"] {
            Server::start(machine, kind, None).unwrap().assert_names_the_line(machine);
        }
        start("namesrv", &line).assert_open(machine);

        let _back_end = start("broker", BACK_END);
        Server::start(machine, "proxy", None).unwrap().assert_names_the_line(machine);
        start("proxy", &line).assert_open(machine);
        Server::console(machine, &[]).assert_names_the_line(machine);
        Server::console(machine, &["--trustedNetworks", CLIENT]).assert_open(machine);
    });
}

#[test]
fn with_accounts_the_console_serves_a_user_from_any_address() {
    in_namespaces(|machine| {
        let accounts = "authenticationEnabled=true\nauthorizationEnabled=true\n";
        let text = format!("{ALL_PORTS}{SECRET}{FIRST_USER}{accounts}");
        let broker = Server::start(machine, "broker", Some(&text)).unwrap();
        let sign_in = |body: &str| {
            let (mut stream, mut answer) =
                (TcpStream::connect((SERVER, 8443)).unwrap(), String::new());
            stream.write_all(probes::http_request("POST /api/sign-in", body).as_bytes()).unwrap();
            stream.read_to_string(&mut answer).unwrap();
            answer
        };
        poll::until("the user signs in", BOOT_LIMIT, || {
            let answer = sign_in(r#"{"accessKey":"admin","secretKey":"another-secret"}"#);
            answer.starts_with("HTTP/1.1 200").then_some(())
        });
        let answer = sign_in("null");
        assert!(answer.starts_with("HTTP/1.1 401"), "the page shows its form: {answer}");
        broker.assert_closed(machine);
    });
}

/// A broker's console ends a moment after the broker.
fn await_no_ports(machine: &Machine) {
    poll::until("all ports are closed", BOOT_LIMIT, || machine.ports().is_empty().then_some(()));
}

#[test]
fn every_shipped_sample_is_closed() {
    in_namespaces(|machine| {
        for path in samples(&Path::new(env!("CARGO_MANIFEST_DIR")).join("conf")) {
            let name = path.file_name().unwrap().to_str().unwrap();
            let kind = ["namesrv", "proxy"].into_iter().find(|kind| name.starts_with(kind));
            let text = alone(&fs::read_to_string(&path).unwrap());
            let server = Server::start(machine, kind.unwrap_or("broker"), Some(&text));
            server.unwrap_or_else(|| panic!("{path:?} is refused")).assert_closed(machine);
            await_no_ports(machine);
        }
    });
}

#[test]
fn no_single_switch_opens_a_broker() {
    in_namespaces(|machine| {
        for switch in switches() {
            if let Some(broker) =
                Server::start(machine, "broker", Some(&format!("{ALL_PORTS}{switch}")))
            {
                broker.assert_closed(machine);
            }
            await_no_ports(machine);
        }
    });
}

#[test]
fn no_single_switch_opens_a_name_server_or_a_proxy() {
    in_namespaces(|machine| {
        let go_through = |kind| {
            for server in switches().iter().filter_map(|it| Server::start(machine, kind, Some(it)))
            {
                server.assert_closed(machine);
            }
        };
        go_through("namesrv");
        let _back_end = Server::start(machine, "broker", Some(BACK_END)).unwrap();
        go_through("proxy");
    });
}
