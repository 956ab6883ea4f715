//! An operator's work on the users of the first group: it deletes them, and rotates a password.

use std::time::Duration;

use raftmq_net::remoting::{ClientOptions, RemotingClient, RemotingCommand, signature};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::credentials::Credentials;
use tokio::time::Instant;

use super::{Clients, REQUEST_TIMEOUT, message};
use crate::clients::SECRET;
use crate::cluster::client_address;
use crate::features::Feature;
use crate::workload::operator::ask;

const REVOKED: &str = "no member serves a deleted user for longer than the manual says";
const NOT_DELIVERED: &str =
    "a waiting pull gets no message that was sent after its user's deletion";
const KEPT: &str = "both passwords are valid during a rotation, and the old one not after it";
/// How long a member may keep serving a deleted user. See `docs/deploy/security.md`.
const TRUSTED_FOR: Duration = Duration::from_secs(15);
/// How long a user's pull is awaited.
const PULL_TIMEOUT: Duration = Duration::from_secs(10);
/// The number of users that the operator deletes during the faults.
const DELETED_USERS: usize = 4;
/// The user whose password is rotated.
const ROTATED_USER: usize = DELETED_USERS;
/// The number of users that the operator may create.
pub(super) const USERS: usize = ROTATED_USER + 1;
/// How long an old password is kept: longer than a run, and than any jump of the clocks.
const KEPT_MS: u64 = 300 * 24 * 3_600_000;
const NEW_PASSWORD: &str = "new-password";

pub(super) fn about_user(code: i32, number: usize) -> RemotingCommand {
    RemotingCommand::request(code).with_ext("username", user_name(number))
}

fn user_name(number: usize) -> String {
    format!("user-{number}")
}

fn creation(number: usize) -> RemotingCommand {
    let body = format!(r#"{{"password":"{SECRET}","userType":"Super"}}"#);
    about_user(request::AUTH_CREATE_USER, number).with_body(body)
}

/// Returns the code with which a member answers a user's request.
async fn answer_to(
    user: &Credentials,
    member: &str,
    mut request: RemotingCommand,
    timeout: Duration,
) -> Option<i32> {
    signature::sign(&mut request, user);
    let client = RemotingClient::new(ClientOptions::default(), None);
    Some(client.invoke(member, request, timeout).await.ok()?.code)
}

/// A request that each member serves from its local state.
fn lookup() -> RemotingCommand {
    RemotingCommand::request(request::GET_ALL_TOPIC_CONFIG)
}

impl Clients {
    /// Creates and deletes some users, and then tries their credentials on random members.
    pub(super) async fn revoke_users(&self) {
        let mut deleted = Vec::new();
        for number in 0..DELETED_USERS {
            // One attempt each, because a repeated creation could arrive after the deletion.
            if self.ask(&self.any_member(0), creation(number), &[]).await.is_some()
                && self.goes_on(5_000).await
                && let Some(at) = self.delete_while_it_pulls(number).await
            {
                deleted.push((Credentials::new(user_name(number), SECRET), at));
            }
        }
        while !deleted.is_empty() && self.goes_on(500).await {
            let (user, deleted_at) = &deleted[self.below(deleted.len())];
            let (member, after) = (self.any_member(0), deleted_at.elapsed());
            let code = answer_to(user, &member, lookup(), REQUEST_TIMEOUT).await;
            if code == Some(response::SUCCESS) && after > TRUSTED_FOR {
                let what = format!("{member} serves {} after {after:?}", user.access_key);
                self.cluster.findings.report(REVOKED, what);
            }
        }
    }

    /// Gives a user a second password, drops the first, and tries both on random members meanwhile.
    pub(super) async fn rotate_password(&self) {
        let rotation = |keep_ms: u64| {
            about_user(request::ROTATE_PASSWORD, ROTATED_USER).with_ext("keepMs", keep_ms)
        };
        let [old, new] =
            [SECRET, NEW_PASSWORD].map(|it| Credentials::new(user_name(ROTATED_USER), it));
        if self.ask(&self.any_member(0), creation(ROTATED_USER), &[]).await.is_none() {
            return;
        }
        let keep = rotation(KEPT_MS).with_body(format!(r#"{{"password":"{NEW_PASSWORD}"}}"#));
        while self.ask(&self.any_member(0), keep.clone(), &[]).await.is_none() {
            if !self.goes_on(1_000).await {
                return;
            }
        }
        // A follower may not have applied the change yet.
        let leader = || self.cluster.leader(0).filter(|_| self.has_two_passwords());
        for user in [&old, &new, &old, &new] {
            if self.goes_on(500).await
                && let Some(member) = leader().map(|number| client_address(0, number))
                && answer_to(user, &member, lookup(), REQUEST_TIMEOUT).await
                    == Some(response::NO_PERMISSION)
                && leader().is_some_and(|number| client_address(0, number) == member)
            {
                self.cluster.findings.report(KEPT, format!("{member} refuses one of them"));
            }
        }
        if self.ask(&self.any_member(0), rotation(0), &[]).await.is_none() {
            return;
        }
        self.cluster.work.did(Feature::Rotation);
        let dropped_at = Instant::now();
        while self.goes_on(2_000).await {
            let (member, after) = (self.any_member(0), dropped_at.elapsed());
            let code = answer_to(&old, &member, lookup(), REQUEST_TIMEOUT).await;
            if code == Some(response::SUCCESS) && after > TRUSTED_FOR {
                self.cluster
                    .findings
                    .report(KEPT, format!("{member} takes the old one after {after:?}"));
            }
        }
    }

    fn has_two_passwords(&self) -> bool {
        let name = user_name(ROTATED_USER);
        self.leaders_state(|state| {
            state.accounts().get(&name).is_some_and(|it| it.previous.is_some())
        }) == Some(true)
    }

    /// Deletes a user while it waits at an empty topic of its own, and then sends the topic's first message. Returns
    /// the time of the deletion, if that succeeded.
    async fn delete_while_it_pulls(&self, number: usize) -> Option<Instant> {
        let (name, member) = (user_name(number), self.any_member(0));
        self.ask(&self.any_member(0), ask(&name, Some(1)), &[]).await;
        let (user, pull) =
            (Credentials::new(&name, SECRET), message::long_poll(&name, &name, 0, 0));
        let deleting = async {
            self.goes_on(500).await;
            self.ask(&self.any_member(0), about_user(request::AUTH_DELETE_USER, number), &[])
                .await?;
            let deleted_at = Instant::now();
            self.ask(&self.any_member(0), self.sending(&name, 0, &[]), &[]).await;
            Some(deleted_at)
        };
        let (code, deleted_at) =
            tokio::join!(biased; answer_to(&user, &member, pull, PULL_TIMEOUT), deleting);
        if code == Some(response::SUCCESS) {
            self.cluster.findings.report(NOT_DELIVERED, format!("{member} gives it to {name}"));
        }
        deleted_at
    }
}
