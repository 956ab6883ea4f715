//! Reads a broker's configuration file into a [`BrokerConfig`], and derives the member's ids and ports from it.

use std::collections::BTreeSet;

use super::budget::ENTRY_BYTES_MAX;
use super::{
    BrokerConfig, Configuration, Environment, KeySpec, KeyTrait, MetricsExporterType, PeerAddress,
    Problem, Properties, Setting as _, Warning, access, alone, broker_rules, shared_file, storage,
};

/// Read-only keys that a broker reports with its settings. Their values depend on its current role.
pub const ROLE_FACTS: &[&str] = &["brokerId", "brokerRole"];

impl KeyTrait {
    /// Whether a key of a broker has this trait.
    pub fn applies_to(self, key: &str) -> bool {
        let mut rows = BrokerConfig::KEYS.iter().zip(BrokerConfig::TRAITS);
        rows.any(|(spec, traits)| spec.key == key && traits.contains(&self))
    }
}

impl BrokerConfig {
    /// Returns every key with its value, in the form that reproduces this configuration when read from a file.
    pub fn as_file(&self) -> Vec<(&'static KeySpec, String)> {
        let mut all = self.effective();
        let paths = &self.segment_paths;
        if paths.0.first() == Some(&self.store_path_dledger_commit_log) {
            // The field has only the first directory of the list.
            let listed = all.iter_mut().filter(|(spec, _)| spec.key == "storePathDLedgerCommitLog");
            listed.for_each(|(_, value)| *value = paths.render());
        }
        // Written out, this default would ask for a certificate.
        all.retain(|(spec, value)| {
            spec.key != "tls.peer.mode" || value != spec.default || self.member_tls().is_some()
        });
        all
    }

    /// Reads the keys, derives the missing values, and checks the rules between them.
    fn read_checked(
        properties: &Properties,
        environment: &Environment,
    ) -> Result<(BrokerConfig, Vec<Warning>), Problem> {
        let mut warnings = Warning::of_keys(properties, Self::KEYS, super::ignored::BROKER_KEYS);
        let mut config = Self::read(properties)?;
        if alone::complete(&mut config, properties, &environment.host_name)? {
            warnings.push(Warning::Alone);
        }
        broker_rules::complete(&mut config, properties, environment);
        broker_rules::one_log_directory(&mut config, &mut warnings);
        super::ignored::flag_relevant_keys(properties, &mut warnings);
        access::complete(
            config.authentication_enabled,
            &config.init_authentication_user,
            &mut config.inner_client_authentication_credentials,
        )?;
        broker_rules::check(&config, properties, &mut warnings)?;
        // Cap batched entries at a size that members of every version accept.
        config.raft_entry_bytes_max = config.raft_entry_bytes_max.min(ENTRY_BYTES_MAX);
        Ok((config, warnings))
    }

    /// Returns the configured ports, by key.
    pub(super) fn ports(&self) -> impl Iterator<Item = (&'static str, u16)> {
        let is_exported = self.metrics_exporter_type == MetricsExporterType::Prom;
        let ports = [
            ("listenPort", self.listen_port),
            ("dLegerPeers", self.own_peer().port),
            ("grpcServerPort", self.grpc_server_port.unwrap_or(0)),
            (
                "metricsPromExporterPort",
                if is_exported { self.metrics_prom_exporter_port } else { 0 },
            ),
            ("namesrvListenPort", self.namesrv_listen_port),
            ("mqttPort", self.mqtt_port),
            ("amqpPort", self.amqp_port),
        ];
        ports.into_iter().filter(|(_, port)| *port != 0)
    }

    /// This member's id in its group, such as `n0`.
    pub fn member_id(&self) -> &str {
        &self.dleger_self_id
    }

    /// This member's entry in `dLegerPeers`.
    pub fn own_peer(&self) -> &PeerAddress {
        self.dleger_peers
            .iter()
            .find(|peer| peer.name == self.dleger_self_id)
            .expect("a configuration whose dLegerSelfId is not in dLegerPeers is refused")
    }

    /// This member's id in the Raft group.
    pub fn raft_id(&self) -> u64 {
        self.own_peer().raft_id()
    }

    /// This member's broker id at the name server while it is a follower. The leader has 0.
    pub fn follower_broker_id(&self) -> i64 {
        i64::from(self.own_peer().number) + 1
    }

    /// The Raft ids of the members that should lead, the most preferred first.
    pub fn preferred_raft_ids(&self) -> Vec<u64> {
        let peer = |name: &String| self.dleger_peers.iter().find(|peer| peer.name == *name);
        self.preferred_leader_id.0.iter().filter_map(peer).map(PeerAddress::raft_id).collect()
    }

    /// The Raft ids of all members of the group.
    pub fn voters(&self) -> Vec<u64> {
        self.dleger_peers.iter().map(PeerAddress::raft_id).collect()
    }
}

impl Configuration for BrokerConfig {
    fn keys() -> &'static [KeySpec] {
        Self::KEYS
    }

    fn note_coercions(&mut self, coercions: &[Warning]) {
        self.misread_switches = coercions.iter().filter_map(misread_switch).collect();
    }

    fn with_warnings(
        properties: &Properties,
        environment: &Environment,
    ) -> Result<(Self, Vec<Warning>), Problem> {
        let completed = shared_file::complete(properties, environment)?;
        let lists_name_servers = broker_rules::given(properties, "namesrvAddr");
        let properties = &completed.properties;
        let (mut config, mut warnings) = BrokerConfig::read_checked(properties, environment)?;
        config.address_problem = completed.address_problem;
        storage::check_separators(properties)?;
        super::group_address::check(&config)?;
        config.name_server = shared_file::name_server(&config, properties, environment)?;
        config.name_servers_follow_members = config.name_server.is_some() && !lists_name_servers;
        config.segment_paths = storage::segment_paths(&config, properties, &mut warnings);
        config.absent_group_keys = absent_group_keys(properties);
        config.costly_keys =
            warnings.iter().filter_map(dangerous_ignored_key).map(str::to_owned).collect();
        Ok((config, warnings))
    }
}

fn absent_group_keys(file: &Properties) -> BTreeSet<&'static str> {
    let is_absent = |spec: &&KeySpec| !spec.names().any(|name| broker_rules::given(file, name));
    let absent = BrokerConfig::KEYS.iter().filter(is_absent).map(|spec| spec.key);
    absent.filter(|key| KeyTrait::Group.applies_to(key)).collect()
}

fn misread_switch(warning: &Warning) -> Option<String> {
    let Warning::CountsAs { key, value, counts_as } = warning else { return None };
    let value = value.trim_start_matches(['"', '\'']).to_ascii_lowercase();
    (counts_as == "false" && ["t", "y", "on", "1", "enable"].iter().any(|it| value.starts_with(it)))
        .then(|| key.clone())
}

fn dangerous_ignored_key(warning: &Warning) -> Option<&str> {
    match warning {
        Warning::NoEffect { key, missed: true, .. } => {
            (KeyTrait::Costly.applies_to(key) || key == "messageStorePlugIn").then_some(key)
        }
        Warning::Unknown { key, similar: Some(similar) } => {
            KeyTrait::Costly.applies_to(similar).then_some(key)
        }
        Warning::OneDirectory { .. } => Some("storePathDLedgerCommitLog"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn read(lines: &str) -> (BrokerConfig, Vec<Warning>) {
        let properties = Properties::parse(&format!("storePathRootDir=/store\n{lines}")).unwrap();
        BrokerConfig::with_warnings(&properties, &Environment::fixed()).unwrap()
    }

    #[test]
    fn ignored_config_keys_that_risk_message_loss_are_reported() {
        for (line, is_costly) in [
            ("storePathCommitLog=/store/commitlog", false),
            ("storePathCommitLog=/store/a,/b", false),
            ("storePathCommitLog=/large\nstorePathDLedgerCommitLog=/other", true),
            ("readOnlyCommitLogStorePath=/old", true),
            ("encryptionKeyFil=/key", true),
            ("messageStorePlugIn=tiered", true),
            ("fileReservedTim=720", true),
            ("cleanFileForciblyEnabled=false", true),
            ("cleanFileForciblyEnable=false", false),
            ("sendMessageThreadPoolNums=4", false),
        ] {
            let key = line.split('=').next().unwrap();
            assert_eq!(read(line).0.costly_keys, Vec::from_iter(is_costly.then_some(key)));
        }
    }

    #[test]
    fn the_group_address_must_be_a_single_host_and_port() {
        for bad in [
            "groupAddress=host",
            "groupAddress=a:1;b:2",
            "groupAddress=tcp://a:1",
            "groupAddressOnly=true",
        ] {
            let problem = BrokerConfig::from_text(bad).unwrap_err().to_string();
            assert!(problem.contains("host:port"), "{problem}");
        }
        assert_eq!(read("groupAddress=mq.example:1").0.group_address.render(), "mq.example:1");
    }

    #[test]
    fn a_switch_for_an_always_on_feature_set_to_false_gives_a_config_warning() {
        let warns = |line| {
            let is_missed = |it: &Warning| matches!(it, Warning::NoEffect { missed: true, .. });
            read(line).1.iter().any(is_missed)
        };
        assert!(warns("useServerSideResetOffset=false") && !warns("useServerSideResetOffset=true"));
    }

    #[test]
    fn a_log_path_is_split_at_commas_unless_that_literal_directory_exists() {
        let log_of = |text: &str| {
            let (config, _) = read(&format!("storePathDLedgerCommitLog={text}"));
            let is_list = !config.segment_paths.0.is_empty();
            assert_eq!(config.costly_keys.is_empty(), is_list);
            config.store_path_dledger_commit_log
        };
        assert_eq!(log_of("/absent/a,/absent/b"), Path::new("/absent/a"));
        let stored = tempfile::Builder::new().prefix("a,b").tempdir().unwrap();
        assert_eq!(log_of(stored.path().to_str().unwrap()), stored.path());
    }

    #[test]
    fn a_switch_that_is_meant_as_true_and_counts_as_false_is_reported() {
        for (value, count) in
            [("true # on", 1), ("\"true\"", 1), ("yes", 1), ("false # off", 0), ("no", 0)]
        {
            assert_eq!(
                BrokerConfig::from_text(&format!("traceOn={value}"))
                    .unwrap()
                    .misread_switches
                    .len(),
                count,
                "{value}"
            );
        }
    }
}
