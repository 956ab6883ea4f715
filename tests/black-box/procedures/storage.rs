//! The procedures for disks, backups and keys.

use std::time::Duration;

use super::page::blocks;
use super::site::{BROKER_FILES, SAMPLE_FILE, Site};
use crate::storage::{SMALL_SEGMENTS, files_below};
use crate::support::cluster::{built, raftmq};
use crate::support::load::{Acknowledged, Load};
use crate::support::poll;
use crate::support::wire::Wire;

const LIMIT: Duration = Duration::from_secs(120);
const TOPIC: &str = "Bulk";
const QUEUES: i32 = 4;

fn open() -> Site {
    let mut site = Site::open_with(built(), &format!("{SMALL_SEGMENTS}restoreQuietMs=1000\n"));
    let here = site.cluster.directory().display().to_string();
    site.names.extend([
        ("/disk".to_owned(), format!("{here}/disk")),
        ("/mnt/".to_owned(), format!("{here}/")),
        ("=214748364800".to_owned(), "=3145728".to_owned()),
    ]);
    site.run(&format!(
        "raftmq admin updateTopic -c RaftCluster -t {TOPIC} -r {QUEUES} -w {QUEUES}"
    ));
    site
}

/// Fills some segments through another member than the first, beside the Java clients. `step` runs meanwhile.
fn under_load(site: &mut Site, all: &mut Acknowledged, step: impl FnOnce(&mut Site)) {
    let load = Load::start(site.cluster.address(1), TOPIC, QUEUES, all.len());
    step(site);
    poll::until("segments are filled", LIMIT, || (load.acknowledged() > 6_000).then_some(()));
    load.finish(all);
}

fn stop_first(site: &mut Site) {
    site.run("raftmq admin waitUntilStoppable -g RaftNode00 -m n0");
    site.cluster.process_mut(0).terminate();
    assert!(site.cluster.process_mut(0).wait().success());
}

fn start_first(site: &mut Site) {
    site.cluster.restart(0);
    site.run("raftmq admin waitUntilBack");
}

#[test]
fn the_runbooks_for_adding_draining_and_replacing_disks_lose_no_message() {
    let mut site = open();
    let mut all = Acknowledged::default();
    let segments = |site: &Site, disk: &str| files_below(&site.path(disk)).len().saturating_sub(1);
    let [three] = blocks("operate/disks.md", "Add disks");
    site.add(BROKER_FILES[0], &three);
    site.restart(0, built());
    under_load(&mut site, &mut all, |_| {});
    site.run("raftmq admin waitUntilBack");
    assert!(["disk1", "disk2", "disk3"].iter().all(|disk| segments(&site, disk) > 0));
    assert!(site.run("raftmq admin brokerStatus -c RaftCluster").contains("commitLogDiskRatio_/"));

    let [read_only, drain] = blocks("operate/disks.md", "Drain a disk");
    let two = three.replace("/disk1/raftmq,", "");
    stop_first(&mut site);
    under_load(&mut site, &mut all, |site| {
        site.add(BROKER_FILES[0], &two);
        assert!(
            site.try_run("raftmq broker -c broker-n0.conf").1.contains("is no longer configured")
        );
        site.add(BROKER_FILES[0], &read_only);
        site.run(&drain);
        assert_eq!(segments(site, "disk1"), 0);
        site.add(BROKER_FILES[0], "readOnlyCommitLogStorePaths=");
        std::fs::remove_dir_all(site.path("disk1")).unwrap();
    });
    start_first(&mut site);
    site.finish("drain a disk");

    let [replace] = blocks("operate/disks.md", "Replace a disk");
    site.run("raftmq admin waitUntilStoppable -g RaftNode00 -m n0");
    under_load(&mut site, &mut all, |site| {
        site.cluster.kill(0);
        std::fs::remove_dir_all(site.path("disk2")).unwrap();
        let (_, said) = site.try_run("raftmq broker -c broker-n0.conf || echo exit $?");
        assert!(said.contains("raftmq disk replace") && said.ends_with("exit 6\n"), "{said}");
        assert!(!site.run(&replace).contains(" 0 segments"));
    });
    start_first(&mut site);
    site.finish("replace a disk");
    site.clients.stop();
    site.cluster.await_equal_logs(LIMIT);
    all.assert_stored(&mut site.cluster.connect(0), TOPIC, QUEUES);
    assert!(segments(&site, "disk2") > 0);
    site.cluster.kill(0);
    site.run("raftmq inspect store-n0 --check");
}

#[test]
fn the_runbooks_for_encryption_archiving_tiering_and_restore_lose_no_message() {
    let mut site = open();
    let mut all = Acknowledged::default();
    under_load(&mut site, &mut all, |_| {});
    let [make_key, key_line] = blocks("deploy/encryption.md", "Turn it on");
    let [directory, bucket] = blocks("recover/backup.md", "Turn the archive on");
    // A store for this test alone, with the manual's bucket and credentials.
    let location = std::env::var("RAFTMQ_S3")
        .map_or(directory, |url| bucket.replace("https://s3.example.com", &url));
    let [tiers] = blocks("recover/backup.md", "Tiered storage");
    site.run(&format!("{make_key}mkdir /mnt/archive"));
    for (member, file) in BROKER_FILES.iter().enumerate() {
        site.run(&format!("mkdir keys-{member}; cp /etc/raftmq/master.key keys-{member}"));
        site.add(file, &key_line.replace("master.key", &format!("keys-{member}/master.key")));
    }
    site.round_of_brokers(&format!("{location}{tiers}"));
    let key = |site: &Site| {
        let keys =
            site.run("raftmq admin brokerStatus -c RaftCluster | grep ' encryptionKey ' || true");
        Some(keys).filter(|keys| keys.lines().count() == 3)
    };
    let first = poll::until("the group encrypts", LIMIT, || key(&site));
    site.finish("encryption, archive and tiers on");

    let [generate, add_key, retire] = blocks("deploy/encryption.md", "Replace the key");
    site.run(&format!("{generate}{add_key}"));
    assert!(!site.try_run(&generate).0, "a key is never overwritten");
    let (_, early) = site.try_run(&format!("{} --timeout 1", retire.trim()));
    assert!(early.contains("nothing was changed"), "{early}");
    for step in [&add_key, &retire] {
        for file in BROKER_FILES {
            site.run(&step.replace(SAMPLE_FILE, file));
        }
    }
    site.run("for file in keys-*/master.key; do cmp $file new.key; done");
    poll::until("the key changes", LIMIT, || {
        key(&site).filter(|now| now.lines().all(|it| !first.contains(it)))
    });
    assert!(site.try_run(&add_key.replace("new.key", "master.key")).1.contains("is retired"));
    site.restart(0, built());
    under_load(&mut site, &mut all, |_| {});
    site.finish("a master key");

    site.clients.stop();
    let [look] = blocks("recover/backup.md", "List, verify and prune");
    let [by_hand] = blocks("recover/backup.md", "Make a backup by hand");
    poll::until("the archive has all", LIMIT, || {
        let behind = "raftmq admin brokerStatus -c RaftCluster | grep 'archiveBehindBytes *: 0$'";
        site.try_run(behind).0.then_some(())
    });
    assert!(site.run(&format!("{look}{by_hand}")).contains("are intact"));
    let [give_up, init] = blocks("recover/backup.md", "Damage");
    assert!(site.run(&format!("{give_up}{init}")).contains("given up: 0"));
    rehearse(&mut site, &all);
    site.cluster.kill_all();
    site.run("rm -r store-n0 store-n1 store-n2");
    let [restore, add] = blocks("recover/backup.md", "# Restore");
    site.run(&restore);
    site.cluster.restart(0);
    site.run("raftmq admin waitUntilBack -g RaftNode00");
    site.cluster.restart_all(&[1, 2]);
    site.run(&format!("{add}raftmq admin waitUntilBack"));
    for member in 0..3 {
        poll::until("the member has its indexes", LIMIT, || {
            let address = site.cluster.address(member);
            let said = site.run(&format!("raftmq admin brokerStatus -b {address}"));
            (said.contains("tieredBytes") && !said.contains("tieredUnindexedBytes")).then_some(())
        });
        all.assert_stored(&mut site.cluster.connect(member), TOPIC, QUEUES);
    }
    poll::until("the quiet time is over", LIMIT, || {
        site.try_run("raftmq admin sendMessage -t OrdersAnew -p x").0.then_some(())
    });
    site.clients.ask("start");
    site.finish("restore");
}

/// Rehearses a restore: the restored broker has all messages, accepts one more, and adds no run to the archive.
fn rehearse(site: &mut Site, all: &Acknowledged) {
    let [restore] = blocks("recover/backup.md", "Rehearse a restore");
    let (address, peer, store) = (site.free_address(), site.free_address(), site.path("drill"));
    let (port, store) = (address.split_once(':').unwrap().1, store.display());
    site.run(&format!("cp {} drill.conf", BROKER_FILES[0]));
    let own =
        format!("listenPort={port}\ndLegerPeers=n0-{peer}\nnamesrvAddr={}\n", site.free_address());
    site.add(
        "drill.conf",
        &format!("{own}storePathRootDir={store}\nstorePathCommitLog={store}/commitlog\n"),
    );
    site.run(&restore);
    let _broker = raftmq(site.cluster.directory(), "broker", &["drill.conf".to_owned()]);
    let mut wire = poll::until("the rehearsal serves, and has its indexes", LIMIT, || {
        let mut wire = Wire::connect(address.parse().unwrap()).ok()?;
        wire.request_send("Orders", 0, b"a test").ok()?;
        wire.receive().ok()?.succeeded().ok()?;
        (!site
            .run(&format!("raftmq admin brokerStatus -b {address}"))
            .contains("tieredUnindexedBytes"))
        .then_some(wire)
    });
    all.assert_stored(&mut wire, TOPIC, QUEUES);
    assert!(!site.run("raftmq backup list -c broker-n0.conf").contains("replaced"));
}
