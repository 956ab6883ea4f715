//! A continuously running producer and consumer of an official client, in a separate process. They use default settings
//! unless a variable such as [`PATIENT`] tunes them.
//!
//! The process answers each command with a line that begins with `DONE`:
//!
//! | command | effect |
//! |---|---|
//! | `start` | starts both, and answers when messages flow |
//! | `flow` | answers when more sends were acknowledged |
//! | `stop` | stops both when all has arrived, and answers with the figures so far |
//! | `anew` | new clients send and consume one message of the topic whose name ends in `Anew` |
//! | `drain` | waits until the consumer has what is acknowledged now |
//! | `queues` | answers with the queue ids of twenty keys in that topic |
//! | `rates` | answers with pairs of sends a second, with aliases and without |
//! | `sign USER SECRET`, `tls` | for all clients that start later |

use std::process::Command;
use std::time::Duration;

use super::cluster::Cluster;
use super::official;
use super::process::Process;

const LIMIT: Duration = Duration::from_secs(180);
/// Raises the send timeout. The client's default of 3 s is too short on a machine that runs many tests at once.
pub const PATIENT: (&str, &str) = ("STEADY_SEND_MS", "20000");
/// No transactions among the sends.
pub const PLAIN: (&str, &str) = ("STEADY_PLAIN", "true");
/// A stock producer's send timeout. A shorter pause causes no error in the client.
pub const STOCK_SEND_MS: u64 = 3_000;
/// The production drain timeout. Without this setting, members in tests stop immediately.
pub const SHIPPED_DRAIN: &str = "drainTimeoutMs=35000\n";

pub struct SteadyClients(Process);

/// The statistics returned by `stop`.
#[derive(Debug)]
pub struct Figures(pub String);

impl Figures {
    pub fn of(&self, name: &str) -> u64 {
        let value = self.0.split(' ').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='));
        value.unwrap_or_else(|| panic!("no {name} in {self:?}")).parse().unwrap()
    }
}

impl SteadyClients {
    /// Runs a program that takes the topic as its last argument, and creates the topics.
    pub fn of(
        mut program: Command,
        cluster: &Cluster,
        topic: &str,
        more: &[&str],
    ) -> SteadyClients {
        for topic in [topic, &format!("{topic}Anew")] {
            cluster.admin(&[&["updateTopic", "-c", "RaftCluster", "-t", topic], more].concat());
        }
        program.arg(topic);
        SteadyClients(Process::spawn(
            topic,
            program,
            &cluster.directory().join(format!("{topic}.log")),
        ))
    }

    /// The program with a Java client of the remoting protocol.
    pub fn java(version: &str, cluster: &Cluster) -> Command {
        let home = official::prepared(&format!("java-{version}"), &["java", "mvn"]);
        official::java(&home, "Steady", cluster.directory(), &cluster.name_servers())
    }

    pub fn ask(&mut self, command: &str) -> String {
        self.0.say(command);
        self.0.await_line("DONE", LIMIT).trim_start_matches("DONE").trim().to_owned()
    }

    pub fn stop(&mut self) -> Figures {
        Figures(self.ask("stop"))
    }
}
