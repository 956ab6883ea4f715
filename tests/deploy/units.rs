//! The systemd units: only known settings, a command line that the program accepts, and its exit codes.

use std::collections::BTreeMap;
use std::fs;

use super::{Problems, STOP_SECONDS_MIN, expect, program, root};

pub const PROGRAM: &str = "/usr/local/bin/raftmq";
/// The exit codes for a wrong command line and for a wrong configuration.
const MISTAKEN: &[i64] = &[64, 78];

/// (section, key, the only valid value or "")
const SETTINGS: &[(&str, &str, &str)] = &[
    ("Unit", "Description", ""),
    ("Unit", "Wants", "network-online.target"),
    ("Unit", "After", ""),
    ("Unit", "StartLimitIntervalSec", "0"),
    ("Service", "Type", "exec"),
    ("Service", "User", "raftmq"),
    ("Service", "Group", "raftmq"),
    ("Service", "ExecStart", ""),
    ("Service", "Restart", "on-failure"),
    ("Service", "RestartSec", ""),
    ("Service", "RestartPreventExitStatus", ""),
    ("Service", "KillSignal", "SIGTERM"),
    ("Service", "TimeoutStopSec", ""),
    ("Service", "LimitNOFILE", ""),
    ("Service", "StateDirectory", ""),
    ("Service", "StateDirectoryMode", "0750"),
    ("Service", "WorkingDirectory", ""),
    ("Service", "Environment", ""),
    ("Service", "UMask", "0027"),
    ("Service", "NoNewPrivileges", "yes"),
    ("Service", "LockPersonality", "yes"),
    ("Service", "MemoryDenyWriteExecute", "yes"),
    ("Service", "PrivateDevices", "yes"),
    ("Service", "PrivateTmp", "yes"),
    ("Service", "ProtectClock", "yes"),
    ("Service", "ProtectControlGroups", "yes"),
    ("Service", "ProtectHome", "yes"),
    ("Service", "ProtectHostname", "yes"),
    ("Service", "ProtectKernelLogs", "yes"),
    ("Service", "ProtectKernelModules", "yes"),
    ("Service", "ProtectKernelTunables", "yes"),
    ("Service", "ProtectSystem", "strict"),
    ("Service", "RestrictNamespaces", "yes"),
    ("Service", "RestrictRealtime", "yes"),
    ("Service", "RestrictSUIDSGID", "yes"),
    ("Service", "SystemCallArchitectures", "native"),
    ("Service", "SystemCallFilter", "@system-service"),
    ("Service", "SystemCallErrorNumber", "EPERM"),
    ("Install", "WantedBy", "multi-user.target"),
];
/// (key, the name server's value, the broker's value)
const PRIVILEGES: [(&str, &str, &str); 4] = [
    ("ReadWritePaths", "", "-/mnt/raftmq-archive"),
    ("CapabilityBoundingSet", "", "CAP_NET_ADMIN CAP_NET_RAW"),
    ("AmbientCapabilities", "", "CAP_NET_ADMIN CAP_NET_RAW"),
    (
        "RestrictAddressFamilies",
        "AF_INET AF_INET6 AF_UNIX AF_NETLINK",
        "AF_INET AF_INET6 AF_UNIX AF_NETLINK AF_PACKET",
    ),
];

pub fn check(name: &str, text: &str) -> Problems {
    let mut problems = Problems::new();
    let settings = parse(text, &mut problems);
    for (section, key, wanted) in SETTINGS {
        let value = settings.get(&(section.to_string(), key.to_string())).map(String::as_str);
        let right = value.is_some_and(|value| wanted.is_empty() || value == *wanted);
        expect(&mut problems, right, || format!("[{section}] {key} is {value:?}, not {wanted:?}"));
    }
    let of_service = |key: &str| {
        settings.get(&("Service".to_owned(), key.to_owned())).cloned().unwrap_or_default()
    };
    let number = |key: &str| of_service(key).parse::<i64>().unwrap_or(-1);
    let (is_broker, is_machine) = (!name.contains("namesrv"), name.contains("machine"));
    for (key, of_name_server, of_broker) in PRIVILEGES {
        let wanted = if is_broker { of_broker } else { of_name_server };
        expect(&mut problems, of_service(key) == wanted, || format!("{key} is not {wanted:?}"));
    }

    let mut fatal = MISTAKEN.to_vec();
    fatal.extend(if is_broker { fatal_codes() } else { Vec::new() });
    fatal.sort_unstable();
    let prevented = of_service("RestartPreventExitStatus");
    let prevented: Vec<i64> = prevented.split(' ').filter_map(|code| code.parse().ok()).collect();
    expect(&mut problems, prevented == fatal, || {
        format!("RestartPreventExitStatus is {prevented:?}; the program ends with {fatal:?}")
    });
    let seconds = number("TimeoutStopSec");
    expect(&mut problems, seconds >= STOP_SECONDS_MIN, || format!("{seconds} s for a stop"));
    let state = format!("%S/{}", of_service("StateDirectory"));
    for (key, wanted) in [("WorkingDirectory", &state), ("Environment", &format!("HOME={state}"))] {
        let value = of_service(key);
        expect(&mut problems, value == *wanted, || format!("{key}={value}, not {wanted}"));
    }

    let line = of_service("ExecStart");
    let words: Vec<&str> = line.split(' ').collect();
    expect(&mut problems, words[0] == PROGRAM, || format!("ExecStart: {}", words[0]));
    let example = if is_broker { "conf/dledger/broker-n0.conf" } else { "conf/namesrv.conf" };
    // The unit's comments recommend a template. That of the brokers runs only at its own addresses.
    let named = if is_broker { "conf/cluster/broker-a.conf" } else { example };
    expect(&mut problems, text.contains(named), || format!("does not name {named}"));
    let reload =
        if is_machine { format!("{line} -m ; /bin/kill -HUP $MAINPID") } else { String::new() };
    expect(&mut problems, of_service("ExecReload") == reload, || {
        format!("ExecReload is not {reload:?}")
    });
    match program::in_force(&words[1..], &root().join(example)) {
        Err(problem) => problems.push(problem),
        Ok(in_force) => {
            let clients: i64 = in_force["serverConnectionsMax"].parse().unwrap();
            let files = number("LimitNOFILE");
            expect(&mut problems, files > 2 * clients, || {
                format!("{files} files, {clients} clients")
            });
        }
    }
    problems
}

fn parse(text: &str, problems: &mut Problems) -> BTreeMap<(String, String), String> {
    let mut settings = BTreeMap::new();
    let mut section = String::new();
    for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some(name) = line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            section = name.to_owned();
            continue;
        }
        let Some((key, value)) = line.split_once('=') else {
            problems.push(format!("neither section nor setting: {line}"));
            continue;
        };
        let known = SETTINGS.iter().any(|(of, name, _)| *of == section && *name == key);
        expect(
            problems,
            known || key == "ExecReload" || PRIVILEGES.iter().any(|it| it.0 == key),
            || format!("[{section}] {key}: unknown"),
        );
        let before = settings.insert((section.clone(), key.to_owned()), value.to_owned());
        expect(problems, before.is_none(), || format!("[{section}] {key}: given twice"));
    }
    settings
}

/// The exit codes of `raft_log::Fatal`, except for the one after which a restart helps.
fn fatal_codes() -> Vec<i64> {
    let source = fs::read_to_string(root().join("raft-log/src/fatal.rs")).unwrap();
    let value = |line: &str| line.strip_suffix(',')?.split_once(" = ")?.1.parse().ok();
    let codes: Vec<i64> = source.lines().filter_map(value).collect();
    assert!(codes.len() >= 6, "found only {codes:?}");
    let cured = i64::from(raft_log::Fatal::PageUnreadable.exit_code());
    assert!(codes.contains(&cured), "{cured} is not among {codes:?}");
    codes.into_iter().filter(|code| *code != cured).collect()
}
