//! `raftmq chaos` finds and names the bugs of an application, and passes a correct one, on each protocol.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::Value;

use super::{LIMIT, SETTINGS, example, installed};
use crate::support::certificates::{self, Authority};
use crate::support::process::Process;
use crate::support::{accounts, official, poll};

/// The flags of the manual's command.
const AUDITED: &str = "--app-faults --topic Orders --check ./audit";
/// Quick check-backs, of which the default 15 would run out while a busy machine restarts the application.
const CHECK_BACKS: &str = "transactionCheckInterval=3000\ntransactionCheckMax=1000";
const THREE_BUGS: &str = "ignores-errors commits-early books-twice";
const THEIR_NAMES: [&str; 3] =
    ["send-failure-ignored", "commit-before-processing", "not-idempotent"];

/// Runs without faults of the cluster in a copy of the shop's folder, with a broker file for each of `settings`.
/// Checks the kinds of the findings, and returns the verdict.
fn expect(kinds: &[&str], settings: &[&str], arguments: &str) -> Value {
    expect_in("shop", kinds, settings, arguments)
}

fn expect_in(folder: &str, kinds: &[&str], settings: &[&str], arguments: &str) -> Value {
    expect_after_run(folder, |_| kinds.to_vec(), settings, arguments)
}

/// `kinds` gets the folder in which the run has taken place.
fn expect_after_run<'a>(
    folder: &str,
    kinds: impl FnOnce(&Path) -> Vec<&'a str>,
    settings: &[&str],
    arguments: &str,
) -> Value {
    let (home, mut files) = (example(folder), String::new());
    for (number, lines) in settings.iter().enumerate() {
        std::fs::write(
            home.path().join(number.to_string()),
            format!("{SETTINGS}raftElectionTimeoutMs=3000\n{lines}"),
        )
        .unwrap();
        files += &format!("-c {number} ");
    }
    let line = format!(
        "exec raftmq chaos --duration 2s --dir . --json v.json --junit v.xml {files}{arguments} 2>&1"
    );
    let output =
        installed("sh", home.path()).args(["-c", &line]).env("HOME", home.path()).output().unwrap();
    let said = String::from_utf8_lossy(&output.stdout);
    // The summary of ./check keeps only the first lines of a panic.
    let is_cause =
        |line: &&str| ["FOUND", "chaos:", "Exception"].iter().any(|it| line.starts_with(it));
    let said = format!("{}\n{said}", Vec::from_iter(said.lines().filter(is_cause)).join("\n"));
    let kinds = &kinds(home.path())[..];
    assert_eq!(output.status.code(), Some(i32::from(!kinds.is_empty())), "{said}");
    let [json, xml] =
        ["v.json", "v.xml"].map(|it| std::fs::read_to_string(home.path().join(it)).unwrap());
    let verdict: Value = serde_json::from_str(&json).unwrap();
    let found = Vec::from_iter(
        verdict["findings"].as_array().unwrap().iter().map(|it| it["kind"].as_str().unwrap()),
    );
    assert_eq!((&found[..], xml.contains("<failure ")), (kinds, !kinds.is_empty()), "{said}");
    for fault in verdict["faults"].as_array().unwrap() {
        let skipped = format!("name={}><skipped", fault["fault"]);
        assert_eq!(xml.contains(&skipped), fault["hits"] == 0, "{xml}");
    }
    verdict
}

fn expect_to_pass_each_fault(protocol: &str, settings: &str, arguments: &str) {
    let verdict = expect(&[], &[settings], arguments);
    let kills = ["kill-after-commit", "kill-before-commit", "kill-during-work"];
    for fault in
        kills.into_iter().chain(["redeliver", "drop-answer", "refuse-message", "refuse-send"])
    {
        assert!(
            verdict["story"].to_string().contains(&format!("{fault} on {protocol}")),
            "{fault}: {verdict:#}"
        );
    }
    assert!(verdict["figures"]["app_repeats"].as_u64() >= Some(2), "{verdict:#}");
}

fn java_shop(bugs: &str) -> String {
    let jars = official::prepared_java().join("lib/*");
    format!(
        "{AUDITED} -- java -XX:TieredStopAtLevel=1 -Duser.home=. -cp '{}' Shop.java {bugs}",
        jars.display()
    )
}

fn python(suite: &str, arguments: &str) -> String {
    format!(
        "{AUDITED} -- '{}/venv/bin/python' {arguments}",
        official::prepared(suite, &["python3"]).display()
    )
}

#[test]
fn a_correct_java_shop_passes_each_fault() {
    expect_to_pass_each_fault("remoting", "", &java_shop(""));
}

#[test]
fn java_shop_waits_for_a_name_server_at_startup() {
    let (home, arguments) = (example("shop"), java_shop(""));
    std::fs::write(home.path().join("conf"), format!("{SETTINGS}raftElectionTimeoutMs=3000"))
        .unwrap();
    let spawn = |line: &str| {
        let mut command = installed("sh", home.path());
        command.args(["-c", &format!("exec {line} 2>&1")]).env("TMPDIR", home.path());
        Process::spawn(line, command, &home.path().join("log"))
    };
    let mut chaos = spawn("raftmq chaos --serve -c conf --topic Orders");
    let addresses: Value = serde_json::from_str(&chaos.await_line("NAMESRV_ADDR", LIMIT)).unwrap();
    assert!(spawn("raftmq chaos do kill name-server").wait().success());

    let (address, (_, java)) = (&addresses["NAMESRV_ADDR"], arguments.split_once(" -- ").unwrap());
    let shop = spawn(&format!("env NAMESRV_ADDR={address} RAFTMQ_CHAOS_DIR=. {java}"));
    shop.await_line("cannot start yet", LIMIT);
    assert!(spawn("raftmq chaos do heal").wait().success());
    poll::until("an order is booked", LIMIT, || {
        std::fs::read_to_string(home.path().join("booked")).ok().filter(|it| !it.is_empty())
    });
    chaos.terminate();
    assert!(chaos.wait().success());
}

#[test]
fn python_shops_that_are_correct_pass_each_fault_on_grpc_mqtt_and_amqp() {
    expect_to_pass_each_fault("grpc", "", &python("v5-python", "shop.py"));
    for (protocol, argument) in [("amqp", "amqp"), ("mqtt", "4"), ("mqtt", "5")] {
        let shop = format!("'{}/gateways/chaos_shop.py' {argument}", official::suites().display());
        expect_to_pass_each_fault(
            protocol,
            "mqttPort=1883\namqpPort=5672",
            &python("gateways-python", &shop),
        );
    }
}

#[test]
fn python_shop_that_gives_up_is_found() {
    expect(&["stopped-sending"], &[""], &python("v5-python", "shop.py gives-up"));
}

#[test]
fn stock_shops_have_each_bug_named_with_its_fault() {
    for shop in [java_shop(THREE_BUGS), python("v5-python", &format!("shop.py {THREE_BUGS}"))] {
        let findings = &expect(&THEIR_NAMES, &[""], &shop)["findings"];
        assert!(
            findings[1]["fault"].as_str().unwrap().starts_with("kill-after-commit"),
            "{findings}"
        );
        assert_eq!(findings[0]["example"]["topic"], "Orders");
    }
}

#[test]
fn absence_and_a_backlog_fail_only_with_the_flag() {
    let remarks = expect(&[], &[""], "-- sleep 1000")["remarks"].to_string();
    assert!(
        remarks.contains("never-connected") && remarks.contains("no fault was injected"),
        "{remarks}"
    );
    expect(&["never-connected"], &[""], "--app-faults -- true");
    let leaves_two = "sh -c 'seq 3 | raftmq produce T && raftmq consume T -g g -c 1'";
    expect(
        &["stopped-consuming"],
        &[""],
        &format!("--app-faults --until-exit --topic T -- {leaves_two}"),
    );
}

fn payments(bugs: &str) -> String {
    let jars = official::prepared_java().join("lib/*");
    format!(
        "--app-faults --topic Payments --topic Receipts --check ./audit -- java -XX:TieredStopAtLevel=1 -Duser.home=. \
         -cp '{}' Payments.java {bugs}",
        jars.display()
    )
}

#[test]
fn payments_with_transactions_and_a_consumer_that_sends_pass_every_fault() {
    let verdict = expect_in("payments", &[], &[CHECK_BACKS], &payments(""));
    assert_eq!(
        (&verdict["notTested"], &verdict["figures"]["app_missing"]),
        (&Value::Null, &0.into()),
        "{verdict:#}"
    );
}

/// Whether the journal has a receipt of which every send was refused.
fn has_refused_receipt(home: &Path) -> bool {
    let journal = std::fs::read_to_string(home.join("journal")).unwrap();
    let (mut refused, mut others) = (BTreeSet::new(), BTreeSet::new());
    for entry in journal.lines().map(|it| serde_json::from_str::<Value>(it).unwrap()) {
        if entry["topic"] == "Receipts" {
            let bodies = if entry["event"] == "refused" { &mut refused } else { &mut others };
            bodies.insert(entry["body"].to_string());
        }
    }
    !refused.is_subset(&others)
}

#[test]
fn payments_have_both_wrong_check_backs_and_an_early_mark_named() {
    // A refusal begins with the next send, which may be a payment or a receipt. The early mark loses only a receipt.
    let kinds = |home: &Path| {
        let mut kinds = vec!["wrong-transaction-check"; 2];
        kinds.extend(has_refused_receipt(home).then_some("send-failure-ignored"));
        kinds.push("redelivery-skipped");
        kinds
    };
    expect_after_run(
        "payments",
        kinds,
        &[CHECK_BACKS],
        &format!("--journal journal {}", payments("check-rolls-back check-commits marks-first")),
    );
}

#[test]
fn an_application_that_never_gets_ready_ends_the_run_before_its_load() {
    let flags = "--load 'exit 3' --check false --ready false";
    expect(&["crash"], &[""], &format!("{flags} -- false"));
    let verdict =
        expect(&["never-ready"], &[""], &format!("{flags} --ready-timeout 1s -- sleep 1000"));
    assert_eq!(verdict["notTested"], "the application");
}

#[test]
fn a_consumer_gets_all_of_a_file_of_messages_before_the_check() {
    let arguments = "--topic T --messages audit --rate 1 --check 'cmp audit got' -- \
                     sh -c 'exec raftmq consume T -g g -f -o body >got'";
    let verdict = expect(&[], &[""], arguments);
    assert_eq!(verdict["figures"]["app_received"], 9, "{verdict:#}");
}

#[test]
fn a_crash_or_a_hang_at_sigterm_fails_the_run() {
    for handler in ["kill -KILL $$", "sleep 300"] {
        expect(&["crash"], &[""], &format!("-- sh -c 'trap \"{handler}\" TERM; sleep 300 & wait'"));
    }
}

#[test]
fn two_groups_with_accounts_and_mutual_tls_are_healthy_and_journaled() {
    let files = tempfile::tempdir().unwrap();
    let authority = Authority::new(files.path(), "authority");
    let own = authority.sign("server");
    let tls =
        ["tls.server", "tls.peer"].map(|it| certificates::lines(it, &own, &authority)).concat();
    let file = |name| {
        format!(
            "{}{tls}tls.server.mode=enforcing\ntls.server.need.client.auth=require\nbrokerName={name}",
            accounts::SETTINGS
        )
    };
    let ((user, secret), certificate, key) =
        (accounts::operator(accounts::SETTINGS).unwrap(), own.0.display(), own.1.display());
    let trusted = authority.file.display();
    let arguments = format!(
        "--keep-tls --until-exit --topic T --check 'test $(grep -c acknowledged $RAFTMQ_JOURNAL) = 16' -- sh -ec '
         export RAFTMQ_ACCESS_KEY={user} RAFTMQ_SECRET_KEY={secret}
         raftmq topics && exit 1
         export TLS_TRUST_CERT_PATH={trusted}
         export TLS_CERT_PATH={certificate} TLS_KEY_PATH={key}
         seq 16 | raftmq produce T
         raftmq topics | grep \"^T  *16 \"
         raftmq admin updateKvConfig -s shop -k color -v red
         for try in $(seq 20); do
             raftmq admin status && raftmq admin auditLog -c RaftCluster | grep NameServer: && exit
             sleep 1
         done; exit 1'"
    );
    expect(&[], &[&file("a"), &file("b")], &arguments);
}
