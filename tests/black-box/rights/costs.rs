//! Sends the most expensive requests we can build to each port, at 1 MB and at the port's size limit.
//!
//! No request uses more memory than the manual states or gets a much larger response, and the servers
//! keep running. Time is only reported; with `--no-capture` the test prints its table.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, SocketAddr};
use std::time::Instant;

use raftmq_model::Proto;
use serde_json::json;

use super::link::{Browser, Grpc, Remoting, Signer, blocking};
use super::site::{GROUP, Site};
use super::tenants::{popping, sending};
use crate::support::process::Process;

const MB: usize = 1_000_000;
/// A request may use this multiple of its size in memory, plus `MEMORY_MORE_BYTES`.
const MEMORY_MULTIPLE: usize = 8;
const MEMORY_MORE_BYTES: usize = 96 << 20;
/// A response without messages may exceed its request's size by at most this much.
const ANSWER_MORE_BYTES: usize = 3 << 20;
/// Below the limits on the numbers of objects and of values in JSON.
const OBJECTS: usize = 65_000;
const VALUES: usize = 260_000;

/// The bytes of a request and of its answer, and what the answer said.
type Exchange = (usize, usize, String);
/// A name, and a function that sends a request of about the given size, or smaller to stay within another limit.
type Request<'a> = (&'static str, &'a dyn Fn(usize) -> Exchange);

fn status_kib(process: &Process, key: &str) -> usize {
    let status = std::fs::read_to_string(format!("/proc/{}/status", process.id())).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix(key)).unwrap();
    line.split_whitespace().next().unwrap().parse().unwrap()
}

/// Measures each request at 1 MB and at `limit_bytes`.
fn measure(port: &str, process: &Process, limit_bytes: usize, requests: &[Request<'_>]) {
    let mut too_costly = Vec::new();
    for (name, request) in requests {
        for bytes in [MB, limit_bytes] {
            // Reset the process's peak memory counter.
            std::fs::write(format!("/proc/{}/clear_refs", process.id()), "5").unwrap();
            let (before_kib, began) = (status_kib(process, "VmRSS:"), Instant::now());
            let (sent, answered, said) = request(bytes);
            let (took_ms, peak_kib) = (began.elapsed().as_millis(), status_kib(process, "VmHWM:"));
            let grown = peak_kib.saturating_sub(before_kib) << 10;
            let (grown_mib, peak_mib) = (grown >> 20, peak_kib >> 10);
            let row = format!(
                "| {port} | {name} | {sent} B | +{grown_mib} MiB of {peak_mib} | {took_ms} ms | {answered} B: {said:.70} |"
            );
            println!("{row}");
            if grown > MEMORY_MULTIPLE * sent + MEMORY_MORE_BYTES
                || answered > sent + ANSWER_MORE_BYTES
            {
                too_costly.push(row);
            }
        }
    }
    assert_eq!(too_costly, Vec::<String>::new());
}

/// Entries with commas between them, as many as fit `bytes` and `count_max`.
fn list(bytes: usize, count_max: usize, entry: impl Fn(usize) -> String) -> String {
    let count = count_max.min(bytes / (entry(count_max).len() + 1));
    Vec::from_iter((0..count).map(entry)).join(",")
}

fn remoting(
    address: SocketAddr,
    code: i32,
    fields: serde_json::Value,
    body: impl AsRef<[u8]>,
) -> Exchange {
    let (mut server, sent) =
        (Remoting::to(address), fields.to_string().len() + body.as_ref().len());
    let answer = server.call(Signer::NOBODY, code, fields, body.as_ref());
    (sent, server.heard.len(), format!("{} {}", answer.code, answer.remark))
}

fn site() -> Site {
    let site = Site::with_group(1, "");
    site.order("updateTopic -c RaftCluster -t T -r 8 -w 8");
    site.order("updateTopic -c RaftCluster -t L -a +message.type=LITE");
    site.order("updateSubGroup -c RaftCluster -g g");
    site
}

fn nested_keys() -> String {
    format!(r#"{}"a":1}}{}"#, "{".repeat(30), ":1}".repeat(29))
}

#[test]
fn huge_requests_to_a_broker_use_bounded_memory() {
    let site = site();
    let ask = |code, fields, body: String| remoting(site.broker(0), code, fields, body);
    let in_body = |code, body| ask(code, json!({}), body);
    let tags = |bytes, count| list(bytes, count, |n| format!("{n:x}")).replace(',', "||");
    measure(
        "broker",
        &site.processes[1],
        16 * MB,
        &[
            ("pull with many tags", &|bytes| {
                let fields = json!({
                    "consumerGroup": "g", "topic": "T", "queueId": 0, "queueOffset": 0, "maxMsgNums": 1, "sysFlag": 4,
                    "subscription": tags(bytes * 3 / 4, 1_900_000),
                });
                ask(11, fields, String::new())
            }),
            ("pop of a topic with a long name", &|bytes| {
                ask(200_050, popping("g", &"t".repeat(bytes), 1), String::new())
            }),
            ("batch of tiny messages", &|bytes| {
                let message =
                    [&[23_u32, 0, 0, 0, 1].map(u32::to_be_bytes).concat()[..], b"x\0\0"].concat();
                let mut fields = sending("T", "");
                fields["m"] = true.into();
                remoting(
                    site.broker(0),
                    320,
                    fields,
                    message.repeat((bytes / message.len()).min(65_536)),
                )
            }),
            ("heartbeat: long id, many groups", &|bytes| {
                let groups =
                    list(bytes.min(MB), OBJECTS, |n| format!(r#"{{"groupName":"{n:x}"}}"#));
                in_body(
                    34,
                    format!(
                        r#"{{"clientID":"{}","producerDataSet":[{groups}]}}"#,
                        "c".repeat(1_000)
                    ),
                )
            }),
            ("heartbeat: one group many times", &|bytes| {
                let bytes = bytes.min(MB) / 2;
                let (same, topics) = (
                    list(bytes, OBJECTS, |_| r#"{"groupName":"g"}"#.into()),
                    list(bytes, OBJECTS / 2, |n| format!(r#"{{"topic":"{n:x}"}}"#)),
                );
                in_body(
                    34,
                    format!(
                        r#"{{"clientID":"c","consumerDataSet":[{same},{{"groupName":"g","subscriptionDataSet":[{topics}]}}]}}"#
                    ),
                )
            }),
            ("empty groups to create", &|bytes| {
                in_body(
                    225,
                    format!(
                        r#"{{"groupConfigList":[{}]}}"#,
                        list(bytes, bytes / 16, |_| "{}".into())
                    ),
                )
            }),
            ("group with many attributes", &|bytes| {
                in_body(
                    200,
                    format!(
                        r#"{{"groupName":"g","attributes":{{{}}}}}"#,
                        list(bytes, VALUES, |n| format!(r#""{n:x}":"""#))
                    ),
                )
            }),
            ("locks on many queues", &|bytes| {
                let queues = list(bytes, 16_384, |n| {
                    format!(r#"{{"topic":"T","brokerName":"{GROUP}","queueId":{n}}}"#)
                });
                in_body(
                    41,
                    format!(
                        r#"{{"consumerGroup":"g","clientId":"{}","mqSet":[{queues}]}}"#,
                        "c".repeat(1_000)
                    ),
                )
            }),
            ("many lite topics", &|bytes| {
                let (topic, names) =
                    ("t".repeat(1_000), list(bytes, VALUES, |n| format!(r#""{n:x}""#)));
                let change = format!(
                    r#"{{"action":"PARTIAL_REMOVE","clientId":"c","group":"g","topic":"{topic}","liteTopicSet":[{names}]}}"#
                );
                in_body(200_071, format!(r#"{{"subscriptionSet":[{change}]}}"#))
            }),
            ("objects as keys within keys", &|bytes| {
                in_body(41, nested_keys() + &" ".repeat(bytes * 3 / 4))
            }),
        ],
    );
    site.order("sendMessage -t T -p alive");
}

#[test]
fn huge_requests_to_a_name_server_use_bounded_memory() {
    let site = site();
    let ask = |code, fields, body: String| remoting(site.name_server(), code, fields, body);
    let long = |code, field: &str, bytes| {
        let mut fields = json!({"namespace": "n", "key": "k", "topic": "T", "brokerName": "b", "brokerAddr": "127.0.0.1:1"});
        fields[field] = "x".repeat(bytes).into();
        ask(code, fields, String::new())
    };
    let register = |body: Vec<u8>, is_compressed: bool| {
        let fields = json!({
            "clusterName": "c", "brokerName": "b", "brokerAddr": "127.0.0.1:1", "brokerId": 0, "compressed": is_compressed,
        });
        remoting(site.name_server(), 103, fields, body)
    };
    let table = |entries| {
        format!(r#"{{"topicConfigSerializeWrapper":{{"topicConfigTable":{{{entries}}}}}}}"#)
            .into_bytes()
    };
    measure(
        "name server",
        &site.processes[0],
        16 * MB,
        &[
            ("route of a long name", &|bytes| long(105, "topic", bytes)),
            ("long key", &|bytes| long(101, "key", bytes)),
            ("long value", &|bytes| long(100, "value", bytes)),
            ("empty queues of a topic", &|bytes| {
                ask(
                    217,
                    json!({"topic": "T"}),
                    format!(r#"{{"queueDatas":[{}]}}"#, list(bytes, bytes / 16, |_| "{}".into())),
                )
            }),
            ("many settings", &|bytes| {
                ask(318, json!({}), list(bytes, bytes, |n| format!("k{n}=v")).replace(',', "\n"))
            }),
            ("many groups for a controller", &|bytes| {
                ask(
                    1006,
                    json!({}),
                    format!("[{}]", list(bytes, VALUES, |n| format!(r#""{n:x}""#))),
                )
            }),
            ("objects as keys within keys", &|bytes| {
                register((nested_keys() + &" ".repeat(bytes)).into_bytes(), false)
            }),
            ("registration of empty topics", &|bytes| {
                register(table(list(bytes, bytes, |n| format!(r#""{n:x}":{{}}"#))), false)
            }),
            ("registration of filter servers", &|bytes| {
                register(
                    format!(
                        r#"{{"filterServerList":[{}]}}"#,
                        list(bytes, bytes, |_| r#""""#.into())
                    )
                    .into_bytes(),
                    false,
                )
            }),
            ("registration that inflates", &|bytes| register(deflated_zeros(bytes), true)),
        ],
    );
    site.order("sendMessage -t T -p alive");
}

/// Returns a zlib stream of about `bytes` bytes that inflates a thousandfold.
fn deflated_zeros(bytes: usize) -> Vec<u8> {
    let mut encoder = flate2::write::ZlibEncoder::new(Vec::new(), flate2::Compression::best());
    let mut block = || {
        encoder.write_all(&vec![0; 1 << 20]).and_then(|()| encoder.flush()).unwrap();
        std::mem::take(encoder.get_mut())
    };
    let (first, next) = (block(), block());
    [first, next.repeat(bytes / next.len())].concat()
}

#[test]
fn huge_grpc_requests_use_bounded_memory() {
    let site = site();
    let ask = |method: &str, request: Proto| {
        let call = Grpc::to(site.grpc(0)).call(Signer::NOBODY, "c", method, &request.0);
        let status = Proto(call.heard.get(5..).unwrap_or_default().to_vec())
            .all(1)
            .next()
            .unwrap_or_default();
        let said = if call.code() == 0 {
            String::from_utf8_lossy(&call.heard).into()
        } else {
            status.text(2)
        };
        (request.0.len(), call.heard.len(), format!("{} {said}", call.code()))
    };
    let repeated = |one: Proto, bytes: usize, count_max: usize| {
        Proto(one.0.repeat(count_max.min(bytes / one.0.len())))
    };
    let empty =
        |field, bytes, count_max| repeated(Proto::new().with_text(field, ""), bytes, count_max);
    let message =
        |system: Proto| Proto::new().with(1, Proto::named("T")).with(3, system.with_text(3, "id"));
    let sends = |message: Proto, bytes| {
        ask("SendMessage", repeated(Proto::new().with(1, message), bytes, 1_024))
    };
    let of_group = |rest: Proto| rest.with(1, Proto::named("g")).with(2, Proto::named("T"));
    measure(
        "gRPC",
        &site.processes[1],
        17 * MB,
        &[
            ("empty messages", &|bytes| ask("SendMessage", empty(1, bytes, bytes))),
            ("messages with empty keys", &|bytes| {
                sends(message(empty(2, bytes, 1_024)).with_text(4, "x"), bytes)
            }),
            ("messages with many properties", &|bytes| {
                let with = |message: Proto, n| {
                    message.with(2, Proto::new().with_text(1, &format!("{n:x}")).with_text(2, "v"))
                };
                sends((0..256).fold(message(Proto::new()), with), bytes)
            }),
            ("bodies that inflate", &|bytes| {
                sends(
                    message(Proto::new().with_number(5, 2))
                        .with(4, Proto(deflated_zeros(bytes / 1_100 + 4_000))),
                    bytes,
                )
            }),
            ("empty acknowledgements", &|bytes| {
                ask("AckMessage", of_group(empty(3, bytes, bytes)))
            }),
            ("acknowledgements with long handles", &|bytes| {
                let entry = Proto::new().with(
                    3,
                    Proto::new()
                        .with_text(2, &format!("0 1 1 0 0 {GROUP} 0 0 0 {}", "x".repeat(900))),
                );
                ask("AckMessage", of_group(repeated(entry, bytes, 1_024)))
            }),
            ("route with many addresses", &|bytes| {
                let address =
                    Proto::new().with(2, Proto::new().with_text(1, "h").with_number(2, 1));
                ask(
                    "QueryRoute",
                    Proto::new()
                        .with(1, Proto::named("T"))
                        .with(2, repeated(address, bytes, bytes)),
                )
            }),
            ("many lite topics", &|bytes| {
                let names = repeated(Proto::new().with_text(4, "x"), bytes, 100_000);
                ask(
                    "SyncLiteSubscription",
                    names.with(2, Proto::named("L")).with(3, Proto::named("g")),
                )
            }),
            ("settings with empty topics", &|bytes| {
                ask(
                    "Telemetry",
                    Proto::new().with(2, Proto::new().with(5, empty(1, bytes, MB / 2))),
                )
            }),
            ("receive with many tags", &|bytes| {
                let filter = Proto::new().with_number(1, 1).with_text(2, &"a||".repeat(bytes / 3));
                ask("ReceiveMessage", Proto::new().with(1, Proto::named("g")).with(3, filter))
            }),
        ],
    );
    site.order("sendMessage -t T -p alive");
}

#[test]
fn huge_console_requests_use_bounded_memory() {
    let mut site = site();
    site.start_console();
    let ask = |name: &str, body: String| {
        let (status, answer) =
            Browser::at(site.console(), Signer::NOBODY).call(name, body.as_bytes());
        (body.len(), answer.len(), format!("{status} {}", String::from_utf8_lossy(&answer)))
    };
    let command = |name: &str, flags: String| {
        ask("command", format!(r#"{{"name":"{name}","flags":{{{flags}}}}}"#))
    };
    let long = |bytes| "x".repeat(bytes);
    // Slightly below the limit, to leave space for the rest of the request.
    measure(
        "console",
        &site.processes[2],
        (1 << 20) - 200,
        &[
            ("long user", &|bytes| {
                ask("sign-in", format!(r#"{{"accessKey":"{}","secretKey":"s"}}"#, long(bytes)))
            }),
            ("long topic", &|bytes| ask("topic", format!(r#""{}""#, long(bytes)))),
            ("long group", &|bytes| ask("group", format!(r#""{}""#, long(bytes)))),
            ("long command", &|bytes| command(&long(bytes), String::new())),
            ("many flags", &|bytes| {
                command("status", list(bytes, bytes, |n| format!(r#""{n:x}":"""#)))
            }),
            ("long message", &|bytes| {
                command("sendMessage", format!(r#""topic":"T","body":"{}""#, long(bytes)))
            }),
            ("many resources in a rule", &|bytes| {
                let flags = r#""clusterName":"RaftCluster","subject":"User:u","actions":"Sub","decision":"Allow""#;
                command(
                    "updateAcl",
                    format!(r#"{flags},"resources":"{}""#, list(bytes, bytes, |_| "*".into())),
                )
            }),
            ("search with many numbers", &|bytes| {
                ask(
                    "messages",
                    format!(
                        r#"{{"x":[{}],"by":"id","id":""}}"#,
                        list(bytes, VALUES, |_| "1".into())
                    ),
                )
            }),
            ("search with many objects", &|bytes| {
                ask(
                    "messages",
                    format!(
                        r#"{{"x":[{}],"by":"id","id":""}}"#,
                        list(bytes, OBJECTS, |_| r#"{"":1}"#.into())
                    ),
                )
            }),
            ("search of many spans", &|bytes| {
                let span = |_| {
                    format!(
                        r#"{{"queue":{{"topic":"T","brokerName":"{GROUP}","queueId":0}},"first":0,"end":9}}"#
                    )
                };
                ask("messages", format!(r#"{{"by":"rest","rest":[{}]}}"#, list(bytes, bytes, span)))
            }),
        ],
    );
}

/// These ports read a few KiB of a stranger's request at most, so there is little to vary.
#[test]
fn huge_requests_to_the_metrics_and_raft_ports_use_bounded_memory() {
    let mut site = Site::with_name_server("");
    let port = site.metrics(0).port();
    let exports = format!(
        "metricsExporterType=PROM\nmetricsPromExporterHost=127.0.0.1\nmetricsPromExporterPort={port}\n"
    );
    site.start_member(0, [0], &exports);
    let ask = |address, request: Vec<u8>| {
        let (mut stream, mut answer) = (blocking(address), Vec::new());
        // The server may end the connection at any time.
        let _ = stream
            .get_mut()
            .write_all(&request)
            .and_then(|()| stream.get_ref().shutdown(Shutdown::Write));
        let _ = stream.read_to_end(&mut answer);
        (
            request.len(),
            answer.len(),
            String::from_utf8_lossy(&answer).lines().next().unwrap_or("closed").to_owned(),
        )
    };
    let http = |text: String| ask(site.metrics(0), text.into_bytes());
    measure(
        "metrics",
        &site.processes[1],
        16 * MB,
        &[
            ("long path", &|bytes| http(format!("GET /{} HTTP/1.1\r\n\r\n", "x".repeat(bytes)))),
            ("many headers", &|bytes| {
                http(format!("GET /metrics HTTP/1.1\r\n{}\r\n", "a:b\r\n".repeat(bytes / 5)))
            }),
            ("long body", &|bytes| {
                http(format!(
                    "GET /metrics HTTP/1.1\r\nContent-Length: {bytes}\r\n\r\n{}",
                    "x".repeat(bytes)
                ))
            }),
        ],
    );
    let framed = |length: usize, bytes| {
        ask(site.raft(0), [&(length as u32).to_be_bytes()[..], &vec![1; bytes]].concat())
    };
    measure(
        "members",
        &site.processes[1],
        16 * MB,
        &[
            ("long handshake", &|bytes| framed(bytes, bytes)),
            ("length of 4 GiB", &|bytes| framed(u32::MAX as usize, bytes)),
            ("empty frames", &|bytes| ask(site.raft(0), vec![0; bytes])),
        ],
    );
    site.order(&format!("raftStatus -b {}", site.broker(0)));
}
