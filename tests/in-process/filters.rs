//! Consumers that select messages by their properties (SQL92).

use std::time::Duration;

use raftmq_net::remoting::{Language, RemotingCommand};
use raftmq_protocol::body::CheckClientBody;
use raftmq_protocol::code::{request, response};
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::heartbeat::SubscriptionData;
use tokio::time::{sleep, timeout};

use super::ask::{Ask, bodies_of, heartbeat_data, number, pull_command, send_command};
use super::cluster::{Cluster, LIMIT};

const WRONG: &str = "size > 'many'";

fn sql(expression: &str, version: i64) -> SubscriptionData {
    SubscriptionData {
        topic: "Orders".into(),
        expression_type: "SQL92".into(),
        sub_string: expression.into(),
        sub_version: version,
        ..SubscriptionData::default()
    }
}

fn heartbeat(subscription: SubscriptionData) -> RemotingCommand {
    let mut data = heartbeat_data("consumers", "client", &[]);
    data.consumer_data_set[0].subscription_data_set = vec![subscription];
    RemotingCommand::request(request::HEART_BEAT).with_body(data.encode())
}

/// A pull from queue 0. It brings its own expression, or else the group's subscription applies.
fn pull(expression: Option<&str>, offset: i64, hold_ms: i64, version: i64) -> RemotingCommand {
    let mut command = pull_command("Orders", 0, offset, hold_ms);
    let flags = if hold_ms > 0 { 2 } else { 0 } + if expression.is_some() { 4 } else { 0 };
    command.ext_fields.insert("sysFlag", flags);
    command.ext_fields.insert("subVersion", version);
    command.ext_fields.insert("expressionType", "SQL92");
    command.ext_fields.insert("subscription", expression.unwrap_or("*"));
    command
}

async fn check(ask: &Ask, at: &str, expression: &str) -> RemotingCommand {
    let body = CheckClientBody {
        client_id: "client".into(),
        group: "consumers".into(),
        subscription_data: Some(sql(expression, 1)),
    };
    let command = RemotingCommand::request(request::CHECK_CLIENT_CONFIG).with_body(body.encode());
    ask.request(at, command).await
}

#[tokio::test]
async fn an_sql92_pull_returns_matches_and_advances_past_other_messages() {
    let cluster = Cluster::start(1, "").await;
    cluster.leader().await;
    let (ask, at) = (Ask::new(), cluster.node(0).address.as_str());
    for size in 0..10 {
        let command = send_command("Orders", 0, &size.to_string(), &format!("size\u{1}{size}"));
        assert_eq!(ask.request(at, command).await.code, 0);
    }
    let answer = async |command: RemotingCommand| {
        let answer = ask.request(at, command).await;
        (answer.code, bodies_of(&answer.body), number(&answer, "nextBeginOffset"))
    };
    let refused = async |command: RemotingCommand| ask.request(at, command).await.code;
    let texts = |numbers: &[i32]| numbers.iter().map(i32::to_string).collect::<Vec<_>>();

    // No heartbeat has told the broker the group's expression. Without one the broker must not send messages,
    // because clients do not check an SQL92 expression again.
    assert_eq!(refused(pull(None, 0, 0, 5)).await, response::SUBSCRIPTION_NOT_EXIST);
    assert_eq!(ask.request(at, heartbeat(sql("size IN ('2', '7')", 5))).await.code, 0);
    assert_eq!(answer(pull(None, 0, 0, 5)).await, (0, texts(&[2, 7]), 10));
    assert_eq!(refused(pull(None, 0, 0, 6)).await, response::SUBSCRIPTION_NOT_LATEST);
    assert_eq!(answer(pull(None, 8, 0, 5)).await, (response::PULL_RETRY_IMMEDIATELY, vec![], 10));

    // Pulls with their own expression.
    let between = Some("size BETWEEN 3 AND 5");
    assert_eq!(answer(pull(between, 0, 0, 0)).await, (0, texts(&[3, 4, 5]), 10));
    let wrong = ask.request(at, pull(Some(WRONG), 0, 0, 0)).await;
    assert_eq!(wrong.code, response::SUBSCRIPTION_PARSE_FAILED);
    assert!(wrong.remark.unwrap().contains("at character 8"));

    // A waiting pull is answered with the message that matches, without those before it.
    let waits = answer(pull(None, 10, 10_000, 5));
    let sends = async {
        for size in ["1", "3", "7"] {
            let command = send_command("Orders", 0, size, &format!("size\u{1}{size}"));
            assert_eq!(ask.request(at, command).await.code, 0);
            sleep(Duration::from_millis(20)).await;
        }
    };
    let (found, ()) = timeout(LIMIT, async { tokio::join!(waits, sends) }).await.unwrap();
    assert_eq!(found, (0, texts(&[7]), 13));

    // A heartbeat with a wrong expression is accepted. The pulls that use it get the error.
    assert_eq!(ask.request(at, heartbeat(sql(WRONG, 7))).await.code, 0);
    assert_eq!(refused(pull(None, 0, 0, 7)).await, response::SUBSCRIPTION_PARSE_FAILED);
}

#[tokio::test]
async fn check_client_config_reports_sql92_syntax_errors() {
    let cluster = Cluster::start(1, "").await;
    let (ask, at) = (Ask::new(), cluster.node(0).address.as_str());
    assert_eq!(check(&ask, at, "size > 3 AND color IS NOT NULL").await.code, 0);
    let wrong = check(&ask, at, WRONG).await;
    assert_eq!(wrong.code, response::SUBSCRIPTION_PARSE_FAILED);
    assert!(wrong.remark.unwrap().contains("at character 8"));
    let nothing = RemotingCommand::request(request::CHECK_CLIENT_CONFIG);
    assert_eq!(ask.request(at, nothing).await.code, response::INVALID_PARAMETER);
}

#[tokio::test]
async fn sql92_filters_are_rejected_when_property_filtering_is_disabled() {
    let cluster = Cluster::start_with(1, "", "enablePropertyFilter=false").await;
    cluster.leader().await;
    let (ask, at) = (Ask::new(), cluster.node(0).address.as_str());
    assert_eq!(ask.send(at, "Orders", "one").await.code, 0);
    assert_eq!(ask.request(at, heartbeat(sql("size > 3", 1))).await.code, 0);
    for refused in [
        check(&ask, at, "size > 3").await,
        ask.request(at, pull(Some("size > 3"), 0, 0, 0)).await,
        ask.request(at, pull(None, 0, 0, 1)).await,
    ] {
        let remark = "The broker does not support consumer to filter message by SQL92";
        assert_eq!(
            (refused.code, refused.remark.as_deref()),
            (response::SYSTEM_ERROR, Some(remark))
        );
    }
    assert_eq!(ask.pull(at, "Orders", 0, 0).await.code, 0, "tags go on");
}

#[tokio::test]
async fn a_restarted_broker_filters_by_the_stored_subscription_before_any_heartbeat() {
    let (mut cluster, ask) = (Cluster::start(1, "").await, Ask::new());
    let by_go = |mut command: RemotingCommand| {
        command.language = Language::GO;
        command.ext_fields.insert("expressionType", "TAG");
        command
    };
    let at = cluster.node(cluster.leader().await).address.clone();
    for size in ["1", "2"] {
        let command = send_command("Orders", 0, size, &format!("size\u{1}{size}"));
        assert_eq!(ask.request(&at, command).await.code, 0);
    }
    let unknown = ask.request(&at, by_go(pull(None, 0, 0, 0))).await;
    assert_eq!(unknown.code, response::SUBSCRIPTION_NOT_EXIST);
    let by_tags = SubscriptionData::from_tags("Orders", "*", 6).unwrap();
    for (subscription, expected) in [(sql("size = 2", 5), &["2"][..]), (by_tags, &["1", "2"])] {
        let beat = ask.request(&cluster.node(0).address, by_go(heartbeat(subscription))).await;
        assert_eq!(beat.code, 0);
        cluster.kill(0);
        cluster.restart(0).await;
        let at = &cluster.node(cluster.leader().await).address;
        let answer = ask.request(at, by_go(pull(None, 0, 0, 0))).await;
        assert_eq!(bodies_of(&answer.body), expected, "{answer:?}");
        let newer = ask.request(at, by_go(pull(None, 0, 0, 7))).await;
        assert_eq!(newer.code, response::SUBSCRIPTION_NOT_EXIST);
    }
}
