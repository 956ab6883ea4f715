//! `userConnection`: who signs as a user, with which password, and when each password was last used.
//!
//! Invariant: the command fails unless every member has answered, so that no script takes silence for disuse.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use raftmq_client::{Admin, Ask, ClientError};
use raftmq_protocol::body::{PasswordKind, PasswordUse, UserConnections};
use raftmq_protocol::code::request;
use raftmq_protocol::fastjson::JsonBody as _;
use serde_json::{Value, json};

use crate::arguments::UserArgs;
use crate::common::old_passwords::success;
use crate::common::table::{left, render};
use crate::common::time::to_the_second;
use crate::common::{AdminError, groups_of, print};

/// What the members have said.
#[derive(Default)]
struct Survey {
    /// By group and member.
    reports: BTreeMap<(String, String), UserConnections>,
    /// The groups and members whose clients are unknown, each with the reason.
    unknown: Vec<String>,
}

pub async fn show(admin: &Admin, arguments: &UserArgs) -> Result<(), AdminError> {
    let survey = Survey::ask(admin, arguments).await?;
    if survey.unknown.is_empty() && !survey.reports.values().any(|it| it.has_user) {
        return Err(AdminError::NoUser(arguments.user.clone()));
    }
    let printed = print(&arguments.common, || survey.text(), || survey.json(&arguments.user));
    match survey.unknown.is_empty() {
        true => printed,
        false => Err(AdminError::Impossible(format!(
            "further clients may use these, so repeat the command later: {}",
            survey.unknown.join("; ")
        ))),
    }
}

async fn ask_member(
    admin: &Admin,
    address: &str,
    user: &str,
) -> Result<UserConnections, ClientError> {
    let ask = Ask::new(request::GET_USER_CONNECTIONS).with("username", user);
    success(admin.ask(address, &ask).await?)?.decode(UserConnections::decode)
}

impl Survey {
    /// Asks the given member, or all members of the cluster, including those that only their peers know.
    async fn ask(
        admin: &Admin,
        UserArgs { place, user, .. }: &UserArgs,
    ) -> Result<Survey, AdminError> {
        let mut survey = Survey::default();
        if let Some(address) = &place.broker {
            survey.add(ask_member(admin, address, user).await?);
            return Ok(survey);
        }
        let known = groups_of(admin, place).await?;
        let mut next =
            BTreeSet::from_iter(known.registered.values().flatten().map(|it| it.address.clone()));
        let (mut asked, mut errors) = (BTreeSet::new(), BTreeMap::new());
        while !next.is_empty() {
            let answers = join_all(next.iter().map(|it| ask_member(admin, it, user))).await;
            for (address, answer) in next.iter().zip(answers) {
                match answer {
                    Ok(report) => survey.add(report),
                    Err(error) => drop(errors.insert(address.clone(), error)),
                }
            }
            asked.append(&mut next);
            let addresses = survey.silent().into_values().flatten();
            next.extend(addresses.filter(|it| !asked.contains(*it)).cloned());
        }
        if survey.reports.is_empty()
            && let Some((_, error)) = errors.pop_first()
        {
            return Err(error.into());
        }
        let why = |address: Option<&String>| {
            address
                .and_then(|it| errors.get(it))
                .map_or("no answer".to_owned(), ToString::to_string)
        };
        let silent = survey.silent().into_iter();
        let mut unknown = Vec::from_iter(
            silent.map(|((group, member), at)| format!("{member} of {group} ({})", why(at))),
        );
        for group in known.registered.keys().chain(known.missing()) {
            if !survey.reports.keys().any(|(of, _)| of == group) {
                let first = known.registered.get(group).and_then(|it| it.first());
                unknown.push(format!("{group} ({})", why(first.map(|it| &it.address))));
            }
        }
        survey.unknown.append(&mut unknown);
        Ok(survey)
    }

    fn add(&mut self, report: UserConnections) {
        let key = (report.broker_name.clone(), report.member.clone());
        if !report.authenticates && !self.reports.contains_key(&key) {
            self.unknown.push(format!("{} of {} (it checks no signatures)", key.1, key.0));
        }
        self.reports.insert(key, report);
    }

    /// Returns the members that others know and that have not answered, each with its address if one is known.
    fn silent(&self) -> BTreeMap<(String, String), Option<&String>> {
        let mut silent = BTreeMap::new();
        for report in self.reports.values() {
            for (member, address) in &report.others {
                let known: &mut Option<_> =
                    silent.entry((report.broker_name.clone(), member.clone())).or_default();
                *known = known.or(address.as_ref());
            }
        }
        silent.retain(|key, _| !self.reports.contains_key(key));
        silent
    }

    fn last_use(&self, password: PasswordKind) -> Option<&PasswordUse> {
        let uses = self.reports.values().flat_map(|it| &it.last_uses);
        uses.filter(|it| it.password == password).max_by_key(|it| it.last_used_ms)
    }

    /// The groups get a rotation one after the other, so this is the earliest of their times.
    fn old_password_until_ms(&self) -> Option<i64> {
        self.reports.values().filter_map(|it| it.old_password_until_ms).min()
    }

    /// Returns the time since which no use can have been missed by a member that has answered.
    fn known_since_ms(&self) -> Option<i64> {
        self.reports.values().map(|it| it.since_ms).max()
    }

    fn is_partial(&self) -> bool {
        self.reports.values().any(|it| it.is_partial)
    }

    fn connections(&self) -> Vec<(&UserConnections, &PasswordUse)> {
        let all =
            self.reports.values().flat_map(|of| of.connections.iter().map(move |it| (of, it)));
        let mut all = Vec::from_iter(all);
        all.sort_by_key(|(_, it)| (it.password, &it.address));
        all
    }

    fn text(&self) -> String {
        let columns = [
            left("#Password", 9),
            left("#Protocol", 10),
            left("#Client", 21),
            left("#LastUsed", 19),
            left("#Broker Name", 16),
            left("#Member", 7),
        ];
        let row = |(of, it): (&UserConnections, &PasswordUse)| {
            vec![
                json!(it.password).as_str().unwrap_or_default().to_owned(),
                it.protocol.clone(),
                it.address.clone(),
                to_the_second(it.last_used_ms),
                of.broker_name.clone(),
                of.member.clone(),
            ]
        };
        let used = |password| match self.last_use(password) {
            Some(PasswordUse { last_used_ms, address, protocol, .. }) => {
                format!(
                    "was last used at {} by {address} ({protocol})",
                    to_the_second(*last_used_ms)
                )
            }
            None => "was not seen".to_owned(),
        };
        let mut lines = vec![format!("The current password {}.", used(PasswordKind::Current))];
        lines.push(match self.old_password_until_ms().map(to_the_second) {
            Some(until) => {
                format!("The old password is valid until {until}, and {}.", used(PasswordKind::Old))
            }
            None => "No old password is valid.".to_owned(),
        });
        lines.extend(self.known_since_ms().map(to_the_second).map(|since| {
            format!("A use before {since} may be unknown, because a member started then. Times are in UTC.")
        }));
        lines.extend(
            self.is_partial().then(|| "There are more connections than are listed.".to_owned()),
        );
        let table = render(&columns, &Vec::from_iter(self.connections().into_iter().map(row)));
        format!("{table}\n{}\n", lines.join("\n"))
    }

    fn json(&self, user: &str) -> Value {
        let connection = |(of, it): (&UserConnections, &PasswordUse)| {
            let mut value = json!(it);
            value["brokerName"] = json!(of.broker_name);
            value["member"] = json!(of.member);
            value
        };
        json!({
            "username": user,
            "oldPasswordUntilMs": self.old_password_until_ms(),
            "lastUse": {"current": self.last_use(PasswordKind::Current), "old": self.last_use(PasswordKind::Old)},
            "connections": Vec::from_iter(self.connections().into_iter().map(connection)),
            "hasMoreConnections": self.is_partial(),
            "knownSinceMs": self.known_since_ms(),
            "unknown": self.unknown,
        })
    }
}
