//! TLS with real processes: TLS-only ports, certificate rotation under load, mutual TLS between members, and an
//! unmodified Java client.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use crate::support::admin;
use crate::support::certificates::{Authority, lines};
use crate::support::cluster::{BOOT_LIMIT, Cluster, raftmq};
use crate::support::disk::ROOMY_DISK;
use crate::support::official::{JAVA_TLS, java, play, prepared_java};
use crate::support::poll;
use crate::support::ports::{HeldPorts, OWN_PORTS};
use crate::support::process::Process;
use crate::support::wire::Wire;
use raftmq_client::{
    Client, ClientError, ClientOptions, ClientSecurity, Message, Producer, ProducerOptions,
};
use raftmq_config::{CertificateFiles, DialSettings};
use raftmq_net::tls::Dialer;

const TOPIC: &str = "Secured";
const LIMIT: Duration = Duration::from_secs(60);
const JAVA_LIMIT: Duration = Duration::from_secs(180);
const JAVA_CASES: usize = 2;
const SENDERS: usize = 4;
/// Send timeout, long enough for a client's first send on a busy machine.
const SERVED_WITHIN: Duration = Duration::from_secs(20);
/// A client that is refused tries again until this time is over.
const REFUSED_WITHIN: Duration = Duration::from_secs(5);

/// A name server and a group of one, with the same settings for TLS.
struct Pair {
    name_server: Process,
    broker: Process,
    name_servers: String,
    broker_address: SocketAddr,
    _ports: HeldPorts,
}

impl Pair {
    fn start(directory: &Path, tls: &str) -> Pair {
        let ports = HeldPorts::new(3);
        let [names, clients, raft] = ports.numbers()[..] else { panic!("three ports") };
        let name_servers = format!("127.0.0.1:{names}");
        let write = |file: &str, text: String| {
            std::fs::write(directory.join(file), text + tls).unwrap();
            file.to_owned()
        };
        let kept = directory.join("kvConfig.json");
        let own = format!("listenPort={names}\nkvConfigPath={}\n", kept.display());
        let name_server = raftmq(directory, "namesrv", &[write("namesrv.conf", own)]);
        name_server.await_line("boot success", BOOT_LIMIT);
        let own = format!(
            "brokerName=one\nbrokerIP1=127.0.0.1\nlistenPort={clients}\nnamesrvAddr={name_servers}\n\
             storePathRootDir={}\ndLegerGroup=one\ndLegerPeers=n0-127.0.0.1:{raft}\ndLegerSelfId=n0\n\
             mappedFileSizeCommitLog=67108864\n{OWN_PORTS}{ROOMY_DISK}",
            directory.join("store").display()
        );
        let broker = raftmq(directory, "broker", &[write("broker.conf", own)]);
        broker.await_line("boot success", BOOT_LIMIT);
        let broker_address = SocketAddr::from((Ipv4Addr::LOCALHOST, clients));
        Pair { name_server, broker, name_servers, broker_address, _ports: ports }
    }

    async fn producer(&self, name: &str, tls: DialSettings, send_timeout: Duration) -> Producer {
        let options = ClientOptions::new(&self.name_servers).with_instance_name(name);
        let security = ClientSecurity::default().with_tls(Dialer::new(&tls).unwrap());
        let client = Client::start_secured(options, security).await.unwrap();
        let mut options = ProducerOptions::new("secured-producers");
        (options.retries, options.send_timeout) = (0, send_timeout);
        Producer::start(&client, options).unwrap()
    }

    /// Sends one message on new connections.
    async fn greet(&self, name: &str, tls: DialSettings) -> Result<(), ClientError> {
        let producer = self.producer(name, tls, SERVED_WITHIN).await;
        producer.send(&Message::new(TOPIC, "hello")).await.map(drop)
    }

    /// Returns whether a client with these TLS settings fails to send within a short timeout.
    async fn refuses(&self, name: &str, tls: DialSettings) -> bool {
        let producer = self.producer(name, tls, REFUSED_WITHIN).await;
        producer.send(&Message::new(TOPIC, "hello")).await.is_err()
    }
}

fn dial(authority: &Authority, own: Option<&(PathBuf, PathBuf)>) -> DialSettings {
    let files = |(certificate, key): &(PathBuf, PathBuf)| CertificateFiles {
        certificate: certificate.clone(),
        key: key.clone(),
    };
    DialSettings { authorities: Some(authority.file.clone()), certificate: own.map(files) }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mutual_tls_rejects_untrusted_clients_and_certificate_rotation_fails_no_send() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let authority = Authority::new(directory, "authority");
    let next_authority = Authority::new(directory, "next-authority");
    let server = authority.sign("server");
    let client = authority.sign("client");
    let stranger = next_authority.sign("stranger");
    // The broker is a client of the name server, and shows the certificate of its own port.
    let tls = "tls.server.mode=enforcing\ntls.server.need.client.auth=require\n".to_owned()
        + &lines("tls.server", &server, &authority);
    let pair = Pair::start(directory, &tls);

    let flags = |own: &(PathBuf, PathBuf)| {
        let files = [("--tlsTrustCertPath", &authority.file), ("--tlsCertPath", &own.0)];
        let files = files.into_iter().chain([("--tlsKeyPath", &own.1)]);
        files.flat_map(|(flag, file)| [flag.to_owned(), file.display().to_string()]).collect()
    };
    let create = |flags: Vec<String>| {
        let words = ["updateTopic", "-c", "DefaultCluster", "-t", TOPIC].map(str::to_owned);
        admin::run_at(&pair.name_servers, None, &[&words[..], &flags].concat())
    };
    poll::until("the topic is created", LIMIT, || create(flags(&client)).success().then_some(()));
    assert!(!create(flags(&stranger)).success());
    assert!(!create(Vec::new()).success());

    for address in [pair.broker_address, pair.name_servers.parse().unwrap()] {
        let told = Wire::connect(address).and_then(|mut plain| plain.members("one"));
        assert!(told.is_err(), "{told:?}");
    }
    for process in [&pair.broker, &pair.name_server] {
        assert!(process.said("because tls.server.mode=enforcing"), "{}", process.tail());
    }
    pair.greet("known", dial(&authority, Some(&client))).await.unwrap();
    assert!(pair.refuses("nobody", dial(&authority, None)).await);
    assert!(pair.refuses("stranger", dial(&authority, Some(&stranger))).await);
    assert!(pair.refuses("distrustful", dial(&next_authority, Some(&client))).await);

    let producer = pair.producer("steady", dial(&authority, Some(&client)), SERVED_WITHIN).await;
    let (stop, sent) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
    let senders = [(); SENDERS].map(|()| {
        let (producer, stop, sent) = (producer.clone(), stop.clone(), sent.clone());
        tokio::spawn(async move {
            while !stop.load(SeqCst) {
                producer.send(&Message::new(TOPIC, "steady")).await.unwrap();
                sent.fetch_add(1, SeqCst);
            }
        })
    });
    let more_is_sent = async || {
        let before = sent.load(SeqCst);
        while sent.load(SeqCst) < before + 100 {
            tokio::task::yield_now().await;
            assert!(!senders.iter().any(|sender| sender.is_finished()), "a send has failed");
        }
    };
    more_is_sent().await;
    std::fs::write(&server.0, "no certificate").unwrap();
    while !pair.broker.said("the last ones stay") {
        pair.greet("in between", dial(&authority, Some(&client))).await.unwrap();
    }
    assert!(pair.broker.said("no certificate in PEM"));
    more_is_sent().await;
    next_authority.sign("server");
    // Only with the new certificates do these clients trust the name server and the broker.
    let changed =
        async { while pair.refuses("next", dial(&next_authority, Some(&client))).await {} };
    tokio::time::timeout(LIMIT, changed).await.unwrap();
    more_is_sent().await;
    stop.store(true, SeqCst);
    for sender in senders {
        sender.await.unwrap();
    }
}

#[test]
fn a_peer_with_a_certificate_from_another_ca_is_rejected() {
    let files = tempfile::tempdir().unwrap();
    let authority = Authority::new(files.path(), "authority");
    let own = authority.sign("member");
    let mut cluster = Cluster::start_with(&lines("tls.peer", &own, &authority));
    let (leader, _) = cluster.await_leader(None);
    let before = cluster.await_equal_logs(LIMIT);
    let address = cluster.address(leader).to_string();
    let figures = cluster.admin(&["brokerStatus", "-b", &address]);
    assert!(figures.contains("tls.peer.certPath="), "its end is known: {figures}");

    // An impostor with its own store takes the place of a member that is down.
    let absent = (leader + 1) % 3;
    cluster.kill(absent);
    let other = Authority::new(files.path(), "other-authority");
    let false_one = other.sign("false-member");
    let file = cluster.directory().join(format!("broker-n{absent}.conf"));
    let text = std::fs::read_to_string(&file).unwrap();
    let store = format!("storePathRootDir={}\n", files.path().join("store").display());
    let lines = lines("tls.peer", &false_one, &other);
    std::fs::write(files.path().join("false.conf"), text + &store + &lines).unwrap();
    let mut impostor = raftmq(files.path(), "broker", &["false.conf".to_owned()]);
    let said = |process: &Process, text: &str| process.said(text).then_some(());
    poll::until("it is refused", LIMIT, || said(&impostor, "the TLS handshake failed"));
    poll::until("the leader refuses it", LIMIT, || {
        said(cluster.process(leader), "a TLS handshake failed")
    });
    assert!(!impostor.said("connected to peer"), "{}", impostor.tail());
    impostor.kill();

    cluster.restart(absent);
    let after = cluster.await_equal_logs(LIMIT);
    assert_eq!(after[leader]["term"], before[leader]["term"], "nobody stood for election");
    assert_eq!(after[leader]["role"], "Leader");
}

#[test]
fn a_group_moves_from_plain_text_to_tls_member_by_member() {
    let files = tempfile::tempdir().unwrap();
    let authority = Authority::new(files.path(), "authority");
    let own = authority.sign("member");
    let mut cluster = Cluster::start();
    for mode in ["permissive", "enforcing"] {
        let more = format!("{}tls.peer.mode={mode}\n", lines("tls.peer", &own, &authority));
        for member in 0..3 {
            let file = cluster.directory().join(format!("broker-n{member}.conf"));
            let text = std::fs::read_to_string(&file).unwrap();
            std::fs::write(&file, text + &more).unwrap();
            cluster.process_mut(member).terminate();
            poll::until("it stops", LIMIT, || cluster.process_mut(member).ended());
            cluster.restart(member);
            cluster.await_equal_logs(LIMIT);
        }
    }
    cluster.connect(cluster.await_leader(None).0).create_topic(TOPIC, 1).unwrap();
    cluster.await_equal_logs(LIMIT);
    let refused = Wire::connect(cluster.raft_address(0)).unwrap().members("x");
    assert!(refused.is_err(), "{refused:?}");
    let why = "because tls.peer.mode=enforcing";
    poll::until("it is logged", LIMIT, || cluster.process(0).said(why).then_some(()));
}

#[test]
fn without_a_named_ca_a_tool_verifies_against_the_systems_cas_unless_it_is_told_not_to() {
    let directory = tempfile::tempdir().unwrap();
    let pair = Pair::start(directory.path(), "tls.server.mode=enforcing\n");
    let list = |flag| admin::run(&["clusterList", "-n", &pair.name_servers, flag]);
    // The broker registers with a name server whose certificate is a generated one too.
    poll::until("the broker is listed", LIMIT, || {
        list("--tlsSkipVerify").printed.contains(&pair.broker_address.to_string()).then_some(())
    });
    let refused = list("--tls");
    assert!(!refused.success() && refused.problem.contains("--tlsSkipVerify"), "{refused:?}");
}

#[test]
fn an_official_java_client_sends_and_consumes_over_tls() {
    let home = prepared_java();
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let authority = Authority::new(directory, "authority");
    let server = authority.sign("server");
    let tls = "tls.server.mode=enforcing\ntls.server.need.client.auth=none\n".to_owned()
        + &lines("tls.server", &server, &authority);
    let pair = Pair::start(directory, &tls);
    // The stock producer does not wait for a route, and a new group has none until it is bootstrapped.
    crate::support::process::await_full_members(&pair.broker, 1);
    let mut command = java(&home, "Tls", directory, &pair.name_servers);
    command.env(JAVA_TLS.0, JAVA_TLS.1);
    play("Java client 5.5.1 over TLS", JAVA_CASES, JAVA_LIMIT, (directory, command), |_, _| None);
}
