//! Tests of configuration files: accepted and refused content, and the messages about it.

use std::collections::BTreeSet;

use super::ignored::{BROKER_KEYS, NAMESRV_KEYS};
use super::*;

/// The configuration file of a DLedger user, in RocketMQ's style.
fn dledger_file(member: usize) -> String {
    format!(
        "brokerClusterName = RaftCluster\nbrokerName=RaftNode00\nlistenPort={}\n\
         namesrvAddr=127.0.0.1:9876\nstorePathRootDir=/data/rmqstore/node0{member}\n\
         storePathCommitLog=/data/rmqstore/node0{member}/commitlog\n\
         enableDLegerCommitLog=true\ndLegerGroup=RaftNode00\n\
         dLegerPeers=n0-127.0.0.1:40911;n1-127.0.0.1:40912;n2-127.0.0.1:40913\n\
         ## must be unique\ndLegerSelfId=n{member}\nsendMessageThreadPoolNums=16\n",
        30_911 + 10 * member
    )
}

fn with(lines: &str) -> String {
    format!("{}{lines}\n", dledger_file(0))
}

/// Asserts that a printed configuration reads as the original, although it states the keys that the file lacked.
fn assert_same_values(printed: &str, original: &BrokerConfig) {
    let (read, absent_group_keys) =
        (BrokerConfig::from_text(printed).unwrap(), original.absent_group_keys.clone());
    assert_eq!(BrokerConfig { absent_group_keys, ..read }, *original);
}

fn warnings(text: &str) -> Vec<Warning> {
    interpret::<BrokerConfig>(text, &[], &Environment::fixed(), no_check).unwrap().1
}

#[test]
fn existing_dledger_config_files_load_unchanged() {
    for member in 0..3 {
        let config = BrokerConfig::from_text(&dledger_file(member)).unwrap();
        assert_eq!(config.broker_name, "RaftNode00");
        assert_eq!(config.dleger_group, "RaftNode00");
        assert_eq!(config.member_id(), format!("n{member}"));
        assert_eq!(config.raft_id(), member as u64 + 1);
        assert_eq!(config.voters(), [1, 2, 3]);
        assert_eq!(config.follower_broker_id(), member as i64 + 1);
        assert_eq!(usize::from(config.own_peer().port), 40_911 + member);
        assert_eq!(config.flush_disk_type, FlushDiskType::SyncFlush);
        let log = format!("/data/rmqstore/node0{member}/dledger-n{member}");
        assert_eq!(config.store_path_dledger_commit_log, Path::new(&log));
        for warning in warnings(&dledger_file(member)) {
            std::assert_matches!(warning, Warning::NoEffect { missed: false, .. }, "{warning:?}");
        }
    }
}

#[test]
fn config_files_load_in_common_encodings_and_line_endings() {
    let folder = tempfile::tempdir().unwrap();
    let load = |name: &str, bytes: &[u8]| {
        let path = folder.path().join(name);
        #[allow(clippy::disallowed_methods, reason = "a person's file")]
        std::fs::write(&path, bytes).unwrap();
        BrokerConfig::load(&path, &[])
    };
    let text = format!("# \u{5220}\u{9664}\r\n{}", dledger_file(1).replace('\n', "\r\n"));
    let expected = load("plain", dledger_file(1).as_bytes()).unwrap();
    let utf_16: Vec<u8> =
        format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let gbk = [b"# \xc9\xbe\xb3\xfd\n", dledger_file(1).as_bytes()].concat();
    let old_mac = text.replace("\r\n", "\r");
    for (name, bytes) in [
        ("windows", text.as_bytes()),
        ("utf-16", &utf_16),
        ("gbk", &gbk),
        ("old-mac", old_mac.as_bytes()),
    ] {
        assert_eq!(load(name, bytes).unwrap(), expected, "{name}");
    }
    let refused = |name, bytes| load(name, bytes).unwrap_err().to_string();
    assert!(refused("unmarked", &utf_16[2..]).contains("UTF-16 without a byte order mark"));
    let missing = BrokerConfig::load(&folder.path().join("none"), &[]).unwrap_err().to_string();
    assert!(missing.contains("check the path"), "{missing}");
}

#[test]
fn another_encoding_in_a_key_or_a_value_is_refused_with_the_file_the_line_and_the_fix() {
    let file = tempfile::NamedTempFile::new().unwrap();
    for (lines, number) in [
        (&b"storePathRootDir=/hidden/Best\xe4tigung"[..], 2),
        (b"\nstorePathRootDir=/hidden/\xb6\xa9\xb5\xa5", 3),
        (b"hidden\xe9=1", 2),
        (b"tlsKeyPassword=hidden\\\n  #\xe9", 3),
        // This word in GBK is valid UTF-8 by chance.
        (b"storePathRootDir=/hidden/\xc4\xbf\xc2\xbc", 2),
    ] {
        #[allow(clippy::disallowed_methods, reason = "a person's file")]
        std::fs::write(&file, [b"# \xc9\xbe\xb3\xfd\n", lines].concat()).unwrap();
        let said = BrokerConfig::load(file.path(), &[]).unwrap_err().to_string();
        let (name, line) = (file.path().to_str().unwrap(), format!("line {number} "));
        for part in [name, &line, "save the file as UTF-8", "as the directory is named on the disk"]
        {
            assert!(said.contains(part) && !said.contains("hidden"), "{said}");
        }
    }
}

#[test]
fn config_defaults_match_rocketmq() {
    let config =
        BrokerConfig::from_text("dLegerGroup=g\ndLegerPeers=n0-localhost:40911\ndLegerSelfId=n0\n")
            .unwrap();
    assert_eq!(config.broker_cluster_name, "DefaultCluster");
    assert_eq!(config.broker_name, "g");
    assert_eq!((config.listen_port, config.broker_permission), (10_911, 6));
    assert_eq!((config.default_topic_queue_nums, config.max_message_size), (8, 4 << 20));
    assert_eq!(config.mapped_file_size_commit_log, 1 << 30);
    assert_eq!((config.file_reserved_time_hours, config.disk_max_used_space_ratio), (72, 75));
    assert!(config.delete_when.contains(4) && !config.delete_when.contains(5));
    assert!(config.auto_create_topic_enable && config.auto_create_subscription_group);
    assert!(config.long_polling_enable);
    assert_eq!(config.register_name_server_period_ms, 30_000);
    assert_eq!((config.max_transfer_bytes, config.max_transfer_count), (1 << 20, 512));
    assert_eq!(NamesrvConfig::from_text("").unwrap().listen_port, 9876);
}

#[test]
fn every_default_parses_and_is_within_its_allowed_range() {
    let bare = "dLegerGroup=g\ndLegerPeers=n0-localhost:1\ndLegerSelfId=n0\n";
    let broker = BrokerConfig::from_text(bare).unwrap();
    let namesrv = NamesrvConfig::from_text("").unwrap();
    for (spec, value) in broker.effective().into_iter().chain(namesrv.effective()) {
        if let Allowed::Between(least, most) = spec.allowed {
            let number: i64 = value.parse().unwrap();
            assert!((least..=most).contains(&number), "{}", spec.key);
        }
        assert!(spec.meaning.ends_with('.') || spec.meaning.ends_with(')'), "{}", spec.key);
    }
}

#[test]
fn a_config_for_joining_a_group_needs_peers_and_ignores_unknown_preferred_leaders() {
    let joining =
        |lines: &str| BrokerConfig::from_text(&with(&format!("raftJoinsGroup=true\n{lines}")));
    assert_eq!(joining("preferredLeaderId=n9;n1").unwrap().preferred_raft_ids(), [2]);
    let refused = joining("dLegerPeers=n0-127.0.0.1:40911").unwrap_err().to_string();
    assert!(refused.contains("names no other member"), "{refused}");
}

#[test]
fn the_printed_effective_config_round_trips() {
    let text = with("mappedFileSizeCommitLog=65536\nmaxMessageSize=4096\npreferredLeaderId=n1;n0");
    let config = BrokerConfig::from_text(&text).unwrap();
    for explained in [false, true] {
        let printed = effective(&config.effective(), explained);
        assert_same_values(&printed, &config);
    }
    let namesrv = NamesrvConfig::from_text("listenPort=0\nkvConfigPath=C:\\\\x").unwrap();
    let printed = effective(&namesrv.effective(), false);
    assert_eq!(NamesrvConfig::from_text(&printed).unwrap(), namesrv);
}

#[test]
fn a_small_segment_or_memory_budget_lowers_dependent_size_limits() {
    let config = BrokerConfig::from_text(&with("mappedFileSizeCommitLog=65536")).unwrap();
    assert_eq!((config.raft_entry_bytes_max, config.extent_bytes), (16_384, 65_536));
    assert_eq!(config.max_message_size, 16_384);
    let config = BrokerConfig::from_text(&with("memoryBudgetBytes=67108864")).unwrap();
    assert_eq!(config.send_queue_bytes_max, (64 << 20) / 100 * 25);
    let text = with("mapedFileSizeCommitLog=104857600");
    let config = BrokerConfig::from_text(&text).unwrap();
    assert_eq!(config.mapped_file_size_commit_log, 104_857_600);
    assert_eq!(config.extent_bytes, 52_428_800);
}

#[test]
fn unset_disk_usage_thresholds_are_adjusted_to_stay_in_order_with_configured_ones() {
    let cases = [
        ("", (75, 85, 90)),
        ("diskMaxUsedSpaceRatio=95", (95, 95, 99)),
        ("diskMaxUsedSpaceRatio=88", (88, 88, 90)),
        ("diskMaxUsedSpaceRatio=95\ndiskSpaceWarningLevelRatio=97", (95, 95, 97)),
        ("diskSpaceCleanForciblyRatio=60", (60, 60, 90)),
        ("diskSpaceWarningLevelRatio=50", (50, 50, 50)),
        ("diskMaxUsedSpaceRatio=40\ndiskSpaceWarningLevelRatio=70", (40, 70, 70)),
    ];
    for (lines, expected) in cases {
        let config = BrokerConfig::from_text(&with(lines)).unwrap();
        let ratios = (
            config.disk_max_used_space_ratio,
            config.disk_space_clean_forcibly_ratio,
            config.disk_space_warning_level_ratio,
        );
        assert_eq!(ratios, expected, "{lines}");
    }
}

#[test]
fn out_of_range_config_values_are_coerced_as_in_rocketmq() {
    let cases = [
        ("diskMaxUsedSpaceRatio=99", "diskMaxUsedSpaceRatio", "95"),
        ("diskMaxUsedSpaceRatio=0", "diskMaxUsedSpaceRatio", "10"),
        ("registerNameServerPeriod=120000", "registerNameServerPeriod", "60000"),
        ("longPollingEnable=yes", "longPollingEnable", "false"),
        ("longPollingEnable=True", "longPollingEnable", "true"),
    ];
    for (line, key, expected) in cases {
        let config = BrokerConfig::from_text(&with(line)).unwrap();
        let effective = config.effective();
        let (_, value) = effective.iter().find(|(spec, _)| spec.key == key).unwrap();
        assert_eq!(value, expected, "{line}");
        let told =
            warnings(&with(line)).iter().any(|warning| matches!(warning, Warning::CountsAs { .. }));
        assert_eq!(told, expected != "true", "{line}");
    }
    assert!(BrokerConfig::from_text(&with("fileReservedTime=0")).is_err());
}

#[test]
fn buffer_size_limits_sum_to_at_most_the_configured_memory_budget() {
    let lines = [
        "",
        "memoryBudgetBytes=33554432",
        "memoryBudgetBytes=1073741824\nsendQueueBytesMax=400000000",
        "sendQueueBytesMax=400000000",
        "sendQueueBytesMax=10000000",
        "maxMessageSize=134217728",
        "mappedFileSizeCommitLog=65536",
        "dLegerPeers=n0-a:1;n1-a:2;n2-a:3;n3-a:4;n4-a:5",
        "dLegerPeers=n0-a:1",
    ];
    for lines in lines {
        let config = BrokerConfig::from_text(&with(lines)).unwrap();
        let shares = config.memory_shares();
        let others = config.dleger_peers.len() - 1;
        let sum = shares.waiting_bytes
            + shares.uncommitted_bytes
            + shares.unapplied_bytes
            + shares.peer_queue_bytes * others;
        assert!(sum <= config.memory_budget_bytes, "{lines}: {shares:?}");
        let unused = if others == 0 { 2 } else { 20 };
        assert!(sum > config.memory_budget_bytes / 100 * (100 / unused), "{lines}: {shares:?}");
        assert!(shares.entry_bytes_max <= shares.uncommitted_bytes, "{lines}: {shares:?}");
        let largest = config.max_message_size + 4096;
        assert!(shares.entry_bytes_max >= largest, "{lines}: {shares:?}");
        let in_flight = shares.append_bytes * shares.appends_in_flight;
        assert!(in_flight <= shares.peer_queue_bytes, "{lines}: {shares:?}");
    }
    let shares = BrokerConfig::from_text(&with("")).unwrap().memory_shares();
    let mib = |bytes: usize| (bytes + (1 << 19)) >> 20;
    assert_eq!((mib(shares.waiting_bytes), mib(shares.uncommitted_bytes)), (64, 64));
    assert_eq!((mib(shares.unapplied_bytes), mib(shares.peer_queue_bytes)), (64, 32));
}

#[test]
fn config_errors_name_the_key_the_value_and_the_fix() {
    let cases: &[(&str, &[&str])] = &[
        ("enableDLegerCommitLog=false", &["enableDLegerCommitLog=false", "set it to true"]),
        ("dLegerSelfId=n7", &["dLegerSelfId=n7", "not a member", "n2-127.0.0.1:40913"]),
        ("dLegerSelfId=", &["dLegerSelfId is missing", "dLegerSelfId=n0"]),
        ("dLegerPeers=", &["dLegerPeers is missing", "n0-127.0.0.1:40911"]),
        ("dLegerPeers=n0-a:1;n0-b:2", &["dLegerPeers=", "n0 and n0 have the same number"]),
        ("dLegerPeers=n0-a:1;x0-b:2", &["n0 and x0 have the same number"]),
        ("dLegerPeers=n0-a:1;n1-a:1", &["n0 and n1 have the address a:1"]),
        ("dLegerPeers=n0-a:1;n1-a:100000", &["dLegerPeers=", "`n1-a:100000` is not of that form"]),
        ("brokerClusterName=my cluster", &["brokerClusterName=my cluster", "white space"]),
        ("listenPort=70000", &["listenPort=70000", "from 0 to 65535"]),
        ("listenPort=-1", &["listenPort=-1"]),
        ("listenPort=1e4", &["listenPort=1e4", "a whole number"]),
        ("listenPort=40911", &["listenPort=40911", "port in dLegerPeers"]),
        ("namesrvAddr=localhost", &["namesrvAddr=localhost", "host:port"]),
        ("brokerPermission=9", &["brokerPermission=9", "from 0 to 7"]),
        ("flushDiskType=FAST", &["flushDiskType=FAST", "SYNC_FLUSH or ASYNC_FLUSH"]),
        ("deleteWhen=25", &["deleteWhen=25", "00 to 23"]),
        ("maxMessageSize=2000000000", &["maxMessageSize=2000000000", "134217728 bytes"]),
        ("mappedFileSizeCommitLog=1000", &["mappedFileSizeCommitLog=1000", "65536"]),
        ("mappedFileSizeCommitLog=1000001", &["multiple of 4096"]),
        (
            "mappedFileSizeCommitLog=65536\nmaxMessageSize=65536",
            &["mappedFileSizeCommitLog=65536", "maxMessageSize=65536 does not fit", "at least"],
        ),
        ("dLegerGroup=", &["dLegerGroup is missing", "dLegerGroup=RaftNode00"]),
        ("raftEntryBytesMax=60000000\nmappedFileSizeCommitLog=67108864", &["raftEntryBytesMax"]),
        ("extentBytes=20000", &["extentBytes=20000", "divides the segment"]),
        (
            "raftElectionTimeoutMs=100",
            &["raftHeartbeatIntervalMs=100", "raftElectionTimeoutMs=100"],
        ),
        ("watchdogTimeoutMs=20", &["watchdogTimeoutMs=20", "at least 100"]),
        ("msgTraceTopicName=my traces", &["msgTraceTopicName=my traces", "illegal characters"]),
        ("msgTraceTopicName=TBW102", &["msgTraceTopicName=TBW102", "choose another name"]),
        (
            "diskMaxUsedSpaceRatio=95\ndiskSpaceCleanForciblyRatio=85",
            &["diskSpaceCleanForciblyRatio=85", "below diskMaxUsedSpaceRatio=95", "must rise"],
        ),
        (
            "diskMaxUsedSpaceRatio=80\ndiskSpaceWarningLevelRatio=70",
            &["diskSpaceWarningLevelRatio=70", "below diskMaxUsedSpaceRatio=80"],
        ),
        ("sendQueueBytesMax=65536", &["sendQueueBytesMax=65536", "maxMessageSize"]),
        (
            "memoryBudgetBytes=33554432\nsendQueueBytesMax=30000000",
            &["sendQueueBytesMax=30000000", "memoryBudgetBytes=33554432", "half of the budget"],
        ),
        (
            "memoryBudgetBytes=33554432\nmaxMessageSize=10000000",
            &["memoryBudgetBytes=33554432", "too few for an entry", "maxMessageSize"],
        ),
        ("grpcServerPort=70000", &["grpcServerPort=70000", "from 0 to 65535"]),
        ("grpcServerPort=40911", &["grpcServerPort=40911", "port in dLegerPeers"]),
        ("grpcServerPort=8081\nnamesrvAddr=", &["grpcServerPort=8081", "set namesrvAddr"]),
        ("tlsKeyPath=/a.key", &["tlsKeyPath=/a.key", "set both"]),
        ("tls.server.mode=on", &["tls.server.mode=on", "disabled, permissive or enforcing"]),
        ("tls.protocols=TLSv1.1", &["tls.protocols=TLSv1.1", "TLSv1.2"]),
        ("tls.client.keyPath=/a", &["tls.client.keyPath=/a", "set both tls.client.certPath"]),
        ("tls.server.need.client.auth=require", &["=require", "set tls.server.trustCertPath"]),
        ("tls.client.authServer=true", &["set tls.client.trustCertPath"]),
        (
            "tls.peer.certPath=/a.crt\ntls.peer.keyPath=/a.key",
            &["tls.peer.certPath=/a.crt", "set tls.peer.trustCertPath"],
        ),
        ("preferredLeaderId=n9", &["preferredLeaderId=n9", "members of the group"]),
        ("aclEnable=true", &["aclEnable=true", "importAcl"]),
        ("authenticationEnabled=TRUE", &["innerClientAuthenticationCredentials is missing"]),
        ("authorizationEnabled=true", &["set authenticationEnabled=true too"]),
        ("enableControllerMode=true", &["enableControllerMode=true", "elects its leader itself"]),
        ("x=\\u12", &["four hexadecimal digits"]),
        ("listenPort=\"30911\"", &["listenPort=\"30911\"", "without quotes"]),
        ("listenPort=30911 # clients", &["a comment needs a line of its own"]),
    ];
    for (line, expected) in cases {
        let error = BrokerConfig::from_text(&with(line)).unwrap_err().to_string();
        for part in *expected {
            assert!(error.contains(part), "{line}: {error}");
        }
    }
}

#[test]
fn a_config_without_dledger_keys_yields_a_single_node_group() {
    let text = "brokerClusterName = DefaultCluster\nbrokerName = broker-a\nbrokerId = 0\n\
                deleteWhen = 04\nfileReservedTime = 48\nbrokerRole = ASYNC_MASTER\n\
                flushDiskType = ASYNC_FLUSH\n";
    let config = BrokerConfig::from_text(text).unwrap();
    assert_eq!((&*config.broker_name, &*config.dleger_group), ("broker-a", "broker-a"));
    assert_eq!(config.dleger_peers.render(), "n0-127.0.0.1:10912");
    assert_eq!((config.member_id(), config.listen_port), ("n0", 10_911));
    assert!(warnings(text).contains(&Warning::Alone));
    let printed = effective(&config.effective(), false);
    assert_same_values(&printed, &config);

    let nothing = BrokerConfig::from_text("enableDLegerCommitLog=false").unwrap();
    assert_eq!((&*nothing.broker_name, &*nothing.dleger_group), ("localhost", "DEFAULT_BROKER"));
    assert_eq!(warnings("listenPort=0"), [Warning::Alone]);

    let refused = |line: &str| BrokerConfig::from_text(&format!("{text}{line}\n")).unwrap_err();
    let cases = [
        ("dLegerGroup=broker-a", "dLegerPeers is missing"),
        ("dLegerSelfId=n0", "dLegerGroup is missing"),
        ("enableDLegerCommitLog=true", "dLegerGroup is missing"),
        ("brokerRole=SLAVE", "brokerRole=SLAVE does not fit the other settings"),
        ("brokerId=1", "docs/start/master-slave.md"),
    ];
    for (line, expected) in cases {
        let error = refused(line).to_string();
        assert!(error.contains(expected), "{line}: {error}");
    }
}

#[test]
fn unknown_ignored_and_duplicate_keys_get_distinct_warnings() {
    let text =
        with("brokerRole=SLAVE\nenableCompaction=false\nbrokrName=x\nfrobnicate=1\na=1\na=2");
    let found = warnings(&text);
    let of = |wanted: &str| {
        found.iter().find(|warning| match warning {
            Warning::Unknown { key, .. } | Warning::NoEffect { key, .. } => key == wanted,
            _ => false,
        })
    };
    std::assert_matches!(of("brokerRole"), Some(Warning::NoEffect { missed: false, .. }));
    std::assert_matches!(of("enableCompaction"), Some(Warning::NoEffect { missed: true, .. }));
    std::assert_matches!(
        of("brokrName"),
        Some(Warning::Unknown { similar: Some("brokerName"), .. })
    );
    std::assert_matches!(of("frobnicate"), Some(Warning::Unknown { similar: None, .. }));
    assert!(found.contains(&Warning::Duplicate { key: "a".to_owned() }));
    std::assert_matches!(warnings(&with("brokerName=b"))[..], [.., Warning::NamesDiffer { .. }]);
    let path = "\"/data/store\"";
    let whole = Warning::TakenWhole { key: "storePathRootDir".to_owned(), value: path.to_owned() };
    assert!(warnings(&with(&format!("storePathRootDir={path}"))).contains(&whole));
    let exceeds = Warning::MessageExceedsFrame { max_message_size: 64 << 20 };
    let large = "maxMessageSize=67108864\nmemoryBudgetBytes";
    assert!(warnings(&with(&format!("{large}=167772160"))).contains(&exceeds));
    assert!(!warnings(&with(&format!("{large}=335544320"))).contains(&exceeds));
}

#[test]
fn config_errors_and_warnings_do_not_leak_secrets() {
    let key = "initAuthenticationUser";
    let bad = BrokerConfig::from_text(&with(&format!("{key}=admin:hidden"))).unwrap_err();
    assert!(bad.to_string().contains(&format!("{key}=*** is not valid")), "{bad}");
    let text = with(&format!(r#"{key}={{"username":"u","password":"hidden #1"}}"#));
    let told = warnings(&text);
    assert!(!told.iter().any(|warning| matches!(warning, Warning::TakenWhole { .. })), "{told:?}");
}

#[test]
fn a_secret_in_a_mistyped_line_is_in_no_warning_and_no_error() {
    for lines in [
        r#"initAuthenticationUsr={"username":"u","password":"hidden #1"}"#,
        r#"objectStoreSecret="hidden""#,
        "objectStoreSecretKey＝hidden",
        "objectStoreSecretKeyhidden",
        "objectStoreSecretKey=\nhidden\nhidden",
        "objectStoreSecretKey=\nhidden==",
        "tlsKeyPassword=\nhidden words",
        r#"initAuthenticationUser{"password"-"hidden"}"#,
        r#"initAuthenticationUserFile={"username":"u","password":"hidden"}"#,
        "tlsKeyPasswordFile=hidden",
        "listenPort=1 tlsKeyPassword=hidden",
        "traceOn=true\\\ntlsKeyPassword=hidden",
        "dLegerPeers=n0-a:1;\\\nobjectStoreSecretKey=hidden",
    ] {
        let said = match interpret::<BrokerConfig>(lines, &[], &Environment::fixed(), start::check)
        {
            Ok((_, warnings)) => format!("{warnings:?}"),
            Err(problem) => problem.to_string(),
        };
        assert!(!said.contains("hidden"), "{said}");
    }
    let by_line = Warning::Unknown { key: "in line 2".to_owned(), similar: None };
    assert!(warnings("\nhidden").contains(&by_line));
}

#[test]
fn unset_config_keys_take_their_defaults_from_the_environment() {
    let environment = Environment {
        host_name: "host".to_owned(),
        ip: "10.0.0.9".to_owned(),
        home: "/home/mq".into(),
        namesrv_addr: "ns1:9876;ns2:9876".to_owned(),
        trusted_networks: String::new(),
    };
    let text = "dLegerGroup=g\ndLegerPeers=n3-10.0.0.9:40911\ndLegerSelfId=n3\n";
    let properties = Properties::parse(text).unwrap();
    let (config, _) = BrokerConfig::with_warnings(&properties, &environment).unwrap();
    assert_eq!(config.namesrv_addr, ["ns1:9876", "ns2:9876"]);
    assert_eq!(config.broker_ip1, "10.0.0.9");
    assert_eq!(config.store_path_root_dir, Path::new("/home/mq/store"));
}

#[test]
fn no_config_key_is_listed_as_both_supported_and_ignored() {
    let tables = [(BrokerConfig::KEYS, BROKER_KEYS), (NamesrvConfig::KEYS, NAMESRV_KEYS)];
    for (known, ignored) in tables {
        let mut seen = BTreeSet::new();
        let effective = known.iter().flat_map(KeySpec::names);
        let without = ignored.iter().flat_map(|group| group.keys.iter().copied());
        for key in effective.chain(without) {
            assert!(seen.insert(key), "{key} twice");
        }
    }
}

#[test]
fn every_documented_key_is_read_by_code() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let tables = ["config/broker.rs", "config/namesrv.rs", "config/tests.rs"];
    let files = files_below(&source);
    let code = files.iter().filter(|path| !tables.iter().any(|table| path.ends_with(table)));
    let code: String = code.map(|path| std::fs::read_to_string(path).unwrap()).collect();
    let ends = |rest: &str| !rest.starts_with(|c: char| c.is_alphanumeric() || c == '_');
    for spec in BrokerConfig::keys().iter().chain(NamesrvConfig::KEYS) {
        let access = format!(".{}", spec.field);
        let read = code.match_indices(&access).any(|(at, _)| ends(&code[at + access.len()..]));
        assert!(read, "{} is documented, but nothing reads {}", spec.key, spec.field);
    }
}

#[test]
fn config_keys_declared_group_wide_are_exactly_the_replicated_settings() {
    let mut stored = group::BrokerGroupSettings::of(&BrokerConfig::from_text("").unwrap()).texts();
    stored.remove(group::HAS_ARCHIVE);
    let keys = BrokerConfig::KEYS.iter().map(|spec| spec.key);
    let marked = BTreeSet::from_iter(keys.filter(|key| KeyTrait::Group.applies_to(key)));
    assert_eq!(marked, stored.into_keys().collect());
}

#[test]
fn brokers_in_one_process_may_not_share_ports_or_directories() {
    let broker = |text: &str| BrokerConfig::from_text(text).unwrap();
    let one = ("one".to_owned(), broker(&dledger_file(0)));
    let other = ("two".to_owned(), broker(&dledger_file(1)));
    assert!(check_together(&[one.clone(), other]).is_ok());
    for (line, key) in [
        ("listenPort=30911", "listenPort"),
        ("mqttPort=30911", "mqttPort"),
        ("amqpPort=40911", "amqpPort"),
        ("storePathRootDir=/data/rmqstore/node00", "storePathRootDir"),
        ("dLegerPeers=n1-127.0.0.1:40911", "dLegerPeers"),
    ] {
        let text = format!("{}{line}\n", dledger_file(1));
        let pair = [one.clone(), ("two".to_owned(), broker(&text))];
        let error = check_together(&pair).unwrap_err().to_string();
        assert!(error.contains(key) && error.contains("one has the same"), "{error}");
    }
}

fn conf() -> std::path::PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../conf")
}

fn files_below(directory: &Path) -> Vec<std::path::PathBuf> {
    let entries = std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let (directories, files): (Vec<_>, Vec<_>) = entries.partition(|path| path.is_dir());
    directories.iter().flat_map(|inner| files_below(inner)).chain(files).collect()
}

/// Returns the warnings of a server that starts with this file.
fn started<C: ServerConfig>(file: &Properties, machine: &Environment) -> Vec<Warning> {
    let (config, warnings) = C::with_warnings(file, machine).unwrap();
    start::check(&config, file).unwrap();
    warnings
}

#[test]
fn every_sample_config_loads_without_warnings() {
    let mut brokers = 0;
    for path in files_below(&conf()) {
        if path.extension().is_none_or(|extension| extension != "conf")
            || path.ends_with("keepalived.conf")
        {
            continue;
        }
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        let mut properties = Properties::parse(&std::fs::read_to_string(&path).unwrap()).unwrap();
        for key in ["initAuthenticationUser", "innerClientAuthenticationCredentials"] {
            if properties.remove(&crate::secret_files::key_of(key)).is_some() {
                properties.set(key, &format!(r#"{{"username":"{key}","password":"of-a-file"}}"#));
            }
        }
        let found = if name.starts_with("namesrv") {
            started::<NamesrvConfig>(&properties, &Environment::fixed())
        } else if ["broker-reference.conf", "proxy-reference.conf"].contains(&&*name) {
            assert_eq!(properties, Properties::default());
            continue;
        } else {
            brokers += 1;
            let machine = Environment { ip: "10.77.0.11".to_owned(), ..Environment::fixed() };
            started::<BrokerConfig>(&properties, &machine)
        };
        assert_eq!(found, [], "{}", path.display());
    }
    assert_eq!(brokers, 3 + 3 + 3 + 1 + 1);
}

#[test]
fn the_cluster_sample_configs_do_not_conflict_and_spread_the_leaders() {
    let files = directory::read(&conf().join("cluster")).unwrap();
    assert_eq!(files.len(), 3);
    for (node, peer) in files[0].values.dleger_peers.iter().enumerate() {
        let machine = Environment { ip: peer.host.clone(), ..Environment::fixed() };
        // This refuses members that share a port or a directory.
        let brokers = directory::members_of(&files, &[], &machine, start::check).unwrap();
        assert_eq!(brokers.len(), files.len());
        for (_, config) in &brokers {
            assert_eq!(config.member_id(), format!("n{node}"));
            assert!(config.leader_balance_enable);
        }
    }
}

#[test]
fn the_generated_reference_configs_are_up_to_date() {
    let cases = [
        ("broker-reference.conf", reference("Every key of a broker", BrokerConfig::keys())),
        ("namesrv-reference.conf", reference("Every key of a name server", NamesrvConfig::KEYS)),
        ("proxy-reference.conf", reference("Every key of a proxy", ProxyConfig::KEYS)),
    ];
    for (name, text) in cases {
        let path = conf().join(name);
        if std::env::var_os("RAFTMQ_WRITE_REFERENCE").is_some() {
            // Only this test may write into the source tree, and only on request.
            #[allow(clippy::disallowed_methods)]
            std::fs::write(&path, &text).unwrap();
        }
        let committed = std::fs::read_to_string(&path).unwrap_or_default();
        assert_eq!(
            committed, text,
            "{name} is out of date: run the tests with RAFTMQ_WRITE_REFERENCE=1 and commit it"
        );
    }
}

#[test]
fn every_port_config_key_is_declared_as_a_per_broker_setting() {
    for spec in BrokerConfig::keys().iter().filter(|spec| spec.key.ends_with("Port")) {
        assert!(KeyTrait::Member.applies_to(spec.key), "{}", spec.key);
    }
}

#[test]
fn a_store_path_with_semicolons_is_rejected_unless_it_exists() {
    let directory = tempfile::tempdir().unwrap();
    let list = format!("{}/disk1;/disk2", directory.path().display());
    let read = |key| BrokerConfig::from_text(&format!("{key}={list}"));
    for key in ["storePathCommitLog", "storePathDLedgerCommitLog", "readOnlyCommitLogStorePaths"] {
        assert!(read(key).unwrap_err().to_string().contains("commas"), "{key}");
    }
    std::fs::create_dir_all(&list).unwrap();
    read("storePathCommitLog").unwrap();
}

#[test]
fn a_file_with_several_flaws_gets_one_kind_of_warning_for_each() {
    let kind = |warning| match warning {
        Warning::Unknown { .. } => "unknown",
        Warning::NoEffect { .. } => "no effect",
        Warning::Duplicate { .. } => "duplicate",
        Warning::NamesDiffer { .. } => "names differ",
        other => panic!("{other:?}"),
    };
    let found = warnings(&with("frobnicate=1\nbrokerName=b\nmaxMessageSize=16777216"));
    let kinds: BTreeSet<_> = found.into_iter().map(kind).collect();
    assert_eq!(kinds, BTreeSet::from(["duplicate", "names differ", "no effect", "unknown"]));
}
