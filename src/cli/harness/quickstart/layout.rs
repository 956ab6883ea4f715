//! Files and ports of a quickstart.
//!
//! Files and Raft ports follow from folder and base port, so a second start finds the data of the first.

use std::fmt::Write as _;
use std::fs;
use std::io::{self, Write as _};
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use raftmq_base::text_file;
use raftmq_config::{Environment, Properties, replace_line, secret_files};

use super::QuickstartError;
use crate::supervisor::{CREDENTIAL_KEYS, WORKSTATION_DISK};

/// Number of members in the group.
pub(super) const MEMBERS: u16 = 3;
/// Name of the group.
pub(super) const BROKER_NAME: &str = "RaftNode00";
const CLUSTER: &str = "RaftCluster";
/// Distance from a member's client port to its Raft port.
const RAFT_PORT_STEP: u16 = 10;
/// The port that a broker takes for gRPC by default, if it is free.
const GRPC_PORT_DEFAULT: u16 = 8081;
/// The name server's usual port.
pub(super) const BASE_PORT_DEFAULT: u16 = 9876;
/// The name server's key-value data. Its file of known groups lies beside it.
const KEY_VALUE_FILE: &str = "kvConfig.json";
/// The first line of each file.
const HEADER: &str =
    "# Each start of the quickstart rewrites these lines. Add your own settings at the end.";
/// Marker line after which the user's own settings start.
const USER_SECTION: &str = "# The lines below are kept, and override those above.";

/// The folder and ports of a quickstart.
#[derive(Debug, Clone)]
pub(super) struct Layout {
    pub dir: PathBuf,
    base_port: u16,
    /// The address on which all processes listen.
    bind_address: Ipv4Addr,
    /// The line that admits other machines, if any.
    trust_line: &'static str,
    /// The members' ports for gRPC; zero for none.
    grpc_ports: [u16; MEMBERS as usize],
    /// The members' ports for `mqtt` and `amqp`, as far as those are served.
    pub gateway_ports: Vec<(&'static str, [u16; MEMBERS as usize])>,
}

impl Layout {
    pub(super) fn new(dir: PathBuf, base_port: u16) -> Result<Layout, QuickstartError> {
        if base_port == 0 || base_port.checked_add(MEMBERS + RAFT_PORT_STEP).is_none() {
            return Err(QuickstartError::PortRange(base_port));
        }
        Ok(Layout {
            dir,
            base_port,
            bind_address: Ipv4Addr::LOCALHOST,
            trust_line: "",
            grpc_ports: Default::default(),
            gateway_ports: Vec::new(),
        })
    }

    /// Adds ports for the selected gateway protocols.
    pub(super) fn with_gateways(
        mut self,
        mqtt: bool,
        amqp: bool,
    ) -> Result<Layout, QuickstartError> {
        let wanted = [mqtt.then_some(("mqtt", 20)), amqp.then_some(("amqp", 30))];
        for (protocol, step) in wanted.into_iter().flatten() {
            self.base_port
                .checked_add(MEMBERS + step)
                .ok_or(QuickstartError::PortRange(self.base_port))?;
            let ports = [0, 1, 2].map(|member| self.client_port(member) + step);
            self.gateway_ports.push((protocol, ports));
        }
        Ok(self)
    }

    /// Binds to all interfaces, so that other machines can connect. All are admitted, unless the environment names the
    /// networks, as the image's does.
    pub(super) fn on_all_addresses(self, has_networks: bool) -> Layout {
        let trust_line = if has_networks { "" } else { "trustedNetworks=0.0.0.0/0,::/0\n" };
        Layout { bind_address: Ipv4Addr::UNSPECIFIED, trust_line, ..self }
    }

    /// Assigns the ports after the console's to gRPC. With the default base port, the first member gets the default
    /// gRPC port if it is free. A port conflict here never prevents startup.
    pub(super) fn with_grpc_ports(mut self) -> Layout {
        let is_free = |port: &u16| TcpListener::bind((self.bind_address, *port)).is_ok();
        let ports = [0, 1, 2].map(|member| {
            let default =
                (member == 0 && self.base_port == BASE_PORT_DEFAULT).then_some(GRPC_PORT_DEFAULT);
            default.into_iter().chain([self.console_port() + 1 + member]).find(is_free).unwrap_or(0)
        });
        self.grpc_ports = ports;
        self
    }

    /// The endpoints for gRPC clients.
    pub(super) fn grpc_endpoints(&self) -> String {
        let ports = self.grpc_ports.iter().filter(|port| **port > 0);
        Vec::from_iter(ports.map(|port| format!("127.0.0.1:{port}"))).join(";")
    }

    /// The NameServer's address.
    pub(super) fn name_server(&self) -> String {
        format!("127.0.0.1:{}", self.base_port)
    }

    /// A member's client port.
    pub(super) fn client_port(&self, member: u16) -> u16 {
        self.base_port + 1 + member
    }

    /// The port that the console takes if it is free.
    pub(super) fn console_port(&self) -> u16 {
        self.client_port(MEMBERS)
    }

    fn raft_port(&self, member: u16) -> u16 {
        self.client_port(member) + RAFT_PORT_STEP
    }

    /// A member's address for clients.
    pub(super) fn client_address(&self, member: u16) -> String {
        format!("127.0.0.1:{}", self.client_port(member))
    }

    /// Every port with its use.
    pub(super) fn ports(&self) -> Vec<(u16, String)> {
        let mut ports = vec![(self.base_port, "NameServer".to_owned())];
        for member in 0..MEMBERS {
            ports.push((self.client_port(member), format!("clients of n{member}")));
            ports.push((self.raft_port(member), format!("Raft transport of n{member}")));
            for (protocol, all) in &self.gateway_ports {
                ports.push((all[usize::from(member)], format!("{protocol} of n{member}")));
            }
        }
        ports
    }

    /// Path of the NameServer's configuration file.
    pub(super) fn name_server_config(&self) -> PathBuf {
        self.dir.join("namesrv.conf")
    }

    /// Path of a member's configuration file.
    pub(super) fn broker_config(&self, member: u16) -> PathBuf {
        self.dir.join(format!("broker-n{member}.conf"))
    }

    /// Removes all files of an earlier run.
    pub(super) fn clear(&self) -> Result<(), QuickstartError> {
        match fs::remove_dir_all(&self.dir) {
            Err(source) if source.kind() != io::ErrorKind::NotFound => {
                Err(QuickstartError::File { path: self.dir.clone(), source })
            }
            _ => Ok(()),
        }
    }

    /// Removes the members' data, and keeps their logs.
    pub(super) fn remove_stores(&self) -> Result<(), QuickstartError> {
        (0..MEMBERS).try_for_each(|member| {
            let path = self.dir.join(format!("store-n{member}"));
            fs::remove_dir_all(&path).map_err(|source| QuickstartError::File { path, source })
        })
    }

    /// Writes the configuration files.
    pub(super) fn write(&self) -> Result<(), QuickstartError> {
        let file = |path: &Path, source| QuickstartError::File { path: path.to_owned(), source };
        fs::create_dir_all(&self.dir).map_err(|source| file(&self.dir, source))?;
        let absolute = self.dir.canonicalize().map_err(|source| file(&self.dir, source))?;
        let key_values = absolute.join(KEY_VALUE_FILE);
        self.adopt_key_values(&Environment::of_process().home)
            .map_err(|source| file(&key_values, source))?;
        let name_server = format!(
            "bindAddress={}\n{}listenPort={}\nkvConfigPath={}\n",
            self.bind_address,
            self.trust_line,
            self.base_port,
            key_values.display()
        );
        let path = self.name_server_config();
        let credentials = self.credentials_for_name_server();
        write_file(&path, &(name_server + &credentials), !credentials.is_empty())
            .map_err(|source| file(&path, source))?;
        for member in 0..MEMBERS {
            let path = self.broker_config(member);
            let text = self.broker_text(member, &absolute);
            write_file(&path, &text, false).map_err(|source| file(&path, source))?;
        }
        Ok(())
    }

    /// Returns the lines with the credentials that the user has given the brokers, unless the name server has its own.
    fn credentials_for_name_server(&self) -> String {
        let keys = CREDENTIAL_KEYS.map(|key| [key.to_owned(), secret_files::key_of(key)]).concat();
        // A server says by itself what is wrong with its file.
        let lines_in = |path: PathBuf| {
            let kept = user_section(&path).ok()?;
            let text = text_file::decode_with_comments(&kept, Properties::parse).ok()?;
            let given = Properties::parse(&text).ok()?;
            let line = |key: &String| Some(replace_line("", key, given.get(key)?));
            Some(String::from_iter(keys.iter().filter_map(line))).filter(|it| !it.is_empty())
        };
        if lines_in(self.name_server_config()).is_some() {
            return String::new();
        }
        (0..MEMBERS).find_map(|member| lines_in(self.broker_config(member))).unwrap_or_default()
    }

    /// Copies the key-value data of a folder whose name server kept it at the default path, as those of releases did.
    fn adopt_key_values(&self, home: &Path) -> io::Result<()> {
        let default = home.join("namesrv").join(KEY_VALUE_FILE);
        let used_default = fs::read(self.name_server_config())
            .is_ok_and(|text| !String::from_utf8_lossy(&text).contains("kvConfigPath"));
        if used_default && default.exists() {
            fs::copy(default, self.dir.join(KEY_VALUE_FILE))?;
        }
        Ok(())
    }

    fn broker_text(&self, member: u16, dir: &Path) -> String {
        let mut peers = String::new();
        for peer in 0..MEMBERS {
            let separator = if peer == 0 { "" } else { ";" };
            let port = self.raft_port(peer);
            write!(peers, "{separator}n{peer}-127.0.0.1:{port}").expect("text can be appended");
        }
        let store = dir.join(format!("store-n{member}"));
        let (watermark, percent) = WORKSTATION_DISK;
        let grpc = match self.grpc_ports[usize::from(member)] {
            // Omit the key, so that the member yields the default port to a process explicitly configured for it.
            GRPC_PORT_DEFAULT => String::new(),
            port => format!("grpcServerPort={port}\n"),
        };
        let gateways = self
            .gateway_ports
            .iter()
            .map(|(protocol, ports)| format!("{protocol}Port={}\n", ports[usize::from(member)]));
        let gateways = String::from_iter(gateways);
        format!(
            "brokerClusterName={CLUSTER}\n\
             brokerName={BROKER_NAME}\n\
             brokerIP1=127.0.0.1\n\
             bindAddress={}\n\
             {}\
             listenPort={}\n\
             {grpc}{gateways}\
             namesrvAddr={}\n\
             storePathRootDir={}\n\
             mappedFileSizeCommitLog=134217728\n\
             {watermark}={percent}\n\
             enableDLegerCommitLog=true\n\
             dLegerGroup={BROKER_NAME}\n\
             dLegerPeers={peers}\n\
             dLegerSelfId=n{member}\n\
             routeAliasEnable=true\n\
             # The ports two lower are those of the others.\n\
             vipChannelEnable=false\n",
            self.bind_address,
            self.trust_line,
            self.client_port(member),
            self.name_server(),
            store.display(),
        )
    }
}

/// Returns what follows the generated lines of a file.
fn user_section(path: &Path) -> io::Result<Vec<u8>> {
    let old = if path.try_exists()? { fs::read(path)? } else { Vec::new() };
    let marker = old.windows(USER_SECTION.len()).position(|it| it == USER_SECTION.as_bytes());
    Ok(marker.map_or(&b"\n"[..], |at| &old[at + USER_SECTION.len()..]).to_vec())
}

/// Replaces a file's generated lines. The user's section stays byte for byte, whatever its encoding.
fn write_file(path: &Path, text: &str, has_secret: bool) -> io::Result<()> {
    let (kept, draft) = (user_section(path)?, path.with_extension("draft"));
    let private = has_secret.then(|| fs::Permissions::from_mode(0o600));
    // The user's lines may have a secret too.
    let permissions = private.or_else(|| Some(path.metadata().ok()?.permissions()));
    let mode = permissions.as_ref().map_or(0o666, |it| it.mode());
    let mut file =
        fs::File::options().write(true).create(true).truncate(true).mode(mode).open(&draft)?;
    permissions.map_or(Ok(()), |it| file.set_permissions(it))?;
    file.write_all(&[format!("{HEADER}\n{text}{USER_SECTION}").as_bytes(), &kept].concat())?;
    fs::rename(draft, path)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::disallowed_methods)]
mod tests {
    use super::*;

    #[test]
    fn a_quickstart_cluster_gets_distinct_ports_within_the_valid_range() {
        let layout =
            Layout::new(PathBuf::from("d"), 9876).unwrap().with_gateways(true, true).unwrap();
        let ports = layout.ports();
        let distinct: std::collections::BTreeSet<u16> =
            ports.iter().map(|(port, _)| *port).collect();
        assert_eq!(distinct.len(), ports.len());
        assert!(Layout::new(PathBuf::from("d"), 65_530).is_err());
        assert!(
            Layout::new(PathBuf::from("d"), 65_510).unwrap().with_gateways(false, true).is_err()
        );
        assert!(Layout::new(PathBuf::from("d"), 0).is_err());
    }

    #[test]
    fn quickstart_brokers_share_a_peer_list_but_have_separate_store_directories() {
        let layout = Layout::new(PathBuf::from("d"), 9876).unwrap();
        let line = |member, key: &str| {
            let text = layout.broker_text(member, Path::new("d"));
            text.lines().find(|line| line.starts_with(key)).unwrap().to_owned()
        };
        assert_eq!(line(0, "dLegerPeers"), line(2, "dLegerPeers"));
        assert_ne!(line(0, "storePathRootDir"), line(1, "storePathRootDir"));
        assert_eq!(line(1, "dLegerSelfId"), "dLegerSelfId=n1");
    }

    #[test]
    fn other_machines_are_admitted_only_with_the_flag_and_the_environment_can_narrow_that() {
        let dir = tempfile::tempdir().unwrap();
        let plain = Layout::new(dir.path().to_owned(), 9876).unwrap();
        for (layout, expected) in [
            (plain.clone().on_all_addresses(false), Some("0.0.0.0/0,::/0")),
            (plain.clone().on_all_addresses(true), None),
            (plain, None),
        ] {
            layout.write().unwrap();
            for path in [layout.name_server_config(), layout.broker_config(2)] {
                let written = Properties::parse(&fs::read_to_string(path).unwrap()).unwrap();
                assert_eq!(written.get("trustedNetworks"), expected);
            }
        }
    }

    #[test]
    fn the_name_server_gets_the_brokers_credentials_in_a_private_file_unless_it_has_its_own() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::new(dir.path().to_owned(), 9876).unwrap();
        let path = layout.name_server_config();
        let after_adding = |file: &Path, line: &str| {
            fs::write(file, fs::read_to_string(file).unwrap() + line).unwrap();
            layout.write().unwrap();
            let written = Properties::parse(&fs::read_to_string(&path).unwrap()).unwrap();
            written.get("initAuthenticationUser").map(str::to_owned)
        };
        layout.write().unwrap();
        let user = r#"{"username":"root","password":"a\"b"}"#;
        let line = replace_line("", "initAuthenticationUser", user);
        assert_eq!(after_adding(&layout.broker_config(1), &line).as_deref(), Some(user));
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(after_adding(&path, "initAuthenticationUserFile=user.json"), None);
    }

    #[test]
    fn clearing_quickstart_files_is_idempotent() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::new(dir.path().join("demo"), 9876).unwrap();
        layout.write().unwrap();
        assert!(layout.broker_config(2).exists() && layout.name_server_config().exists());
        layout.clear().unwrap();
        assert!(!layout.dir.exists());
        layout.clear().unwrap();
    }

    #[test]
    fn key_values_at_the_default_path_are_copied_only_for_a_folder_that_used_them() {
        let (home, dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        fs::create_dir(home.path().join("namesrv")).unwrap();
        fs::write(home.path().join("namesrv/kvConfig.json"), "stored").unwrap();
        let layout = Layout::new(dir.path().to_owned(), 9876).unwrap();
        let adopted = || {
            layout.adopt_key_values(home.path()).unwrap();
            fs::read_to_string(dir.path().join(KEY_VALUE_FILE)).ok()
        };
        assert_eq!(adopted(), None);
        layout.write().unwrap();
        assert_eq!(adopted(), None);
        fs::write(layout.name_server_config(), "listenPort=9876\n").unwrap();
        assert_eq!(adopted().as_deref(), Some("stored"));
    }
}
