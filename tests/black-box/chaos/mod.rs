//! `raftmq chaos` injects real faults, can detect a failure, and cleans up after itself.

mod application;
mod serve;

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use tempfile::TempDir;

use crate::support::poll;
use crate::support::process::{Process, Signal, signal};

const LIMIT: Duration = Duration::from_secs(240);
/// Keeps stores small, detects corruption quickly, and disables leadership transfer on a slow disk.
const SETTINGS: &str =
    "mappedFileSizeCommitLog=1048576\nlogScrubIntervalMs=500\nraftSlowSyncMs=0\n";

struct Chaos {
    process: Process,
    /// The run's own directory.
    own: PathBuf,
    home: TempDir,
}

impl Chaos {
    /// Starts a run. Each fault lists its time, action and target, and optionally its duration and delay.
    fn start(settings: &str, duration: &str, faults: &[&str], more: &[&str]) -> Chaos {
        let home = tempfile::tempdir().unwrap();
        let row = |fault: &&str| {
            let fields = ["at", "do", "on", "for", "by"].iter().zip(fault.split(' '));
            String::from_iter(fields.map(|(key, value)| format!("{key} = '{value}'\n")))
        };
        let rows =
            String::from_iter(faults.iter().map(|fault| format!("[[faults]]\n{}", row(fault))));
        let scenario = format!(
            "brokers = ['my.conf']\nduration = '{duration}'\nload.sends_per_second = 50\n{rows}"
        );
        std::fs::write(home.path().join("my.toml"), scenario).unwrap();
        std::fs::write(home.path().join("my.conf"), format!("{SETTINGS}{settings}")).unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_raftmq"));
        command
            .args(["chaos", "--file", "my.toml", "--dir", "."])
            .args(more)
            .current_dir(home.path());
        let process = Process::spawn("chaos", command, &home.path().join("chaos.log"));
        let named =
            || Some(process.output().split_once("directory: ")?.1.split_once('\n')?.0.into());
        Chaos { own: poll::until("it names its directory", LIMIT, named), process, home }
    }

    fn await_story(&self, part: &str, count: usize) {
        poll::until(part, LIMIT, || {
            (self.process.output().matches(part).count() >= count).then_some(())
        });
    }

    fn exit_code(&mut self) -> Option<i32> {
        poll::until("it ends", LIMIT, || self.process.ended()).code()
    }

    /// The processes that run in the test's directory.
    fn processes(&self) -> usize {
        let all = std::fs::read_dir("/proc").unwrap().flatten();
        all.filter(|it| it.path().join("cwd").read_link().is_ok_and(|cwd| cwd == self.home.path()))
            .count()
    }

    fn await_no_process(&self) {
        poll::until("no process is left", LIMIT, || (self.processes() == 0).then_some(()));
    }
}

/// A command in `directory` that finds the built program as `raftmq`.
fn installed(program: impl AsRef<std::ffi::OsStr>, directory: &Path) -> Command {
    let folder = Path::new(env!("CARGO_BIN_EXE_raftmq")).parent().unwrap();
    let mut command = Command::new(program);
    command
        .current_dir(directory)
        .env("PATH", format!("{}:{}", folder.display(), std::env::var("PATH").unwrap()));
    command
}

/// A copy of a folder of `docs/examples`.
fn example(name: &str) -> TempDir {
    let copy = tempfile::tempdir().unwrap();
    shell(&format!("cp -r '{}/docs/examples/{name}/.' .", env!("CARGO_MANIFEST_DIR")), copy.path());
    copy
}

fn shell(script: &str, dir: &Path) {
    assert!(Command::new("sh").args(["-ec", script]).current_dir(dir).status().unwrap().success());
}

#[test]
fn the_chaos_tool_ignores_the_directories_and_addresses_in_a_production_config() {
    let (production, server) =
        (tempfile::tempdir().unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
    let (dir, address) = (production.path().display(), server.local_addr().unwrap());
    let settings = format!(
        "storePathRootDir={dir}/store\nlogDir={dir}/logs\ntieredStoreFilePath={dir}\nnamesrvAddr={address}\n\
         groupAddress={address}\nautoCreateTopicEnable=false\nautoCreateSubscriptionGroup=false\n"
    );
    let faults = [
        "4s flip-bit leader",
        "8s partition leader 6s",
        "18s silence leader 6s",
        "28s freeze leader 6s",
        "38s restart leader",
        "42s delay all 2s 50ms",
        "50s lose-disk follower",
    ];
    let mut chaos = Chaos::start(&settings, "52s", &faults, &["--keep", "--report", "run.html"]);
    assert_eq!(chaos.exit_code(), Some(0), "{}", chaos.process.tail());
    chaos.await_story("raftmq chaos --file my.toml", 1);
    let story = chaos.process.output();
    for fault in ["partition", "silence", "freeze"] {
        let meanwhile = story.split(&format!(": {fault}")).nth(1).unwrap();
        assert!(meanwhile.contains(" leads"), "{fault} causes no election: {story}");
    }
    let logs = [0, 1, 2]
        .map(|it| std::fs::read_to_string(chaos.own.join(format!("broker-n{it}.log"))).unwrap());
    // On a busy machine a member may respond too late to count as healthy.
    assert!(
        logs.concat().contains("is damaged") || story.contains("flip-bit is left out"),
        "{story}"
    );
    let page = std::fs::read_to_string(chaos.home.path().join("run.html")).unwrap();
    assert!(page.contains("<dd>passed</dd>") && page.contains(": freeze, from "));
    assert_eq!(production.path().read_dir().unwrap().count(), 0);
    server.set_nonblocking(true).unwrap();
    assert!(server.accept().is_err());
    chaos.await_no_process();
}

#[test]
fn a_chaos_run_reports_lost_messages_when_stores_are_rolled_back() {
    let faults = ["2s kill all 3s", "25s kill name-server 3s", "25s kill all 3s"];
    let mut chaos = Chaos::start("", "30s", &faults, &[]);
    for (count, script) in
        [(1, "mkdir ../old; cp -a store-* ../old"), (2, "rm -r store-*; mv ../old/* .")]
    {
        chaos.await_story("n2: kill\n", count);
        chaos.process.pause();
        shell(script, &chaos.own);
        chaos.process.resume();
    }
    assert_eq!(chaos.exit_code(), Some(1), "{}", chaos.process.tail());
    chaos.await_story("acknowledged messages are lost", 1);
    assert!(!chaos.own.exists());
}

#[test]
fn a_chaos_run_fails_when_the_application_under_test_fails() {
    let script = "\"$0\" admin clusterList && exit 3";
    let mut chaos =
        Chaos::start("", "10s", &[], &["--", "sh", "-c", script, env!("CARGO_BIN_EXE_raftmq")]);
    assert_eq!(chaos.exit_code(), Some(1), "{}", chaos.process.tail());
    chaos.await_story("FOUND the application has failed (exit status: 3)", 1);
}

#[test]
fn chaos_lets_the_applications_child_processes_shut_down_gracefully() {
    let script = "(trap 'sleep 1; touch stopped; exit' TERM; touch ready; sleep 300 & wait) & wait";
    let mut chaos = Chaos::start("", "5m", &[], &["--", "sh", "-c", script]);
    poll::until("it handles SIGTERM", LIMIT, || {
        chaos.home.path().join("ready").exists().then_some(())
    });
    signal(Signal::INT, chaos.process.id());
    assert_eq!(chaos.exit_code(), Some(130));
    assert!(chaos.home.path().join("stopped").exists());
    chaos.await_no_process();
}

#[test]
fn ctrl_c_removes_the_chaos_directory_and_all_processes_even_frozen_ones() {
    let mut chaos =
        Chaos::start("", "5m", &["1s freeze n1"], &["--", "sh", "-c", "sleep 300 & wait"]);
    chaos.await_story("n1: freeze", 1);
    poll::until("itself, four servers and two of the application", LIMIT, || {
        (chaos.processes() == 7).then_some(())
    });
    signal(Signal::INT, chaos.process.id());
    assert_eq!(chaos.exit_code(), Some(130));
    chaos.await_story("verdict       interrupted", 1);
    assert!(!chaos.own.exists());
    chaos.await_no_process();
}
