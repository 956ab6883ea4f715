//! Restarts that no operator watches: a file is missing, addresses change or come late, a majority starts on empty
//! volumes, a key is mistyped, and clocks are wrong for hours.
//!
//! Invariant: each step begins and ends with all machines running as members of the group.

use std::collections::BTreeMap;
use std::path::PathBuf;

use madsim::net::NetSim;
use raft_log::{Disk as _, Fatal};
use raftmq_base::clock;
use raftmq_config::{BrokerConfig, Configuration as _, own_name};
use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::code::{request, response};
use raftmq_protocol::properties::TIMER_DELAY_SEC;
use raftmq_state_machine::state::LEVEL;
use tokio::time::sleep;

use super::operator_errors::NOTICED;
use super::{CHANGE_LIMIT, Epilogue, GROUP, Machines, QUIET, RETRY_INTERVAL};
use crate::cluster::member_ip;
use crate::features::Feature;
use crate::invariants::retention_time::YEAR_HOURS;
use crate::workload::transfer_leader;

const NO_SKIP: &str = "a member's first message is the group's, whatever files it has";
const NO_SECOND_GROUP: &str =
    "a majority of empty members does not bootstrap a group that needs all members";
const ON_TIME: &str = "a timer comes on time or is refused";
const HOUR_MS: i64 = 3_600_000;
/// The exit code of a start that the service manager repeats.
const TRY_AGAIN: i32 = 1;
/// No peer supplies these files, because they say who the member is and what it can read.
const OWN_FILES: [&str; 5] = ["identity", "history", "members", "directories", "former-keys"];

impl Epilogue<'_> {
    pub(super) async fn restart_unattended(&mut self) -> Option<()> {
        use Feature::{ChangedAddresses, EmptyMajority, MissingFile, MistypedKey, WrongForHours};
        for step in [MissingFile, ChangedAddresses, EmptyMajority, WrongForHours, MistypedKey] {
            if !self.has(step) {
                continue;
            }
            self.whole_group_within(CHANGE_LIMIT).await?;
            match step {
                MissingFile => self.lose_file().await?,
                ChangedAddresses => self.change_addresses().await?,
                EmptyMajority => self.start_empty_majority().await?,
                WrongForHours => self.keep_clocks_wrong().await?,
                _ => self.mistype_key().await?,
            }
            self.cluster.work.did(step);
        }
        Some(())
    }

    /// Deletes one file of a stopped member, and then asks that member to lead.
    async fn lose_file(&mut self) -> Option<()> {
        let victim = self.some(1);
        let number = *victim.first()?;
        let member = &self.cluster.members[number];
        self.kill(&victim);
        let path = self.any_file(number);
        self.world.trace.tell(format_args!("{} is deleted", path.display()));
        member.machine.forgot(GROUP);
        let disk = &member.machine.disk;
        disk.remove(&path)
            .and_then(|()| disk.sync_dir(path.parent().unwrap_or(&path)))
            .expect("it was listed");
        let is_own = OWN_FILES.iter().any(|name| path.ends_with(name));
        if is_own {
            member.expect_exit_codes(&[
                TRY_AGAIN,
                Fatal::LogCorrupt.exit_code(),
                Fatal::WrongIdentity.exit_code(),
            ]);
        }
        self.start(&victim);
        if is_own {
            sleep(NOTICED).await;
            if member.status(GROUP).is_none_or(|status| status.leader.is_none()) {
                self.wipe(&victim);
                self.start(&victim);
            }
        }
        let leads_with_all = || {
            let Some(live) = member.live(GROUP) else { return false };
            let (first, required) =
                live.view.with_state(|it| (it.min_position(), it.local_position()));
            if live.view.min_position() != first {
                self.world.findings.report(NO_SKIP, format!("n{number} begins after {first}"));
            }
            let status = live.status.borrow();
            if !status.serving {
                drop(self.client.spawn(transfer_leader(GROUP, number, Some(number))));
            }
            status.serving && status.first_position <= required || !self.world.findings.is_empty()
        };
        self.within(
            CHANGE_LIMIT,
            "a member that lacked a file does not lead with the whole log",
            leads_with_all,
        )
        .await?;
        self.judge()
    }

    /// Draws a kind of file first, because segments and their indexes outnumber the other kinds.
    fn any_file(&mut self, number: usize) -> PathBuf {
        let member = &self.cluster.members[number];
        let mut kinds: BTreeMap<PathBuf, Vec<PathBuf>> = BTreeMap::new();
        for dir in [member.log_dirs[GROUP].clone(), member.root_dirs[GROUP].join("extents")] {
            for name in member.machine.disk.list(&dir).unwrap_or_default() {
                let kind = dir.join(name.trim_start_matches(|it: char| it.is_ascii_digit()));
                kinds.entry(kind).or_default().push(dir.join(name));
            }
        }
        let segments = kinds.get(&member.log_dirs[GROUP]).cloned().filter(|_| self.dice.one_in(3));
        let files =
            segments.unwrap_or_else(|| self.dice.pick(&Vec::from_iter(kinds.values())).clone());
        let any = self.dice.below(files.len());
        files[self.dice.pick(&[0, 0, files.len() - 1, any])].clone()
    }

    /// All machines restart with each other's addresses, or with none, and later get their own back. Their files do not
    /// name the members.
    async fn change_addresses(&mut self) -> Option<()> {
        let (all, count) = (self.all(), self.cluster.members.len());
        let usual = Vec::from_iter(self.cluster.members.iter().map(|member| member.config(GROUP)));
        let shift = self.dice.below(count);
        let address = |number: usize| match shift {
            0 => format!("10.0.6.{}", number + 1),
            _ => member_ip((number + shift) % count),
        };
        self.kill(&all);
        sleep(QUIET).await;
        self.set_addresses(address);
        let mut restarted = all.clone();
        for (number, file) in usual.iter().enumerate() {
            let stored = [file.member_id().to_owned()];
            match own_name::find(&file.dleger_peers, &stored, |peer| peer.host == address(number)) {
                Ok(own) => {
                    self.cluster.edit_files(&[number].into(), |file| {
                        file.store_path_dledger_commit_log
                            .set_file_name(format!("dledger-{}", own.peer.name));
                        (file.dleger_self_id, file.broker_ip1) =
                            (own.peer.name.clone(), own.peer.host.clone());
                        file.address_problem.clone_from(&own.address_problem);
                    });
                    self.cluster.members[number].expect_exit_codes(&[TRY_AGAIN]);
                    self.cluster.start_again(number);
                }
                Err(problem) if problem.is_transient() => {}
                Err(_) => _ = restarted.remove(&number),
            }
        }
        sleep(NOTICED).await;
        self.kill(&all);
        self.set_addresses(member_ip);
        for (number, usual) in usual.iter().enumerate() {
            self.cluster.edit_files(&[number].into(), |file| file.clone_from(usual));
        }
        self.start(&restarted);
        self.acknowledges(&all).await?;
        self.judge()
    }

    fn set_addresses(&self, address: impl Fn(usize) -> String) {
        let set = |address: &dyn Fn(usize) -> String| {
            for (number, member) in self.cluster.members.iter().enumerate() {
                NetSim::current().set_ip(member.node, address(number).parse().expect("an address"));
            }
        };
        self.world
            .trace
            .tell(format_args!("the machines get other addresses, n0 gets {}", address(0)));
        // No two nodes may have one address, even for a moment.
        set(&|number| format!("10.0.7.{}", number + 1));
        set(&address);
    }

    /// Everything restarts, and a majority of the volumes is mounted only after its members have run without them.
    async fn start_empty_majority(&mut self) -> Option<()> {
        let (all, empty) = (self.all(), self.some(self.cluster.members.len() / 2 + 1));
        self.kill(&all);
        self.cluster.kill_name_server();
        sleep(QUIET).await;
        match self.cluster.parameters.bootstrap_needs_all() {
            true => self.cluster.start_name_server_again(),
            false => self.cluster.start_name_server_with_directory(),
        }
        let machine = |number: &usize| &self.cluster.members[*number].machine;
        let volumes =
            Vec::from_iter(empty.iter().map(|number| (machine(number), machine(number).back_up())));
        self.wipe(&empty);
        self.start(&empty);
        sleep(NOTICED).await;
        if let Some(leader) = self.leader(&empty) {
            self.world.findings.report(NO_SECOND_GROUP, format!("n{leader} leads"));
        }
        self.kill(&empty);
        sleep(RETRY_INTERVAL).await;
        volumes.iter().for_each(|(machine, volume)| machine.restore(volume));
        self.start(&all);
        self.acknowledges(&all).await?;
        self.judge()
    }

    /// The clocks are ahead for longer than a rewind undoes by itself.
    async fn keep_clocks_wrong(&self) -> Option<()> {
        let has_level = || self.view().is_some_and(|it| it.level() == LEVEL);
        self.until("the feature level does not rise", has_level).await?;
        for hours in [8, 10, 0] {
            self.world.trace.tell(format_args!("all clocks are off by {hours} hours"));
            self.cluster
                .members
                .iter()
                .for_each(|it| clock::set_offset_ms(it.node, hours * HOUR_MS));
            sleep(NOTICED).await;
        }
        self.expect_timer(&[response::SERVICE_NOT_AVAILABLE]).await?;
        let rewind = RemotingCommand::request(request::REWIND_TIME);
        self.operate(async |clients| drop(clients.retry_request(GROUP, rewind, &[]).await)).await?;
        self.expect_timer(&[]).await?;
        self.judge()
    }

    /// Sends a timer of one second, which must come unless it is refused with one of these codes.
    async fn expect_timer(&self, refusals: &'static [i32]) -> Option<()> {
        let (before, send) =
            (self.alarms_before(i64::MAX).await?, self.alarm(TIMER_DELAY_SEC, "1"));
        let answer = self
            .operate(async move |clients| clients.retry_request(GROUP, send, refusals).await)
            .await?;
        sleep(NOTICED / 2).await;
        if answer.code == response::SUCCESS && self.alarms_before(i64::MAX).await? == before {
            self.world.findings.report(ON_TIME, "it was acknowledged, and has not come".to_owned());
        }
        Some(())
    }

    /// The group keeps a year, and restarts with a shared file in which that key's name has lost a letter.
    async fn mistype_key(&self) -> Option<()> {
        let all: Machines = self.all();
        for key in ["fileReservedTime", "fileReservedTme"] {
            self.world.trace.tell(format_args!("all files have {key}={YEAR_HOURS}"));
            let read = BrokerConfig::from_text(&format!("{key}={YEAR_HOURS}"))
                .expect("an unknown key is a warning");
            self.kill(&all);
            self.cluster.edit_files(&all, |file| {
                file.file_reserved_time_hours = read.file_reserved_time_hours
            });
            self.cluster.edit_files(&all, |file| {
                file.absent_group_keys.extend(read.absent_group_keys.get("fileReservedTime"))
            });
            self.start(&all);
            let hours = read.file_reserved_time_hours.to_string();
            let is_adopted = || {
                let settings = self.view().map(|view| view.with_state(|it| it.settings().clone()));
                settings.is_some_and(|it| {
                    it.get("fileReservedTime").is_some_and(|it| it.file_value == hours)
                })
            };
            self.within(CHANGE_LIMIT, "the edited files are not read", is_adopted).await?;
        }
        self.judge()
    }
}
