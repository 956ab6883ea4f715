//! `raftmq admin searchMsg` on a real cluster.

use raftmq_client::{Client, ClientOptions, Message, Producer, ProducerOptions};
use serde_json::Value;

use crate::support::cluster::Cluster;

const ORDERS: usize = 300;

#[test]
fn message_search_filters_by_text_sql_or_time_and_exports_complete_messages() {
    let cluster = Cluster::start();
    cluster.admin(&["updateTopic", "-c", "RaftCluster", "-t", "Orders", "-r", "3", "-w", "3"]);
    // Long enough that the client compresses the body.
    let long = format!("{} the needle", "hay ".repeat(5_000));
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let client = Client::start(ClientOptions::new(&cluster.name_servers())).await.unwrap();
        let producer = Producer::start(&client, ProducerOptions::new("checkout")).unwrap();
        let orders = (0..ORDERS).map(|order| format!("order {order};").into_bytes());
        for (at, body) in orders.chain([b"\xff\x1b[2J".to_vec(), long.clone().into()]).enumerate() {
            let tag = if at % 2 == 0 { "even" } else { "odd" };
            producer.send(&Message::new("Orders", body).with_tag(tag)).await.unwrap();
        }
    });
    let search =
        |more: &[&str]| cluster.ask_admin(&[&["searchMsg", "-t", "Orders"], more].concat());
    let found = |more: &[&str]| -> Vec<Value> {
        let answer = search(&[more, &["-o", "json"]].concat());
        assert!(answer.success(), "{answer:?}");
        answer.printed.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    };
    let all = found(&[]);
    assert_eq!(all.len(), ORDERS + 2);
    assert_eq!(
        all.iter().filter(|it| it["bodyBase64"] == "/xtbMko=" && it["body"].is_null()).count(),
        1
    );
    assert_eq!(found(&["--text", "needle"])[0]["body"], long);
    assert_eq!(found(&["--text", "order 29"]).len(), 11);
    assert_eq!(found(&["--text", "order 29", "--sql", "TAGS = 'even'"]).len(), 5);
    assert_eq!(found(&["-m", "7"]).len(), 7);
    let stored_ms = |message: &Value| message["storeTimestamp"].as_i64().unwrap();
    let middle_ms = stored_ms(&all[ORDERS / 6]);
    let earlier = all.iter().filter(|message| stored_ms(message) < middle_ms).count();
    assert_eq!(found(&["-e", &middle_ms.to_string()]).len(), earlier);
    assert_eq!(found(&["-b", &middle_ms.to_string()]).len(), all.len() - earlier);

    let table = search(&["--text", "[2J"]);
    assert!(
        table.printed.contains("\\u001b[2J") && table.problem.contains("found 1 in 302 of 302"),
        "{table:?}"
    );
    let wrong = search(&["--sql", "TAGS ="]);
    assert!(wrong.code == 1 && wrong.problem.contains("wrong at character"), "{wrong:?}");
}
