//! `importAcl`: takes the accounts of a RocketMQ 4 broker, which are in its file plain_acl.yml.
//!
//! Invariant: nobody may do more afterwards than before. What cannot be expressed is named and left out.

use std::path::Path;

use raftmq_base::output;
use raftmq_base::text_file;
use raftmq_client::Admin;
use raftmq_engine::access::account::subject;
use raftmq_protocol::body::{AclInfo, PolicyEntryInfo, PolicyInfo, UserInfo};
use raftmq_protocol::credentials::Secret;
use yaml_rust2::{Yaml, YamlLoader};

use super::{on_each, put_user};
use crate::admin::arguments::ImportAclArgs;
use crate::admin::common::AdminError;

/// The accounts of a file, and what was left out of them.
#[derive(Debug, Default, PartialEq, Eq)]
struct Accounts {
    users: Vec<(UserInfo, AclInfo)>,
    left_out: Vec<String>,
}

pub async fn run(admin: &Admin, arguments: &ImportAclArgs) -> Result<(), AdminError> {
    let ImportAclArgs { common, place, file } = arguments;
    let accounts = read(file)?;
    for what in &accounts.left_out {
        output::remark(format_args!("not taken: {what}"));
    }
    let import = async |address: &str| {
        for (user, acl) in &accounts.users {
            put_user(admin, address, user).await?;
            if !acl.policies.is_empty() {
                admin.update_acl(address, acl).await?;
            }
        }
        Ok(())
    };
    let what = format!("import of {} users to", accounts.users.len());
    on_each(admin, common, place, &what, import).await
}

fn read(file: &Path) -> Result<Accounts, AdminError> {
    let named = |source| AdminError::File { file: file.display().to_string(), source };
    let text = text_file::read(file).map_err(named)?;
    accounts(&text)
        .map_err(|reason| named(std::io::Error::new(std::io::ErrorKind::InvalidData, reason)))
}

fn accounts(text: &str) -> Result<Accounts, String> {
    let documents = YamlLoader::load_from_str(text).map_err(|error| error.to_string())?;
    let document = documents.first().ok_or("the file is empty")?;
    let mut accounts = Accounts::default();
    if document["globalWhiteRemoteAddresses"].as_vec().is_some_and(|list| !list.is_empty()) {
        let what = "globalWhiteRemoteAddresses: every client has to sign";
        accounts.left_out.push(what.to_owned());
    }
    let listed = document["accounts"].as_vec().ok_or("the file has no list `accounts`")?;
    for account in listed {
        let name = scalar(&account["accessKey"]).ok_or("an account has no accessKey")?;
        let secret = scalar(&account["secretKey"])
            .ok_or_else(|| format!("the account {name} has no secretKey"))?;
        if scalar(&account["whiteRemoteAddress"]).is_some_and(|address| !address.is_empty()) {
            let what = format!("whiteRemoteAddress of {name}: its clients have to sign");
            accounts.left_out.push(what);
        }
        let is_super = account["admin"].as_bool().unwrap_or(false);
        let kind = if is_super { "Super" } else { "Normal" };
        let user = UserInfo {
            password: Some(Secret::new(secret)),
            user_status: None,
            user_type: Some(kind.to_owned()),
            username: name.clone(),
        };
        let own = ["Topic", "Group"].iter().zip(["topicPerms", "groupPerms"]);
        let mut rules = Vec::new();
        for (resource, key) in own {
            for permission in account[key].as_vec().into_iter().flatten().filter_map(scalar) {
                let (named, allowed) = permission
                    .split_once('=')
                    .ok_or_else(|| format!("{key} of {name} has `{permission}` without `=`"))?;
                rules.push(rule(format!("{resource}:{}", named.trim()), allowed)?);
            }
        }
        let mut defaults = Vec::new();
        for (resource, key) in [("Topic:*", "defaultTopicPerm"), ("Group:*", "defaultGroupPerm")] {
            let allowed = scalar(&account[key]).unwrap_or_else(|| "DENY".to_owned());
            defaults.push(rule(resource.to_owned(), &allowed)?);
        }
        let policy = |entries: Vec<PolicyEntryInfo>, kind: &str| {
            let policy_type = Some(kind.to_owned());
            (!entries.is_empty()).then_some(PolicyInfo { entries, policy_type })
        };
        let policies = [policy(rules, "Custom"), policy(defaults, "Default")];
        let policies = policies.into_iter().flatten().filter(|_| !is_super).collect();
        accounts.users.push((user, AclInfo { policies, subject: subject(&name) }));
    }
    Ok(accounts)
}

/// The rule for a permission such as `PUB|SUB`.
fn rule(resource: String, permission: &str) -> Result<PolicyEntryInfo, String> {
    let mut actions = Vec::new();
    for part in permission.split('|').map(str::trim) {
        match part {
            "DENY" => {}
            "PUB" => actions.push("Pub"),
            "SUB" => actions.push("Sub"),
            "ANY" => actions.extend(["Pub", "Sub"]),
            other => return Err(format!("{resource} has the unknown permission `{other}`")),
        }
    }
    let decision = if actions.is_empty() { "Deny" } else { "Allow" };
    if actions.is_empty() {
        actions.push("All");
    }
    Ok(PolicyEntryInfo {
        actions: actions.into_iter().map(str::to_owned).collect(),
        decision: decision.to_owned(),
        resource,
        source_ips: Vec::new(),
    })
}

fn scalar(value: &Yaml) -> Option<String> {
    match value {
        Yaml::String(text) | Yaml::Real(text) => Some(text.clone()),
        Yaml::Integer(number) => Some(number.to_string()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    const FILE: &str = "
globalWhiteRemoteAddresses:
- 10.10.103.*
accounts:
- accessKey: RocketMQ
  secretKey: 12345678
  whiteRemoteAddress:
  admin: false
  defaultTopicPerm: DENY
  defaultGroupPerm: SUB
  topicPerms:
  - topicA=DENY
  - topicB=PUB|SUB
  groupPerms:
  - groupA=DENY
- accessKey: rocketmq2
  secretKey: 12345678
  whiteRemoteAddress: 192.168.1.*
  admin: true
";

    #[test]
    fn the_rights_stay_what_they_were() {
        let accounts = accounts(FILE).unwrap();
        let [(normal, acl), (king, none)] = &accounts.users[..] else { panic!("{accounts:?}") };
        assert_eq!(
            (normal.user_type.as_deref(), king.user_type.as_deref()),
            (Some("Normal"), Some("Super"))
        );
        assert_eq!(king.password, Some(Secret::new("12345678")));
        assert!(none.policies.is_empty());
        let rules = acl.policies.iter().flat_map(|policy| &policy.entries);
        let rules = rules
            .map(|rule| format!("{} {} {}", rule.resource, rule.actions.join("|"), rule.decision));
        let expected = [
            "Topic:topicA All Deny",
            "Topic:topicB Pub|Sub Allow",
            "Group:groupA All Deny",
            "Topic:* All Deny",
            "Group:* Sub Allow",
        ];
        assert_eq!(rules.collect::<Vec<_>>(), expected);
        assert_eq!(accounts.left_out.len(), 2);
    }

    #[test]
    fn what_is_wrong_is_named() {
        for (text, reason) in [
            ("", "empty"),
            ("a: 1", "no list `accounts`"),
            ("accounts:\n- secretKey: 1", "no accessKey"),
            ("accounts:\n- accessKey: u", "u has no secretKey"),
            ("accounts:\n- {accessKey: u, secretKey: 1, topicPerms: [t]}", "without `=`"),
            ("accounts:\n- {accessKey: u, secretKey: 1, topicPerms: [t=ALL]}", "`ALL`"),
        ] {
            let error = accounts(text).unwrap_err();
            assert!(error.contains(reason), "{error}");
        }
    }
}
