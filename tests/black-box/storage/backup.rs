//! `raftmq backup` and `raftmq restore` with good and bad input.

use serde_json::Value;

use super::*;

fn runs(cluster: &Cluster, from: &str) -> Vec<Value> {
    let listed = raftmq(cluster, &["backup", "list", "-c", FILE, "--from", from, "-o", "json"]);
    serde_json::from_str(&listed.printed).unwrap_or_else(|_| panic!("{listed:?}"))
}

/// Asserts that a restore with these arguments fails with `reason` and writes no file.
fn refused(cluster: &Cluster, words: &[&str], reason: &str) {
    let said = raftmq(cluster, &[&["restore", "-c", FILE], words].concat());
    assert!(said.code == 1 && said.problem.contains(reason), "{words:?}: {said:?}");
    let left = files_below(&store(cluster, 0));
    assert!(left.iter().all(|file| file.ends_with("lock")), "{words:?}: {left:?}");
}

#[test]
fn an_online_backup_is_incremental_and_restore_rejects_bad_input() {
    let mut cluster = Cluster::start_with(&format!("{SMALL_SEGMENTS}restoreQuietMs=0\n"));
    let mut all = Acknowledged::default();
    cluster.connect(leader(&cluster)).create_topic(TOPIC, QUEUES).unwrap();
    for round in 0..2 {
        send(&cluster, round, 2_500, &mut all);
        let applied = cluster.await_equal_logs(LIMIT)[0]["applied"].clone();
        poll::until("the backup has all that is committed", LIMIT, || {
            let made = raftmq(&cluster, &["backup", "make", "-c", FILE, "--to", "copies"]);
            assert!(made.success(), "{made:?}");
            (runs(&cluster, "copies")[0]["last"]["index"] == applied).then_some(())
        });
    }
    let [run] = &runs(&cluster, "copies")[..] else {
        panic!("the second backup adds to the first")
    };
    let verify = ["backup", "verify", "-c", FILE, "--from", "copies"];
    assert!(raftmq(&cluster, &verify).printed.contains("are intact"));

    cluster.kill_all();
    let said = raftmq(&cluster, &["backup", "make", "-c", FILE, "--to", "copies"]);
    assert!(said.code == 1 && said.problem.contains("start it and try again"), "{said:?}");
    let before = files_below(&store(&cluster, 0));
    let said = raftmq(&cluster, &["restore", "-c", FILE, "--from", "copies", "--to", "last"]);
    assert!(
        said.problem.contains("is not empty") && files_below(&store(&cluster, 0)) == before,
        "{said:?}"
    );
    destroy(&mut cluster);
    let beyond = (run["last"]["index"].as_u64().unwrap() + 1).to_string();
    for to in ["2001-01-01T00:00:00Z", "2999-01-01T00:00:00Z", &beyond, "0"] {
        refused(
            &cluster,
            &["--from", "copies", "--to", to],
            "does not have that restore point: run ",
        );
    }
    refused(&cluster, &["--to", "last"], "names no archive");
    refused(&cluster, &["--from", "nowhere", "--to", "last"], "is no directory");
    refused(&cluster, &["--from", ".", "--to", "last"], "has nothing of this group");

    let objects = files_below(&cluster.directory().join("copies"));
    let of_kind = |kind: &str| {
        Vec::from_iter(objects.iter().filter(|it| it.to_str().unwrap().contains(kind)))
    };
    let (blocks, snapshots) = (of_kind("/blocks/"), of_kind("/snapshots/"));
    for object in [blocks[blocks.len() / 2], of_kind("/tail/")[0]] {
        let whole = std::fs::read(object).unwrap();
        let mut changed = whole.clone();
        *changed.last_mut().unwrap() ^= 1;
        let name = object.file_name().unwrap().to_str().unwrap();
        for wrong in [&whole[..whole.len() / 2], &changed, &std::fs::read(blocks[0]).unwrap()] {
            std::fs::write(object, wrong).unwrap();
            refused(
                &cluster,
                &["--from", "copies", "--to", "last"],
                &format!("{name} in the archive is damaged"),
            );
            let said = raftmq(&cluster, &verify);
            assert!(said.code == 1 && said.problem.contains(name), "{said:?}");
        }
        std::fs::write(object, whole).unwrap();
    }

    // A snapshot holds no messages, so its corruption is reported but does not block a restore.
    std::fs::write(snapshots[1], "damaged").unwrap();
    let said = raftmq(&cluster, &verify);
    assert!(said.code == 1 && said.problem.contains("/snapshots/"), "{said:?}");

    // What a restore that was killed leaves behind.
    std::fs::write(store(&cluster, 0).join("unfinished-restore"), "").unwrap();
    std::fs::write(store(&cluster, 0).join("dledger-n0/00000000000000000000"), "a part").unwrap();
    assert!(
        raftmq(&cluster, &["broker", "-c", FILE]).problem.contains("run `raftmq restore` again")
    );
    let said = raftmq(&cluster, &["restore", "-c", FILE, "--from", "copies", "--to", "last"]);
    assert!(said.success(), "{said:?}");
    start_restored(&mut cluster);
    all.assert_stored(&mut cluster.connect(0), TOPIC, QUEUES);
}

#[test]
fn archiving_catches_up_after_an_outage_and_pruning_keeps_retained_messages() {
    let vault = Vault::new();
    let away = vault.archive().with_extension("away");
    std::fs::rename(vault.archive(), &away).unwrap();
    let mut cluster =
        Cluster::start_with(&format!("{SMALL_SEGMENTS}{}restoreQuietMs=0\n", vault.archive_line()));
    let mut all = Acknowledged::default();
    cluster.connect(leader(&cluster)).create_topic(TOPIC, QUEUES).unwrap();
    send(&cluster, 0, 4_000, &mut all);
    let said = cluster.ask_admin(&["doctor"]);
    assert!(
        said.code == 1 && said.printed.contains("is no directory; create or mount it"),
        "{said:?}"
    );

    std::fs::rename(away, vault.archive()).unwrap();
    await_archived(&cluster);
    let pruned =
        raftmq(&cluster, &["backup", "prune", "-c", FILE, "--before", "2999-01-01T00:00:00Z"]);
    assert!(pruned.success(), "{pruned:?}");
    destroy(&mut cluster);
    assert!(raftmq(&cluster, &["restore", "-c", FILE, "--to", "last"]).success());
    start_restored(&mut cluster);
    all.assert_stored(&mut cluster.connect(0), TOPIC, QUEUES);
}
