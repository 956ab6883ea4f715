//! `/ready` tells a supervisor the truth while a member starts and stops.

use std::io::{self, Read as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use std::{fs, thread};

use rustix::process::Signal;

use crate::metrics::{EXPORTED, exporter, get};
use crate::support::cluster::{BOOT_LIMIT, Cluster};
use crate::support::ports::HeldPorts;
use crate::support::wire::SUCCESS;
use crate::support::{poll, process};

/// Relays connections to a port. Each passes its first MiB, and the rest once the returned cell is set.
fn relay(to: SocketAddr) -> (SocketAddr, Arc<OnceLock<()>>) {
    let (listener, opened) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::new(OnceLock::new()));
    let relay = (listener.local_addr().unwrap(), Arc::clone(&opened));
    thread::spawn(move || {
        for near in listener.incoming().flatten() {
            let Ok(far) = TcpStream::connect(to) else { continue };
            let (mut from, mut back) = (far.try_clone().unwrap(), near.try_clone().unwrap());
            thread::spawn(move || io::copy(&mut from, &mut back));
            let opened = Arc::clone(&opened);
            thread::spawn(move || {
                io::copy(&mut (&near).take(1 << 20), &mut &far)?;
                opened.wait();
                io::copy(&mut &near, &mut &far)
            });
        }
    });
    relay
}

fn await_probe(address: SocketAddr, answer: &str) {
    poll::until(&format!("/ready says {answer:?}"), BOOT_LIMIT, || {
        (get(address, "/ready").1.trim_end() == answer).then_some(())
    });
}

#[test]
fn a_member_that_returns_is_not_ready_until_it_has_caught_up() {
    let mut cluster = Cluster::start_with(EXPORTED);
    cluster.admin(&["updateTopic", "-c", "RaftCluster", "-t", "Backlog"]);
    let real = cluster.raft_address(2);
    let (relayed, opened) = relay(real);
    cluster.kill_all();
    for file in ["broker-n0.conf", "broker-n1.conf"].map(|it| cluster.directory().join(it)) {
        let text = fs::read_to_string(&file).unwrap();
        fs::write(file, text.replace(&real.to_string(), &relayed.to_string())).unwrap();
    }
    cluster.restart_all(&[0, 1]);
    let mut leader = cluster.connect(cluster.await_leader(Some(2)).0);
    for _ in 0..16 {
        leader.request_send("Backlog", 0, &vec![7; 256 << 10]).unwrap();
        assert_eq!(leader.receive().unwrap().code, SUCCESS);
    }
    cluster.restart(2);
    let probed = exporter(&cluster, 2);
    await_probe(probed, "this member is catching up after its start");
    opened.set(()).unwrap();
    await_probe(probed, "ready");
}

#[test]
fn a_stopping_member_behind_a_balancer_takes_connections_after_it_has_failed_its_probe() {
    let balancer = HeldPorts::new(1);
    let mut cluster = Cluster::start_with(&format!(
        "{EXPORTED}\ngroupAddress=127.0.0.1:{}\ngroupAddressCheckEnable=false\ndrainTimeoutMs=2000",
        balancer.numbers()[0]
    ));
    let follower = (cluster.await_leader(None).0 + 1) % 3;
    let (probed, began) = (exporter(&cluster, follower), Instant::now());
    cluster.process_mut(follower).terminate();
    await_probe(probed, "the broker is stopping");
    TcpStream::connect(cluster.address(follower)).unwrap();
    assert!(cluster.process_mut(follower).wait().success());
    assert!(began.elapsed() >= Duration::from_secs(2));
}

#[test]
fn a_member_takes_part_although_its_peers_have_a_former_address_of_it() {
    let (mut cluster, former) = (Cluster::start_with(EXPORTED), HeldPorts::new(1));
    cluster.kill_all();
    let file = cluster.directory().join("broker-n0.conf");
    let (real, former) = (cluster.raft_address(2), format!("127.0.0.1:{}", former.numbers()[0]));
    fs::write(&file, fs::read_to_string(&file).unwrap().replace(&real.to_string(), &former))
        .unwrap();
    cluster.restart_all(&[0, 2]);
    for member in [0, 2] {
        await_probe(exporter(&cluster, member), "ready");
    }
}

#[test]
fn a_stopping_member_resets_a_connection_only_after_its_answers() {
    let balancer = HeldPorts::new(1);
    let mut cluster = Cluster::start_with(&format!(
        "groupAddress=127.0.0.1:{}\ngroupAddressCheckEnable=false\ndrainTimeoutMs=60000\nraftElectionTimeoutMs=4000",
        balancer.numbers()[0]
    ));
    let leader = cluster.await_leader(None).0;
    let follower = (leader + 1) % 3;
    cluster.connect(leader).create_topic("Orders", 1).unwrap();
    let [mut waiting, mut idle] = [0, 1].map(|_| cluster.connect(follower));
    for connection in [&mut waiting, &mut idle] {
        connection.request_send("Orders", 0, b"first").unwrap();
        assert_eq!(connection.receive().unwrap().code, SUCCESS);
    }
    cluster.process_mut(follower).terminate();
    let sheds = || cluster.process(follower).said("its clients are sent away").then_some(());
    poll::until("the drain begins", BOOT_LIMIT, sheds);
    process::signal(Signal::STOP, cluster.process(leader).id());
    waiting.request_send("Orders", 0, b"second").unwrap();
    let reset = idle.receive().map(drop).unwrap_err();
    process::signal(Signal::CONT, cluster.process(leader).id());
    assert_eq!(reset.kind(), io::ErrorKind::ConnectionReset);
    assert_eq!(waiting.receive().unwrap().code, SUCCESS);
}
