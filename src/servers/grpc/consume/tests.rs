//! Tests a front end against a mock broker whose POP responses the test controls.

#![allow(clippy::unwrap_used)]

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use bytes::BytesMut;
use futures_util::StreamExt as _;
use raftmq_net::remoting::{
    Connection, RemotingCommand, RemotingServer, Request, RequestHandler, ServerOptions,
};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::front_end::{USER, USER_SIGNATURE};
use raftmq_protocol::group::SubscriptionGroupConfig;
use raftmq_protocol::record::RecordParts;
use raftmq_protocol::route::{BrokerData, TopicRouteData};
use raftmq_protocol::topic::{TopicConfig, permission};
use tokio::sync::mpsc;
use tokio::time::{Duration, Instant, timeout};

use crate::call::Call;
use crate::wire::{self, Code, ReceiveMessageRequest, Received, Resource};
use crate::{FrontEnd, Options, Signatures};

const ANY_PORT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);
const LIMIT: Duration = Duration::from_secs(30);

/// A mock name server and broker. It forwards requests about messages and access to the test.
struct Broker(mpsc::Sender<Request>);

impl RequestHandler for Broker {
    fn handle(&self, asked: Request) {
        let body = match asked.command.code {
            request::POP_MESSAGE
            | request::CHANGE_MESSAGE_INVISIBLETIME
            | request::CHECK_ACCESS => {
                return self.0.try_send(asked).unwrap();
            }
            request::GET_ROUTEINFO_BY_TOPIC => {
                let broker_addrs = [(0, asked.connection.local_addr().to_string())].into();
                let broker =
                    BrokerData { broker_name: "b".into(), broker_addrs, ..BrokerData::default() };
                TopicRouteData { broker_datas: vec![broker], ..TopicRouteData::default() }.encode()
            }
            request::GET_TOPIC_CONFIG => TopicConfig::new("T", 1, permission::READ_WRITE).encode(),
            request::GET_SUBSCRIPTIONGROUP_CONFIG => SubscriptionGroupConfig::new("g").encode(),
            _ => bytes::Bytes::new(),
        };
        asked.responder.respond_body(response::SUCCESS, body);
    }

    fn connection_closed(&self, _: &Arc<Connection>) {}
}

fn receive() -> ReceiveMessageRequest {
    let broker = Some(wire::Broker { name: "b".into(), ..Default::default() });
    let topic = Some(Resource::named("T"));
    ReceiveMessageRequest {
        group: Some(Resource::named("g")),
        message_queue: Some(wire::MessageQueue { topic, broker, ..Default::default() }),
        invisible_duration: Some(wire::Duration::from_ms(600_000)),
        long_polling_timeout: Some(wire::Duration::from_ms(5_000)),
        ..Default::default()
    }
}

fn popped(queue_offset: i64) -> RemotingCommand {
    let mut records = BytesMut::new();
    let record = RecordParts {
        queue_id: 0,
        flag: 0,
        queue_offset,
        physical_offset: 0,
        sys_flag: 0,
        born_timestamp_ms: 1,
        born_host: ANY_PORT,
        store_timestamp_ms: 1,
        store_host: ANY_PORT,
        reconsume_times: 0,
        prepared_transaction_offset: 0,
        body: b"late",
        topic: "T",
        properties: b"",
    };
    record.encode(&mut records);
    RemotingCommand::response(response::SUCCESS)
        .with_ext("popTime", 1)
        .with_ext("invisibleTime", 600_000)
        .with_ext("reviveQid", 0)
        .with_body(records.freeze())
}

async fn start(checks_accounts: bool) -> (RemotingServer, mpsc::Receiver<Request>, Arc<FrontEnd>) {
    let (tell, requests) = mpsc::channel(16);
    let broker = RemotingServer::bind(ANY_PORT, Arc::new(Broker(tell)), ServerOptions::default());
    let broker = broker.await.unwrap();
    let name_servers = vec![broker.local_addr().to_string()];
    let options = Options {
        name_servers,
        instance: "test".into(),
        body_bytes_max: 1,
        connections_max: 1,
        trusted: Arc::default(),
    };
    let checked_by = Some(broker.local_addr().to_string());
    let signatures = Signatures { are_required: checks_accounts, checked_by, own: None };
    (broker, requests, FrontEnd::start(options, None, signatures, 0).await.unwrap())
}

#[tokio::test]
async fn a_waiting_receive_names_its_user_and_signature_and_passes_on_the_brokers_refusal() {
    let (_broker, mut requests, front_end) = start(true).await;
    let signed = "MQv2-HMAC-SHA1 Credential=ann, Signature=AB".parse().unwrap();
    let headers = http::HeaderMap::from_iter([(http::header::AUTHORIZATION, signed)]);
    let mut call = Call::read("ReceiveMessage", &headers, None, ANY_PORT);
    call.deadline = Instant::now() + 2 * LIMIT;
    let long_polling_timeout = Some(wire::Duration::from_ms(20_000));
    let asked = ReceiveMessageRequest { long_polling_timeout, ..receive() };
    let receiving = tokio::spawn(front_end.receive_message(call, Ok(asked)));
    let check = timeout(LIMIT, requests.recv()).await.unwrap().unwrap();
    assert_eq!(check.command.code, request::CHECK_ACCESS);
    check.responder.respond(RemotingCommand::response(response::SUCCESS));
    // The front end repeats a refused pop a few times.
    tokio::spawn(async move {
        while let Some(pop) = requests.recv().await {
            let fields = [USER, USER_SIGNATURE].map(|name| pop.command.ext_fields.get(name));
            assert_eq!(fields, [Some("ann"), Some("AB")]);
            pop.responder.respond_error(response::NO_PERMISSION, "wrong signature");
        }
    });
    let received: Vec<_> =
        receiving.await.unwrap().filter_map(async |it| it.content).collect().await;
    let [Received::Status(status), Received::DeliveryTimestamp(_)] = &received[..] else {
        panic!("{received:?}")
    };
    assert_eq!(status.code(), Code::Forbidden);
}

#[tokio::test]
async fn a_message_popped_after_its_grpc_receive_call_ended_is_made_visible_again() {
    let (_broker, mut requests, front_end) = start(false).await;
    let mut call = Call::read("ReceiveMessage", &http::HeaderMap::new(), None, ANY_PORT);
    call.deadline = Instant::now() + 2 * LIMIT;

    let mut messages =
        timeout(LIMIT, front_end.receive_message(call, Ok(receive()))).await.unwrap();
    let first = messages.next().await.unwrap().content;
    let Some(Received::Status(status)) = first else { panic!("no status: {first:?}") };
    assert_eq!(status.code, i32::from(Code::MessageNotFound), "{status:?}");

    requests.try_recv().unwrap().responder.respond(popped(7));
    let release = timeout(LIMIT, requests.recv()).await.unwrap().unwrap().command;
    assert_eq!(release.code, request::CHANGE_MESSAGE_INVISIBLETIME);
    let fields = ["offset", "invisibleTime"].map(|name| release.ext_fields.get(name));
    assert_eq!(fields, [Some("7"), Some("0")]);
}
