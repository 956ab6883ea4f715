//! The requests that read and change users together with the old passwords of their rotations.

use raftmq_client::{Admin, Answer, Ask, ClientError};
use raftmq_protocol::body::{OldPassword, UserDetails, UserInfo};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::fastjson::{self, JsonBody as _};

/// Returns a user, if it exists.
pub async fn user(
    admin: &Admin,
    address: &str,
    name: &str,
) -> Result<Option<UserDetails>, ClientError> {
    let ask =
        Ask::new(request::AUTH_GET_USER).with("username", name).with(UserDetails::WANTED, true);
    let answer = admin.ask(address, &ask).await?.success()?;
    (!answer.body().is_empty()).then(|| answer.decode(UserDetails::decode)).transpose()
}

/// Returns the users whose name contains `filter`.
pub async fn users(
    admin: &Admin,
    address: &str,
    filter: &str,
) -> Result<Vec<UserDetails>, ClientError> {
    let ask =
        Ask::new(request::AUTH_LIST_USER).with("filter", filter).with(UserDetails::WANTED, true);
    let answer = admin.ask(address, &ask).await?.success()?;
    answer.decode(|body| fastjson::decode(body, "list of users"))
}

/// Gives a broker a user of another group with both of its passwords, in one change.
pub async fn copy(
    admin: &Admin,
    to: &str,
    user: &UserInfo,
    old: &OldPassword,
) -> Result<(), ClientError> {
    if old.password.is_none() {
        let why = "only a super user can copy users: authenticate as one".to_owned();
        return Err(ClientError::IllegalArgument(why));
    }
    let details = UserDetails { info: user.clone(), old_password: Some(old.clone()) };
    rotate(admin, to, &details, old.left_ms).await.map(drop)
}

/// Changes a user, and keeps its old password for `keep_ms`. An earlier release would take a plain update with further
/// fields for an immediate change, so this is a request of its own.
pub async fn rotate(
    admin: &Admin,
    address: &str,
    user: &UserDetails,
    keep_ms: i64,
) -> Result<Answer, ClientError> {
    let ask = Ask::new(request::ROTATE_PASSWORD)
        .with("username", &user.info.username)
        .with("keepMs", keep_ms)
        .with_body(user.encode());
    success(admin.ask(address, &ask).await?)
}

/// Like [`Answer::success`], with advice if the broker does not know the request.
pub fn success(mut answer: Answer) -> Result<Answer, ClientError> {
    let is_unknown = answer.code() == response::REQUEST_CODE_NOT_SUPPORTED;
    if let Some(remark) = &mut answer.command.remark
        && is_unknown
        && remark.ends_with("not supported")
    {
        "the broker runs an earlier release: upgrade all members of its group".clone_into(remark);
    }
    answer.success()
}
