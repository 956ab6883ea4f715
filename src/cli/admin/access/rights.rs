//! `createAcl`, `updateAcl`, `deleteAcl`, `getAcl`, `listAcl` and `copyAcl`.

use raftmq_access::changes::RULES_MAX;
use raftmq_client::{Admin, ClientError};
use raftmq_protocol::body::{AclInfo, PolicyEntryInfo, PolicyInfo};
use serde_json::json;

use super::{first_result, on_each};
use crate::arguments::{
    CommonArgs, CopyAclArgs, DeleteAclArgs, GetAclArgs, ListAclArgs, UpdateAclArgs,
};
use crate::common::table::{left, render};
use crate::common::{AdminError, print};

/// Maximum total size of the rules in one command. Allows a hundred addresses in each of a user's rules.
const RULES_BYTES_MAX: usize = 2 << 20;

/// Implements both `createAcl` and `updateAcl`, which behave identically.
pub async fn update(
    admin: &Admin,
    arguments: &UpdateAclArgs,
    what: &str,
) -> Result<(), AdminError> {
    let UpdateAclArgs { common, place, subject, resources, actions, sources, decision } = arguments;
    // Each resource gets a copy of the actions and addresses.
    let text_bytes: usize =
        actions.iter().chain(sources).chain([decision]).map(|text| text.len() + 1).sum();
    if resources.len() > RULES_MAX || resources.len() * text_bytes > RULES_BYTES_MAX {
        let why = format!(
            "one command sets {RULES_MAX} rules at most, with {RULES_BYTES_MAX} bytes of actions and addresses: name \
             fewer resources"
        );
        return Err(ClientError::IllegalArgument(why).into());
    }
    let entry = |resource: &String| PolicyEntryInfo {
        actions: actions.clone(),
        decision: decision.clone(),
        resource: resource.clone(),
        source_ips: sources.clone(),
    };
    let entries = resources.iter().map(entry).collect();
    let acl = AclInfo {
        policies: vec![PolicyInfo { entries, policy_type: None }],
        subject: subject.clone(),
    };
    let update = async |address: &str| admin.update_acl(address, &acl).await;
    on_each(admin, common, place, what, update).await
}

pub async fn delete(admin: &Admin, arguments: &DeleteAclArgs) -> Result<(), AdminError> {
    let DeleteAclArgs { common, place, subject, resource } = arguments;
    let delete =
        async |address: &str| admin.delete_acl(address, subject, resource.as_deref()).await;
    on_each(admin, common, place, "delete acl to", delete).await
}

pub async fn get(admin: &Admin, arguments: &GetAclArgs) -> Result<(), AdminError> {
    let GetAclArgs { common, place, subject } = arguments;
    let found =
        first_result(admin, place, async |address| admin.acl(address, subject).await).await?;
    show(common, &found.into_iter().collect::<Vec<_>>())
}

pub async fn list(admin: &Admin, arguments: &ListAclArgs) -> Result<(), AdminError> {
    let ListAclArgs { common, place, subject, resource } = arguments;
    let listed = async |address: &str| {
        let acls = admin.acls(address, subject, resource).await?;
        Ok(Some(acls).filter(|acls| !acls.is_empty()))
    };
    show(common, &first_result(admin, place, listed).await?.unwrap_or_default())
}

pub async fn copy(admin: &Admin, arguments: &CopyAclArgs) -> Result<(), AdminError> {
    let CopyAclArgs { common, from, to, subjects } = arguments;
    let mut copied = Vec::new();
    for acl in admin.acls(from, "", "").await? {
        if subjects.is_empty() || subjects.contains(&acl.subject) {
            admin.update_acl(to, &acl).await?;
            copied.push(acl.subject);
        }
    }
    let line = |subject: &String| format!("copy acl of {subject} from {from} to {to} success.\n");
    print(common, || copied.iter().map(line).collect(), || json!({"subjects": copied}))
}

fn show(common: &CommonArgs, acls: &[AclInfo]) -> Result<(), AdminError> {
    let columns = [
        left("#Subject", 16),
        left("#PolicyType", 10),
        left("#Resource", 22),
        left("#Actions", 20),
        left("#SourceIp", 24),
        left("#Decision", 10),
    ];
    let mut rows = Vec::new();
    for acl in acls {
        for policy in &acl.policies {
            let list = |texts: &[String]| format!("[{}]", texts.join(", "));
            rows.extend(policy.entries.iter().map(|entry| {
                vec![
                    acl.subject.clone(),
                    policy.policy_type.clone().unwrap_or_default(),
                    entry.resource.clone(),
                    list(&entry.actions),
                    list(&entry.source_ips),
                    entry.decision.clone(),
                ]
            }));
        }
    }
    print(common, || render(&columns, &rows), || json!(acls))
}
