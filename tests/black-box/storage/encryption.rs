//! What an encrypted member leaves in its files, and what a wrong key does.

use super::*;
use crate::support::accounts::{self, ROOT};

const MARKER: &str = "marker-of-a-plain-body";
const USER: (&str, &str) = ("clerk", "secret-of-the-clerk");
const WRONG_IDENTITY_EXIT_CODE: i32 = 6;

/// Writes a few segments, and returns for each search string the kinds of store and archive files that contain it.
fn found_with(settings: impl Fn(&Vault) -> String) -> Vec<Vec<&'static str>> {
    let vault = Vault::new();
    let settings = format!(
        "{SMALL_SEGMENTS}{}{}{}",
        accounts::SETTINGS,
        vault.archive_line(),
        settings(&vault)
    );
    let mut cluster = Cluster::start_with(&settings);
    accounts::create_user(USER, |words| cluster.ask_admin(words));
    cluster.admin(&["updateTopic", "-c", "RaftCluster", "-t", TOPIC]);
    let body = format!("{MARKER}{}", ".".repeat(100_000));
    let mut wire = cluster.connect(leader(&cluster));
    for _ in 0..25 {
        let fields = serde_json::json!({
            "a": "p", "b": TOPIC, "c": "TBW102", "d": "4", "e": "0", "f": "0", "g": "1", "h": "0",
        });
        wire.call_as(ROOT, 310, fields, body.as_bytes()).unwrap().succeeded().unwrap();
    }
    assert!(cluster.admin(&["printMsg", "-t", TOPIC, "-d", "true"]).contains(MARKER));
    await_archived(&cluster);
    // An orderly stop saves the checkpoint.
    (0..3).for_each(|member| cluster.process_mut(member).terminate());
    assert!((0..3).all(|member| cluster.process_mut(member).wait().success()));
    let shown = raftmq(&cluster, &["inspect", "-c", "broker-n0.conf", "-t", TOPIC, "--limit", "1"]);
    assert!(shown.success() && shown.printed.contains(MARKER), "{shown:?}");
    let places = (0..3).map(|member| store(&cluster, member)).chain([vault.archive()]);
    let files = Vec::from_iter(places.flat_map(|place| files_below(&place)));
    let kinds = ["/blocks/", "/snapshots/", "/checkpoint/", ".snapshot", "/"];
    let found = |text: &str| {
        let has = |file: &&PathBuf| {
            Command::new("grep").args(["-qF", text]).arg(file).status().unwrap().success()
        };
        let with = Vec::from_iter(files.iter().filter(has).map(|file| file.to_str().unwrap()));
        kinds.into_iter().filter(|kind| with.iter().any(|file| file.contains(kind))).collect()
    };
    [MARKER, USER.1, ROOT.1].map(found).to_vec()
}

#[test]
fn encryption_leaves_no_plaintext_body_or_secret_in_any_file() {
    let everywhere = vec!["/blocks/", "/snapshots/", "/checkpoint/", ".snapshot", "/"];
    assert_eq!(found_with(|_| String::new())[..2], [vec!["/blocks/", "/"], everywhere]);
    for cipher in ["AES-256-GCM", "SM4-GCM"] {
        let found = found_with(|vault| format!("{}encryptionCipher={cipher}\n", vault.key_line()));
        assert!(found.iter().all(Vec::is_empty), "{cipher}: {found:?}");
    }
}

#[test]
fn after_master_key_rotation_rejoin_and_restore_need_only_the_newest_key() {
    let vault = Vault::new();
    let settings =
        format!("{SMALL_SEGMENTS}{}{}restoreQuietMs=0\n", vault.archive_line(), vault.key_line());
    let (mut cluster, mut all) = (Cluster::start_with(&settings), Acknowledged::default());
    cluster.connect(leader(&cluster)).create_topic(TOPIC, QUEUES).unwrap();
    for number in [2, 3] {
        send(&cluster, number.into(), 1_500, &mut all);
        let former = fact(&cluster, 0, "encryptionKey");
        vault.write_key(number);
        poll::until("the key changes", LIMIT, || {
            (fact(&cluster, 0, "encryptionKey") != former).then_some(())
        });
    }
    send(&cluster, 4, 500, &mut all);
    let key = fact(&cluster, 0, "encryptionKey").unwrap();

    let follower = (leader(&cluster) + 1) % 3;
    cluster.kill(follower);
    std::fs::remove_dir_all(store(&cluster, follower)).unwrap();
    for _ in 0..2 {
        cluster.restart(follower);
        cluster.await_equal_logs(LIMIT);
        all.assert_stored(&mut cluster.connect(follower), TOPIC, QUEUES);
        cluster.kill(follower);
    }

    await_archived(&cluster);
    cluster.kill_all();
    let content = |cluster: &Cluster| {
        let files =
            files_below(&store(cluster, 0)).into_iter().filter(|file| !file.ends_with("reserve"));
        let derived = files.filter(|file| !file.parent().unwrap().ends_with("dledger-n0"));
        Vec::from_iter(derived.map(|file| std::fs::read(file).unwrap()))
    };
    let before = content(&cluster);
    vault.write_key(2);
    let said = raftmq(&cluster, &["broker", "-c", "broker-n0.conf"]);
    assert!(
        said.code == WRONG_IDENTITY_EXIT_CODE && said.problem.contains("wrong or missing key"),
        "{said:?}"
    );
    assert!(said.problem.contains(&key) && before == content(&cluster), "{said:?}");
    assert!(raftmq(&cluster, &["inspect", "store-n0", "--check"]).success(), "no key is no damage");
    assert!(raftmq(&cluster, &["inspect", "store-n0", "--entries"]).problem.contains("with -c"));

    destroy(&mut cluster);
    let restore = ["restore", "-c", "broker-n0.conf", "--to", "last"];
    assert!(raftmq(&cluster, &restore).problem.contains(&format!("master key {key}")));
    vault.write_key(3);
    assert!(raftmq(&cluster, &restore).success());
    start_restored(&mut cluster);
    all.assert_stored(&mut cluster.connect(0), TOPIC, QUEUES);
}
