//! Supervises the processes of a chaos run and injects faults into them.
//!
//! Invariant: a disk is wiped or corrupted only while all members are healthy, so the group can survive every timeline.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::time::Duration;

use raftmq_client::{Admin, Client};
use raftmq_protocol::body::RaftStatus;
use raftmq_scenario::{Action, Change, Playback};
use rustix::process::Signal;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::site::Site;
use crate::supervisor::Supervisor;

const STATUS_PERIOD: Duration = Duration::from_millis(100);
const STATUS_LIMIT: Duration = Duration::from_secs(1);
/// Delay before restarting a process that exited unexpectedly, as a service manager would.
const RESTART_DELAY: Duration = Duration::from_secs(1);

#[derive(Default)]
struct Machine {
    is_stopping: bool,
    is_frozen: bool,
    failed_at: Option<Instant>,
    /// Latest status in each group, as the current process reported it.
    statuses: Vec<watch::Receiver<Option<RaftStatus>>>,
}

/// The broker and name server processes under test.
pub(super) struct Cluster {
    /// The members, and then the name server.
    machines: Vec<Machine>,
    supervisor: Supervisor,
    pub site: Site,
    pub client: Client,
    /// Each group's most recent leader. In a fault, `leader` means that of the first group.
    pub last_leaders: Vec<usize>,
}

/// Polls a member's status until the receiver is dropped.
fn follow(client: &Client, address: String) -> watch::Receiver<Option<RaftStatus>> {
    let (admin, (sender, status)) = (Admin::new(client), watch::channel(None));
    tokio::spawn(async move {
        while sender
            .send(
                timeout(STATUS_LIMIT, admin.raft_status(&address)).await.ok().and_then(Result::ok),
            )
            .is_ok()
        {
            sleep(STATUS_PERIOD).await;
        }
    });
    status
}

impl Cluster {
    /// No process runs before the first [`Cluster::supervise`].
    pub(super) fn new(site: Site, client: Client) -> Cluster {
        let machines = (0..=site.members()).map(|_| Machine::default()).collect();
        let supervisor =
            Supervisor::new((0..=site.members()).map(|it| site.files_of(it)).collect());
        Cluster { machines, supervisor, last_leaders: vec![0; site.groups.len()], site, client }
    }

    fn statuses(&self, group: usize) -> impl Iterator<Item = Option<RaftStatus>> {
        let members = self.machines.iter().take(self.site.members());
        members.map(move |member| {
            member
                .statuses
                .get(group)
                .filter(|_| !member.is_frozen && !member.is_stopping)?
                .borrow()
                .clone()
        })
    }

    /// The member that serves in the highest term.
    pub(super) fn leader(&self, group: usize) -> Option<usize> {
        let terms =
            self.statuses(group).map(|status| status.filter(|it| it.serving).map(|it| it.term));
        terms.enumerate().filter_map(|(member, term)| Some((term?, member))).max().map(|it| it.1)
    }

    /// Returns whether there is a leader and every member is serving or following.
    pub(super) fn is_healthy(&self) -> bool {
        let takes_part = |it: RaftStatus| {
            it.serving || it.role.eq_ignore_ascii_case("follower") && it.leader.is_some()
        };
        (0..self.last_leaders.len()).all(|group| {
            self.leader(group).is_some()
                && self.statuses(group).all(|status| status.is_some_and(takes_part))
        })
    }

    /// The direct address of each group's most recent leader.
    pub(super) fn leader_addresses(&self) -> Vec<String> {
        (0..)
            .zip(&self.last_leaders)
            .map(|(group, leader)| self.site.direct(group, *leader))
            .collect()
    }

    /// Starts, freezes and resumes processes according to the active faults. Returns the machines whose process exited
    /// unexpectedly, each with its exit status and last log line.
    pub(super) fn supervise(&mut self, playback: &Playback) -> io::Result<Vec<(usize, String)>> {
        let mut failures = Vec::new();
        while let Some((number, status, server)) = self.supervisor.reap() {
            // A process that is still starting has no signal handler yet, so the stop signal may kill it.
            let has_failed =
                !self.machines[number].is_stopping || status.code().is_some_and(|code| code != 0);
            failures
                .extend(has_failed.then(|| (number, format!("({status}): {}", server.tail(1)))));
            self.machines[number] =
                Machine { failed_at: has_failed.then(Instant::now), ..Machine::default() };
        }
        for (number, machine) in self.machines.iter_mut().enumerate() {
            if self.supervisor.pid(number).is_none() {
                if !playback.is_down(number)
                    && machine.failed_at.is_none_or(|at| at.elapsed() >= RESTART_DELAY)
                {
                    self.supervisor.start(number)?;
                    let groups =
                        (0..self.site.groups.len()).filter(|_| number < self.site.members());
                    machine.statuses = groups
                        .map(|group| follow(&self.client, self.site.direct(group, number)))
                        .collect();
                }
            } else if machine.is_frozen != playback.has(number, Action::Freeze) {
                machine.is_frozen = !machine.is_frozen;
                self.supervisor
                    .signal(number, if machine.is_frozen { Signal::STOP } else { Signal::CONT })?;
            }
        }
        for group in 0..self.last_leaders.len() {
            self.last_leaders[group] = self.leader(group).unwrap_or(self.last_leaders[group]);
        }
        self.site.wire(playback, &self.last_leaders, |number| self.supervisor.pid(number));
        Ok(failures)
    }

    /// Injects a fault. `position` is the log position for a bit flip. Returns false if the fault must be skipped.
    pub(super) fn inject_fault(&mut self, change: Change, position: u64) -> io::Result<bool> {
        let number = change.machine;
        match change.action {
            Action::LoseDisk | Action::FlipBit if !self.is_healthy() => return Ok(false),
            Action::FlipBit => return self.flip_bit(number, position),
            Action::Kill => self.kill(number),
            Action::LoseDisk => {
                self.kill(number);
                for group in 0..self.site.groups.len() {
                    fs::remove_dir_all(self.site.path_of("store", group, number))?;
                }
            }
            Action::Restart if self.supervisor.pid(number).is_none() => return Ok(false),
            Action::Restart => {
                self.machines[number].is_stopping = true;
                self.supervisor.signal(number, Signal::TERM)?;
            }
            Action::Freeze | Action::Partition | Action::Silence | Action::Delay => {}
            action => unreachable!("{action:?} is no fault of a real machine"),
        }
        Ok(true)
    }

    fn kill(&mut self, number: usize) {
        self.supervisor.kill(number);
        self.machines[number] = Machine::default();
    }

    /// Flips a bit in the record at `position`. Returns false if the member has no record there.
    fn flip_bit(&self, member: usize, position: u64) -> io::Result<bool> {
        let config = &self.site.groups[0].configs[member];
        let offset = position % config.mapped_file_size_commit_log;
        let name = format!("{:020}", position - offset);
        let open = |dir: &Path| File::options().read(true).write(true).open(dir.join(&name)).ok();
        let Some(file) = config.directories().writable.iter().find_map(|dir| open(dir)) else {
            return Ok(false);
        };
        let mut head = [0; 8];
        if file.read_exact_at(&mut head, offset).is_err() || head == [0; 8] {
            return Ok(false);
        }
        file.write_all_at(&[head[0] ^ 1], offset).map(|()| true)
    }

    /// Ends all processes, waits for them, and removes the directory unless it is to be kept.
    pub(super) fn remove(mut self, keeps_directory: bool) -> io::Result<()> {
        for number in 0..self.machines.len() {
            self.kill(number);
        }
        self.site.dir.disable_cleanup(keeps_directory);
        if keeps_directory { Ok(()) } else { self.site.dir.close() }
    }
}
