//! The rules that apply only when a server starts. Commands that merely read a server's file ignore them.
//!
//! Invariant: a server does not start with a file that is less restrictive than it looks, nor with one that serves
//! other machines without saying which.

use std::net::IpAddr;
use std::path::Path;

use ipnet::IpNet;

use super::broker_rules::given;
use super::{
    BrokerConfig, ConfigError, Configuration, MetricsExporterType, NamesrvConfig, Problem,
    Properties, ProxyConfig, Setting as _, split_host_port, switches,
};

pub(super) const TRUSTED_NETWORKS: &str = "trustedNetworks";

/// What to do if a server without accounts refuses to start because it would serve only its own machine.
pub const TRUSTED_NETWORKS_ADVICE: &str = "add a line such as trustedNetworks=10.0.0.0/8,192.168.0.0/16, which must \
    list the networks of all applications, tools, servers and monitoring (trustedNetworks=127.0.0.1 admits only this \
    machine), or switch accounts on with authenticationEnabled=true: see docs/deploy/security.md";

/// The configuration of a server that is about to start.
pub trait ServerConfig: Configuration {
    /// Checks the start rules of this kind of server. `file` includes the command line.
    fn check_start(&self, _file: &Properties) -> Result<(), Problem> {
        Ok(())
    }

    /// Like [`Configuration::load`], or [`Configuration::without_file`] without a path, and checks the start rules.
    fn load_to_start(path: Option<&Path>, overrides: &[(&str, &str)]) -> Result<Self, ConfigError> {
        super::load(path, overrides, check)
    }
}

pub(super) fn check<C: ServerConfig>(config: &C, file: &Properties) -> Result<(), Problem> {
    switches::check(file, C::keys())?;
    config.check_start(file)
}

impl ServerConfig for NamesrvConfig {}

impl ServerConfig for ProxyConfig {
    /// Credentials alone do not count as accounts: the brokers may have none, and every client would be refused.
    fn check_start(&self, file: &Properties) -> Result<(), Problem> {
        if self.authentication_enabled || !self.trusted_networks.is_empty() {
            return Ok(());
        }
        check_only_loopback(
            name_servers(&self.namesrv_addr, file).chain(hosts(file, "bindAddress")),
        )
    }
}

impl ServerConfig for BrokerConfig {
    fn check_start(&self, file: &Properties) -> Result<(), Problem> {
        switches::check_broker(self, file)?;
        match (self.trusted_networks.is_empty(), self.authentication_enabled) {
            (false, _) => Ok(()),
            (true, true) => check_metrics(self),
            (true, false) => check_only_loopback(named_hosts(self, file)),
        }
    }
}

/// A host or a network, after the setting that names it.
type Named = (&'static str, String);

/// The addresses in a broker's file, without the defaults that come from the machine.
fn named_hosts(config: &BrokerConfig, file: &Properties) -> impl Iterator<Item = Named> {
    const KEYS: [&str; 7] = [
        "brokerIP1",
        "brokerIP2",
        "bindAddress",
        "consoleBindAddress",
        "metricsPromExporterHost",
        "grpcInternalHosts",
        "proxyProtocolAddresses",
    ];
    let peers = config.dleger_peers.iter().map(|peer| ("dLegerPeers", peer.host.clone()));
    let group = config.group_address.0.iter().map(|it| ("groupAddress", host_of(it)));
    let plain = KEYS.into_iter().flat_map(|key| hosts(file, key));
    plain.chain(peers).chain(group).chain(name_servers(&config.namesrv_addr, file))
}

fn hosts(file: &Properties, key: &'static str) -> impl Iterator<Item = Named> {
    let listed = file.get(key).unwrap_or_default().split([';', ',']).map(str::trim);
    listed.filter(|host| !host.is_empty()).map(move |host| (key, host.to_owned()))
}

/// The environment's name servers count too, because they send other machines' clients here.
fn name_servers(addresses: &[String], file: &Properties) -> impl Iterator<Item = Named> {
    let key = if given(file, "namesrvAddr") { "namesrvAddr" } else { "NAMESRV_ADDR" };
    addresses.iter().map(move |address| (key, host_of(address)))
}

fn host_of(address: &str) -> String {
    split_host_port(address).map_or(address, |(host, _)| host).to_owned()
}

fn check_only_loopback(mut named: impl Iterator<Item = Named>) -> Result<(), Problem> {
    let Some((key, host)) = named.find(|(_, host)| !is_loopback(host)) else { return Ok(()) };
    let host = super::error::without_secret(&host);
    let fix = format!(
        "{key} names {host}, but without accounts this server would refuse all other machines: \
         {TRUSTED_NETWORKS_ADVICE}"
    );
    Err(Problem::Missing { key: TRUSTED_NETWORKS, fix })
}

fn check_metrics(config: &BrokerConfig) -> Result<(), Problem> {
    let host = match config.metrics_prom_exporter_host.as_str() {
        "" => config.bind_address.render(),
        host => host.to_owned(),
    };
    if config.metrics_exporter_type != MetricsExporterType::Prom || is_loopback(&host) {
        return Ok(());
    }
    let fix = format!(
        "the metrics port listens on {host} and has no accounts, so it would refuse all other machines: add a line \
         such as trustedNetworks=10.0.0.0/8 that lists the networks of all monitoring, or set \
         metricsPromExporterHost=127.0.0.1"
    );
    Err(Problem::Missing { key: TRUSTED_NETWORKS, fix })
}

/// No name is resolved: a machine's own name often gives a loopback address here, and another one elsewhere.
fn is_loopback(host: &str) -> bool {
    let host = host.trim_matches(['[', ']']).trim_end_matches('.').to_ascii_lowercase();
    match host.parse().or_else(|_| host.parse::<IpAddr>().map(|it| it.to_canonical().into())) {
        Ok::<IpNet, _>(network) => {
            network.network().is_loopback() && network.broadcast().is_loopback()
        }
        Err(_) => {
            ["localhost", "localhost.localdomain", "ip6-localhost"].contains(&&*host)
                || host.ends_with(".localhost")
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::Environment;

    pub const ACCOUNTS: &str = "authenticationEnabled=true\nauthorizationEnabled=true\n\
        innerClientAuthenticationCredentials={\"accessKey\":\"own\",\"secretKey\":\"hidden\"}\n";

    pub fn start<C: ServerConfig>(text: &str) -> Result<C, String> {
        start_in(text, &Environment::fixed())
    }

    fn start_in<C: ServerConfig>(text: &str, environment: &Environment) -> Result<C, String> {
        crate::read("text", text, &[], environment, check).map_err(|error| error.to_string())
    }

    #[test]
    fn a_broker_that_names_another_address_starts_only_with_trusted_networks_or_accounts() {
        for line in [
            "brokerIP1=10.0.0.1",
            "brokerIP1=mq.example",
            "brokerIP1=localhost.example",
            "bindAddress=0.0.0.0",
            "bindAddress=::",
            "consoleBindAddress=10.0.0.1",
            "namesrvAddr=127.0.0.1:1;[2001:db8::1]:1",
            "dLegerPeers=n0-127.0.0.1:1;n1-other:1\ndLegerGroup=g",
            "groupAddress=10.0.0.9:1",
            "grpcInternalHosts=mq",
            "proxyProtocolAddresses=127.0.0.1;10.0.0.0/24",
            "proxyProtocolAddresses=127.0.0.1/1",
            "metricsPromExporterHost=0.0.0.0",
        ] {
            let said = start::<BrokerConfig>(line).unwrap_err();
            let key = line.split('=').next().unwrap();
            assert!(said.contains(key) && said.contains(TRUSTED_NETWORKS_ADVICE), "{said}");
            assert!(start::<BrokerConfig>(&format!("{line}\ntrustedNetworks=,")).is_err());
            start::<BrokerConfig>(&format!("{line}\ntrustedNetworks=127.0.0.1")).unwrap();
            start::<BrokerConfig>(&format!("{ACCOUNTS}{line}")).unwrap();
            BrokerConfig::from_text(line).unwrap();
        }
    }

    #[test]
    fn loopback_addresses_derived_defaults_and_object_stores_need_no_trusted_networks() {
        let machine = Environment { ip: "10.0.0.1".to_owned(), ..Environment::fixed() };
        for line in [
            "",
            "namesrvListenPort=9\nmetricsExporterType=PROM",
            "brokerIP1=LocalHost\nbindAddress=::1\nproxyProtocolAddresses=127.0.0.0/8",
            "namesrvAddr=localhost:1;127.0.0.2:1;[::1]:1;[::ffff:127.0.0.1]:1",
            "objectStoreBucket=b\nobjectStoreEndpoint=https://s3.example",
        ] {
            start_in::<BrokerConfig>(line, &machine).unwrap();
        }
    }

    #[test]
    fn name_servers_from_the_environment_count_unless_the_file_has_its_own() {
        let machine = Environment { namesrv_addr: "ns:1".to_owned(), ..Environment::fixed() };
        assert!(
            start_in::<BrokerConfig>("", &machine).unwrap_err().contains("NAMESRV_ADDR names ns")
        );
        assert!(
            start_in::<ProxyConfig>("", &machine).unwrap_err().contains("NAMESRV_ADDR names ns")
        );
        start_in::<BrokerConfig>("namesrvAddr=localhost:1", &machine).unwrap();
    }

    #[test]
    fn credentials_alone_do_not_let_a_proxy_start_without_trusted_networks() {
        let proxy = |lines: &str| start::<ProxyConfig>(&format!("namesrvAddr=ns:1\n{lines}"));
        let credentials = ACCOUNTS.lines().last().unwrap();
        assert!(proxy(credentials).unwrap_err().contains(TRUSTED_NETWORKS_ADVICE));
        proxy(ACCOUNTS).unwrap();
        proxy("trustedNetworks=10.0.0.0/8").unwrap();
        proxy("namesrvAddr=127.0.0.1:1").unwrap();
        proxy("namesrvAddr=127.0.0.1:1\nbindAddress=10.0.0.1").unwrap_err();
    }

    #[test]
    fn with_accounts_a_metrics_port_beyond_loopback_needs_trusted_networks() {
        let broker =
            |line| start::<BrokerConfig>(&format!("{ACCOUNTS}metricsExporterType=PROM\n{line}"));
        for line in ["", "bindAddress=127.0.0.1\nmetricsPromExporterHost=10.0.0.1"] {
            assert!(broker(line).unwrap_err().contains("networks of all monitoring"), "{line}");
        }
        for line in
            ["bindAddress=127.0.0.1", "metricsPromExporterHost=localhost", "trustedNetworks=::1"]
        {
            broker(line).unwrap();
        }
    }

    #[test]
    fn the_environment_sets_trusted_networks_where_the_file_does_not() {
        let with =
            |it: &str| Environment { trusted_networks: it.to_owned(), ..Environment::fixed() };
        let (machine, listed) = (with("10.0.0.0/8"), "10.0.0.0/8".parse().unwrap());
        let broker: BrokerConfig = start_in("brokerIP1=mq\nnamesrvListenPort=9", &machine).unwrap();
        for networks in [
            broker.trusted_networks,
            broker.name_server.unwrap().trusted_networks,
            start_in::<NamesrvConfig>("trustedNetworks=", &machine).unwrap().trusted_networks,
            start_in::<ProxyConfig>("namesrvAddr=ns:1", &machine).unwrap().trusted_networks,
        ] {
            assert_eq!(networks, listed);
        }
        let own: NamesrvConfig = start_in("trustedNetworks=127.0.0.1", &machine).unwrap();
        assert_eq!(own.trusted_networks.render(), "127.0.0.1/32");
        let said = start_in::<NamesrvConfig>("", &with("private")).unwrap_err();
        assert!(said.contains("RAFTMQ_TRUSTED_NETWORKS=private is not valid"), "{said}");
        let said = start::<NamesrvConfig>("trustedNetworks=10.0.0.0/33").unwrap_err();
        assert!(said.contains("trustedNetworks=10.0.0.0/33 is not valid"), "{said}");
    }
}
