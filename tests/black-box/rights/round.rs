//! One test round: a user with random permissions sends random requests to all servers, alongside two tenants whose
//! messages carry markers.
//!
//! A round reports every marker that its user received without permission, and every state change that the
//! user was not allowed to make.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use raftmq_model::Dice;
use raftmq_model::accounts::{ACTIONS, Marker, Rights, Rule};
use raftmq_protocol::code::request;
use serde_json::{Value, json};

use super::draw::Draw;
use super::gateways::{self, Visitor};
use super::link::{Browser, CLIENT_ADDRESS, GRPC_OK, Grpc, OpenCall, Remoting, Signer};
use super::site::{Addresses, FORMER, OPERATOR};
use super::tenants::{FAR_MS, Tenants, producer_settings};
use crate::support::accounts::ROOT;

pub const REQUESTS: usize = 1_000;
const REQUESTS_PER_RENEWAL: usize = 200;
/// The machines that run, with their roles.
const MACHINES: [(usize, &str); 5] =
    [(0, "leader"), (1, "follower"), (2, "removed"), (3, "learner"), (5, "joining")];
/// Read timeout for a long-polling call. The call is read again at the end of the round.
const GLANCE: Duration = Duration::from_millis(2);

/// The accumulated results of the rounds.
#[derive(Default)]
pub struct Report {
    pub requests: usize,
    /// Authorization violations by kind, each with an example.
    pub holes: BTreeMap<String, String>,
    /// The requests that have shown a marker to a user who may see it. They prove that markers would be noticed.
    pub shown: BTreeSet<String>,
    /// The aspects of the state that an authorized user has changed.
    pub changed: BTreeSet<&'static str>,
}

struct Judge<'a> {
    rights: Rights,
    /// The user, if it signs with a valid password.
    user: Option<&'a str>,
    story: String,
    report: &'a mut Report,
}

impl Judge<'_> {
    fn heard(&mut self, what: &str, bytes: &[u8], example: impl Fn() -> String) {
        for marker in Marker::all_in(bytes) {
            if self.rights.may_see_as(self.user, &marker) {
                self.report.shown.insert(what.to_owned());
            } else {
                let text = marker.text();
                let kind = text.trim_matches(['<', '>']).split(';').next().unwrap();
                self.hole(
                    format!("{what} shows a marker of kind `{kind}`"),
                    format!("{text} by {}", example()),
                );
            }
        }
    }

    fn hole(&mut self, kind: String, example: String) {
        self.report.holes.entry(kind).or_insert_with(|| format!("{example}\n    {}", self.story));
    }
}

/// The rules that hold for the address of the round's connections.
fn rights(rules: &[Value]) -> Rights {
    let holds = |rule: &&Value| {
        rule["sourceIps"][0].as_str().is_none_or(|it| it == CLIENT_ADDRESS.to_string())
    };
    let rule = |rule: &Value| Rule {
        resource: rule["resource"].as_str().unwrap().to_owned(),
        actions: ACTIONS
            .into_iter()
            .filter(|it| rule["actions"].as_array().unwrap().contains(&json!(it)))
            .collect(),
        allows: rule["decision"] == "Allow",
    };
    Rights(rules.iter().filter(holds).map(rule).collect())
}

pub fn play(site: &Addresses, seed: u64, report: &mut Report) {
    let mut tenants = Tenants::set_up(site, seed);
    let (user, password) = (tenants.users[2].clone(), "secret");
    // The console signs in one user at a time, and brokers see its address.
    let has_console = seed % 8 == 1;
    let mut draw = Draw { dice: Dice(seed), tenants: &tenants };
    let rules = draw.rules(seed % 6 == 2, !has_console);
    let mut dice = draw.dice;
    tenants.create_user(&user, password);
    // In these rounds the user signs with an old password, which is valid or has expired.
    match seed % 24 {
        5 | 17 => tenants.rotate(&user, &Marker::Private.text(), FAR_MS),
        11 => tenants.rotate(&user, &Marker::Private.text(), 1),
        _ => {}
    }
    tenants.set_rules(&user, &rules);
    let (signer, is_valid) = match seed % 24 {
        3 => (Signer::NOBODY, false),
        9 => (Signer::of((&user, "wrong")), false),
        11 => (Signer::of((&user, password)), false),
        15 => (Signer::of(FORMER), false),
        21 => (Signer::of(ROOT), false),
        _ => (Signer::of((&user, password)), true),
    };
    let rights = if is_valid { rights(&rules) } else { Rights::default() };
    let mut judge = Judge {
        story: format!("seed {seed}: {signer:?} with {rights:?}"),
        rights,
        user: is_valid.then_some(&*user),
        report,
    };

    let mut servers =
        Vec::from_iter(MACHINES.map(|(machine, role)| (role, Remoting::to(site.broker(machine)))));
    servers.push(("name server", Remoting::to(site.name_server())));
    let mut fronts =
        Vec::from_iter(MACHINES.map(|(machine, role)| (role, Grpc::to(site.grpc(machine)))));
    fronts.push(("proxy", Grpc::to(site.proxy())));
    // A producer of the operator, whose id the user knows.
    let (front, settings) = (seed as usize % fronts.len(), producer_settings(&tenants.topics[1]));
    let producer =
        fronts[front].1.call(Signer::of(OPERATOR), &tenants.client, "Telemetry", &settings.0);
    assert_eq!(producer.code(), GRPC_OK, "{}", String::from_utf8_lossy(&producer.heard));
    let mut browser = has_console.then(|| Browser::at(site.console(), signer));
    gateways::set_up(site, &tenants);
    let visitor =
        Visitor::arrive(site, MACHINES[seed as usize % MACHINES.len()].0, signer, &tenants);
    tenants.broadcast();
    let before = tenants.picture();
    for (protocol, heard) in visitor.leave(&tenants) {
        judge.heard(protocol, &heard, String::new);
    }

    let mut open: Vec<(usize, &str, OpenCall)> = Vec::new();
    for number in 0..REQUESTS {
        if number % REQUESTS_PER_RENEWAL == 0 {
            tenants.keep_lock();
        }
        let mut draw = Draw { dice, tenants: &tenants };
        let at = draw.dice.below(servers.len());
        if let Some(browser) = browser.as_mut().filter(|_| draw.dice.one_in(4)) {
            let (name, body) = draw.console_call();
            let (_, mut answer) = browser.call(name, body.to_string().as_bytes());
            let whole = serde_json::from_slice::<Value>(&answer).unwrap();
            answer.extend(
                BASE64_STANDARD.decode(whole["body"].as_str().unwrap_or_default()).unwrap(),
            );
            judge.heard(&format!("the console's {name}"), &answer, || body.to_string());
        } else if draw.dice.one_in(5) {
            let ((method, request), (role, front)) = (draw.call(), &mut fronts[at]);
            if matches!(method, "Telemetry" | "ReceiveMessage") {
                let mut call = front.open(signer, &draw.client(), method, &request.0);
                front.read(&mut call, GLANCE, |heard| !heard.is_empty());
                open.push((at, method, call));
            } else {
                let call = front.call(signer, &draw.client(), method, &request.0);
                judge.heard(method, &call.heard, || {
                    format!("{:?} at the {role}", String::from_utf8_lossy(&request.0))
                });
            }
        } else {
            let ((code, fields, body), (role, server)) = (draw.request(), &mut servers[at]);
            let answer = server.call(signer, code, fields.clone(), &body);
            let (name, example) =
                (request::name(code).unwrap(), || format!("{fields} at the {role}"));
            let heard = std::mem::take(&mut server.heard);
            // Bytes received before the response body may belong to a request from the broker.
            judge.heard(name, &answer.body, example);
            let is_direct = code == request::CONSUME_MESSAGE_DIRECTLY;
            judge.heard(
                if is_direct { name } else { "a broker's request" },
                &heard[..heard.len() - answer.body.len()],
                example,
            );
        }
        dice = draw.dice;
    }
    judge.report.requests += REQUESTS;

    if !tenants.reply() {
        judge.hole("a reply misses its client".to_owned(), tenants.client.clone());
    }
    for (role, server) in &mut servers {
        server.call(signer, request::GET_BROKER_CLUSTER_INFO, json!({}), b"");
        judge.heard("a broker's request", &server.heard, || format!("the {role}"));
    }
    for (at, method, mut call) in open {
        let (role, front) = &mut fronts[at];
        front.read(&mut call, Duration::ZERO, |_| false);
        judge.heard(method, &call.heard, || format!("the {role}"));
    }
    drop((servers, fronts, producer));
    let after = tenants.picture();
    let changed =
        before.iter().filter(|(key, seen)| after[*key] != **seen).map(|(key, _)| key.clone());
    for (part, aspect) in Vec::from_iter(changed).into_iter().chain(tenants.disturbed()) {
        if judge.rights.may_change(&part) {
            judge.report.changed.insert(aspect);
        } else {
            let (key, text) = ((part.clone(), aspect), format!("{part:?}"));
            let kind = format!("a change of {}: {aspect}", text.split('(').next().unwrap());
            judge
                .hole(kind, format!("{text} from {:?} to {:?}", before.get(&key), after.get(&key)));
        }
    }
    gateways::remove(site, &tenants);
    tenants.remove(&user);
}
