//! The directory, the files and the network of a run.
//!
//! Invariant: every path that a server writes is below the run's own directory, and every address is one of its relays.

use std::fs;

use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use raftmq_config::{BrokerConfig, Configuration as _};
use raftmq_scenario::{Action, Equipment, Playback, Scenario, Settings};
use ring::rand::{SystemRandom, generate};
use tempfile::TempDir;

use super::journal::Protocol;
use super::relay::{HIDDEN, Link, Relay, Route};
use super::tap::Tap;
use super::traffic::SharedTraffic;
use crate::supervisor::{CREDENTIAL_KEYS, WORKSTATION_DISK};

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
    protocol: Protocol,
}

const PORTS: [Port; 4] = [
    Port {
        protocol: Protocol::Remoting,
        key: "listenPort",
        variable: "RAFTMQ_BROKER_ADDR",
        needs: None,
    },
    Port {
        protocol: Protocol::Grpc,
        key: "grpcServerPort",
        variable: "RAFTMQ_GRPC_ADDR",
        needs: None,
    },
    Port {
        protocol: Protocol::Mqtt,
        key: "mqttPort",
        variable: "RAFTMQ_MQTT_ADDR",
        needs: Some(Equipment::Mqtt),
    },
    Port {
        protocol: Protocol::Amqp,
        key: "amqpPort",
        variable: "RAFTMQ_AMQP_ADDR",
        needs: Some(Equipment::Amqp),
    },
];

/// The relays of one member.
struct Links {
    /// Relays for client connections, the remoting port first.
    incoming: Vec<(&'static Port, Relay)>,
    raft: Relay,
}

/// The configuration and the relays of a broker group.
pub(super) struct Group {
    pub configs: Vec<BrokerConfig>,
    /// Forwards to the leader, for configurations with a `groupAddress`.
    balancer: Relay,
    members: Vec<Links>,
}

/// The directory, configuration and relays of a run. Dropping it removes the directory.
pub(super) struct Site {
    pub dir: TempDir,
    pub name_server: Relay,
    /// Each machine runs a member of each group.
    pub groups: Vec<Group>,
}

/// 256 random bits in hexadecimal.
pub(super) fn secret() -> io::Result<String> {
    let bytes = generate::<[u8; 32]>(&SystemRandom::new())
        .map_err(|_| io::Error::other("the kernel gives no random bytes"))?;
    Ok(bytes.expose().map(|byte| format!("{byte:02x}")).concat())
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
        scenario: &Scenario,
    ) -> io::Result<Site> {
        let links = |settings: &Settings| {
            let ports = PORTS
                .iter()
                .filter(|port| port.needs.is_none_or(|it| settings.equipment.contains(&it)));
            Ok(Links {
                incoming: ports
                    .map(|port| Ok((port, Relay::open(0)?)))
                    .collect::<io::Result<_>>()?,
                raft: Relay::open(0)?,
            })
        };
        let group = |machines: &Vec<Settings>| {
            let members = machines.iter().map(links).collect::<io::Result<_>>()?;
            Ok(Group { configs: Vec::new(), balancer: Relay::open(0)?, members })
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
            groups: scenario.groups().map(group).collect::<io::Result<_>>()?,
        };
        site.write_files(scenario)?;
        Ok(site)
    }

    /// Starts the relays, with taps on the clients' ports.
    pub(super) fn listen(&self, traffic: &SharedTraffic) -> io::Result<()> {
        self.name_server.start(None);
        for group in &self.groups {
            group.balancer.start(Some(Tap::new(Protocol::Remoting, &group.configs[0], traffic)?));
            for (links, config) in group.members.iter().zip(&group.configs) {
                links.raft.start(None);
                for (port, relay) in &links.incoming {
                    relay.start(Some(Tap::new(port.protocol, config, traffic)?));
                }
            }
        }
        Ok(())
    }

    pub(super) fn members(&self) -> usize {
        self.groups[0].members.len()
    }

    fn write_files(&mut self, scenario: &Scenario) -> io::Result<()> {
        // The key protects only this run's messages and is stored next to them.
        write(&self.dir.path().join("master.key"), &secret()?)?;
        fs::create_dir(self.dir.path().join("archive"))?;
        fs::create_dir(self.dir.path().join("application"))?;
        for (group, machines) in scenario.groups().enumerate() {
            for (member, settings) in machines.iter().enumerate() {
                let text = self.broker_settings(group, member, settings.clone()).text();
                let config = BrokerConfig::from_text(&text)
                    .map_err(|error| io::Error::other(format!("n{member}: {}", error.problem)))?;
                self.groups[group].configs.push(config);
                write(&self.files_of(member)[group], &text)?;
            }
        }
        let mut values = scenario.machines[0].tls.clone();
        values.retain(|key, _| key.starts_with("tls.") && !key.starts_with("tls.peer."));
        for key in CREDENTIAL_KEYS {
            let value = scenario.groups().flatten().find_map(|it| it.values.get(key));
            values.extend(value.map(|value| (key, value.clone())));
        }
        values.extend([
            ("bindAddress", HIDDEN.to_string()),
            ("listenPort", self.name_server.address.port().to_string()),
            ("kvConfigPath", self.dir.path().join("kvConfig.json").display().to_string()),
        ]);
        write(&self.files_of(self.members())[0], &Settings { values, ..Settings::default() }.text())
    }

    fn broker_settings(&self, group: usize, member: usize, mut settings: Settings) -> Settings {
        let Group { balancer, members, .. } = &self.groups[group];
        let (links, store) =
            (&members[member], self.path_of("store", group, member).display().to_string());
        let is_quickstart = settings == Settings::default();
        let Settings { values, equipment, tls, .. } = &mut settings;
        values.append(tls);
        if values.contains_key("gatewayCertificateIdentity") {
            // That key does not start without this one, which a run without TLS has dropped.
            values.entry("tls.server.need.client.auth").or_insert_with(|| "none".to_owned());
        }
        let disk = (!values.keys().any(|key| key.starts_with("disk"))).then_some(WORKSTATION_DISK);
        let aliases = is_quickstart.then_some(("routeAliasEnable", "true"));
        for (key, value) in DEFAULTS.into_iter().chain(disk).chain(aliases) {
            values.entry(key).or_insert_with(|| value.to_owned());
        }
        let peers = members.iter().map(|it| &it.raft).enumerate().map(|(peer, relay)| {
            format!("n{peer}-{}", if peer == member { relay.hidden() } else { relay.address })
        });
        values.extend([
            ("brokerIP1", balancer.address.ip().to_string()),
            ("bindAddress", HIDDEN.to_string()),
            ("vipChannelEnable", "false".to_owned()),
            ("namesrvAddr", self.name_server.address.to_string()),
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
            Equipment::Balancer => Some(("groupAddress", balancer.address.to_string())),
            Equipment::Mqtt | Equipment::Amqp => None,
        }));
        settings
    }

    /// The path of a member's `broker` file, without extension, or of its `store`.
    pub(super) fn path_of(&self, kind: &str, group: usize, member: usize) -> PathBuf {
        let suffix = if group == 0 { String::new() } else { format!("-{group}") };
        self.dir.path().join(format!("{kind}-n{member}{suffix}"))
    }

    /// Returns a machine's configuration files. The name server's index follows those of the members.
    pub(super) fn files_of(&self, machine: usize) -> Vec<PathBuf> {
        if machine == self.members() {
            return vec![self.dir.path().join("namesrv.conf")];
        }
        (0..self.groups.len())
            .map(|group| self.path_of("broker", group, machine).with_extension("conf"))
            .collect()
    }

    /// Returns a member's direct address, which bypasses injected network faults.
    pub(super) fn direct(&self, group: usize, member: usize) -> String {
        self.groups[group].members[member].incoming[0].1.hidden().to_string()
    }

    /// Returns the environment variables that give an application the cluster's addresses, and a directory.
    pub(super) fn environment(&self) -> Vec<(&'static str, String)> {
        let variables = PORTS.iter().map(|wanted| {
            let relays =
                self.groups.iter().flat_map(|it| &it.members).flat_map(|links| &links.incoming);
            let relays = relays.filter(|(port, _)| port.key == wanted.key);
            (
                wanted.variable,
                Vec::from_iter(relays.map(|(_, relay)| relay.address.to_string())).join(";"),
            )
        });
        let all =
            [("NAMESRV_ADDR", self.name_server.address.to_string())].into_iter().chain(variables);
        let dir = ("RAFTMQ_CHAOS_DIR", self.dir.path().join("application").display().to_string());
        all.filter(|(_, addresses)| !addresses.is_empty()).chain([dir]).collect()
    }

    /// Configures all relays according to the active faults.
    pub(super) fn wire(
        &self,
        playback: &Playback,
        leaders: &[usize],
        pid_of: impl Fn(usize) -> Option<u32>,
    ) {
        let (name_server, clients) = (self.members(), self.members() + 1);
        let link = |from: usize, to: usize| Link {
            is_cut: playback.is_cut(from, to),
            delay: playback.slower_by(from, Action::Delay) + playback.slower_by(to, Action::Delay),
        };
        // `source` says whose link a connection takes, given the machine that opened it.
        let route = |to: usize, behind: &Relay, source: &dyn Fn(usize) -> usize| Route {
            target: pid_of(to).map(|_| behind.hidden()),
            pids: (0..self.members()).map(&pid_of).chain([Some(std::process::id())]).collect(),
            links: (0..self.members())
                .chain([clients])
                .map(|from| link(source(from), to))
                .collect(),
        };
        self.name_server.set(route(name_server, &self.name_server, &|from| from));
        for (Group { balancer, members, .. }, &leader) in self.groups.iter().zip(leaders) {
            balancer.set(route(leader, &members[leader].incoming[0].1, &|_| clients));
            for (member, Links { incoming, raft }) in members.iter().enumerate() {
                incoming
                    .iter()
                    .for_each(|(_, relay)| relay.set(route(member, relay, &|_| clients)));
                raft.set(route(member, raft, &|from| if from == clients { member } else { from }));
            }
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "the test makes real files")]
mod tests {
    use raftmq_config::NamesrvConfig;

    use super::*;

    #[tokio::test]
    async fn the_name_server_signs_like_brokers_that_have_only_a_first_user() {
        let mut scenario = Scenario::default();
        for settings in &mut scenario.machines {
            let user = r#"{"username":"root","password":"secret"}"#;
            settings.values.insert("initAuthenticationUser", user.to_owned());
        }
        let site = Site::build(&std::env::temp_dir(), 0, &scenario).unwrap();
        let text = fs::read_to_string(&site.files_of(site.members())[0]).unwrap();
        let own = NamesrvConfig::from_text(&text).unwrap().inner_client_authentication_credentials;
        assert!(own.is_some());
        assert_eq!(own, site.groups[0].configs[0].inner_client_authentication_credentials);
    }
}
