//! Commands for users, ACLs and the audit log.
//!
//! Each broker group has its own users, so that a command for a cluster goes to the leader of each group.

pub mod audit;
pub mod connections;
pub mod import;
mod new_password;
pub mod rights;
pub mod users;

use raftmq_client::{Admin, BrokerAddress, ClientError};
use raftmq_protocol::body::UserInfo;
use serde_json::json;

use crate::arguments::{BrokerSelectorArgs, CommonArgs};
use crate::common::{AdminError, brokers, change_each, print};

/// Applies a change on the leader of each group and prints their addresses.
async fn on_each(
    admin: &Admin,
    common: &CommonArgs,
    place: &BrokerSelectorArgs,
    what: &str,
    change: impl AsyncFn(&str) -> Result<(), ClientError>,
) -> Result<(), AdminError> {
    let change = async |broker: &BrokerAddress| Ok(change(&broker.address).await?);
    let changed = change_each(admin, place, false, change).await?;
    let told = changed.addresses();
    let line = |address| format!("{what} {address} success.\n");
    let table = || told.iter().map(line).collect();
    changed.complete().and(print(common, table, || json!({"brokers": told})))
}

/// Creates a user on a broker, or changes the one with this name.
async fn put_user(admin: &Admin, address: &str, user: &UserInfo) -> Result<(), ClientError> {
    match admin.user(address, &user.username).await? {
        Some(_) => admin.update_user(address, user).await,
        None => admin.create_user(address, user).await,
    }
}

/// Queries the group leaders in turn and returns the first result. All groups of a cluster have the same users.
async fn first_result<T>(
    admin: &Admin,
    place: &BrokerSelectorArgs,
    ask: impl AsyncFn(&str) -> Result<Option<T>, ClientError>,
) -> Result<Option<T>, AdminError> {
    for broker in brokers(admin, place, false).await? {
        if let Some(found) = ask(&broker.address).await? {
            return Ok(Some(found));
        }
    }
    Ok(None)
}
