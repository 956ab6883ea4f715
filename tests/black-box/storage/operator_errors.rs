//! Archives that are not where, or not as whole as, the operator believes.

use super::damage::{await_finding, await_verified, fill};
use super::*;

#[test]
fn a_member_that_archives_elsewhere_is_found_by_doctor_verify_and_key_retire() {
    let (vault, other) = (Vault::new(), Vault::new());
    let mut cluster = archived_group(built(), &vault, &vault.key_line());
    await_archived(&cluster);
    expect(&cluster, "backup verify --max-age 1h", 0, "are intact");
    expect(&cluster, "backup verify --max-age 1ms", 1, "before --max-age");
    restart_with(&mut cluster, 2, &other.archive_line());
    await_finding(&cluster, "another archive than the leader");
    poll::until("that member leads", LIMIT, || {
        cluster.ask_admin(&["transferLeader", "-g", BROKER_NAME, "-m", "n2"]);
        cluster.leader().filter(|it| *it == 2)
    });
    assert!(raftmq(&cluster, &["key", "generate", "new.key"]).success());
    expect(&cluster, "key add new.key", 0, "begins with key");
    expect(&cluster, "backup verify", 1, "far behind");
    expect(&cluster, "key retire --timeout 3", 1, "could not restore the archive");
    cluster.admin(&["transferLeader", "-g", BROKER_NAME, "-m", "n0"]);
    expect(&cluster, "key retire", 0, "Keys removed: 1");
}

#[test]
fn a_restore_passes_a_lost_block_and_then_a_lost_tier_once_they_are_given_up() {
    let vault = Vault::new();
    let mut cluster = archived_group(built(), &vault, "");
    let mut wire = cluster.connect(leader(&cluster));
    wire.request_send_with(TOPIC, 1, &[("TIMER_DELAY_SEC", "3600")], b"later").unwrap();
    wire.receive().unwrap().succeeded().unwrap();
    fill(&cluster, TOPIC, 12);
    await_archived(&cluster);
    destroy(&mut cluster);
    std::fs::remove_file(&vault.objects("/blocks/")[2]).unwrap();
    expect(&cluster, "restore --to last", 1, "raftmq backup give-up");
    expect(&cluster, "backup give-up --yes", 0, "given up: 1");
    expect(&cluster, "restore --to last", 1, "up to 1 timers");
    expect(&cluster, "restore --to last --force", 0, "given up: Ledger, queue 0, offsets ");
    let await_readable = |cluster: &Cluster, count: usize| {
        let mut wire = cluster.connect(0);
        poll::until("the other messages are readable", LIMIT, || {
            let is_read = |offset: &i64| {
                wire.request_pull(TOPIC, 0, *offset, 1).unwrap();
                wire.receive().unwrap().code == 0
            };
            ((0..12).filter(is_read).count() == count).then_some(())
        });
    };
    start_restored(&mut cluster);
    await_readable(&cluster, 11);
    await_verified(&cluster);

    let former = fact(&cluster, 0, "archiveRuns").unwrap().split_once(',').unwrap().1.to_owned();
    destroy(&mut cluster);
    vault.objects(&former).iter().for_each(|object| std::fs::remove_file(object).unwrap());
    let said = expect(&cluster, "backup give-up --yes", 0, "given up: 1");
    let lost =
        said.split_once("Ledger, queue 0, offsets below ").unwrap().1.lines().next().unwrap();
    expect(&cluster, "restore --to last", 0, &format!("given up: run {former}"));
    start_restored(&mut cluster);
    await_readable(&cluster, 12 - lost.parse::<usize>().unwrap());
}

#[test]
fn a_replaced_run_with_late_or_unreadable_objects_spoils_no_restore() {
    let vault = Vault::new();
    let mut cluster = archived_group(built(), &vault, "");
    await_archived(&cluster);
    let former = fact(&cluster, leader(&cluster), "archiveRun").unwrap();
    cluster.await_equal_logs(LIMIT);
    cluster.kill(0);
    cluster.await_leader(Some(0));
    expect(&cluster, "recover --yes", 1, "the group serves at");
    expect(&cluster, "recover --yes --force", 0, "generation 1");
    fill(&cluster, TOPIC, 1);
    await_archived(&cluster);
    cluster.kill_all();
    start_restored(&mut cluster);
    await_archived(&cluster);
    expect(&cluster, "backup verify", 1, "--run");
    cluster.restart_all(&[1, 2]);
    await_verified(&cluster);
    destroy(&mut cluster);
    for object in vault.objects(&former) {
        // A symlink to itself fails to open with an error other than "not found".
        std::fs::remove_file(&object).unwrap();
        std::os::unix::fs::symlink(&object, &object).unwrap();
    }
    expect(&cluster, "backup verify", 0, "are intact");
    expect(&cluster, "backup prune --before 1s", 0, "segments removed");
    expect(&cluster, "restore --to last", 0, "generation 2");
}

fn restart_with(cluster: &mut Cluster, member: usize, lines: &str) {
    let file = cluster.directory().join(format!("broker-n{member}.conf"));
    std::fs::write(&file, format!("{}\n{lines}", std::fs::read_to_string(&file).unwrap())).unwrap();
    cluster.kill(member);
    cluster.restart(member);
}
