//! Lets all members of a group use the same file: each finds its own name, and can host a name server.

use super::broker_rules::{contradiction, given, store_root};
use super::own_name::{self, OwnName};
use super::{
    BrokerConfig, Configuration as _, Environment, NamesrvConfig, PeerAddress, Problem, Properties,
    Setting as _,
};

/// A file that is completed for one machine.
pub(super) struct Completed {
    pub properties: Properties,
    /// See [`OwnName::address_problem`].
    pub address_problem: Option<String>,
}

/// Adds the properties that follow from `dLegerPeers`, the store and this machine's addresses.
pub(super) fn complete(file: &Properties, environment: &Environment) -> Result<Completed, Problem> {
    let (config, mut properties) = (BrokerConfig::read(file)?, file.clone());
    let mut default = |key, value: &str| {
        if !given(file, key) {
            properties.set(key, value)
        }
    };
    let (peers, port) = (&config.dleger_peers, config.namesrv_listen_port);
    let mut address_problem = None;
    if config.dleger_self_id.is_empty() && !peers.is_empty() && !config.dleger_group.is_empty() {
        // A log directory that the file names is the same for every name, and its identity refuses a wrong one.
        let stored = match given(file, "storePathDLedgerCommitLog") {
            true => Vec::new(),
            false => environment.members_stored_in(&store_root(&config, environment)),
        };
        let own: OwnName = own_name::find(peers, &stored, |peer| environment.is_own(&peer.host))?;
        default("dLegerSelfId", &own.peer.name);
        default("brokerIP1", own.peer.host.trim_matches(['[', ']']));
        address_problem = own.address_problem;
    } else if environment.lacks_network()
        && let Some(own) = peers.iter().find(|peer| peer.name == config.dleger_self_id)
    {
        // Otherwise the member would give clients 127.0.0.1 until its next start.
        default("brokerIP1", own.host.trim_matches(['[', ']']));
    }
    if port > 0 {
        let mut hosted =
            Vec::from_iter(peers.iter().map(|peer| PeerAddress { port, ..peer.clone() }.address()));
        hosted.dedup();
        hosted.extend(peers.is_empty().then(|| format!("127.0.0.1:{port}")));
        default("namesrvAddr", &hosted.render());
    }
    Ok(Completed { properties, address_problem })
}

/// Returns the hosted name server's settings. It shares the broker's accounts and TLS.
pub(super) fn name_server(
    config: &BrokerConfig,
    file: &Properties,
    environment: &Environment,
) -> Result<Option<Box<NamesrvConfig>>, Problem> {
    let port = config.namesrv_listen_port;
    if port == 0 {
        return Ok(None);
    }
    if let Some((key, _)) = config.ports().find(|it| it.1 == port && it.0 != "namesrvListenPort") {
        return Err(contradiction(
            "namesrvListenPort",
            port,
            &format!("{key} has the same port"),
            "choose another one",
        ));
    }
    let mut shared = Properties::default();
    for key in BrokerConfig::KEYS.iter().flat_map(|spec| spec.names()) {
        file.get(key).inspect(|value| shared.set(key, value));
    }
    shared.set("listenPort", &port.to_string());
    Ok(Some(NamesrvConfig::with_warnings(&shared, environment)?.0.into()))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn read(first: &str, second: &str, more: &str) -> Result<BrokerConfig, String> {
        BrokerConfig::from_text(&format!(
            "dLegerGroup=g\ndLegerPeers=n0-{first}:1;n1-{second}:2\n{more}"
        ))
        .map_err(|error| error.to_string())
    }

    #[test]
    fn a_member_finds_its_name_by_its_address_unless_that_is_ambiguous() {
        let config = read("10.0.0.1", "127.0.0.1", "").unwrap();
        assert!(
            config.member_id() == "n1"
                && config.store_path_dledger_commit_log.ends_with("dledger-n1")
        );
        assert!(read("10.0.0.1", "10.0.0.2", "").unwrap_err().contains("no member in dLegerPeers"));
        assert!(read("127.0.0.1", "127.0.0.1", "").unwrap_err().contains("n0 and n1"));
    }

    #[test]
    fn hosted_name_servers_are_the_default_list_and_share_the_accounts() {
        let lines = r#"namesrvListenPort=9
            authenticationEnabled=true
            initAuthenticationUser={"username":"root","password":"long-enough"}"#;
        let config = read("10.0.0.1", "127.0.0.1", lines).unwrap();
        assert_eq!(config.namesrv_addr, ["10.0.0.1:9", "127.0.0.1:9"]);
        let hosted = config.name_server.unwrap();
        assert!(hosted.listen_port == 9 && hosted.authentication_enabled);
        assert_eq!(hosted.init_authentication_user, config.init_authentication_user);
    }

    #[test]
    fn a_named_member_without_a_default_route_gives_clients_its_host_and_not_loopback() {
        let file = "dLegerGroup=g\ndLegerPeers=n0-10.0.0.1:1;n1-10.0.0.2:1\ndLegerSelfId=n1";
        let file = Properties::parse(file).unwrap();
        for (of_route, given) in [("127.0.0.1", "10.0.0.2"), ("10.9.0.2", "10.9.0.2")] {
            let (host_name, ip) = ("machine".to_owned(), of_route.to_owned());
            let machine = Environment { host_name, ip, ..Environment::fixed() };
            assert_eq!(BrokerConfig::with_warnings(&file, &machine).unwrap().0.broker_ip1, given);
        }
    }

    #[test]
    fn the_hosted_name_server_takes_order_message_enable_from_the_brokers_file() {
        let config = BrokerConfig::from_text("namesrvListenPort=9\norderMessageEnable=true");
        assert!(config.unwrap().name_server.unwrap().order_message_enable);
    }
}
