//! `createUser`, `updateUser`, `deleteUser`, `getUser`, `listUser` and `copyUser`.

use raftmq_base::output;
use raftmq_client::{Admin, Answer};
use raftmq_protocol::body::{UserDetails, UserInfo};
use raftmq_protocol::credentials::Secret;
use serde_json::json;

use super::{first_result, new_password, on_each, put_user};
use crate::arguments::{
    CommonArgs, CopyUserArgs, CreateUserArgs, ListUserArgs, UpdateUserArgs, UserArgs,
};
use crate::common::old_passwords;
use crate::common::table::{left, render};
use crate::common::time::to_the_second;
use crate::common::{AdminError, print};

pub async fn create(admin: &Admin, arguments: &CreateUserArgs) -> Result<(), AdminError> {
    let CreateUserArgs { common, place, user, password, kind } = arguments;
    let password = match password {
        Some(given) => Secret::new(given),
        None => new_password::read(admin, user)?,
    };
    let info = UserInfo {
        password: Some(password),
        user_status: None,
        user_type: kind.clone(),
        username: user.clone(),
    };
    let create = async |address: &str| admin.create_user(address, &info).await;
    on_each(admin, common, place, "create user to", create).await
}

pub async fn update(admin: &Admin, arguments: &UpdateUserArgs) -> Result<(), AdminError> {
    let UpdateUserArgs {
        common,
        place,
        user,
        password,
        kind,
        status,
        keep_old_password,
        drop_old_password,
    } = arguments;
    // Scripts change the type or the status in loops that read standard input themselves.
    let needs_password =
        keep_old_password.is_some() || (kind.is_none() && status.is_none() && !drop_old_password);
    let password = match password {
        None if needs_password => Some(new_password::read(admin, user)?),
        given => given.as_ref().map(Secret::new),
    };
    let info = UserInfo {
        password,
        user_status: status.clone(),
        user_type: kind.clone(),
        username: user.clone(),
    };
    let details = UserDetails { info, old_password: None };
    let update = async |address: &str| match keep_old_password {
        Some(kept) => {
            let keep_ms = i64::try_from(kept.as_millis()).unwrap_or(i64::MAX);
            let answer = old_passwords::rotate(admin, address, &details, keep_ms).await?;
            output::diagnostic(format_args!("admin: {address}: {}", old_password_state(&answer)));
            Ok(())
        }
        None if *drop_old_password => {
            old_passwords::rotate(admin, address, &details, 0).await.map(drop)
        }
        None => admin.update_user(address, &details.info).await,
    };
    on_each(admin, common, place, "update user to", update).await
}

/// Says what a rotation has left of the old password.
fn old_password_state(answer: &Answer) -> String {
    match answer.number("untilMs") {
        Ok(_) if answer.text("isServersSecret") == Some("true") => {
            "warning: the old password is also the servers' \
            secret, and stays valid until innerClientAuthenticationCredentials names another"
                .to_owned()
        }
        Ok(until_ms) => format!("the old password is valid until {} UTC", to_the_second(until_ms)),
        Err(_) => "warning: the user had this password already, and no old one is valid".to_owned(),
    }
}

pub async fn delete(admin: &Admin, arguments: &UserArgs) -> Result<(), AdminError> {
    let UserArgs { common, place, user } = arguments;
    let delete = async |address: &str| admin.delete_user(address, user).await;
    on_each(admin, common, place, "delete user to", delete).await
}

pub async fn get(admin: &Admin, arguments: &UserArgs) -> Result<(), AdminError> {
    let UserArgs { common, place, user } = arguments;
    let found =
        first_result(admin, place, async |address| old_passwords::user(admin, address, user).await)
            .await?;
    show(common, &[found.ok_or_else(|| AdminError::NoUser(user.clone()))?])
}

pub async fn list(admin: &Admin, arguments: &ListUserArgs) -> Result<(), AdminError> {
    let ListUserArgs { common, place, filter } = arguments;
    let listed = async |address: &str| {
        let users = old_passwords::users(admin, address, filter).await?;
        Ok(Some(users).filter(|users| !users.is_empty()))
    };
    show(common, &first_result(admin, place, listed).await?.unwrap_or_default())
}

pub async fn copy(admin: &Admin, arguments: &CopyUserArgs) -> Result<(), AdminError> {
    let CopyUserArgs { common, from, to, users } = arguments;
    let mut copied = Vec::new();
    for UserDetails { info: user, old_password } in old_passwords::users(admin, from, "").await? {
        if !users.is_empty() && !users.contains(&user.username) {
            continue;
        }
        match &old_password {
            Some(old) => old_passwords::copy(admin, to, &user, old).await?,
            None => put_user(admin, to, &user).await?,
        }
        copied.push(user.username);
    }
    let line = |user: &String| format!("copy user of {user} from {from} to {to} success.\n");
    print(common, || copied.iter().map(line).collect(), || json!({"users": copied}))
}

/// Prints users with their passwords masked. A forgotten password has to be reset.
fn show(common: &CommonArgs, users: &[UserDetails]) -> Result<(), AdminError> {
    let columns = [
        left("#UserName", 16),
        left("#Password", 22),
        left("#UserType", 22),
        left("#UserStatus", 22),
    ];
    let row = |UserDetails { info: user, .. }: &UserDetails| {
        let text = |value: &Option<String>| value.clone().unwrap_or_default();
        let secret = Secret::MASK.to_owned();
        vec![user.username.clone(), secret, text(&user.user_type), text(&user.user_status)]
    };
    let table = || render(&columns, &users.iter().map(row).collect::<Vec<_>>());
    let json = || {
        let one = |UserDetails { info: user, old_password }: &UserDetails| {
            let mut shown = json!({
                "username": user.username,
                "userType": user.user_type,
                "userStatus": user.user_status,
            });
            if let Some(old) = old_password {
                shown["oldPasswordUntilMs"] = old.until_ms.into();
            }
            shown
        };
        users.iter().map(one).collect()
    };
    print(common, table, json)
}
