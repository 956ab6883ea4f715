//! A PostgreSQL server on loopback, with the tables of docs/applications/exactly-once.md.

use std::os::unix::fs::{MetadataExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::Command;

use super::LIMIT;
use crate::support::poll;
use crate::support::ports::HeldPorts;
use crate::support::process::{Process, Signal, signal};

/// PostgreSQL does not run as root.
const NOBODY: u32 = 65_534;

pub struct Database {
    server: Process,
    programs: PathBuf,
    ports: HeldPorts,
    _directory: tempfile::TempDir,
}

impl Database {
    pub fn start() -> Database {
        let versions =
            std::fs::read_dir("/usr/lib/postgresql").expect("install the package postgresql");
        let programs = versions.map(|version| version.unwrap().path().join("bin")).max().unwrap();
        let (directory, ports) = (tempfile::tempdir().unwrap(), HeldPorts::new(1));
        let is_root = directory.path().metadata().unwrap().uid() == 0;
        chown(directory.path(), is_root.then_some(NOBODY), None).unwrap();
        let command = |program: &str| {
            let mut command = Command::new(programs.join(program));
            command.current_dir(directory.path()).args(["-D", "data"]);
            if is_root {
                command.uid(NOBODY);
            }
            command
        };
        let made =
            command("initdb").args(["-U", "ledger", "-A", "trust", "--no-sync"]).output().unwrap();
        assert!(made.status.success(), "{made:?}");
        let mut server = command("postgres");
        server.args(["-h", "127.0.0.1", "-k", "", "-p", &ports.numbers()[0].to_string()]);
        server.args(["-c", "idle_in_transaction_session_timeout=2s"]);
        let server = Process::spawn("postgres", server, &directory.path().join("postgres.log"));
        let database = Database { server, programs, ports, _directory: directory };
        let page = include_str!("../../../docs/applications/exactly-once.md");
        let tables = page.split("```sql").nth(1).and_then(|rest| rest.split("```").next()).unwrap();
        poll::until("the tables are created", LIMIT, || database.query(tables));
        database
    }

    pub fn url(&self) -> String {
        format!("jdbc:postgresql://127.0.0.1:{}/postgres?user=ledger", self.ports.numbers()[0])
    }

    pub fn query(&self, sql: &str) -> Option<String> {
        let mut psql = Command::new(self.programs.join("psql"));
        psql.args(["-h", "127.0.0.1", "-U", "ledger", "-p", &self.ports.numbers()[0].to_string()]);
        let output = psql.args(["-XAtc", sql, "postgres"]).output().unwrap();
        output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
    }
}

impl Drop for Database {
    /// A kill would leave the server's children and its shared memory behind.
    fn drop(&mut self) {
        signal(Signal::QUIT, self.server.id());
        self.server.wait();
    }
}
