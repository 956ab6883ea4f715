//! Who may send which request to a name server, and when one refuses to start.

#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "tests")]

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use parking_lot::Mutex;
use raft_log::{History, RealDisk};
use raftmq_config::{Configuration as _, NamesrvConfig};
use raftmq_net::remoting::{
    Connection, RemotingCommand, RemotingServer, Request, RequestHandler, ServerOptions, signature,
};
use raftmq_net::trusted_networks::{TrustedNetworks, Untrusted};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::credentials::Credentials;
use raftmq_protocol::front_end::{HAS_ACCOUNTS, IS_OPEN, REFUSED_ADDRESSES};
use raftmq_protocol::history::HISTORY;

use super::auth::{Admission, Guard};
use super::known_groups::KnownGroups;
use super::kv::KvConfig;
use super::server_tests::{ask, client, registration, route_of, start};
use super::service::Service;
use super::{HostingBroker, NameServer, NamesrvError};

const OWN: &str = r#"innerClientAuthenticationCredentials={"accessKey":"own","secretKey":"s"}"#;
const TRUSTED: IpAddr = IpAddr::V4(Ipv4Addr::new(198, 51, 100, 7));
const STRANGER: IpAddr = IpAddr::V4(Ipv4Addr::new(203, 0, 113, 7));

/// A mock broker. With accounts it approves only the requests of ann; without, all.
struct Broker {
    has_accounts: bool,
}

impl RequestHandler for Broker {
    fn handle(&self, asked: Request) {
        let is_of_ann = asked.command.body.windows(3).any(|it| it == b"ann");
        asked.responder.respond(match (self.has_accounts, is_of_ann) {
            (false, _) => RemotingCommand::response(response::SUCCESS).with_ext(IS_OPEN, true),
            (true, true) => RemotingCommand::response(response::SUCCESS),
            (true, false) => RemotingCommand::error(response::NO_PERMISSION, "no such user"),
        });
    }

    fn connection_closed(&self, _: &Arc<Connection>) {}
}

/// A name server without a socket, so that requests can come from any address.
struct Guarded {
    guard: Guard,
    service: Arc<Mutex<Service>>,
    brokers: Vec<RemotingServer>,
}

impl Guarded {
    fn new(lines: &str) -> Guarded {
        let text = format!("trustedNetworks=198.51.100.0/24\n{lines}");
        let config = NamesrvConfig::from_text(&text).unwrap();
        let service = Service::new(config.clone(), KvConfig::default(), KnownGroups::default(), 0);
        let service = Arc::new(Mutex::new(service));
        let trusted = TrustedNetworks::new(config.trusted_networks.clone());
        let guard = Guard::new(&config, trusted, Arc::clone(&service), client());
        Guarded { guard, service, brokers: Vec::new() }
    }

    /// Registers a group that has one topic of its own name.
    async fn add_group(&mut self, name: &str, has_accounts: bool) {
        let (any_port, handler) = ((Ipv4Addr::LOCALHOST, 0).into(), Broker { has_accounts });
        let broker = RemotingServer::bind(any_port, Arc::new(handler), ServerOptions::default());
        let broker = broker.await.unwrap();
        let leader = leader_of(name, &broker.local_addr().to_string(), has_accounts);
        assert_eq!(self.service.lock().answer(0, 1, &leader).response.code, response::SUCCESS);
        self.brokers.push(broker);
    }

    async fn admits(&self, command: RemotingCommand, from: IpAddr) -> Result<Admission, String> {
        let verdict = match self.guard.check(&command, from) {
            Some(verdict) => verdict,
            None => self.guard.ask_brokers(&command, from).await,
        };
        verdict.map_err(|refusal| refusal.to_string())
    }
}

fn leader_of(name: &str, address: &str, has_accounts: bool) -> RemotingCommand {
    let mut command = registration(address, 0, 1, &[name]);
    command.ext_fields.insert("brokerName", name);
    command.ext_fields.insert(HISTORY, History::founded(1).encode().as_str());
    if has_accounts { command.with_ext(HAS_ACCOUNTS, true) } else { command }
}

fn signed(mut command: RemotingCommand, user: &str, secret: &str) -> RemotingCommand {
    signature::sign(&mut command, &Credentials::new(user, secret));
    command
}

fn untrusted() -> Result<Admission, String> {
    Err(Untrusted(STRANGER).to_string())
}

#[tokio::test]
async fn without_accounts_only_trusted_addresses_and_whitelisted_codes_are_served() {
    for credentials in ["", OWN] {
        let mut server = Guarded::new(&format!("{credentials}\nauthenticationWhitelist=106"));
        server.add_group("open", false).await;
        for code in (0..10_000).filter(|code| *code != request::GET_BROKER_CLUSTER_INFO) {
            let plain = RemotingCommand::request(code);
            for command in [plain.clone(), signed(plain, "ann", "a")] {
                assert_eq!(server.admits(command.clone(), STRANGER).await, untrusted(), "{code}");
                assert_eq!(server.admits(command, TRUSTED).await, Ok(Admission::Address), "{code}");
            }
        }
        let listed = RemotingCommand::request(request::GET_BROKER_CLUSTER_INFO);
        assert_eq!(server.admits(listed, STRANGER).await, Ok(Admission::Whitelist));
    }
}

#[tokio::test]
async fn changes_need_an_account_while_a_group_has_accounts_and_routes_stay_readable() {
    let mut server = Guarded::new(OWN);
    server.add_group("guarded", true).await;
    for code in
        [100, 102, 103, 104, 205, 216, 217, 318, 327, 904, 1002, 1009, 9022, 9025, 9028, 9029]
    {
        let change = || RemotingCommand::request(code);
        let refusal = server.admits(change(), TRUSTED).await.unwrap_err();
        assert!(refusal.contains("innerClientAuthenticationCredentials="), "{code}: {refusal}");
        let by_bob = server.admits(signed(change(), "bob", "b"), TRUSTED).await;
        assert_eq!(by_bob, Err("no such user".to_owned()), "{code}");
        for (user, secret) in [("ann", "a"), ("own", "s")] {
            let admitted = server.admits(signed(change(), user, secret), STRANGER).await;
            assert_eq!(admitted, Ok(Admission::Account), "{code}");
        }
    }
    let route = || route_of("guarded");
    assert_eq!(server.admits(route(), TRUSTED).await, Ok(Admission::Address));
    assert_eq!(server.admits(route(), STRANGER).await, untrusted());
    assert_eq!(server.admits(signed(route(), "ann", "a"), STRANGER).await, Ok(Admission::Account));

    // The group's leader has switched accounts off.
    server.service.lock().answer(0, 1, &leader_of("guarded", "h:1", false).with_ext("raftTerm", 2));
    let change = RemotingCommand::request(request::PUT_KV_CONFIG);
    assert_eq!(server.admits(change, TRUSTED).await, Ok(Admission::Address));
}

#[tokio::test]
async fn a_group_without_accounts_authenticates_nobody() {
    let mut server = Guarded::new(&format!("{OWN}\nauthenticationEnabled=true"));
    server.add_group("open", false).await;
    let route_for = |user| signed(route_of("open"), user, "any");
    assert_eq!(server.admits(route_for("ann"), STRANGER).await, untrusted());
    assert_eq!(server.admits(route_for("bob"), TRUSTED).await, Ok(Admission::Address));
    server.add_group("guarded", true).await;
    assert_eq!(server.admits(route_for("ann"), STRANGER).await, Ok(Admission::Account));
    assert!(server.admits(route_for("bob"), STRANGER).await.is_err());
    assert_eq!(server.admits(route_for("bob"), TRUSTED).await, Ok(Admission::Address));
}

#[tokio::test]
async fn only_the_servers_secrets_register_the_first_group_with_accounts() {
    let own = OWN.replace('}', r#","acceptedSecretKey":"next"}"#);
    for switch in [false, true] {
        let server = Guarded::new(&format!("{own}\nauthenticationEnabled={switch}"));
        let leader = || leader_of("b", "h:1", true);
        assert!(server.admits(leader(), TRUSTED).await.is_err());
        let refusal = server.admits(signed(leader(), "own", "old"), TRUSTED).await.unwrap_err();
        assert!(refusal.contains("the same line"), "{refusal}");
        for secret in ["s", "next"] {
            let admitted = server.admits(signed(leader(), "own", secret), STRANGER).await;
            assert_eq!(admitted, Ok(Admission::Account));
        }
    }
}

#[tokio::test]
async fn brokers_that_did_not_sign_leave_the_routes_when_a_group_with_accounts_registers() {
    let server = start(OWN).await;
    let (trial, open, guarded) = (client(), client(), client());
    let by_server = |command| signed(command, "own", "s");
    ask(&trial, &server.addr, leader_of("trial", "h:1", false)).await;
    ask(&open, &server.addr, by_server(leader_of("open", "h:2", false))).await;
    assert_eq!(ask(&trial, &server.addr, route_of("trial")).await.code, response::SUCCESS);
    ask(&guarded, &server.addr, by_server(leader_of("guarded", "h:3", true))).await;
    let again = ask(&trial, &server.addr, leader_of("trial", "h:1", false)).await;
    assert_eq!(again.code, response::NO_PERMISSION);
    for (topic, code) in [("trial", response::TOPIC_NOT_EXIST), ("open", response::SUCCESS)] {
        assert_eq!(ask(&trial, &server.addr, route_of(topic)).await.code, code, "{topic}");
    }
}

#[tokio::test]
async fn a_name_server_without_credentials_refuses_a_group_with_accounts() {
    let (server, broker) = (start("").await, client());
    let refusal = ask(&broker, &server.addr, signed(leader_of("b", "h:1", true), "own", "s")).await;
    assert_eq!(refusal.code, response::NO_PERMISSION);
    assert!(refusal.remark.unwrap().contains("innerClientAuthenticationCredentials={"));
    assert_eq!(ask(&broker, &server.addr, route_of("b")).await.code, response::TOPIC_NOT_EXIST);
}

/// Writes the file of known groups as 0.1.2 does, and returns a config that uses it.
fn remembering(directory: &tempfile::TempDir, standing: &str, lines: &str) -> NamesrvConfig {
    let kv = directory.path().join("kv.json");
    let text = format!("listenPort=0\nkvConfigPath={}\n{lines}", kv.display());
    let config = NamesrvConfig::from_text(&text).unwrap();
    let group =
        format!(r#"{{"history":"","membersVersion":0,"members":"","standing":{{{standing}}}}}"#);
    std::fs::write(KnownGroups::path(&config), format!(r#"{{"groups":{{"b":{group}}}}}"#)).unwrap();
    config
}

#[tokio::test]
async fn a_remembered_group_with_accounts_needs_credentials_and_guards_changes() {
    let directory = tempfile::tempdir().unwrap();
    let start = async |standing: &str, lines: &str| {
        let lines = format!("bindAddress=127.0.0.1\n{lines}");
        NameServer::start(remembering(&directory, standing, &lines), None).await
    };
    for standing in [r#""hasAccounts":true"#, r#""hasAccounts":false"#] {
        let error = start(standing, "").await.err().unwrap();
        assert!(error.to_string().contains("innerClientAuthenticationCredentials={"), "{error}");
        assert_eq!(error.exit_code(), 78);
        let server = start(standing, OWN).await.unwrap();
        let address = server.local_addr().to_string();
        let refusal = ask(&client(), &address, leader_of("trial", "h:1", false)).await;
        assert_eq!(refusal.code, response::NO_PERMISSION);
    }
    let decommissioned = r#""hasAccounts":true,"isClosed":true,"hasStopped":true"#;
    assert!(start(decommissioned, "").await.is_ok());
}

#[tokio::test]
async fn a_name_server_that_served_every_machine_starts_only_with_the_key_or_accounts() {
    let directory = tempfile::tempdir().unwrap();
    let upgraded = |lines: &str| remembering(&directory, "", lines);
    assert!(NameServer::check(&upgraded("")).is_err());
    let error = NameServer::start(upgraded(""), None).await.err().unwrap();
    assert!(matches!(error, NamesrvError::NoTrustedNetworks { .. }) && error.exit_code() == 78);
    assert!(error.to_string().contains("applications"), "{error}");
    let accounts = format!("{OWN}\nauthenticationEnabled=true");
    for lines in ["bindAddress=127.0.0.1", "trustedNetworks=127.0.0.1", &accounts] {
        assert!(NameServer::start(upgraded(lines), None).await.is_ok(), "{lines}");
    }
    for is_local in [false, true] {
        let broker = HostingBroker { directory: None, trusted: Arc::default(), is_local };
        let hosted = NameServer::start_hosted(RealDisk::new(), upgraded(""), Some(broker)).await;
        assert_eq!(hosted.is_ok(), is_local);
    }
    let config = upgraded("");
    KnownGroups::default().save(&RealDisk::new(), &KnownGroups::path(&config)).unwrap();
    assert!(NameServer::start(config, None).await.is_ok(), "this release has written the file");
}

#[tokio::test]
async fn the_config_response_lists_refused_addresses() {
    let directory = tempfile::tempdir().unwrap();
    let trusted = Arc::<TrustedNetworks>::default();
    let broker = HostingBroker { directory: None, trusted: Arc::clone(&trusted), is_local: true };
    let config = remembering(&directory, "", "bindAddress=127.0.0.1");
    let server = NameServer::start_hosted(RealDisk::new(), config, Some(broker)).await.unwrap();
    assert!(trusted.check(STRANGER).is_err() && trusted.check(TRUSTED).is_err());
    let asked = RemotingCommand::request(request::GET_NAMESRV_CONFIG);
    let answer = ask(&client(), &server.local_addr().to_string(), asked).await;
    assert_eq!(answer.ext_fields.get(REFUSED_ADDRESSES), Some("203.0.113.7,198.51.100.7"));
}

#[tokio::test]
async fn no_request_changes_who_is_admitted() {
    let (server, tool) = (start(OWN).await, client());
    let file = || std::fs::read_to_string(server.directory.path().join("namesrv.conf")).unwrap();
    let update = async |line: &str| {
        let update = RemotingCommand::request(request::UPDATE_NAMESRV_CONFIG);
        ask(&tool, &server.addr, update.with_body(line.to_owned())).await.code
    };
    let before = file();
    for line in [
        "trustedNetworks=0.0.0.0/0",
        "authenticationWhitelist=103",
        "innerClientAuthenticationCredentials=",
        "innerClientAuthenticationCredentialsFile=/dev/null",
        r#"initAuthenticationUser={"username":"a","password":"b"}"#,
    ] {
        assert_ne!(update(line).await, response::SUCCESS, "{line}");
    }
    let shown =
        ask(&tool, &server.addr, RemotingCommand::request(request::GET_NAMESRV_CONFIG)).await;
    let shown = std::str::from_utf8(&shown.body).unwrap();
    let masked = shown.lines().find(|line| line.starts_with("innerClient")).unwrap();
    assert_eq!(update(masked).await, response::SUCCESS);
    assert_eq!(file(), before);
    server.server.shutdown().await;
}
