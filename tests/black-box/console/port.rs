//! Requests that the console's HTTP server rejects.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};

use serde_json::{Value, json};

use super::{LIMIT, console};
use crate::support::cluster::Cluster;
use crate::support::ports::HeldPorts;

const JSON: &str = "Content-Type: application/json\r\n";

/// An HTTP client with a console session.
struct Caller {
    port: u16,
    headers: String,
}

impl Caller {
    fn sign_in(port: u16) -> Caller {
        let mut caller = Caller { port, headers: "Host: localhost\r\n".to_owned() };
        let answer = caller.call("sign-in", &Value::Null);
        let body: Value = serde_json::from_str(answer.lines().last().unwrap()).unwrap();
        caller.headers += &format!("Authorization: Bearer {}\r\n", body["token"].as_str().unwrap());
        caller
    }

    fn send(&self, request: &str, headers: &str, body: &str) -> String {
        let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, self.port)).unwrap();
        stream.set_read_timeout(Some(LIMIT)).unwrap();
        let end = format!("Connection: close\r\nContent-Length: {}\r\n\r\n", body.len());
        stream.write_all(format!("{request} HTTP/1.1\r\n{headers}{end}{body}").as_bytes()).unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        answer
    }

    fn call(&self, name: &str, body: &Value) -> String {
        let headers = format!("{}{JSON}", self.headers);
        self.send(&format!("POST /api/{name}"), &headers, &body.to_string())
    }

    fn command(&self, name: &str, flags: &Value) -> String {
        self.call("command", &json!({"name": name, "flags": flags}))
    }
}

#[track_caller]
fn expect(answer: &str, status: u16, part: &str) {
    assert!(answer.starts_with(&format!("HTTP/1.1 {status}")) && answer.contains(part), "{answer}");
}

#[test]
fn the_console_rejects_cross_site_requests_bad_input_and_writes_when_read_only() {
    let (cluster, held) = (Cluster::start(), HeldPorts::new(2));
    let ports = held.numbers();
    let _usual = console(&cluster, ports[0], &["--hostName", "mq.example"]);
    let caller = Caller::sign_in(ports[0]);
    other_sites_are_refused(&caller);
    bad_input_is_named(&caller);
    nothing_beside_the_cluster_is_reached(&caller);

    let _read_only = console(&cluster, ports[1], &["--readOnly"]);
    let reader = Caller::sign_in(ports[1]);
    let topic = json!({"clusterName": "RaftCluster", "topic": "New"});
    expect(&reader.command("raftStatus", &json!({})), 200, "Leader");
    expect(&reader.command("updateTopic", &topic), 403, "--readOnly");
    expect(&caller.command("updateTopic", &topic), 200, r#""failure":null"#);
}

fn other_sites_are_refused(caller: &Caller) {
    for host in ["MQ.example:443", "[::1]:1", "127.0.0.1"] {
        expect(&caller.send("GET /", &format!("Host: {host}\r\n"), ""), 200, "default-src 'none'");
    }
    for host in ["other.example", "127.0.0.1.example", "localhost.example"] {
        expect(&caller.send("GET /", &format!("Host: {host}\r\n"), ""), 403, "--hostName");
    }
    let own = &caller.headers;
    let with = |headers: String| caller.send("POST /api/brokers", &headers, "");
    expect(&with(format!("{own}{JSON}Origin: http://localhost\r\n")), 200, "RaftNode00");
    for origin in ["http://other.example", "http://localhost:1", "null"] {
        expect(&with(format!("{own}{JSON}Origin: {origin}\r\n")), 403, "another site");
    }
    expect(&with(format!("{own}Content-Type: text/plain\r\n")), 403, "Content-Type");
    expect(&with(format!("Host: localhost\r\n{JSON}")), 401, "sign in");
    expect(&caller.send("GET /api/brokers", own, ""), 405, "POST a call");
}

fn bad_input_is_named(caller: &Caller) {
    expect(&caller.send("GET /../mod.rs", &caller.headers, ""), 404, "no such file");
    expect(&caller.call("command", &json!([1])), 400, "JSON");
    // Including its quotes, the JSON string is one byte over the limit.
    expect(&caller.call("topic", &json!("x".repeat((1 << 20) - 1))), 413, "at most");
    expect(&caller.command("topicStatus", &json!({})), 400, "--topic");
    let queue = json!({"topic": "TBW102", "brokerName": "RaftNode00", "queueId": 0});
    let span = |first: i64| json!({"queue": queue, "first": first, "end": i64::MAX});
    let search = json!({"by": "rest", "rest": [span(i64::MIN), span(i64::MAX - 1)]});
    expect(&caller.call("messages", &search), 200, r#""messages":[]"#);
}

fn nothing_beside_the_cluster_is_reached(caller: &Caller) {
    let folder = tempfile::tempdir().unwrap();
    let stranger = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let address = stranger.local_addr().unwrap();
    for (name, flags, why) in [
        (
            "exportConfigs",
            json!({"clusterName": "RaftCluster", "filePath": folder.path()}),
            "not run",
        ),
        ("status", json!({"watch": "1"}), "with --watch"),
        ("status", json!({"namesrvAddr": address}), "with --namesrvAddr"),
        ("consumeMessage", json!({"topic": "TBW102"}), "without --resendTo"),
        ("updateTopic", json!({"topic": "New", "brokerAddr": address}), "not a broker"),
    ] {
        expect(&caller.command(name, &flags), 403, why);
    }
    let id = format!("7F000001{:08X}{:016X}", address.port(), 0);
    expect(&caller.call("messages", &json!({"by": "id", "id": id})), 200, r#""messages":[]"#);
    stranger.set_nonblocking(true).unwrap();
    assert_eq!(stranger.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
}
