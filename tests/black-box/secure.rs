//! `raftmq secure` completes conf/secured, overwrites nothing, and gives the tools what they need.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::{Command, Output};
use std::time::Duration;

use tempfile::TempDir;

use crate::support::cluster::BOOT_LIMIT;
use crate::support::disk::ROOMY_DISK;
use crate::support::poll;
use crate::support::ports::{HeldPorts, OWN_PORTS};
use crate::support::process::Process;

const PROGRAM: &str = env!("CARGO_BIN_EXE_raftmq");
const LIMIT: Duration = Duration::from_secs(60);

/// The sample as a group of one on loopback, with its paths in a temporary folder.
struct Site {
    folder: TempDir,
    _ports: HeldPorts,
}

impl Site {
    fn new() -> Site {
        let (folder, held) = (tempfile::tempdir().unwrap(), HeldPorts::new(3));
        let [names, clients, peers] = held.numbers()[..] else { unreachable!() };
        let root = folder.path().display();
        let text = include_str!("../../conf/secured/broker-a.conf")
            .replace("/etc/raftmq", &format!("{root}/etc"))
            .replace("/mnt/raftmq-archive", &format!("{root}/archive"));
        let own = format!(
            "dLegerPeers=n0-127.0.0.1:{peers}\nlistenPort={clients}\nnamesrvListenPort={names}\n\
             groupAddress=\ngroupAddressHeldByLeader=\ngroupAddressOnly=\nmqttPort=0\namqpPort=0\nconsolePort=0\n\
             metricsExporterType=DISABLE\nmappedFileSizeCommitLog=16777216\n{OWN_PORTS}\n{ROOMY_DISK}"
        );
        ["etc", "archive"].iter().for_each(|it| fs::create_dir(folder.path().join(it)).unwrap());
        fs::write(folder.path().join("etc/broker-a.conf"), text + &own).unwrap();
        Site { folder, _ports: held }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn shell(&self, line: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", line]).current_dir(&self.folder);
        command.env("RAFTMQ", PROGRAM).env("HOME", self.folder.path());
        command
    }

    fn secure(&self, flags: &str) -> Output {
        self.shell(&format!("$RAFTMQ secure -c etc/broker-a.conf {flags}")).output().unwrap()
    }

    /// Each file's mode and content.
    fn files(&self) -> BTreeMap<String, (u32, String)> {
        let folders = ["etc", "raftmq-authority"].map(|it| fs::read_dir(self.path(it)));
        let file = |entry: fs::DirEntry| {
            let mode = entry.metadata().unwrap().permissions().mode() & 0o777;
            (
                entry.file_name().into_string().unwrap(),
                (mode, fs::read_to_string(entry.path()).unwrap()),
            )
        };
        folders.into_iter().flatten().flatten().flatten().map(file).collect()
    }
}

#[test]
fn the_secured_sample_serves_only_those_who_sign_in_over_tls() {
    let site = Site::new();
    let made = site.secure("");
    assert!(made.status.success(), "{made:?}");
    let start = site.shell("exec $RAFTMQ broker -c etc/broker-a.conf");
    let broker = Process::spawn("broker", start, &site.path("broker.log"));
    broker.await_line("boot success", BOOT_LIMIT);
    let works = |change: &str| {
        let line = format!(
            ". etc/admin.env; {change}; $RAFTMQ admin updateTopic -c RaftCluster -t Orders"
        );
        site.shell(&line).output().unwrap().status.success()
    };
    poll::until("the administrator creates a topic", LIMIT, || works("true").then_some(()));
    assert!(!works("unset TLS_TRUST_CERT_PATH") && !works("RAFTMQ_SECRET_KEY=wrong"));
    assert!(!works("TLS_TRUST_CERT_PATH=etc/members-authority.crt"));
    assert!(works("export TLS_AUTH_SERVER_NAME=true"));
    assert!(works(
        "echo $RAFTMQ_SECRET_KEY >s; unset RAFTMQ_SECRET_KEY; export RAFTMQ_SECRET_KEY_FILE=s"
    ));
}

#[test]
fn secure_keeps_secrets_private_and_makes_only_what_is_missing() {
    let site = Site::new();
    assert!(site.secure("").status.success());
    let first = site.files();
    assert_eq!(first.len(), 13, "{:?}", first.keys());
    for (name, (mode, _)) in first.iter().filter(|(name, _)| !name.ends_with(".conf")) {
        assert_eq!(*mode, if name.ends_with(".crt") { 0o644 } else { 0o600 }, "{name}");
    }
    assert!(site.secure("").status.success());
    assert_eq!(site.files(), first);

    fs::remove_file(site.path("etc/server.crt")).unwrap();
    assert!(site.secure("--hostName mq.example.com").status.success());
    let changed = site.files().into_iter().filter(|(name, file)| first[name] != *file);
    assert_eq!(Vec::from_iter(changed.map(|it| it.0)), ["server.crt"]);
    let verify = "openssl verify -x509_strict -CAfile etc/authority.crt -verify_hostname mq.example.com etc/server.crt";
    assert!(site.shell(verify).status().unwrap().success());
}

#[test]
fn secure_keeps_a_certificate_of_another_authority() {
    let (site, bank) = (Site::new(), Site::new());
    assert!(bank.secure("").status.success());
    for name in ["etc/server.crt", "etc/server.key", "etc/authority.crt"] {
        fs::copy(bank.path(name), site.path(name)).unwrap();
    }
    assert!(site.secure("").status.success());
    let files = site.files();
    assert!(
        files["server.crt"] == bank.files()["server.crt"] && !files.contains_key("authority.key")
    );
}

#[test]
fn secure_changes_nothing_when_it_refuses() {
    for (damage, advice) in [
        ("rmdir archive", "mount the directory"),
        ("rm etc/member.key", "put it there"),
        ("rm etc/member.crt raftmq-authority/members-authority.key", "--authorityDir"),
        (
            "rm etc/member.crt; cp etc/member.key raftmq-authority/members-authority.key",
            "is not the key",
        ),
        ("echo secret >etc/admin.json", "username"),
    ] {
        let site = Site::new();
        assert!(site.secure("").status.success());
        assert!(site.shell(&format!("rm etc/server.crt; {damage}")).status().unwrap().success());
        let (before, refused) = (site.files(), site.secure(""));
        let said = String::from_utf8_lossy(&refused.stderr);
        assert!(!refused.status.success() && said.contains(advice), "{damage}: {said}");
        assert_eq!(site.files(), before, "{damage}");
    }
}
