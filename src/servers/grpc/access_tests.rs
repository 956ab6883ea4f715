//! Tests who gets through a front end, against mock broker groups with and without accounts.

#![allow(clippy::unwrap_used, reason = "tests")]

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::stream::{self, StreamExt as _};
use parking_lot::Mutex;
use raftmq_client::Ask;
use raftmq_net::remoting::{
    Connection, ExtFields, RemotingCommand, RemotingServer, Request, RequestHandler, ServerOptions,
};
use raftmq_net::trusted_networks::{TrustedNetworks, Untrusted};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::credentials::Credentials;
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::front_end::{CLIENT_ADDRESS, GRPC_METHOD, IS_OPEN, USER};
use raftmq_protocol::route::{BrokerData, ClusterInfo, TopicRouteData};
use tokio::time::{Duration, timeout};

use crate::call::Call;
use crate::telemetry::Failure;
use crate::wire::Code;
use crate::{FrontEnd, Options, Signatures};

const TRUSTED: IpAddr = IpAddr::V4(Ipv4Addr::new(198, 51, 100, 7));
const STRANGER: IpAddr = IpAddr::V4(Ipv4Addr::new(203, 0, 113, 7));

/// A mock broker group whose only user is ann.
#[derive(Default)]
struct Group {
    has_accounts: AtomicBool,
    has_deleted_ann: AtomicBool,
    /// The fields of the last request that names a user.
    last: Mutex<ExtFields>,
}

impl RequestHandler for Group {
    fn handle(&self, asked: Request) {
        let fields = &asked.command.ext_fields;
        if fields.get("user").or(fields.get(USER)).is_some() {
            *self.last.lock() = fields.clone();
        }
        let is_user = |name| name == "ann" && !self.has_deleted_ann.load(Ordering::SeqCst);
        let mut answer = match fields.get("user").is_none_or(is_user) {
            true => RemotingCommand::response(response::SUCCESS),
            false => RemotingCommand::error(response::NO_PERMISSION, "no such user"),
        };
        if !self.has_accounts.load(Ordering::SeqCst) {
            answer.ext_fields.insert(IS_OPEN, true);
        }
        asked.responder.respond(answer);
    }

    fn connection_closed(&self, _: &Arc<Connection>) {}
}

/// A mock name server. A topic is on the groups whose letters are in its name.
struct NameServer(Vec<BrokerData>);

impl RequestHandler for NameServer {
    fn handle(&self, asked: Request) {
        let groups = self.0.iter().cloned();
        let body = match asked.command.ext_fields.get("topic") {
            Some(topic) => {
                let broker_datas = groups.filter(|it| topic.contains(&it.broker_name)).collect();
                TopicRouteData { broker_datas, ..TopicRouteData::default() }.encode()
            }
            None => {
                let mut info = ClusterInfo::default();
                info.broker_addr_table.extend(groups.map(|it| (it.broker_name.clone(), it)));
                let names = info.broker_addr_table.keys().cloned().collect();
                info.cluster_addr_table.insert("c".to_owned(), names);
                info.encode()
            }
        };
        asked.responder.respond_body(response::SUCCESS, body);
    }

    fn connection_closed(&self, _: &Arc<Connection>) {}
}

struct Site {
    front_end: Arc<FrontEnd>,
    groups: Vec<Arc<Group>>,
    servers: Vec<RemotingServer>,
}

async fn listen(handler: Arc<dyn RequestHandler>) -> RemotingServer {
    let any_port = (Ipv4Addr::LOCALHOST, 0).into();
    RemotingServer::bind(any_port, handler, ServerOptions::default()).await.unwrap()
}

fn with_credentials(are_required: bool) -> Signatures {
    Signatures { are_required, checked_by: None, own: Some(Credentials::new("own", "s")) }
}

fn call(user: &str, from: IpAddr) -> Call {
    let mut headers = http::HeaderMap::new();
    if !user.is_empty() {
        let signed = format!("MQv2-HMAC-SHA1 Credential={user}, Signature=AB");
        headers.insert("authorization", signed.parse().unwrap());
    }
    Call::read("SendMessage", &headers, None, SocketAddr::new(from, 5))
}

impl Site {
    /// Starts the groups A, B and so on.
    async fn start(signatures: Signatures, have_accounts: &[bool]) -> Site {
        let (mut groups, mut servers, mut listed) = (Vec::new(), Vec::new(), Vec::new());
        for (name, has_accounts) in ('A'..).zip(have_accounts) {
            let group =
                Arc::new(Group { has_accounts: (*has_accounts).into(), ..Group::default() });
            let server = listen(group.clone()).await;
            let broker_addrs = [(0, server.local_addr().to_string())].into();
            listed.push(BrokerData {
                broker_name: name.into(),
                broker_addrs,
                ..BrokerData::default()
            });
            groups.push(group);
            servers.push(server);
        }
        let name_server = listen(Arc::new(NameServer(listed))).await;
        let options = Options {
            name_servers: vec![name_server.local_addr().to_string()],
            instance: "test".into(),
            body_bytes_max: 1,
            connections_max: 1,
            trusted: TrustedNetworks::new("198.51.100.0/24".parse().unwrap()),
        };
        servers.push(name_server);
        let front_end = FrontEnd::start(options, None, signatures, 0).await.unwrap();
        Site { front_end, groups, servers }
    }

    async fn may_send(&self, user: &str, from: IpAddr, topic: &str) -> Result<(), String> {
        let call = call(user, from);
        self.front_end.identify(&call).await.map_err(|status| status.message)?;
        self.front_end.may_send(&call, topic).await.map_err(|status| status.message)
    }
}

fn untrusted() -> Result<(), String> {
    Err(Untrusted(STRANGER).to_string())
}

#[tokio::test]
async fn without_accounts_only_trusted_addresses_are_served_whatever_they_sign() {
    for signatures in [Signatures::default(), with_credentials(false)] {
        let site = Site::start(signatures, &[false]).await;
        for user in ["", "ann", "bob"] {
            assert_eq!(site.may_send(user, TRUSTED, "A").await, Ok(()), "{user}");
            assert_eq!(site.may_send(user, STRANGER, "A").await, untrusted(), "{user}");
        }
    }
}

#[tokio::test]
async fn the_approval_of_a_group_without_accounts_admits_no_stranger() {
    let site = Site::start(with_credentials(true), &[false]).await;
    assert_eq!(site.may_send("ann", STRANGER, "A").await, untrusted());
    assert_eq!(site.may_send("ann", TRUSTED, "A").await, Ok(()));
    assert!(site.may_send("bob", TRUSTED, "A").await.is_err());
    assert!(site.may_send("", TRUSTED, "A").await.is_err());
}

#[tokio::test]
async fn a_topic_needs_an_account_if_any_of_its_groups_has_accounts() {
    let site = Site::start(with_credentials(false), &[false, true]).await;
    for topic in ["A", "B", "AB"] {
        for from in [TRUSTED, STRANGER] {
            assert_eq!(site.may_send("ann", from, topic).await, Ok(()), "{topic} {from}");
            for user in ["", "bob"] {
                let is_admitted = site.may_send(user, from, topic).await.is_ok();
                assert_eq!(is_admitted, (topic, from) == ("A", TRUSTED), "{user} {topic} {from}");
            }
        }
    }
}

#[tokio::test]
async fn a_front_end_follows_when_accounts_are_switched_on_and_off() {
    let site = Site::start(with_credentials(false), &[false]).await;
    assert_eq!(site.may_send("", TRUSTED, "A").await, Ok(()));
    site.groups[0].has_accounts.store(true, Ordering::SeqCst);
    let noticed = async {
        while site.may_send("", TRUSTED, "A").await.is_ok() {
            assert_eq!(site.may_send("ann", TRUSTED, "A").await, Ok(()));
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(Duration::from_secs(60), noticed).await.unwrap();
    site.groups[0].has_accounts.store(false, Ordering::SeqCst);
    assert_eq!(site.may_send("bob", TRUSTED, "A").await, Ok(()), "at once for signed calls");
}

#[tokio::test]
async fn a_group_that_does_not_answer_stays_as_it_was_and_is_closed_if_it_never_has() {
    let site = Site::start(with_credentials(false), &[false, false]).await;
    // The front end cannot have asked a broker yet, because the runtime has one thread.
    site.servers[1].shutdown().await;
    assert!(site.may_send("", TRUSTED, "B").await.is_err());
    assert_eq!(site.may_send("", TRUSTED, "A").await, Ok(()));
    site.servers[0].shutdown().await;
    site.front_end.ask_all_groups().await;
    assert_eq!(site.may_send("", TRUSTED, "A").await, Ok(()));
}

#[tokio::test]
async fn a_client_without_an_account_cannot_use_the_id_of_a_users_client() {
    let site = Site::start(with_credentials(false), &[false, true]).await;
    let with_id = |user| {
        let mut call = call(user, TRUSTED);
        call.client_id = "id".to_owned();
        call
    };
    assert!(site.front_end.may_send(&with_id("ann"), "B").await.is_ok());
    assert!(site.front_end.identify(&with_id("ann")).await.is_ok());
    assert!(site.front_end.identify(&with_id("")).await.is_err());
}

#[tokio::test]
async fn brokers_learn_the_method_the_connection_and_the_user_of_a_call() {
    let site = Site::start(with_credentials(false), &[true]).await;
    site.front_end.identify(&call("ann", STRANGER)).await.unwrap();
    let last = |name| site.groups[0].last.lock().get(name).map(str::to_owned);
    assert_eq!(last(GRPC_METHOD).unwrap(), "SendMessage");
    assert_eq!(last(CLIENT_ADDRESS).unwrap(), "203.0.113.7:5");
    for user in ["ann", ""] {
        let client = site.front_end.client_of(&call(user, TRUSTED));
        let (broker, pop) =
            (site.servers[0].local_addr().to_string(), Ask::new(request::POP_MESSAGE));
        site.front_end.cluster.ask_broker(&broker, &client.attach_to(pop)).await.unwrap();
        assert_eq!(last(USER).as_deref(), Some(user));
    }
}

#[tokio::test]
async fn the_telemetry_stream_of_a_deleted_user_ends() {
    let site = Site::start(with_credentials(true), &[true]).await;
    let mut call = call("ann", STRANGER);
    call.client_id = "id".to_owned();
    site.front_end.identify(&call).await.unwrap();
    let front_end = Arc::clone(&site.front_end);
    let mut commands = front_end.telemetry(call, stream::pending().boxed()).unwrap();
    site.groups[0].has_deleted_ann.store(true, Ordering::SeqCst);
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(10)).await;
    tokio::time::resume();
    let last = timeout(Duration::from_secs(60), commands.next()).await.unwrap();
    assert!(matches!(last, Some(Err(Failure::Refused(it))) if it.code() == Code::Forbidden));
    assert!(commands.next().await.is_none());
}
