//! The settings that a scenario imports from a user's broker configuration file.
//!
//! Invariant: no path or address is imported, so a run cannot touch the deployment that the file describes.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use raftmq_base::text_file;
use raftmq_config::{
    BrokerConfig, Configuration as _, Environment, KeyTrait, PeerAddress, Properties, Setting as _,
    Warning, secret_files,
};

/// Prefixes of deployment-specific keys, which name other machines, open ports or start processes. Like per-member
/// keys, they are not imported.
const DEPLOYMENT_KEY_PREFIXES: [&str; 10] = [
    "trustedNetworks",
    "namesrvAddr",
    "dLeger",
    "groupAddress",
    "proxyProtocol",
    "vipChannel",
    "tls",
    "objectStore",
    "metrics",
    "watchdog",
];

/// A feature that a configuration enables by setting a path or address. A run substitutes its own path or address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Equipment {
    Key,
    Archive,
    Disks,
    Mqtt,
    Amqp,
    Balancer,
}

/// The settings imported from a broker configuration file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Settings {
    /// The imported keys and their values.
    pub values: BTreeMap<&'static str, String>,
    /// The features enabled by keys that are not imported.
    pub equipment: BTreeSet<Equipment>,
    /// Warnings about unknown keys, as a broker would report them.
    pub warnings: Vec<String>,
    /// The TLS keys, which a run takes only on request. It only reads the files that they name.
    pub tls: BTreeMap<&'static str, String>,
}

impl Settings {
    pub(crate) fn read(path: &Path) -> Result<Settings, String> {
        let text = text_file::read_with_comments(path, Properties::parse)
            .map_err(|error| error.to_string());
        text.and_then(|text| Settings::parse(&text))
            .map_err(|error| format!("{}: {error}", path.display()))
    }

    pub(crate) fn parse(text: &str) -> Result<Settings, String> {
        let mut file = Properties::parse(text).map_err(|error| error.to_string())?;
        // A file that all members share names none of them, and this machine need not be one.
        if file.get("dLegerSelfId").is_none_or(str::is_empty)
            && let Some(Ok(peers)) = file.get("dLegerPeers").map(Vec::<PeerAddress>::parse)
            && let Some(first) = peers.first()
        {
            file.set("dLegerSelfId", &first.name);
        }
        // A run stays on this machine, whichever others the file names.
        file.set("trustedNetworks", "127.0.0.1");
        // This machine need not have a secret that the run does not use, such as the object store's.
        let unread = secret_files::read(&mut file, BrokerConfig::KEYS).err();
        let (config, warnings) = BrokerConfig::with_warnings(&file, &Environment::fixed())
            .map_err(|error| unread.as_ref().unwrap_or(&error).to_string())?;
        let is_taken = |key: &str| {
            let is_of_site = DEPLOYMENT_KEY_PREFIXES.iter().any(|start| key.starts_with(start));
            !KeyTrait::Member.applies_to(key) && !is_of_site || key == "groupAddressOnly"
        };
        let given = BrokerConfig::KEYS.iter().filter_map(|spec| {
            Some((spec.key, spec.names().find_map(|it| file.get(it))?.to_owned()))
        });
        let tls = given.clone().filter(|(key, _)| key.starts_with("tls")).collect();
        let mut values = BTreeMap::from_iter(given.filter(|(key, _)| is_taken(key)));
        // A file may name its group only by this key, which is not imported.
        if file.get("dLegerGroup").is_some_and(|it| !it.is_empty()) {
            values.insert("brokerName", config.broker_name.clone());
        }
        let equipment = [
            (Equipment::Key, !config.encryption_key_file.as_os_str().is_empty()),
            (Equipment::Archive, config.archive_location().is_some()),
            (Equipment::Disks, !config.segment_paths.0.is_empty()),
            (Equipment::Mqtt, config.mqtt_port > 0),
            (Equipment::Amqp, config.amqp_port > 0),
            (Equipment::Balancer, file.get("groupAddress").is_some_and(|it| !it.is_empty())),
        ];
        let equipment = equipment.into_iter().filter_map(|(one, is_on)| is_on.then_some(one));
        let mut warnings = Vec::from_iter(warnings.iter().filter_map(|warning| match warning {
            Warning::Unknown { key, similar } => Some(match similar {
                Some(similar) => {
                    format!("the unknown key {key} is ignored; did you mean {similar}?")
                }
                None => format!("the unknown key {key} is ignored"),
            }),
            _ => None,
        }));
        warnings.extend(unread.map(|problem| problem.to_string()));
        Ok(Settings { values, equipment: equipment.collect(), warnings, tls })
    }

    /// Formats the values as a properties file. Line breaks are escaped, so a value cannot inject another key.
    pub fn text(&self) -> String {
        let escaped =
            |value: &str| value.replace('\\', r"\\").replace('\n', r"\n").replace('\r', r"\r");
        self.values.iter().map(|(key, value)| format!("{key}={}\n", escaped(value))).collect()
    }
}
