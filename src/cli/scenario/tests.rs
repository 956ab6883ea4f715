//! Tests of files, timelines and pages.

use std::io::Write as _;
use std::path::Path;

use raftmq_config::{BrokerConfig, KeyTrait, Properties};

use super::page::Page;
use super::*;

fn with_faults(rows: &str) -> Result<Scenario, String> {
    Scenario::parse(&format!("duration = '30s'\r\nfaults = [\r\n{rows}\r\n]"), Path::new("my.toml"))
}

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

#[test]
fn scenario_file_errors_give_the_line_number_and_advice() {
    for (row, advice) in [
        ("at = '5s', do = 'kil', on = 'n0'", "`kill`"),
        ("at = '5', do = 'kill', on = 'n0'", "like 500ms"),
        ("at = '30s', do = 'kill', on = 'n0'", "raise its duration"),
        ("at = '5s', do = 'kill', on = 'n3'", "n0 to n2"),
        ("at = '5s', do = 'kill'", "`on`"),
        ("at = '5s', do = 'kill', on = 'n0', fro = '1s'", "`for`"),
        ("at = '5s', do = 'delay', on = 'n0'", "say how much"),
        ("at = '5s', do = 'lose-disk', on = 'all'", "no copy"),
        ("at = '5s', do = 'redeliver', on = 'n0'", "write application"),
        ("at = '5s', do = 'redeliver', on = 'application', for = '1s'", "remove `for`"),
        ("at = '5s', do = 'kill', on = 'n0', for = '99999999999y'", "up to 24h"),
    ] {
        let error = with_faults(&format!("{{ {row} }}")).unwrap_err();
        assert!(error.starts_with("my.toml, line 3: ") && error.contains(advice), "{error}");
    }
    for line in [
        "machines = 2",
        "brokers = ['none.conf']",
        "brokers = []",
        "expect.lost = 1",
        "title = \"a",
    ] {
        let error =
            Scenario::parse(&format!("duration = '1s'\n{line}"), Path::new("my.toml")).unwrap_err();
        assert!(error.starts_with("my.toml, line 2: "), "{error}");
    }
}

#[test]
fn overlapping_injected_faults_keep_a_node_partitioned_until_the_last_one_ends() {
    let rows = "{ at = '2s', do = 'silence', on = 'n1', for = '4s' },
                { at = '1s', do = 'partition', on = 'follower', for = '2s' },
                { at = '2s', do = 'kill', on = 'follower' },";
    let mut playback = Playback::new(&with_faults(rows).unwrap());
    let name_server = 3;
    for (at_s, expected) in
        [(1, [true, false, false]), (2, [true; 3]), (3, [true; 3]), (6, [false, false, true])]
    {
        playback.advance(seconds(at_s), 0);
        assert_eq!(
            [playback.is_cut(0, 1), playback.is_cut(1, name_server), playback.is_down(2)],
            expected
        );
    }
    playback.advance(seconds(30), 0);
    assert!(playback.is_over());
}

#[test]
fn seeded_fault_schedules_cover_all_kinds_without_overlap() {
    let [short, long] = [60, 3_600].map(|length_s| Scenario::drawn(7, seconds(length_s)).faults);
    assert!(!short.is_empty() && long.starts_with(&short));
    assert!(long.windows(2).all(|pair| pair[0].until < pair[1].at));
    assert!(Action::REAL.iter().all(|action| long.iter().any(|fault| fault.action == *action)));
}

#[test]
fn the_first_minute_of_every_seed_kills_the_leader() {
    for seed in 0..500 {
        let [short, long] = [60, 600].map(|it| Scenario::drawn(seed, seconds(it)).faults);
        assert!(short.iter().any(|it| (it.action, it.target) == (Action::Kill, Target::Leader)));
        assert!(long.starts_with(&short), "seed {seed}");
    }
}

#[test]
fn scenarios_ignore_paths_and_addresses_in_a_users_broker_config() {
    let file = "storePathRootDir=/real\nnamesrvAddr=real:9876\nobjectStoreBucket=real\nencryptionKeyFile=/real/key\n\
                brokerIP1=192.0.2.1\nfileReservedTime=48\nmqttAnonymousUser=a\\nlogDir=/elsewhere\n";
    let settings = Settings::parse(file).unwrap();
    let taken = Properties::parse(&settings.text()).unwrap();
    assert_eq!(
        Vec::from_iter(taken.iter().map(|(key, _)| key)),
        ["fileReservedTime", "mqttAnonymousUser"]
    );
    assert_eq!(settings.equipment, [Equipment::Key, Equipment::Archive].into());
    let is_path =
        |key: &&str| ["Path", "Paths", "Dir", "File"].iter().any(|end| key.ends_with(end));
    for key in BrokerConfig::KEYS.iter().map(|spec| spec.key).filter(is_path) {
        assert!(KeyTrait::Member.applies_to(key) || key.starts_with("tls"), "{key} would be taken");
    }
}

#[test]
fn a_fault_scenario_fails_if_a_send_outage_still_ongoing_at_its_end_is_too_long() {
    let scenario = Scenario { longest_pause: Some(seconds(2)), ..Scenario::default() };
    let mut run_record = RunRecord::new(3);
    [5, 7].into_iter().for_each(|at_s| run_record.count_send(seconds(at_s), true));
    assert_eq!(scenario.missed_by(&run_record), None);
    run_record.count_send(seconds(10), false);
    assert!(scenario.missed_by(&run_record).unwrap().contains("for 3000 ms from 7.000 s"));
}

#[test]
fn user_text_is_html_escaped_and_shell_quoted() {
    let (text, mut run_record) = ("<script>", RunRecord::new(3));
    run_record.story.push((seconds(1), text.to_owned()));
    let findings = &[text.to_owned()];
    let html = Page {
        title: text,
        run_record: &run_record,
        statistics: &[],
        findings,
        application: &[("app sends", text.to_owned())],
        faults: text,
        groups: text,
        remarks: findings,
        verdict: "failed",
        again: text,
    }
    .html();
    assert!(!html.contains(text) && html.contains("<dd>failed</dd>"));
    assert_eq!(["a.jar", "it's $HOME", ""].map(quoted), ["a.jar", r"'it'\''s $HOME'", "''"]);
}

#[test]
fn a_run_gets_the_secrets_that_a_broker_config_keeps_in_files() {
    let (key, secret) =
        ("innerClientAuthenticationCredentials", r#"{"accessKey":"own","secretKey":"a-secret"}"#);
    let file = tempfile::NamedTempFile::new().unwrap();
    writeln!(file.as_file(), "{secret}").unwrap();
    let parse = |path: &Path| {
        Settings::parse(&format!("authenticationEnabled=true\n{key}File={}", path.display()))
    };
    assert_eq!(parse(file.path()).unwrap().values[key].trim(), secret);
    let refusal = parse(Path::new("/absent")).unwrap_err();
    assert!(refusal.contains(&format!("{key}File")), "{refusal}");
}

#[test]
fn a_mistyped_broker_config_key_produces_one_warning() {
    let machines = vec![Settings::parse("raftElectionTimeoutM=5000\n").unwrap(); 3];
    let warnings = Vec::from_iter(Scenario { machines, ..Scenario::default() }.warnings());
    assert!(
        matches!(&warnings[..], [one] if one.contains("raftElectionTimeoutMs")),
        "{warnings:?}"
    );
}

#[test]
fn the_scenario_summary_counts_skipped_faults() {
    let mut run_record = RunRecord::new(3);
    Change { action: Action::FlipBit, machine: 1, begins: true }.left_out(&mut run_record);
    assert_eq!(run_record.statistics().pop(), Some(("left out", "1 of the faults".to_owned())));
}

#[test]
fn a_shared_file_is_read_on_any_machine_and_gives_a_run_no_address_to_hold() {
    let file = "dLegerGroup=g\ndLegerPeers=n0-10.0.0.1:1\nnamesrvListenPort=9876\n\
                groupAddress=10.0.0.9:10911\ngroupAddressHeldByLeader=true";
    let settings = Settings::parse(file).unwrap();
    assert_eq!(
        (settings.text(), settings.equipment),
        ("brokerName=g\n".to_owned(), [Equipment::Balancer].into())
    );
}

#[test]
fn the_broker_name_of_a_run_falls_back_to_dleger_group_as_a_brokers_does() {
    let name = |file: &str| Settings::parse(file).unwrap().values.remove("brokerName");
    let file = "dLegerGroup=b\ndLegerPeers=n0-10.0.0.1:1";
    assert_eq!(name(file).as_deref(), Some("b"));
    assert_eq!(name(&format!("{file}\nbrokerName=a")).as_deref(), Some("a"));
    assert_eq!(name("maxMessageSize=1024"), None);
}

#[test]
fn an_outage_ends_neither_with_a_late_answer_nor_with_an_unrelated_pause() {
    let (ms, mut run_record) = (Duration::from_millis, RunRecord::new(3));
    [0, 1, 30, 250, 260, 9_000].into_iter().for_each(|at| run_record.count_send(ms(at), true));
    assert_eq!(run_record.outage_from(ms(2)), Some(ms(248)));
}
