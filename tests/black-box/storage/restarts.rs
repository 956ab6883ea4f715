//! A whole group starts again: on empty directories, on copies of its directories, and from an old restore point.

use super::damage::{await_finding, fill};
use super::*;

const WAITS_FOR_ALL: &str = "only all initial members together bootstrap this group";

fn await_said(cluster: &Cluster, member: usize, part: &str) {
    poll::until(part, LIMIT, || cluster.process(member).said(part).then_some(()));
}

fn count(cluster: &Cluster) -> i64 {
    cluster.connect(leader(cluster)).max_offset(TOPIC, 0).unwrap()
}

/// Stops everything, and restarts the name server on its directory.
fn restart_name_server(cluster: &mut Cluster) {
    let is_stored = |file: &PathBuf| {
        file.to_str().unwrap().contains(".groups-") && file.extension().unwrap() == "json"
    };
    poll::until("the group is stored", LIMIT, || {
        files_below(cluster.directory()).into_iter().find(is_stored)
    });
    destroy(cluster);
    cluster.replace_name_server(built());
}

#[test]
fn a_group_that_a_name_server_remembers_is_bootstrapped_only_by_all_members_or_by_init() {
    let mut cluster = Cluster::start_with(STEADY);
    leader(&cluster);
    restart_name_server(&mut cluster);
    cluster.restart_all(&[0, 1]);
    await_said(&cluster, 0, WAITS_FOR_ALL);
    cluster.restart(2);
    leader(&cluster);
    restart_name_server(&mut cluster);
    for member in 0..2 {
        assert!(raftmq(&cluster, &["init", "-c", &format!("broker-n{member}.conf")]).success());
    }
    cluster.restart_all(&[0, 1]);
    leader(&cluster);
}

#[test]
fn the_first_leader_finds_in_the_archive_that_all_members_were_set_back() {
    let vault = Vault::new();
    let mut cluster = archived_group(built(), &vault, "");
    let copy = |from: PathBuf, to: PathBuf| {
        assert!(Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
    };
    let saved = |member| vault.0.path().join(format!("copy-{member}"));
    let was_found = |cluster: &Cluster| {
        (0..3).any(|it| cluster.process(it).said("the archive continues this log"))
    };
    fill(&cluster, TOPIC, 1);
    cluster.await_equal_logs(LIMIT);
    cluster.kill_all();
    (0..3).for_each(|member| copy(store(&cluster, member), saved(member)));
    cluster.restart_all(&[0, 1, 2]);
    fill(&cluster, TOPIC, 2);
    assert!(!was_found(&cluster), "an ordinary restart");
    await_archived(&cluster);
    destroy(&mut cluster);
    // This name server knows no higher term.
    cluster.replace_name_server(built());
    (0..3).for_each(|member| copy(saved(member), store(&cluster, member)));
    cluster.restart_all(&[0, 1, 2]);
    fill(&cluster, TOPIC, 3);
    assert!(was_found(&cluster));
    let mut wire = cluster.connect(leader(&cluster));
    wire.request_pull(TOPIC, 0, 9, 1).unwrap();
    assert_eq!(
        wire.receive().unwrap().number("nextBeginOffset"),
        1,
        "a consumer goes back to the first new message"
    );
}

#[test]
fn doctor_names_the_hold_after_a_restore_and_a_command_ends_it() {
    let vault = Vault::new();
    let mut cluster = archived_group(built(), &vault, "");
    fill(&cluster, TOPIC, 1);
    let index = cluster.await_equal_logs(LIMIT)[0]["applied"].clone();
    fill(&cluster, TOPIC, 1);
    await_archived(&cluster);
    destroy(&mut cluster);
    expect(&cluster, &format!("restore --to {index}"), 0, "generation 1");
    start_restored(&mut cluster);
    await_finding(&cluster, "do not expire for 72 more hours");
    let order = |command| cluster.admin(&[command, "-g", BROKER_NAME]);
    assert!(order("endRetentionHold").contains("now expire by their own timestamps"));
    assert!(order("endRetentionHold").contains("holds no messages"));
    assert_eq!(fact(&cluster, 0, "retentionHoldSeconds"), None);
    assert!(order("rewindTime").contains("is not ahead"));
}

/// The procedure of docs/operate/deleting.md.
#[test]
fn a_deleted_topic_gets_its_messages_back_from_a_members_log() {
    let cluster = Cluster::start_with(STEADY);
    cluster.connect(leader(&cluster)).create_topic(TOPIC, QUEUES).unwrap();
    fill(&cluster, TOPIC, 3);
    cluster.admin(&["deleteTopic", "-c", "RaftCluster", "-t", TOPIC]);
    cluster.await_equal_logs(LIMIT);
    let export = raftmq(&cluster, &["inspect", "-c", FILE, "-t", TOPIC, "-o", "json"]);
    let file = cluster.directory().join("deleted.jsonl");
    std::fs::write(&file, export.printed).unwrap();
    cluster.admin(&["updateTopic", "-c", "RaftCluster", "-t", TOPIC]);
    let before = count(&cluster);
    let said = cluster.admin(&["resendLost", "-g", BROKER_NAME, "-f", file.to_str().unwrap()]);
    assert!(said.contains("Sent again: 3.") && count(&cluster) == before + 3, "{said}");
    assert!(!said.contains("other queues"), "{said}");

    let of_missing_queue = r#"{"queueId":99,"flag":0,"sysFlag":0,"properties":{},"body":"b","#;
    std::fs::write(&file, format!(r#"{of_missing_queue}"topic":"{TOPIC}"}}"#)).unwrap();
    let said = cluster.admin(&["resendLost", "-g", BROKER_NAME, "-f", file.to_str().unwrap()]);
    assert!(said.contains("missing or not writable: 1."), "{said}");
}

#[test]
fn resend_lost_sends_no_recalled_timer_and_counts_no_message_that_missed_its_queue() {
    let mut cluster = Cluster::start_with(&format!("{STEADY}recallMessageEnable=true\n"));
    let mut wire = cluster.connect(leader(&cluster));
    wire.create_topic(TOPIC, QUEUES).unwrap();
    let mut send_timer = |key| {
        wire.request_send_with(
            TOPIC,
            0,
            &[("TIMER_DELAY_SEC", "3600"), ("UNIQ_KEY", key)],
            b"later",
        )
        .unwrap();
        wire.receive().unwrap().succeeded().unwrap()
    };
    let (_, recalled) = (send_timer("A"), send_timer("B"));
    let fields = serde_json::json!({"topic": TOPIC, "recallHandle": recalled.ext["recallHandle"]});
    wire.call(RECALL_MESSAGE, fields, b"").unwrap().succeeded().unwrap();
    cluster.await_equal_logs(LIMIT);
    cluster.kill(0);
    let export =
        raftmq(&cluster, &["inspect", "-c", FILE, "--lost-after", "1:1", "-o", "json"]).printed;
    cluster.restart(0);
    let of_amqp = serde_json::json!({
        "topic": TOPIC, "queueId": 0, "flag": 0, "sysFlag": 0, "body": "b",
        "properties": {"INNER_MULTI_DISPATCH": "amqp/1"},
    });
    let file = cluster.directory().join("lost.jsonl");
    std::fs::write(&file, format!("{export}{of_amqp}\n")).unwrap();
    cluster.admin(&["waitUntilBack", "-g", BROKER_NAME]);
    let said = cluster.ask_admin(&["resendLost", "-g", BROKER_NAME, "-f", file.to_str().unwrap()]);
    assert!(
        said.printed.contains("Sent again: 1.") && said.printed.contains("recalled: 1 of"),
        "{said:?}"
    );
    assert!(!said.success() && said.problem.contains("line 3"), "{said:?}");
}

const RECALL_MESSAGE: i32 = 370;
