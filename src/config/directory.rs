//! Reads a directory with one file for each broker group of a cluster. All machines have the same directory, and each
//! runs the groups that list it.
//!
//! Invariant: a file is left out only if this machine has neither the address nor the log of any of its members.

use std::io;
use std::path::{Path, PathBuf};

use raftmq_base::text_file;

use super::broker_rules::store_root;
use super::{BrokerConfig, Check, ConfigError, Environment, PeerAddress, Problem, Properties};

const EXTENSION: &str = "conf";

/// The file of one group, as it is for all machines.
#[derive(Debug, Clone)]
pub struct GroupFile {
    pub path: PathBuf,
    /// The content as it is on the disk. Comments may have another encoding.
    pub bytes: Vec<u8>,
    pub text: String,
    /// The values of the keys, without the defaults that follow from other keys or from a machine.
    pub values: BrokerConfig,
}

impl GroupFile {
    /// Parses the content of a file.
    pub fn of(path: PathBuf, bytes: Vec<u8>) -> Result<GroupFile, ConfigError> {
        let text = text_file::decode_with_comments(&bytes, Properties::parse);
        let text = text.map_err(|error| error_in(&path, error.into()))?.into_owned();
        let values = Properties::parse(&text).map_err(Problem::Syntax).and_then(|mut it| {
            super::tolerated::coerce_like_rocketmq(&mut it, BrokerConfig::KEYS);
            BrokerConfig::read(&it)
        });
        let values = values.map_err(|problem| error_in(&path, problem))?;
        Ok(GroupFile { path, bytes, text, values })
    }

    /// The group's name in routes.
    pub fn broker_name(&self) -> &str {
        let BrokerConfig { broker_name, dleger_group, .. } = &self.values;
        if broker_name.is_empty() { dleger_group } else { broker_name }
    }

    fn is_for_other_machines(&self, environment: &Environment) -> bool {
        let (values, peers) = (&self.values, &self.values.dleger_peers);
        let stored = environment.members_stored_in(&store_root(values, environment));
        let is_here = |it: &PeerAddress| stored.contains(&it.name) || environment.is_own(&it.host);
        values.dleger_self_id.is_empty() && !peers.is_empty() && !peers.iter().any(is_here)
    }
}

fn error_in(path: &Path, problem: Problem) -> ConfigError {
    ConfigError { origin: path.display().to_string(), problem }
}

/// Reads the files `*.conf`, in the order of their names.
///
/// # Errors
/// If one of them is wrong, or there is none.
pub fn read(directory: &Path) -> Result<Vec<GroupFile>, ConfigError> {
    let listed =
        std::fs::read_dir(directory).and_then(|all| all.map(|it| Ok(it?.path())).collect());
    let mut paths: Vec<PathBuf> = listed.map_err(|error| error_in(directory, error.into()))?;
    // Editors and copying tools keep their temporary files under names that begin with a dot.
    let is_hidden = |it: &Path| it.file_name().is_some_and(|it| it.as_encoded_bytes()[0] == b'.');
    paths.retain(|it| it.extension().is_some_and(|it| it == EXTENSION) && !is_hidden(it));
    paths.sort();
    if paths.is_empty() {
        let none = io::Error::other("it has no file *.conf: put one there for each broker group");
        return Err(error_in(directory, none.into()));
    }
    let read = |path: PathBuf| match std::fs::read(&path) {
        Ok(bytes) => GroupFile::of(path, bytes),
        Err(error) => Err(error_in(&path, error.into())),
    };
    paths.into_iter().map(read).collect()
}

/// Returns the members that this machine runs, each with the name of its file. `overrides` apply to all of them.
///
/// # Errors
/// If a file is wrong, or two members would share a port or a directory.
pub fn own_members(
    directory: &Path,
    overrides: &[(&str, &str)],
) -> Result<Vec<(String, BrokerConfig)>, ConfigError> {
    members_of(&read(directory)?, overrides, &Environment::of_process(), super::no_check)
}

/// Like [`own_members`], for the process that is to run them.
///
/// # Errors
/// Also if a member may not start with its file.
pub fn members_to_start(
    directory: &Path,
    overrides: &[(&str, &str)],
) -> Result<Vec<(String, BrokerConfig)>, ConfigError> {
    members_of(&read(directory)?, overrides, &Environment::of_process(), super::start::check)
}

pub(super) fn members_of(
    files: &[GroupFile],
    overrides: &[(&str, &str)],
    machine: &Environment,
    check: Check<BrokerConfig>,
) -> Result<Vec<(String, BrokerConfig)>, ConfigError> {
    let mut members = Vec::new();
    for file in files {
        // The unit for one member has this home too, so a group keeps its store when it changes the service.
        let home = machine.home.join(file.path.file_stem().unwrap_or_default());
        let environment = Environment { home, ..machine.clone() };
        if !file.is_for_other_machines(&environment) {
            let origin = file.path.display().to_string();
            let config = super::read(&origin, &file.text, overrides, &environment, check)?;
            members.push((origin, config));
        }
    }
    super::check_together(&members)?;
    Ok(members)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "the tests make real files")]
mod tests {
    use super::*;

    /// A group of one member. No packet goes to its host.
    fn write(directory: &Path, name: &str, host: &str, port: u16) {
        let text = format!("dLegerGroup={name}\ndLegerPeers=n0-{host}:4{port}\nlistenPort={port}");
        std::fs::write(directory.join(format!("{name}.conf")), text).unwrap();
    }

    #[test]
    fn a_machine_runs_the_groups_whose_address_or_log_it_has_each_in_a_home_of_its_own() {
        let home = tempfile::tempdir().unwrap();
        let home = home.path();
        for (name, host, port) in
            [("a", "127.0.0.1", 1), ("b", "192.0.2.7", 2), ("c", "192.0.2.7", 3)]
        {
            write(home, name, host, port);
        }
        write(home, ".d", "127.0.0.1", 4);
        for log in ["b/store/dledger-n5/0", "c/store/dledger-n0/0"] {
            std::fs::create_dir_all(home.join(log)).unwrap();
        }
        let machine = Environment { home: home.to_owned(), ..Environment::fixed() };
        let members = members_of(&read(home).unwrap(), &[], &machine, crate::no_check).unwrap();
        let found = members
            .iter()
            .map(|(_, it)| (it.store_path_root_dir.clone(), it.address_problem.is_some()));
        assert_eq!(
            Vec::from_iter(found),
            [(home.join("a/store"), false), (home.join("c/store"), true)]
        );

        write(home, "e", "127.0.0.1", 1);
        let clash = members_of(&read(home).unwrap(), &[], &machine, crate::no_check).unwrap_err();
        assert!(clash.to_string().contains("a.conf has the same value"), "{clash}");
    }

    #[test]
    fn the_start_rules_apply_to_a_directory_only_for_the_process_that_runs_it() {
        let home = tempfile::tempdir().unwrap();
        write(home.path(), "a", "127.0.0.1", 1);
        let slip = [("authenticationEnable", "true")];
        assert_eq!(own_members(home.path(), &slip).unwrap().len(), 1);
        let refused = members_to_start(home.path(), &slip).unwrap_err();
        std::assert_matches!(refused.problem, Problem::Misspelt { .. });
    }

    #[test]
    fn a_directory_without_files_is_an_error() {
        let empty = tempfile::tempdir().unwrap();
        assert!(read(empty.path()).unwrap_err().to_string().contains("no file *.conf"));
    }
}
