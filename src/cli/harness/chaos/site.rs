//! The directory, the files and the network of a run.
//!
//! Invariant: every path in a file is below the run's own directory, and every address is one of its relays.

use std::fs;
use std::hash::{BuildHasher as _, RandomState};
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use raftmq_config::{BrokerConfig, Configuration as _};
use raftmq_scenario::{Action, Equipment, Playback, Settings};
use tempfile::TempDir;

use super::relay::{HIDDEN, Relay, Route};
use crate::supervisor::WORKSTATION_DISK;

/// Member defaults, which the user's file may override. The short drain timeout keeps a restart from taking 35 s.
const DEFAULTS: [(&str, &str); 4] = [
    ("brokerClusterName", "RaftCluster"),
    ("brokerName", "RaftNode00"),
    ("mappedFileSizeCommitLog", "134217728"),
    ("drainTimeoutMs", "3000"),
];

/// A member's port for clients.
struct Port {
    key: &'static str,
    /// Environment variable that passes these ports to the application.
    variable: &'static str,
    needs: Option<Equipment>,
}

const PORTS: [Port; 4] = [
    Port { key: "listenPort", variable: "RAFTMQ_BROKER_ADDR", needs: None },
    Port { key: "grpcServerPort", variable: "RAFTMQ_GRPC_ADDR", needs: None },
    Port { key: "mqttPort", variable: "RAFTMQ_MQTT_ADDR", needs: Some(Equipment::Mqtt) },
    Port { key: "amqpPort", variable: "RAFTMQ_AMQP_ADDR", needs: Some(Equipment::Amqp) },
];

/// The relays of one member.
struct Links {
    /// Relays for client connections, the remoting port first.
    incoming: Vec<(&'static Port, Relay)>,
    /// Relays to each member's Raft port and to the name server. A member's relay to itself only reserves the port.
    outgoing: Vec<Relay>,
}

/// The directory, configuration and relays of a run. Dropping it removes the directory.
pub(super) struct Site {
    pub dir: TempDir,
    pub name_server: Relay,
    /// The members' configurations.
    pub configs: Vec<BrokerConfig>,
    /// Forwards to the leader, for configurations with a `groupAddress`.
    balancer: Relay,
    members: Vec<Links>,
}

fn write(path: &Path, text: &str) -> io::Result<()> {
    fs::File::create_new(path)?.write_all(text.as_bytes())
}

fn failed(what: String) -> impl FnOnce(io::Error) -> io::Error {
    move |error| io::Error::other(format!("{what} ({error})"))
}

impl Site {
    /// Makes a new directory in `parent`, takes the ports, and writes the files.
    pub(super) fn build(
        parent: &Path,
        name_server_port: u16,
        machines: &[Settings],
    ) -> io::Result<Site> {
        let links = |settings: &Settings| {
            let ports = PORTS
                .iter()
                .filter(|port| port.needs.is_none_or(|it| settings.equipment.contains(&it)));
            Ok(Links {
                incoming: ports
                    .map(|port| Ok((port, Relay::open(0)?)))
                    .collect::<io::Result<_>>()?,
                outgoing: (0..=machines.len())
                    .map(|_| Relay::open(0))
                    .collect::<io::Result<_>>()?,
            })
        };
        let parent = std::path::absolute(parent)?;
        // A broker's file separates directories by these characters.
        if parent.to_str().is_none_or(|text| text.contains([',', ';'])) {
            return Err(io::Error::other(
                "choose a --dir whose path is UTF-8, without commas and semicolons",
            ));
        }
        // The files may hold the user's secrets.
        let private = fs::Permissions::from_mode(0o700);
        let dir = tempfile::Builder::new()
            .prefix("raftmq-chaos-")
            .permissions(private)
            .tempdir_in(&parent);
        let mut site = Site {
            dir: dir.map_err(failed("choose a --dir that exists and can be written".to_owned()))?,
            name_server: Relay::open(name_server_port).map_err(failed(format!(
                "port {name_server_port} cannot be used: choose another --port"
            )))?,
            configs: Vec::new(),
            balancer: Relay::open(0)?,
            members: machines.iter().map(links).collect::<io::Result<_>>()?,
        };
        site.write_files(machines)?;
        Ok(site)
    }

    fn write_files(&mut self, machines: &[Settings]) -> io::Result<()> {
        // The key protects only this run's messages and is stored next to them.
        let key: String =
            (0..4).map(|part| format!("{:016x}", RandomState::new().hash_one(part))).collect();
        write(&self.dir.path().join("master.key"), &key)?;
        fs::create_dir(self.dir.path().join("archive"))?;
        for (member, settings) in machines.iter().enumerate() {
            let text = self.broker_settings(member, settings.clone()).text();
            let config = BrokerConfig::from_text(&text);
            self.configs.push(
                config
                    .map_err(|error| io::Error::other(format!("n{member}: {}", error.problem)))?,
            );
            write(&self.file_of(member), &text)?;
        }
        let values = [
            ("bindAddress", HIDDEN.to_string()),
            ("listenPort", self.name_server.address.port().to_string()),
            ("kvConfigPath", self.dir.path().join("kvConfig.json").display().to_string()),
        ];
        write(
            &self.file_of(machines.len()),
            &Settings { values: values.into(), ..Settings::default() }.text(),
        )
    }

    fn broker_settings(&self, member: usize, mut settings: Settings) -> Settings {
        let (links, store) = (&self.members[member], self.store_of(member).display().to_string());
        let is_quickstart = settings == Settings::default();
        let Settings { values, equipment, .. } = &mut settings;
        let disk = (!values.keys().any(|key| key.starts_with("disk"))).then_some(WORKSTATION_DISK);
        let aliases = is_quickstart.then_some(("routeAliasEnable", "true"));
        for (key, value) in DEFAULTS.into_iter().chain(disk).chain(aliases) {
            values.entry(key).or_insert_with(|| value.to_owned());
        }
        let peers =
            links.outgoing.iter().take(self.members.len()).enumerate().map(|(peer, relay)| {
                format!("n{peer}-{}", if peer == member { relay.hidden() } else { relay.address })
            });
        values.extend([
            ("brokerIP1", self.balancer.address.ip().to_string()),
            ("bindAddress", HIDDEN.to_string()),
            ("vipChannelEnable", "false".to_owned()),
            ("namesrvAddr", links.outgoing[self.members.len()].address.to_string()),
            ("storePathRootDir", store.clone()),
            ("enableDLegerCommitLog", "true".to_owned()),
            ("dLegerGroup", values["brokerName"].clone()),
            ("dLegerPeers", Vec::from_iter(peers).join(";")),
            ("dLegerSelfId", format!("n{member}")),
        ]);
        values.extend(
            links.incoming.iter().map(|(port, relay)| (port.key, relay.address.port().to_string())),
        );
        let dir = self.dir.path().display();
        values.extend(equipment.iter().filter_map(|equipment| match equipment {
            Equipment::Key => Some(("encryptionKeyFile", format!("{dir}/master.key"))),
            Equipment::Archive => Some(("tieredStoreFilePath", format!("{dir}/archive"))),
            Equipment::Disks => {
                Some(("storePathCommitLog", format!("{store}/disk1,{store}/disk2")))
            }
            Equipment::Balancer => Some(("groupAddress", self.balancer.address.to_string())),
            Equipment::Mqtt | Equipment::Amqp => None,
        }));
        settings
    }

    /// Returns a machine's configuration file. The name server's index follows those of the members.
    pub(super) fn file_of(&self, machine: usize) -> PathBuf {
        let name = if machine < self.members.len() {
            format!("broker-n{machine}")
        } else {
            "namesrv".to_owned()
        };
        self.dir.path().join(name).with_extension("conf")
    }

    /// The directory of everything that a member stores.
    pub(super) fn store_of(&self, member: usize) -> PathBuf {
        self.dir.path().join(format!("store-n{member}"))
    }

    /// Returns a member's direct address, which bypasses injected network faults.
    pub(super) fn direct(&self, member: usize) -> String {
        self.members[member].incoming[0].1.hidden().to_string()
    }

    /// Returns the environment variables that give an application the cluster's addresses.
    pub(super) fn environment(&self) -> Vec<(&'static str, String)> {
        let variables = PORTS.iter().map(|wanted| {
            let relays = self.members.iter().flat_map(|links| &links.incoming);
            let relays = relays.filter(|(port, _)| port.key == wanted.key);
            (
                wanted.variable,
                Vec::from_iter(relays.map(|(_, relay)| relay.address.to_string())).join(";"),
            )
        });
        let all =
            [("NAMESRV_ADDR", self.name_server.address.to_string())].into_iter().chain(variables);
        all.filter(|(_, addresses)| !addresses.is_empty()).collect()
    }

    /// Configures all relays according to the active faults.
    pub(super) fn wire(&self, playback: &Playback, leader: usize, runs: impl Fn(usize) -> bool) {
        let (name_server, clients) = (self.members.len(), self.members.len() + 1);
        let route = |from: usize, to: usize, behind: &Relay| Route {
            target: runs(to).then(|| behind.hidden()),
            is_cut: playback.is_cut(from, to),
            delay: playback.slower_by(from, Action::Delay) + playback.slower_by(to, Action::Delay),
        };
        self.name_server.set(route(clients, name_server, &self.name_server));
        self.balancer.set(route(clients, leader, &self.members[leader].incoming[0].1));
        for (member, links) in self.members.iter().enumerate() {
            links.incoming.iter().for_each(|(_, relay)| relay.set(route(clients, member, relay)));
            for (to, relay) in links.outgoing.iter().enumerate().filter(|(to, _)| *to != member) {
                let behind =
                    self.members.get(to).map_or(&self.name_server, |peer| &peer.outgoing[to]);
                relay.set(route(member, to, behind));
            }
        }
    }
}
