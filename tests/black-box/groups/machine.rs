//! One service runs the members that a directory of files places on a machine, and one command restores them.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Output};

use raftmq_protocol::code::response;
use rustix::process::Signal;

use super::{Site, machine, send};
use crate::support::cluster::{BOOT_LIMIT, built};
use crate::support::poll;
use crate::support::ports::OWN_PORTS;
use crate::support::process::{self, Process};

/// A machine whose home directory is the site's.
struct Machine(Site);

impl Machine {
    fn with(groups: &[&str]) -> Machine {
        let machine = Machine(Site::start(&[], ""));
        ["groups", "archive"].iter().for_each(|it| fs::create_dir(machine.path(it)).unwrap());
        groups.iter().for_each(|group| machine.write_file(group));
        machine
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.deployment.directory().join(name)
    }

    fn write_file(&self, group: &str) {
        let lines = format!(
            "{OWN_PORTS}brokerClusterName=Site\ndLegerGroup={group}\ndLegerPeers=n0-{}\nlistenPort={}\n\
             namesrvAddr={}\ndrainTimeoutMs=0\nmappedFileSizeCommitLog=16777216\ndiskMaxUsedSpaceRatio=95\n\
             tieredStoreFilePath={}\narchiveIntervalMs=200\nrestoreQuietMs=0\n",
            self.0.deployment.peer_address("any", machine(group)),
            self.0.address(group).port(),
            self.0.deployment.name_servers(),
            self.path("archive").display(),
        );
        fs::write(self.path(&format!("groups/{group}.conf")), lines).unwrap();
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(built());
        command.args(line.split(' ')).current_dir(self.path("")).env("HOME", self.path(""));
        command
    }

    fn run(&self, line: &str) -> Output {
        self.command(line).output().unwrap()
    }

    fn start(&self) -> Process {
        Process::spawn("machine", self.command("broker -c groups"), &self.path("machine.log"))
    }

    /// Waits until the name server has just these groups.
    fn await_groups(&self, groups: &[&str]) {
        poll::until(&format!("the machine runs {groups:?}"), BOOT_LIMIT, || {
            ["a", "b", "c"]
                .iter()
                .all(|it| self.0.is_listed(it) == groups.contains(it))
                .then_some(())
        });
    }

    fn messages(&self) -> usize {
        let output =
            self.run(&format!("consume Orders -o body -n {}", self.0.deployment.name_servers()));
        String::from_utf8(output.stdout).unwrap().lines().count()
    }
}

fn stop(mut service: Process) {
    service.terminate();
    assert!(service.wait().success());
}

#[test]
fn a_reload_starts_and_stops_members_and_leaves_the_others_running() {
    let machine = Machine::with(&["a", "b"]);
    let service = machine.start();
    machine.await_groups(&["a", "b"]);
    machine.0.order("updateTopic -c Site -t Orders");
    let mut connected = machine.0.connect("a");
    machine.write_file("c");
    fs::remove_file(machine.path("groups/b.conf")).unwrap();
    process::signal(Signal::HUP, service.id());
    machine.await_groups(&["a", "c"]);
    assert_eq!(send(&mut connected, "Orders", 0), response::SUCCESS);

    machine.write_file("b");
    process::signal(Signal::HUP, service.id());
    machine.await_groups(&["a", "b", "c"]);
    assert!(machine.0.topic("b", "Orders").is_some(), "the member has its store again");
    stop(service);
}

#[test]
fn a_member_with_another_groups_log_keeps_no_other_member_from_starting() {
    let machine = Machine::with(&["a", "c"]);
    let service = machine.start();
    machine.await_groups(&["a", "c"]);
    stop(service);
    fs::remove_file(machine.path("groups/a.conf")).unwrap();
    fs::rename(machine.path("a"), machine.path("b")).unwrap();
    machine.write_file("b");
    let service = machine.start();
    poll::until("the member is refused", BOOT_LIMIT, || service.said("raftmq: b: ").then_some(()));
    machine.await_groups(&["c"]);

    fs::rename(machine.path("b"), machine.path("a")).unwrap();
    process::signal(Signal::HUP, service.id());
    machine.await_groups(&["b", "c"]);
}

#[test]
fn a_restore_brings_all_members_to_one_moment_and_deletes_nothing() {
    let machine = Machine::with(&["a", "b"]);
    let service = machine.start();
    machine.await_groups(&["a", "b"]);
    machine.0.order("updateTopic -c Site -t Orders -r 1 -w 1");
    let send_and_archive = || {
        for group in ["a", "b"] {
            assert_eq!(send(&mut machine.0.connect(group), "Orders", 0), response::SUCCESS);
            let verify = format!("backup verify -c groups/{group}.conf");
            poll::until("the archive has the message", BOOT_LIMIT, || {
                machine.run(&verify).status.success().then_some(())
            });
        }
    };
    send_and_archive();
    let restore = format!("restore -c groups --to {}", jiff::Timestamp::now());
    // This also keeps the next send out of the moment's millisecond, which a restore includes.
    assert_eq!(machine.messages(), 2);
    send_and_archive();
    let is_refused = |line: &str, why: &str| {
        let said = String::from_utf8(machine.run(line).stderr).unwrap();
        assert!(said.contains(why), "{said}");
    };
    is_refused(&format!("{restore} --moveAside"), "stop it first");
    assert_eq!(machine.messages(), 4);
    stop(service);
    is_refused(&restore, "add --moveAside");

    for _ in 0..2 {
        let restored = machine.run(&format!("{restore} --moveAside"));
        assert!(restored.status.success(), "{restored:?}");
    }
    let _service = machine.start();
    machine.await_groups(&["a", "b"]);
    poll::until("each group has its first message", BOOT_LIMIT, || {
        (machine.messages() == 2).then_some(())
    });
    let names = fs::read_dir(machine.path("b/store")).unwrap().map(|it| it.unwrap().file_name());
    assert_eq!(names.filter(|it| it.to_string_lossy().starts_with("before-")).count(), 2);
}
