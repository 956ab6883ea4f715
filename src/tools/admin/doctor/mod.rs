//! `doctor`: looks a whole cluster over, and says what is wrong with it and what to do.
//!
//! Invariant: everything that can be asked is asked before anything is judged, so one broker that does
//! not answer hides nothing. The exit code is 0 when all is well, 1 when something should be mended
//! while the cluster works, 2 when something does not work. Information does not change it.

mod access;
mod chinese;
mod differences;
mod examine;
mod history;
mod ignored;
mod members;
mod messages;
mod silence;
pub(super) mod status;
mod storage;
pub(super) mod wait;

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use raftmq_base::clock;
use raftmq_client::{Admin, BrokerAddress};
use raftmq_protocol::body::RaftStatus;
use raftmq_protocol::code::response;
use raftmq_protocol::ended::EndedBroker;
use serde_json::json;
use tokio::time::Instant;

use super::arguments::DoctorArgs;
use super::cluster::catalog::Catalog;
use super::common::{AdminError, print};
use crate::progress;
use examine::{Finding, Severity, examine};

/// What was found out.
#[derive(Debug, Default)]
struct Facts {
    /// Each name server, and why it did not answer.
    name_servers: Vec<(String, Option<String>)>,
    /// The addresses that each name server lists, if it has answered.
    listed: Vec<BTreeSet<String>>,
    /// By address.
    brokers: BTreeMap<String, Broker>,
    /// The names and addresses of the brokers that name servers keep out of the routes.
    fenced: BTreeSet<(String, String)>,
    /// The brokers that have left a name server without an orderly stop.
    ended: Vec<EndedBroker>,
}

/// One broker, or what others say of one.
#[derive(Debug)]
struct Broker {
    /// Its group.
    group: String,
    /// What it said, or why it said nothing.
    said: Result<Said, String>,
}

/// What a broker says of itself.
#[derive(Debug, Default, Clone)]
struct Said {
    status: RaftStatus,
    runtime: BTreeMap<String, String>,
    config: BTreeMap<String, String>,
    /// How far its clock is ahead of this machine's, and how exactly that is known.
    clock_ahead_ms: i64,
    clock_error_ms: i64,
    /// Of a leader.
    stuck: Vec<messages::Stuck>,
    /// What [`look_closer`] has found, or why it was refused.
    unreadable: Vec<messages::Unreadable>,
    catalog: Option<Box<Catalog>>,
    unchecked: Option<String>,
}

impl Said {
    /// Whether the broker was told to stop, and serves its clients meanwhile.
    fn is_stopping(&self) -> bool {
        self.runtime.get("brokerActive").is_some_and(|is_active| is_active == "false")
    }
}

pub(super) async fn run(admin: &Admin, arguments: &DoctorArgs) -> Result<(), AdminError> {
    // Whoever does not answer is waited for.
    let line = || "admin: asking name servers and brokers".to_owned();
    let facts =
        progress::during(async { look_closer(admin, gather(admin).await).await }, line).await;
    let findings =
        Vec::from_iter(examine(&facts).into_iter().map(|it| it.in_language(arguments.language)));
    let json = || {
        json!({
            "brokers": facts.brokers.len(),
            "findings": findings.iter().map(Finding::json).collect::<Vec<_>>(),
        })
    };
    verdict(&findings).and(print(&arguments.common, || report(&facts, &findings), json))
}

fn count(findings: &[Finding], severity: Severity) -> usize {
    findings.iter().filter(|finding| finding.severity == severity).count()
}

fn verdict(findings: &[Finding]) -> Result<(), AdminError> {
    let (errors, warnings) = (count(findings, Severity::Error), count(findings, Severity::Warning));
    match errors + warnings {
        0 => Ok(()),
        _ => Err(AdminError::Unwell { errors, warnings }),
    }
}

fn report(facts: &Facts, findings: &[Finding]) -> String {
    let mut text = String::new();
    for Finding { severity, place, what, advice, .. } in findings {
        text.push_str(&format!("{:<8}{place}: {what}\n        {advice}\n", severity.name()));
    }
    let groups: BTreeSet<_> = facts.brokers.values().map(|broker| &broker.group).collect();
    let answered = facts.brokers.values().filter(|broker| broker.said.is_ok()).count();
    text.push_str(&format!(
        "{} name servers, {} groups, {answered} of {} brokers answered, {} findings\n",
        facts.name_servers.len(),
        groups.len(),
        facts.brokers.len(),
        findings.iter().filter(|finding| finding.severity > Severity::Information).count(),
    ));
    text
}

/// Asks name servers and brokers, and the brokers of whom only their peers speak.
async fn gather(admin: &Admin) -> Facts {
    let asked = admin
        .name_servers()
        .iter()
        .map(|address| async move { (address.clone(), admin.brokers_known_to(address).await) });
    let mut facts = Facts::default();
    let mut todo = BTreeMap::new();
    for (address, answer) in join_all(asked).await {
        let problem = answer.as_ref().err().map(ToString::to_string);
        let addresses =
            |brokers: &Vec<BrokerAddress>| brokers.iter().map(|it| it.address.clone()).collect();
        facts.listed.extend(answer.as_ref().ok().map(addresses));
        for broker in answer.into_iter().flatten() {
            todo.insert(broker.address, broker.broker_name);
        }
        facts.name_servers.push((address, problem));
    }
    let answering = facts.name_servers.iter().filter(|(_, problem)| problem.is_none());
    let ended = join_all(answering.clone().map(|(address, _)| admin.ended_known_to(address))).await;
    let fenced = join_all(answering.map(|(address, _)| admin.fenced_known_to(address))).await;
    facts.ended = ended.into_iter().flatten().flatten().collect();
    facts.fenced = fenced.into_iter().flatten().flatten().collect();
    while !todo.is_empty() {
        let asked = std::mem::take(&mut todo).into_iter().map(|(address, group)| async move {
            let said = ask(admin, &address).await;
            (address, Broker { group, said })
        });
        for (address, broker) in join_all(asked).await {
            facts.brokers.insert(address, broker);
        }
        for said in facts.brokers.values().filter_map(|broker| broker.said.as_ref().ok()) {
            for address in said.status.peers.iter().filter_map(|peer| peer.client_addr.as_ref()) {
                if !facts.brokers.contains_key(address) {
                    todo.insert(address.clone(), said.status.broker_name.clone());
                }
            }
        }
    }
    facts
}

/// Adds what takes a look at every topic, and is too much for `status`.
async fn look_closer(admin: &Admin, mut facts: Facts) -> Facts {
    let groups: BTreeSet<_> = facts.brokers.values().map(|broker| &broker.group).collect();
    let has_several = groups.len() > 1;
    let answered = facts
        .brokers
        .iter_mut()
        .filter_map(|(address, it)| Some((address, it.said.as_mut().ok()?)));
    let asked = answered.map(|(address, said)| async move {
        let is_retired = said.runtime.get("retired").is_some_and(|it| it == "true");
        let looked = async {
            if has_several && said.status.serving && !is_retired {
                said.catalog = Some(Catalog::of(admin, address).await?.into());
            }
            // A member without a leader does not know who may ask.
            if said.status.leader.is_some() {
                said.unreadable = messages::unreadable(admin, address).await?;
            }
            Ok::<(), raftmq_client::ClientError>(())
        };
        let refusal =
            looked.await.err().filter(|error| error.code() == Some(response::NO_PERMISSION));
        said.unchecked = refusal.map(|error| error.to_string());
    });
    join_all(asked).await;
    facts
}

async fn ask(admin: &Admin, address: &str) -> Result<Said, String> {
    let problem = |error: raftmq_client::ClientError| error.to_string();
    let (asked_at, asked_at_ms) = (Instant::now(), clock::now_ms());
    let status = admin.raft_status(address).await.map_err(problem)?;
    let round_trip_ms = i64::try_from(asked_at.elapsed().as_millis()).unwrap_or(i64::MAX);
    let runtime = admin.runtime_info(address).await.map_err(problem)?;
    let config = admin.broker_config(address).await.map_err(problem)?;
    let clock_ahead_ms = match status.timestamp_ms {
        0 => 0,
        said_ms => said_ms - (asked_at_ms + round_trip_ms / 2),
    };
    let stuck = if status.serving { messages::stuck(admin, address).await } else { Vec::new() };
    let clock_error_ms = round_trip_ms / 2 + 1;
    Ok(Said { status, runtime, config, clock_ahead_ms, clock_error_ms, stuck, ..Said::default() })
}
