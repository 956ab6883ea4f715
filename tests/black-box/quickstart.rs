//! The README's first command: it starts a group, kills its leader, and counts every message. It leaves no
//! process behind.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Output};
use std::time::Duration;

use crate::support::ports::HeldPorts;
use crate::support::process::Process;
use crate::support::{admin, poll};

const LIMIT: Duration = Duration::from_secs(60);

/// The other ports of a quickstart, relative to the base port.
const STEPS: [u16; 10] = [1, 2, 3, 4, 5, 6, 7, 11, 12, 13];

fn demo(directory: &Path, base_port: u16) -> Output {
    Command::new(env!("CARGO_BIN_EXE_raftmq"))
        .args(["quickstart", "--demo", "--messages", "4000"])
        .args(["--base-port", &base_port.to_string(), "--dir"])
        .arg(directory)
        .output()
        .unwrap()
}

fn value(table: &str, name: &str) -> u64 {
    let line = table.lines().find(|line| line.starts_with(name));
    let line = line.unwrap_or_else(|| panic!("no {name} in {table}"));
    line.split_whitespace().nth(1).unwrap().parse().unwrap()
}

#[test]
fn the_demo_loses_nothing_and_can_be_run_again() {
    let directory = tempfile::tempdir().unwrap();
    let ports = HeldPorts::with_steps(&STEPS);
    let base = ports.numbers()[0];
    for _ in 0..2 {
        let output = demo(directory.path(), base);
        let table = String::from_utf8_lossy(&output.stdout).into_owned();
        let problem = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{table}{problem}");
        assert!(problem.contains("kill -9 of the leader"), "nobody was killed: {problem}");
        assert_eq!(value(&table, "sent"), 4000, "{table}");
        assert_eq!(value(&table, "acknowledged"), 4000, "{table}{problem}");
        assert_eq!(value(&table, "lost"), 0, "{table}{problem}");
        assert!(!directory.path().join("demo/store-n0").exists());
        // The name server's port is free again, so the processes have ended.
        TcpListener::bind((Ipv4Addr::LOCALHOST, base)).unwrap();
    }
}

#[test]
fn quickstart_reports_a_port_in_use_and_suggests_base_port() {
    let ports = HeldPorts::with_steps(&STEPS);
    let port = ports.numbers()[0];
    let _taken = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let output = demo(directory.path(), port);
    let problem = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success());
    assert!(problem.contains(&format!("port {port} is in use")), "{problem}");
    assert!(problem.contains("--base-port"), "{problem}");
}

#[test]
fn a_quickstart_that_is_killed_leaves_no_process_behind() {
    let directory = tempfile::tempdir().unwrap();
    let ports = HeldPorts::with_steps(&STEPS);
    let base = ports.numbers()[0].to_string();
    let mut command = Command::new(env!("CARGO_BIN_EXE_raftmq"));
    command.args(["quickstart", "--base-port", &base, "--dir"]).arg(directory.path());
    let mut parent = Process::spawn("quickstart", command, &directory.path().join("parent.log"));
    parent.await_line("Stop with Ctrl-C", LIMIT);
    let answers = |port: &u16| TcpStream::connect((Ipv4Addr::LOCALHOST, *port)).is_ok();
    let serving: Vec<u16> = ports.numbers().into_iter().filter(answers).collect();
    assert_eq!(serving.len(), 11, "a NameServer, the console, and three ports for each broker");
    let endpoints =
        Vec::from_iter(ports.numbers()[5..8].iter().map(|port| format!("127.0.0.1:{port}")))
            .join(";");
    assert!(parent.said(&endpoints), "{}", parent.tail());
    let is_open = |port: &u16| TcpStream::connect((Ipv4Addr::new(127, 0, 0, 2), *port)).is_ok();
    assert!(!serving.iter().any(is_open), "nobody has an account, so only 127.0.0.1 is served");
    let console = format!("console     http://127.0.0.1:{}/", ports.numbers()[4]);
    assert!(parent.said(&console), "{}", parent.tail());
    parent.kill();
    poll::until("no port answers", LIMIT, || (!serving.iter().any(answers)).then_some(()));
    for member in 0..3 {
        let log = std::fs::read_to_string(directory.path().join(format!("broker-n{member}.log")));
        let log = log.unwrap();
        assert!(log.contains("is gone: stopping"), "not an orderly stop: {log}");
    }
}

#[test]
fn admin_doctor_warns_when_quickstart_listens_on_all_interfaces_without_authentication() {
    let directory = tempfile::tempdir().unwrap();
    let ports = HeldPorts::with_steps(&STEPS);
    let base = ports.numbers()[0];
    let mut command = Command::new(env!("CARGO_BIN_EXE_raftmq"));
    command
        .args(["quickstart", "--all-addresses", "--base-port", &base.to_string(), "--dir"])
        .arg(directory.path());
    let mut parent = Process::spawn("quickstart", command, &directory.path().join("parent.log"));
    parent.await_line("Stop with Ctrl-C", LIMIT);
    TcpStream::connect((Ipv4Addr::new(127, 0, 0, 2), base + 1)).unwrap();
    let said = admin::run(&["doctor", "-n", &format!("127.0.0.1:{base}")]);
    assert!(said.printed.contains("clients need no account"), "{said:?}");
    parent.terminate();
}

#[test]
fn quickstart_starts_with_accounts_in_the_brokers_files_alone() {
    let directory = tempfile::tempdir().unwrap();
    let ports = HeldPorts::with_steps(&STEPS);
    let base = ports.numbers()[0];
    let lines = "# The lines below are kept, and override those above.\n\
                 authenticationEnabled=true\nauthorizationEnabled=true\n\
                 initAuthenticationUser={\"username\":\"root\",\"password\":\"secret\"}\n";
    for member in 0..3 {
        std::fs::write(directory.path().join(format!("broker-n{member}.conf")), lines).unwrap();
    }
    let mut command = Command::new(env!("CARGO_BIN_EXE_raftmq"));
    command.args(["quickstart", "--base-port", &base.to_string(), "--dir"]).arg(directory.path());
    let mut parent = Process::spawn("quickstart", command, &directory.path().join("parent.log"));
    parent.await_line("Stop with Ctrl-C", LIMIT);
    parent.terminate();
}

#[test]
fn quickstart_serves_mqtt_and_amqp_and_keeps_user_config_edits() {
    let directory = tempfile::tempdir().unwrap();
    let ports = HeldPorts::with_steps(&[&STEPS[..], &[21, 22, 23, 31, 32, 33]].concat());
    let base = ports.numbers()[0];
    let start = |log: &str, flags: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_raftmq"));
        command
            .args(["quickstart", "--base-port", &base.to_string(), "--dir"])
            .arg(directory.path())
            .args(flags);
        let parent = Process::spawn("quickstart", command, &directory.path().join(log));
        parent.await_line("Stop with Ctrl-C", LIMIT);
        parent
    };
    let connect = |port| TcpStream::connect((Ipv4Addr::LOCALHOST, port));
    start("first.log", &[]).terminate();
    poll::until("no port answers", LIMIT, || {
        ports.numbers().iter().all(|it| connect(*it).is_err()).then_some(())
    });
    let file = directory.path().join("broker-n0.conf");
    let edited = std::fs::read_to_string(&file).unwrap() + "mqttKeepAliveMax=77\n";
    std::fs::write(file, edited.replace('\n', "\r\n")).unwrap();

    let mut parent = start("second.log", &["--mqtt", "--amqp"]);
    assert!(parent.said(&format!("MQTT        127.0.0.1:{};", base + 21)), "{}", parent.tail());
    let config = admin::run(&["getBrokerConfig", "-b", &format!("127.0.0.1:{}", base + 1)]).printed;
    assert!(
        config.lines().any(|it| it.starts_with("mqttKeepAliveMax") && it.ends_with("77")),
        "{config}"
    );
    let openings: [(u16, &[u8]); 2] =
        [(21, b"\x10\x0c\0\x04MQTT\x04\x02\0\0\0\0"), (31, b"AMQP\0\0\x09\x01")];
    let _clients = openings.map(|(step, opening)| {
        poll::until("the gateway answers", LIMIT, || {
            let mut client = connect(base + step).ok()?;
            client.write_all(opening).and_then(|()| client.read_exact(&mut [0; 4])).ok()?;
            Some(client)
        })
    });
    let status = admin::run(&["status", "-o", "json", "-n", &format!("127.0.0.1:{base}")]).printed;
    assert!(status.contains(r#""clients": 2"#), "{status}");
    parent.terminate();
}
