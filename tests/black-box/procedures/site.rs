//! A cluster with Java clients at work, on which an operator follows the manual.
//!
//! The clients are tuned: they renew their routes every half second, so that a drain can be short, and wait longer for
//! a send. Only those of [`Site::open_stock`] have their defaults.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use super::page::blocks;
use crate::support::cluster::{self, BOOT_LIMIT, BROKER_NAME, Cluster, built};
use crate::support::ports::HeldPorts;
use crate::support::process::Process;
use crate::support::steady::STEADY;
use crate::support::steady_clients::{Figures, PATIENT, SHIPPED_DRAIN, SteadyClients};
use crate::support::{accounts, official};

const SETTINGS: &str = "routeAliasEnable=true\ndrainTimeoutMs=2000\nrestoreQuietMs=0\n\
                        transactionTimeOut=1000\ntransactionCheckInterval=3000\ntransactionCheckMax=100\n";
pub const BROKER_FILES: [&str; 3] = ["broker-n0.conf", "broker-n1.conf", "broker-n2.conf"];
/// The manual's config file, which every machine has. Unless a test replaces it, it stands for that of n0.
pub const SAMPLE_FILE: &str = "/etc/raftmq/broker-a.conf";

pub struct Site {
    pub clients: SteadyClients,
    /// The environment of the operator's shell.
    pub variables: Vec<(&'static str, &'static str)>,
    /// Example values in the manual, and their substitutes in this test.
    pub names: Vec<(String, String)>,
    began: Instant,
    ports: Vec<HeldPorts>,
    pub cluster: Cluster,
}

impl Site {
    pub fn open(program: &Path) -> Site {
        Site::open_with(program, "")
    }

    /// Like `open`, with more lines in each broker's file.
    pub fn open_with(program: &Path, settings: &str) -> Site {
        let cluster = Cluster::start_of(program, &format!("{STEADY}{SETTINGS}{settings}"));
        Site::with_clients(cluster, &[PATIENT, ("STEADY_ROUTE_MS", "500")])
    }

    /// Stock clients, and members with the shipped times for elections and drains. The test must run alone.
    pub fn open_stock() -> Site {
        Site::with_clients(Cluster::start_as_told(SHIPPED_DRAIN), &[])
    }

    pub fn with_clients(cluster: Cluster, tuning: &[(&str, &str)]) -> Site {
        let mut java = SteadyClients::java("5.5.1", &cluster);
        java.envs(tuning.iter().copied());
        let mut clients = SteadyClients::of(java, &cluster, "Orders", &["-r", "2", "-w", "2"]);
        let mut variables = Vec::new();
        if let Some((name, secret)) = cluster.operator() {
            let rights = [("Topic:*", "Pub,Sub"), ("Group:*", "Sub")];
            accounts::create_client(&rights, |words| cluster.ask_admin(words));
            let keys = accounts::keys(true);
            clients.ask(&format!("sign {} {}", keys[0].1, keys[1].1));
            variables = vec![(keys[0].0, name), (keys[1].0, secret)];
        }
        clients.ask("start");
        let mut names = vec![
            (SAMPLE_FILE.to_owned(), BROKER_FILES[0].to_owned()),
            ("-g broker-a".to_owned(), format!("-g {BROKER_NAME}")),
            ("/etc/raftmq".to_owned(), cluster.directory().display().to_string()),
            ("sleep 35".to_owned(), "sleep 2".to_owned()),
        ];
        names.extend(
            (0..3).map(|at| (format!("10.77.0.1{at}:40911"), cluster.raft_address(at).to_string())),
        );
        Site { clients, variables, names, began: Instant::now(), ports: Vec::new(), cluster }
    }

    fn named(&self, text: &str) -> String {
        let named =
            self.names.iter().fold(text.to_owned(), |it, (example, own)| it.replace(example, own));
        assert!(!named.contains("10.77."), "an example address would leave this machine: {named}");
        named
    }

    pub fn path(&self, file: &str) -> PathBuf {
        self.cluster.directory().join(file)
    }

    /// Runs commands in a shell until one fails. Returns whether all succeeded, and what they printed.
    pub fn try_run(&self, commands: &str) -> (bool, String) {
        let path =
            format!("{}:{}", built().parent().unwrap().display(), std::env::var("PATH").unwrap());
        let mut shell = Command::new("sh");
        shell
            .args(["-ec", &format!("exec 2>&1\n{}", self.named(commands))])
            .current_dir(self.cluster.directory());
        shell
            .env("PATH", path)
            .env("NAMESRV_ADDR", self.cluster.name_servers())
            .envs(self.variables.clone());
        let output = shell.output().unwrap();
        (output.status.success(), String::from_utf8(output.stdout).unwrap())
    }

    pub fn run(&self, commands: &str) -> String {
        let (is_done, printed) = self.try_run(commands);
        assert!(is_done, "{commands}{printed}");
        printed
    }

    /// Adds lines to a file. Of two lines with the same key, the last counts.
    pub fn add(&self, file: &str, lines: &str) {
        let text = std::fs::read_to_string(self.path(file)).unwrap();
        std::fs::write(self.path(file), format!("{text}\n{}", self.named(lines))).unwrap();
    }

    /// Restarts a member as the manual says, with this program.
    pub fn restart(&mut self, member: usize, program: &Path) {
        let [steps, _] = blocks("operate/operation.md", "Restart one member after the other");
        for line in steps.replace("n0", &format!("n{member}")).lines() {
            if line.starts_with("systemctl restart") {
                self.cluster.process_mut(member).terminate();
                assert!(self.cluster.process_mut(member).wait().success());
                self.cluster.spawn_as(member, program);
            } else {
                self.run(line);
            }
        }
        self.clients.ask("anew");
    }

    pub fn round_of_brokers(&mut self, lines: &str) {
        for (member, file) in BROKER_FILES.iter().enumerate() {
            self.add(file, lines);
            self.restart(member, built());
        }
    }

    pub fn round_of_name_servers(&mut self, lines: &str) {
        self.add("namesrv.conf", lines);
        let [_, steps] = blocks("operate/operation.md", "Restart one member after the other");
        for line in steps.lines() {
            match line.starts_with("systemctl restart") {
                true => self.cluster.replace_name_server(built()),
                false => drop(self.run(line)),
            }
        }
        self.clients.ask("anew");
    }

    /// Starts the clients again after a command that changes them.
    pub fn change_clients(&mut self, command: &str) {
        self.clients.stop();
        self.clients.ask(command);
        self.clients.ask("start");
    }

    pub fn free_address(&mut self) -> String {
        let port = HeldPorts::new(1);
        let address = format!("127.0.0.1:{}", port.numbers()[0]);
        self.ports.push(port);
        address
    }

    /// Starts a broker with an empty directory, on a copy of a member's file with more lines.
    pub fn start_another(&mut self, name: &str, lines: &str) -> Process {
        self.write_another(name, lines);
        self.start_file(name)
    }

    /// Writes the file for [`Site::start_another`]. Returns the broker's address.
    pub fn write_another(&mut self, name: &str, lines: &str) -> String {
        let (file, address) = (format!("{name}.conf"), self.free_address());
        std::fs::copy(self.path(BROKER_FILES[0]), self.path(&file)).unwrap();
        let (port, store) = (address.split_once(':').unwrap().1, self.path(name));
        let store = store.display();
        self.add(&file, &format!("listenPort={port}\nstorePathRootDir={store}\nstorePathCommitLog={store}/commitlog\n{lines}"));
        address
    }

    pub fn start_file(&self, name: &str) -> Process {
        let broker = cluster::raftmq(self.cluster.directory(), "broker", &[format!("{name}.conf")]);
        broker.await_line("boot success", BOOT_LIMIT);
        broker
    }

    /// Ends a procedure: no send has failed, no message is lost, and new clients work.
    pub fn finish(&mut self, procedure: &str) -> Figures {
        self.clients.ask("anew");
        let figures = self.clients.stop();
        official::say(&format!("{procedure}: {:.0?}, {}", self.began.elapsed(), figures.0));
        assert_eq!((figures.of("failed"), figures.of("lost")), (0, 0), "{procedure}: {figures:?}");
        self.clients.ask("start");
        self.began = Instant::now();
        figures
    }
}
