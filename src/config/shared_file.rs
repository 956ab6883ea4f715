//! Lets all members of a group use the same file: each finds its own name, and can host a name server.

use super::broker_rules::{contradiction, given};
use super::{
    BrokerConfig, Configuration as _, Environment, NamesrvConfig, PeerAddress, Problem, Properties,
    Setting as _,
};

/// Returns the properties with those that follow from `dLegerPeers` and this machine's addresses.
pub(super) fn complete(
    file: &Properties,
    environment: &Environment,
) -> Result<Properties, Problem> {
    let (config, mut all) = (BrokerConfig::read(file)?, file.clone());
    let mut default = |key, value: &str| {
        if !given(file, key) {
            all.set(key, value)
        }
    };
    let (peers, port) = (&config.dleger_peers, config.namesrv_listen_port);
    if config.dleger_self_id.is_empty() && !peers.is_empty() && !config.dleger_group.is_empty() {
        let own = own_peer(peers, environment)?;
        default("dLegerSelfId", &own.name);
        default("brokerIP1", own.host.trim_matches(['[', ']']));
    }
    if port > 0 {
        let mut hosted =
            Vec::from_iter(peers.iter().map(|peer| PeerAddress { port, ..peer.clone() }.address()));
        hosted.dedup();
        hosted.extend(peers.is_empty().then(|| format!("127.0.0.1:{port}")));
        default("namesrvAddr", &hosted.render());
    }
    Ok(all)
}

fn own_peer<'a>(
    peers: &'a [PeerAddress],
    environment: &Environment,
) -> Result<&'a PeerAddress, Problem> {
    let why = match Vec::from_iter(peers.iter().filter(|peer| environment.is_own(&peer.host)))[..] {
        [own] => return Ok(own),
        [] => "no member in dLegerPeers has an address of this machine".to_owned(),
        [one, other, ..] => format!(
            "{} and {} in dLegerPeers both have an address of this machine",
            one.name, other.name
        ),
    };
    let fix = format!(
        "{why}: correct the addresses, or name the member that uses this file: dLegerSelfId=n0"
    );
    Err(Problem::Missing { key: "dLegerSelfId", fix })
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
}
