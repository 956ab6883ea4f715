//! A drill of the standby site, a lost site and a restore of all machines, while one stock Java consumer keeps running.

use std::time::Duration;

use super::page::blocks;
use super::site::{SAMPLE_FILE, Site};
use crate::storage::Vault;
use crate::support::cluster::{BROKER_NAME, Cluster, raftmq};
use crate::support::process::Process;
use crate::support::steady_clients::PLAIN;
use crate::support::{official, poll};

const LIMIT: Duration = Duration::from_secs(120);
const WEST: [&str; 3] = ["n3", "n4", "n5"];

fn until_done(site: &Site, commands: &str) -> String {
    poll::until(commands, LIMIT, || Some(site.try_run(commands)).filter(|it| it.0)).1
}

/// Lets the consumer read messages that are about to be lost. Sends stop first, so that none is lost unread.
fn consume_ahead(site: &mut Site) {
    site.clients.ask("flow");
    site.run("raftmq admin updateBrokerConfig -c RaftCluster -k brokerPermission -v 4");
    site.clients.ask("drain");
}

/// Waits out the shipped quiet time, and until the consumer has every acknowledged message.
fn go_on(site: &mut Site) {
    until_done(site, "raftmq admin sendMessage -t OrdersAnew -p x");
    site.clients.ask("flow");
    site.clients.ask("drain");
}

#[test]
fn stock_consumer_misses_nothing_in_the_runbooks_for_a_drill_a_lost_site_and_a_restore() {
    let vault = Vault::new();
    let mut site = Site::with_clients(Cluster::start_as_told(&vault.archive_line()), &[PLAIN]);
    for at in 0..3 {
        let west = site.free_address();
        site.names.push((format!("10.77.2.1{at}:40911"), west));
    }
    let [lines, add] = blocks("recover/standby.md", "Add standbys");
    // The last line is for a group with an address of its own, which tests/machines plays in network namespaces.
    let (lines, _) = lines.split_once("groupAddress=").unwrap();
    let mut west =
        WEST.map(|name| site.start_another(name, &lines.replace("=n3", &format!("={name}"))));
    site.run(&add);
    let _drill = rehearse(&mut site, &mut west[0]);
    lose_site(&mut site, &mut west);

    let (archive, away) = (vault.archive(), site.path("away"));
    site.run("raftmq backup verify -c n3.conf");
    std::fs::rename(&archive, &away).unwrap();
    consume_ahead(&mut site);
    west.iter_mut().for_each(Process::kill);
    site.run("rm -r store-n0 store-n1 store-n2 n3 n4 n5");
    std::fs::rename(&away, &archive).unwrap();
    let [restore, add] = blocks("recover/backup.md", "# Restore");
    site.run(&restore);
    site.cluster.restart_all(&[1, 2, 0]);
    site.cluster.await_leader(None);
    site.run(&add);
    go_on(&mut site);
    let figures = site.clients.stop();
    official::say(&format!("drill, lost site and restore: {}", figures.0));
    assert_eq!(figures.of("lost"), 0);
}

/// The drill's file has a `groupAddress` that leads to the real group.
fn rehearse(site: &mut Site, standby: &mut Process) -> [Process; 2] {
    let [_, recover] = blocks("recover/standby.md", "Rehearse");
    standby.kill();
    site.run("cp -a n3 drill; cp namesrv.conf drill-namesrv.conf");
    *standby = site.start_file("n3");
    let (peer, names, real) = (site.free_address(), site.free_address(), site.cluster.address(0));
    site.add("drill-namesrv.conf", &format!("listenPort={}", names.split_once(':').unwrap().1));
    let name_server =
        raftmq(site.cluster.directory(), "namesrv", &["drill-namesrv.conf".to_owned()]);
    let own =
        format!("dLegerSelfId=n3\ndLegerPeers=n3-{peer}\nnamesrvAddr={names}\nrestoreQuietMs=0\n");
    site.write_another("drill", &format!("{own}groupAddress={real}\ngroupAddressOnly=true\n"));
    site.run(&format!("echo {BROKER_NAME} | {recover}"));
    let drill = site.start_file("drill");
    until_done(site, &format!("raftmq admin sendMessage -t OrdersAnew -p test-payment -n {names}"));
    assert!(!site.run("raftmq admin printMsg -t OrdersAnew").contains("test-payment"));
    site.run("raftmq admin waitUntilBack");
    [drill, name_server]
}

fn lose_site(site: &mut Site, west: &mut [Process; 3]) {
    // The link fails before the site does, and n3 is the last to hear of it.
    west[1..].iter_mut().for_each(Process::kill);
    site.clients.ask("flow");
    west[0].kill();
    consume_ahead(site);
    let last_leader = site.cluster.await_leader(None).0;
    site.cluster.kill_all();
    let [recover] = blocks("recover/standby.md", "A site is lost");
    let recover = format!("echo {BROKER_NAME} | {}", recover.replace(SAMPLE_FILE, "n3.conf"));
    west[0] = site.start_file("n3");
    assert!(site.try_run(&recover.replace("n3", "n4")).1.contains("the standby n3 runs"));
    [west[1], west[2]] = ["n4", "n5"].map(|name| site.start_file(name));

    west[0].kill();
    let said = site.run(&recover);
    west[0] = site.start_file("n3");
    go_on(site);
    site.run(&format!("raftmq admin waitUntilStoppable -g {BROKER_NAME} -m n3 --timeout 10"));

    let [export] = blocks("recover/standby.md", "The old site is back");
    let end = said.split_once("--lost-after ").unwrap().1.split(' ').next().unwrap();
    let resent = site.run(
        &export
            .replace("4:81230", end)
            .replace(SAMPLE_FILE, &format!("broker-n{last_leader}.conf")),
    );
    let lost = std::fs::read_to_string(site.path("lost.jsonl")).unwrap();
    assert!(lost.lines().count() > 10 && !lost.contains(r#""committed":false"#), "{lost}");
    assert!(resent.contains(&format!("Sent again: {}.", lost.lines().count())), "{resent}");
}
