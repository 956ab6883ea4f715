//! `createUser`, `updateUser`, `deleteUser`, `getUser`, `listUser` and `copyUser`.

use raftmq_client::Admin;
use raftmq_protocol::body::UserInfo;
use raftmq_protocol::credentials::Secret;
use serde_json::json;

use super::{first_result, on_each, put_user};
use crate::arguments::{
    CommonArgs, CopyUserArgs, CreateUserArgs, ListUserArgs, UpdateUserArgs, UserArgs,
};
use crate::common::table::{left, render};
use crate::common::{AdminError, print};

pub async fn create(admin: &Admin, arguments: &CreateUserArgs) -> Result<(), AdminError> {
    let CreateUserArgs { common, place, user, password, kind } = arguments;
    let info = UserInfo {
        password: Some(Secret::new(password)),
        user_status: None,
        user_type: kind.clone(),
        username: user.clone(),
    };
    let create = async |address: &str| admin.create_user(address, &info).await;
    on_each(admin, common, place, "create user to", create).await
}

pub async fn update(admin: &Admin, arguments: &UpdateUserArgs) -> Result<(), AdminError> {
    let UpdateUserArgs { common, place, user, password, kind, status } = arguments;
    let info = UserInfo {
        password: password.as_ref().map(Secret::new),
        user_status: status.clone(),
        user_type: kind.clone(),
        username: user.clone(),
    };
    let update = async |address: &str| admin.update_user(address, &info).await;
    on_each(admin, common, place, "update user to", update).await
}

pub async fn delete(admin: &Admin, arguments: &UserArgs) -> Result<(), AdminError> {
    let UserArgs { common, place, user } = arguments;
    let delete = async |address: &str| admin.delete_user(address, user).await;
    on_each(admin, common, place, "delete user to", delete).await
}

pub async fn get(admin: &Admin, arguments: &UserArgs) -> Result<(), AdminError> {
    let UserArgs { common, place, user } = arguments;
    let found = first_result(admin, place, async |address| admin.user(address, user).await).await?;
    show(common, &[found.ok_or_else(|| AdminError::NoUser(user.clone()))?])
}

pub async fn list(admin: &Admin, arguments: &ListUserArgs) -> Result<(), AdminError> {
    let ListUserArgs { common, place, filter } = arguments;
    let listed = async |address: &str| {
        let users = admin.users(address, filter).await?;
        Ok(Some(users).filter(|users| !users.is_empty()))
    };
    show(common, &first_result(admin, place, listed).await?.unwrap_or_default())
}

pub async fn copy(admin: &Admin, arguments: &CopyUserArgs) -> Result<(), AdminError> {
    let CopyUserArgs { common, from, to, users } = arguments;
    let mut copied = Vec::new();
    for user in admin.users(from, "").await? {
        if !users.is_empty() && !users.contains(&user.username) {
            continue;
        }
        put_user(admin, to, &user).await?;
        copied.push(user.username);
    }
    let line = |user: &String| format!("copy user of {user} from {from} to {to} success.\n");
    print(common, || copied.iter().map(line).collect(), || json!({"users": copied}))
}

/// Prints users with their passwords masked. A forgotten password has to be reset.
fn show(common: &CommonArgs, users: &[UserInfo]) -> Result<(), AdminError> {
    let columns = [
        left("#UserName", 16),
        left("#Password", 22),
        left("#UserType", 22),
        left("#UserStatus", 22),
    ];
    let row = |user: &UserInfo| {
        let text = |value: &Option<String>| value.clone().unwrap_or_default();
        let secret = Secret::MASK.to_owned();
        vec![user.username.clone(), secret, text(&user.user_type), text(&user.user_status)]
    };
    let table = || render(&columns, &users.iter().map(row).collect::<Vec<_>>());
    let json = || {
        let one = |user: &UserInfo| {
            json!({
                "username": user.username,
                "userType": user.user_type,
                "userStatus": user.user_status,
            })
        };
        users.iter().map(one).collect()
    };
    print(common, table, json)
}
