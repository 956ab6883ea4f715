//! Discovers the broker groups of both clusters and pairs them.
//!
//! Invariant: groups are paired one-to-one, because a queue keeps its id and offsets.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use raftmq_cli_common::sign_in;
use raftmq_client::{Admin, Client, ClientOptions, ClientSecurity};
use raftmq_protocol::route::BrokerData;

use super::arguments::MirrorArgs;
use super::error::MirrorError;
use super::link::Link;
use super::site::Site;

const FROM_KEYS: [&str; 2] = ["RAFTMQ_FROM_ACCESS_KEY", "RAFTMQ_FROM_SECRET_KEY"];
const TO_KEYS: [&str; 2] = ["RAFTMQ_TO_ACCESS_KEY", "RAFTMQ_TO_SECRET_KEY"];

type Brokers = BTreeMap<String, BrokerData>;

/// The links that the command line asks for.
pub(super) async fn links(arguments: &MirrorArgs) -> Result<Vec<Arc<Link>>, MirrorError> {
    let (from, sources) = connect(&arguments.from, FROM_KEYS).await?;
    let (to, targets) = connect(&arguments.to, TO_KEYS).await?;
    let mut links = Vec::new();
    for (source, target) in
        pairs(&arguments.brokers, &sources, &targets).map_err(MirrorError::Usage)?
    {
        let source = Site::open(&from, source, arguments.from_name.as_deref()).await?;
        let target = Site::open(&to, target, arguments.to_name.as_deref()).await?;
        if source.name == target.name {
            return Err(MirrorError::Usage(format!(
                "both sides are called {}: tell them apart with --from-name and --to-name",
                source.name
            )));
        }
        links.push(Link::new(&source, &target, arguments));
        if arguments.both_ways {
            links.push(Link::new(&target, &source, arguments));
        }
    }
    Ok(links)
}

async fn connect(
    name_servers: &str,
    keys: [&'static str; 2],
) -> Result<(Client, Brokers), MirrorError> {
    let credentials = match sign_in::of_variables(keys)? {
        None => sign_in::credentials()?,
        own => own,
    };
    let options = ClientOptions::new(name_servers).with_instance_name("mirror");
    let security = ClientSecurity::default().with_credentials(credentials);
    let client = Client::start_secured(options, security).await?;
    let brokers = Admin::new(&client).cluster_info().await?.broker_addr_table;
    if brokers.is_empty() {
        return Err(MirrorError::Usage(format!("{name_servers} knows no broker: start one first")));
    }
    Ok((client, brokers))
}

fn pairs<'a>(
    named: &[(String, String)],
    sources: &'a Brokers,
    targets: &'a Brokers,
) -> Result<Vec<(&'a BrokerData, &'a BrokerData)>, String> {
    let names: Vec<(&String, &String)> = match (named, sources.len(), targets.len()) {
        ([], 1, 1) => sources.keys().zip(targets.keys()).collect(),
        ([], ..) => sources.keys().zip(sources.keys()).collect(),
        _ => named.iter().map(|(from, to)| (from, to)).collect(),
    };
    let mut taken = BTreeSet::new();
    let mut take = |side: &'static str, brokers: &'a Brokers, name: &String| {
        if !taken.insert((side, name.clone())) {
            return Err(format!("--brokers names {name} twice: give each group one partner"));
        }
        brokers.get(name).ok_or_else(|| {
            let known = brokers.keys().cloned().collect::<Vec<_>>().join(", ");
            format!("the {side} has no broker {name}, but {known}: name the pairs with --brokers")
        })
    };
    let mut pairs = Vec::new();
    for (from, to) in names {
        let (source, target) = (take("source", sources, from)?, take("target", targets, to)?);
        let is_of_target = |address| target.broker_addrs.values().any(|other| other == address);
        if source.broker_addrs.values().any(is_of_target) {
            return Err(format!("{from} would be copied into itself: check --from and --to"));
        }
        pairs.push((source, target));
    }
    Ok(pairs)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn paired(named: &[(&str, &str)], sources: &[&str], targets: &[&str]) -> String {
        let broker = |name: &&str| {
            (
                name.to_string(),
                BrokerData { broker_name: name.to_string(), ..BrokerData::default() },
            )
        };
        let [sources, targets] = [sources, targets].map(|names| names.iter().map(broker).collect());
        let named: Vec<_> =
            named.iter().map(|(from, to)| (from.to_string(), to.to_string())).collect();
        match pairs(&named, &sources, &targets) {
            Ok(pairs) => {
                pairs.iter().flat_map(|(from, to)| [&*from.broker_name, &to.broker_name]).collect()
            }
            Err(problem) => problem,
        }
    }

    #[test]
    fn source_and_target_broker_groups_are_paired_one_to_one() {
        assert_eq!(paired(&[], &["a"], &["x"]), "ax");
        assert_eq!(paired(&[], &["b", "c"], &["a", "b", "c"]), "bbcc");
        assert_eq!(paired(&[("b", "x")], &["a", "b"], &["x", "y"]), "bx");
        assert!(paired(&[], &["a", "b"], &["a"]).contains("the target has no broker b"));
        assert!(paired(&[("a", "x"), ("b", "x")], &["a", "b"], &["x"]).contains("x twice"));
    }
}
