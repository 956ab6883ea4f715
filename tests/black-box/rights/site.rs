//! A cluster with accounts, with a server in each role that takes requests.

use std::net::{Ipv4Addr, SocketAddr};
use std::ops::Deref;
use std::path::PathBuf;
use std::process::Command;

use serde_json::{Value, json};

use super::link::{Remoting, Signer};
use crate::support::accounts::{ROOT, SETTINGS};
use crate::support::admin;
use crate::support::cluster::{BOOT_LIMIT, built, run};
use crate::support::deployment::shared_with_name_server;
use crate::support::disk::ROOMY_DISK;
use crate::support::poll;
use crate::support::ports::HeldPorts;
use crate::support::process::Process;
use crate::support::steady::STEADY;

pub const GROUP: &str = "broker-b";
/// The cluster's internal user. It performs all setup, because account changes do not affect it.
pub const OPERATOR: (&str, &str) = ("members", "m-secret");
/// A user who could do everything with topics and groups, until a member was removed.
pub const FORMER: (&str, &str) = ("former", "former-secret");
const MACHINES: usize = 7;
const PORTS_EACH: usize = 6;
const FEATURES: &str = "enablePropertyFilter=true\nrecallMessageEnable=true\nenableLmq=true\n\
    enableMultiDispatch=true\nmessageDelayLevel=1s 2h\ntransactionTimeOut=100\ntransactionCheckInterval=200\n\
    transactionCheckMax=10000\n";

pub struct Site {
    program: PathBuf,
    pub processes: Vec<Process>,
    addresses: Addresses,
    _ports: HeldPorts,
    // The last field, so that the directory outlives the processes that write to it.
    directory: tempfile::TempDir,
}

/// The addresses of a site's servers. Unlike its processes, they can be shared between threads.
pub struct Addresses(Vec<u16>);

impl Deref for Site {
    type Target = Addresses;

    fn deref(&self) -> &Addresses {
        &self.addresses
    }
}

impl Addresses {
    fn local(&self, nth: usize) -> SocketAddr {
        SocketAddr::from((Ipv4Addr::LOCALHOST, self.0[nth]))
    }

    pub fn name_server(&self) -> SocketAddr {
        self.local(0)
    }

    pub fn proxy(&self) -> SocketAddr {
        self.local(1)
    }

    pub fn console(&self) -> SocketAddr {
        self.local(2)
    }

    pub fn broker(&self, machine: usize) -> SocketAddr {
        self.local(3 + PORTS_EACH * machine)
    }

    pub fn grpc(&self, machine: usize) -> SocketAddr {
        self.local(4 + PORTS_EACH * machine)
    }

    pub fn raft(&self, machine: usize) -> SocketAddr {
        self.local(5 + PORTS_EACH * machine)
    }

    pub fn mqtt(&self, machine: usize) -> SocketAddr {
        self.local(7 + PORTS_EACH * machine)
    }

    pub fn amqp(&self, machine: usize) -> SocketAddr {
        self.local(8 + PORTS_EACH * machine)
    }

    /// Reserved for a machine's metrics.
    pub fn metrics(&self, machine: usize) -> SocketAddr {
        self.local(6 + PORTS_EACH * machine)
    }
}

impl Site {
    /// Starts a name server. `RAFTMQ_PROGRAM` names another program than this tree's.
    pub fn with_name_server(settings: &str) -> Site {
        let program = std::env::var_os("RAFTMQ_PROGRAM").map_or(built().to_owned(), PathBuf::from);
        let (ports, directory) =
            (HeldPorts::new(3 + PORTS_EACH * MACHINES), tempfile::tempdir().unwrap());
        let addresses = Addresses(ports.numbers());
        let mut site = Site { program, processes: Vec::new(), addresses, _ports: ports, directory };
        let (port, shared) = (site.name_server().port(), shared_with_name_server(settings));
        site.start(
            "namesrv",
            "names",
            &format!("listenPort={port}\nkvConfigPath=kv.json\nrouteSettleMillis=500\n{shared}"),
        );
        site
    }

    /// Starts a name server and a group, with machine 0 as its leader.
    pub fn with_group(initial_members: usize, settings: &str) -> Site {
        let mut site = Site::with_name_server(settings);
        (0..initial_members)
            .for_each(|machine| site.start_member(machine, 0..initial_members, settings));
        site.await_role(0, "Leader");
        poll::until("the group has the newest feature level", BOOT_LIMIT, || {
            site.admin("raiseFeatureLevel -c RaftCluster").success().then_some(())
        });
        site
    }

    /// Machine 0 leads, 1 follows, 2 was removed, 3 is a learner, and 5 waits to be added. A proxy and a console run
    /// too. The first user is disabled, and [`FORMER`] is deleted; machines 2 and 5 have not learned of that.
    pub fn with_all_roles() -> Site {
        let mut site = Site::with_group(3, SETTINGS);
        site.order(&format!("createUser -c RaftCluster -u {} -p {}", FORMER.0, FORMER.1));
        site.order(&format!(
            "createAcl -c RaftCluster -s User:{} -r Topic:*,Group:* -a All -d Allow",
            FORMER.0
        ));
        poll::until("machine 2 knows the user", BOOT_LIMIT, || {
            let answer = Remoting::to(site.broker(2)).call(Signer::of(FORMER), 21, json!({}), b"");
            (answer.code == 0).then_some(())
        });
        site.order(&format!("removeMember -g {GROUP} -m n2"));
        site.await_role(2, "Removed");
        site.order(&format!("deleteUser -c RaftCluster -u {}", FORMER.0));
        site.order(&format!("updateUser -c RaftCluster -u {} -s disable", ROOT.0));
        for machine in [3, 5] {
            site.start_member(
                machine,
                [0, 1, machine],
                &format!("{SETTINGS}raftJoinsGroup=true\n"),
            );
        }
        // Machine 4 never starts, so the membership change never completes.
        site.order(&format!("addMember -g {GROUP} -m {} --noWait", site.peers([3, 4])));
        for (machine, role) in [(0, "Leader"), (3, "Learner"), (5, "Joining")] {
            site.await_role(machine, role);
        }
        site.start_proxy(SETTINGS);
        site.start_console();
        site
    }

    pub fn start_member(
        &mut self,
        machine: usize,
        listed: impl IntoIterator<Item = usize>,
        settings: &str,
    ) {
        let (port, grpc) = (self.broker(machine).port(), self.grpc(machine).port());
        let (mqtt, amqp) = (self.mqtt(machine).port(), self.amqp(machine).port());
        let text = format!(
            "brokerClusterName=RaftCluster\nbrokerName={GROUP}\ndLegerGroup={GROUP}\nbrokerIP1=127.0.0.1\n\
             listenPort={port}\ngrpcServerPort={grpc}\nvipChannelEnable=false\nnamesrvAddr={}\n\
             storePathRootDir={}\ndLegerPeers={}\ndLegerSelfId=n{machine}\npreferredLeaderId=n0\n\
             mqttPort={mqtt}\namqpPort={amqp}\nmappedFileSizeCommitLog=67108864\n{STEADY}{ROOMY_DISK}{FEATURES}{settings}",
            self.name_server(),
            self.directory.path().join(format!("n{machine}")).display(),
            self.peers(listed),
        );
        self.start("broker", &format!("n{machine}"), &text);
    }

    pub fn start_proxy(&mut self, settings: &str) {
        let is_own = |line: &&str| {
            line.starts_with("authenticationEnabled") || line.starts_with("innerClient")
        };
        let access = Vec::from_iter(settings.lines().filter(is_own)).join("\n");
        let text = format!(
            "grpcServerPort={}\nnamesrvAddr={}\n{access}",
            self.proxy().port(),
            self.name_server()
        );
        self.start("proxy", "proxy", &text);
    }

    pub fn start_console(&mut self) {
        let mut command = Command::new(&self.program);
        command.args([
            "console",
            "-n",
            &self.name_server().to_string(),
            "-l",
            &self.console().to_string(),
        ]);
        let process =
            Process::spawn("console", command, &self.directory.path().join("console.log"));
        process.await_line("The console is at", BOOT_LIMIT);
        self.processes.push(process);
    }

    fn start(&mut self, role: &str, name: &str, settings: &str) {
        let (directory, file) = (self.directory.path(), format!("{name}.conf"));
        std::fs::write(directory.join(&file), format!("bindAddress=127.0.0.1\n{settings}\n"))
            .unwrap();
        let process = run(&self.program, directory, role, &[file]);
        process.await_line("boot success", BOOT_LIMIT);
        self.processes.push(process);
    }

    fn peers(&self, machines: impl IntoIterator<Item = usize>) -> String {
        Vec::from_iter(machines.into_iter().map(|n| format!("n{n}-{}", self.raft(n)))).join(";")
    }

    pub fn admin(&self, line: &str) -> admin::Answer {
        admin::run_at(
            &self.name_server().to_string(),
            Some(OPERATOR),
            &Vec::from_iter(line.split(' ')),
        )
    }

    /// Runs a command that must succeed, and returns its output.
    pub fn order(&self, line: &str) -> String {
        let answer = self.admin(line);
        assert!(answer.success(), "{line}: {answer:?}");
        answer.printed
    }

    pub fn await_role(&self, machine: usize, role: &str) {
        poll::until(role, BOOT_LIMIT, || {
            let answer = self.admin(&format!("raftStatus -o json -b {}", self.broker(machine)));
            let members: Value = serde_json::from_str(&answer.printed).ok()?;
            (members[0]["status"]["role"] == role).then_some(())
        });
    }
}
