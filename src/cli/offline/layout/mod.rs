//! `raftmq layout`: edits the [`directory`] with the files of a cluster's groups.
//!
//! Invariants: nothing is written before everything is planned, and a run that was interrupted is completed by the next
//! one. The command talks to no server.

#![allow(
    clippy::disallowed_methods,
    reason = "these files are the operator's, and no simulation runs this command"
)]

mod grow;
mod machines;
#[cfg(test)]
mod tests;

use std::fs;
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{ArgGroup, Args};
use raftmq_base::output;
use raftmq_config::directory::{self, GroupFile};
use raftmq_config::{
    ConfigError, Environment, Setting as _, replace_line_in_file, split_host_port,
};

use self::machines::Machines;
use crate::private_file::{self, KeepOwner};

/// The file of a removed group stays under this extension, because machines may still have stores of that name.
const REMOVED: &str = "removed";
const GROUPS_MAX: i64 = 1_000;

/// The command line of `raftmq layout`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("change").required(true).args(["groups", "replace", "remove"]))]
pub struct LayoutArgs {
    /// Directory with a file for each broker group, such as a copy of /etc/raftmq/groups.
    #[arg(short = 'c', long = "configDir", value_name = "DIR")]
    directory: PathBuf,
    /// Add files until there are so many groups. They get the settings of the first file.
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..=GROUPS_MAX))]
    groups: Option<u16>,
    /// Further machines for the new groups, beside those that the files name.
    #[arg(long, value_name = "HOST,HOST", value_delimiter = ',', requires = "groups", value_parser = host)]
    machines: Vec<String>,
    /// Give all members of this machine to another one.
    #[arg(long, value_name = "HOST", requires = "with")]
    replace: Option<String>,
    /// That other machine.
    #[arg(long, value_name = "HOST", requires = "replace", value_parser = host)]
    with: Option<String>,
    /// Take out the files of groups that are retired.
    #[arg(long, value_name = "NAME,NAME", value_delimiter = ',')]
    remove: Vec<String>,
}

fn host(text: &str) -> Result<String, &'static str> {
    let is_plain = text.chars().all(|it| it.is_ascii_alphanumeric() || ".-_".contains(it));
    let in_brackets = text.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
    let is_ipv6 = in_brackets.is_some_and(|it| it.parse::<std::net::Ipv6Addr>().is_ok());
    match !text.is_empty() && (is_plain || is_ipv6) {
        true => Ok(text.to_owned()),
        false => Err("write a host name or an IP address, without a port"),
    }
}

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("{0}; nothing was changed")]
    Configuration(#[from] ConfigError),
    #[error("{0}: {1}")]
    File(PathBuf, io::Error),
    #[error("{0}; nothing was changed")]
    Refused(String),
}

fn at(path: &Path) -> impl Fn(io::Error) -> Error {
    move |error| Error::File(path.to_owned(), error)
}

/// Runs `raftmq layout`.
pub fn run(arguments: &LayoutArgs) -> ExitCode {
    let Err(error) = change(arguments) else { return ExitCode::SUCCESS };
    output::diagnostic(format_args!("raftmq: {}", output::escaped(&error.to_string())));
    ExitCode::FAILURE
}

fn change(arguments: &LayoutArgs) -> Result<(), Error> {
    let LayoutArgs { directory, groups, machines, replace, with, remove } = arguments;
    let files = directory::read(directory)?;
    let planned = match (groups, replace.as_ref().zip(with.as_ref())) {
        (Some(count), _) => grow::plan(&files, usize::from(*count), machines)?,
        (_, Some((old, new))) => replaced(&files, old, new)?,
        _ => return take_out(&files, remove),
    };
    check_admitted(&files, &planned)?;
    for file in &planned {
        let like = if file.path.exists() { &file.path } else { &files[0].path };
        write(file, like).map_err(at(&file.path))?;
        let (values, path) = (&file.values, file.path.display());
        let address = values.group_address.0.as_ref().map(|it| format!("  groupAddress={it}"));
        let (peers, address) = (values.dleger_peers.render(), address.unwrap_or_default());
        output::announce(format_args!("{path}: dLegerPeers={peers}{address}"));
    }
    if planned.is_empty() {
        output::announce("The files are as asked for already.");
    } else if !files[0].values.tls_server_cert_path.as_os_str().is_empty() {
        output::announce(
            "Where names are checked, the certificates must have the new addresses too.",
        );
    }
    Ok(())
}

/// Refuses files with which a group without accounts would turn the members of another away. Only a group's own members
/// are always admitted. Host names are not resolved, so any list passes for them.
fn check_admitted(files: &[GroupFile], planned: &[GroupFile]) -> Result<(), Error> {
    let unchanged = files.iter().filter(|file| planned.iter().all(|it| it.path != file.path));
    let all = Vec::from_iter(unchanged.chain(planned));
    if planned.is_empty() || all.len() == 1 {
        return Ok(());
    }
    let of_environment = Environment::of_process().trusted_networks.parse().unwrap_or_default();
    for file in all.iter().filter(|it| !it.values.authentication_enabled) {
        let listed = &file.values.trusted_networks;
        let networks = if listed.is_empty() { &of_environment } else { listed };
        let is_admitted = |host: &str| match host.trim_matches(['[', ']']).parse::<IpAddr>() {
            Ok(address) => address.is_loopback() || networks.contains(address),
            Err(_) => host == "localhost" || !networks.is_empty(),
        };
        let mut peers = all.iter().flat_map(|it| &it.values.dleger_peers);
        if let Some(peer) = peers.find(|it| !is_admitted(&it.host)) {
            let (group, host) = (file.broker_name(), &peer.host);
            return Err(Error::Refused(format!(
                "{group} has no accounts, and would refuse {host}: first list the networks of all \
                 applications, tools, servers and monitoring in each file's trustedNetworks, and \
                 restart the members"
            )));
        }
    }
    Ok(())
}

/// Writes a file whole, with the mode and the owner of `like`, because it may hold secrets.
fn write(file: &GroupFile, like: &Path) -> io::Result<()> {
    let (path, like) = (std::path::absolute(&file.path)?, fs::metadata(like)?);
    private_file::replace(&path, &file.bytes, &like, KeepOwner::IfAllowed)
}

/// Returns the files that name the machine `old`, as they are with `new` in its place.
fn replaced(files: &[GroupFile], old: &str, new: &str) -> Result<Vec<GroupFile>, Error> {
    let has = |file: &GroupFile, host| file.values.dleger_peers.iter().any(|it| it.host == host);
    if let Some(file) = files.iter().find(|it| has(it, old) && has(it, new)) {
        let why =
            format!("{new} has a member of {} already: name another machine", file.broker_name());
        return Err(Error::Refused(why));
    }
    let mut machines = Machines::of(files);
    if !files.iter().any(|it| has(it, old) || has(it, new)) {
        let known = Vec::from_iter(machines.hosts()).join(", ");
        return Err(Error::Refused(format!(
            "no dLegerPeers names {old}: the machines are {known}"
        )));
    }
    let mut changed = Vec::new();
    for file in files {
        let (mut peers, mut bytes) = (file.values.dleger_peers.clone(), file.bytes.clone());
        if let Some(at) = peers.iter().position(|it| it.host == old) {
            peers[at] = machines.member(new, peers[at].port, &peers);
            bytes = replace_line_in_file(&bytes, "dLegerPeers", &peers.render());
            bytes = replace_line_in_file(&bytes, "raftJoinsGroup", "true");
        }
        let moved = |address: &String| match split_host_port(address) {
            Some((host, port)) if host == old => format!("{new}:{port}"),
            _ => address.clone(),
        };
        let name_servers = Vec::from_iter(file.values.namesrv_addr.iter().map(moved));
        if name_servers != file.values.namesrv_addr {
            bytes = replace_line_in_file(&bytes, "namesrvAddr", &name_servers.join(";"));
        }
        if bytes != file.bytes {
            changed.push(GroupFile::of(file.path.clone(), bytes)?);
        }
    }
    Ok(changed)
}

fn take_out(files: &[GroupFile], names: &[String]) -> Result<(), Error> {
    let (going, staying): (Vec<_>, Vec<_>) =
        files.iter().partition(|file| names.iter().any(|it| it == file.broker_name()));
    let is_known = |name: &&String| {
        going.iter().any(|it| it.broker_name() == *name)
            || files[0].path.with_file_name(format!("{name}.{REMOVED}")).exists()
    };
    let hosts_name_servers = |file: &&&GroupFile| file.values.namesrv_listen_port != 0;
    if let Some(name) = names.iter().find(|it| !is_known(it)) {
        return Err(Error::Refused(format!("no file has the group {name}")));
    } else if staying.is_empty() {
        return Err(Error::Refused("no group would be left".to_owned()));
    } else if let Some(file) = going.iter().find(hosts_name_servers)
        && !staying.iter().any(|it| hosts_name_servers(&it))
    {
        return Err(Error::Refused(format!(
            "{} hosts the name servers: give the cluster others first, and then remove its namesrvListenPort",
            file.broker_name()
        )));
    }
    for GroupFile { path, .. } in going {
        let aside = path.with_extension(REMOVED);
        fs::rename(path, &aside).map_err(at(path))?;
        output::announce(format_args!("{} is now {}", path.display(), aside.display()));
    }
    Ok(())
}
