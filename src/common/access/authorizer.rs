//! Authenticates and authorizes requests.
//!
//! A client puts its user name in the field `AccessKey` and signs the request with the user's secret. Credentials from
//! the configuration are valid too: the initial user, and the internal user of brokers and name servers. A replicated
//! account of the same name overrides the initial user.
//!
//! Invariant: a request without a valid signature is not executed and leaves no state. Rejections use the code and
//! texts that RocketMQ's clients expect.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use raftmq_net::remoting::{RemotingCommand, signature};
use raftmq_protocol::code::response;
use raftmq_protocol::credentials::{Credentials, Secret, ServerCredentials};

use super::account::{Account, subject};
use super::accounts::Accounts;
use super::needs::{self, Need, to_change_cluster};
use super::password::{Password, PasswordId};
use super::principal::Principal;

/// The access control settings.
#[derive(Debug, Clone, Default)]
pub struct AuthorizerOptions {
    /// The cluster, if it is known.
    pub cluster: String,
    /// Whether clients must sign their requests.
    pub authenticates: bool,
    /// Whether clients' permissions are checked.
    pub authorizes: bool,
    /// The initial super user, defined in the configuration.
    pub first_user: Option<Credentials>,
    /// The internal credentials with which brokers and name servers sign.
    pub own: Option<ServerCredentials>,
    /// Requests that need no signature.
    pub open: BTreeSet<i32>,
    /// Requests that any authenticated user may send.
    pub open_to_users: BTreeSet<i32>,
}

/// Authenticates and authorizes requests.
#[derive(Debug, Clone, Default)]
pub struct Authorizer {
    options: AuthorizerOptions,
    first_user: Option<Arc<Account>>,
    /// The internal user, once for each valid secret.
    own: Vec<Arc<Account>>,
}

/// The identity of a request's sender.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Caller {
    /// The user name, or `None` if no authentication is required.
    pub name: Option<Arc<str>>,
    /// Whether the caller is a super user.
    pub is_super: bool,
    /// The password with which the user has signed, if that is known.
    pub password: Option<PasswordId>,
    /// When that password expires, if it is the previous one of a rotation.
    pub valid_until_ms: Option<i64>,
    account: Option<Arc<Account>>,
}

/// The reason why a request was denied.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{remark}")]
pub struct Denied {
    /// The response code.
    pub code: i32,
    pub remark: String,
    /// Whether authentication failed, as opposed to authorization.
    pub is_unknown: bool,
}

impl Denied {
    fn unknown(remark: impl Into<String>) -> Denied {
        Denied { code: response::NO_PERMISSION, remark: remark.into(), is_unknown: true }
    }

    pub(super) fn forbidden(remark: impl Into<String>) -> Denied {
        Denied { is_unknown: false, ..Denied::unknown(remark) }
    }

    pub(super) fn lacks(user: &str, need: &Need<'_>, from: IpAddr, reason: &str) -> Denied {
        let who = subject(user);
        Denied::forbidden(format!(
            "{who} has no permission to access {need} from {from}, {reason}."
        ))
    }
}

impl Caller {
    /// Returns a user who has signed with the current password of its account.
    pub fn user(name: &str, account: &Arc<Account>) -> Caller {
        let (name, is_super) = (Some(Arc::from(name)), account.is_super);
        let (password, account) = (Some(account.password.id()), Some(Arc::clone(account)));
        Caller { name, is_super, password, valid_until_ms: None, account }
    }

    /// Returns the anonymous caller used when authentication is disabled.
    pub fn anybody() -> Caller {
        Caller { is_super: true, ..Caller::default() }
    }

    /// Returns the user's account as JSON, without its secret.
    pub fn describe(&self) -> Option<String> {
        Some(self.account.as_ref()?.describe(self.name.as_ref()?))
    }
}

impl Authorizer {
    /// Returns a guard for these settings.
    pub fn new(options: AuthorizerOptions) -> Authorizer {
        let account = |secret: &Secret| Arc::new(Account::new(secret.clone(), true));
        let first_user = options.first_user.as_ref().map(|it| account(&it.secret_key));
        let own = options.own.iter().flat_map(ServerCredentials::secrets).map(account).collect();
        Authorizer { first_user, own, options }
    }

    /// Returns the settings.
    pub fn options(&self) -> &AuthorizerOptions {
        &self.options
    }

    /// Returns whether authentication is enabled.
    pub fn authenticates(&self) -> bool {
        self.options.authenticates
    }

    /// Returns the configured initial user, unless a stored account overrides it.
    pub fn first_user(&self, accounts: &Accounts) -> Option<(&str, &Arc<Account>)> {
        let name = self.options.first_user.as_ref()?.access_key.as_str();
        accounts.get(name).is_none().then_some((name, self.first_user.as_ref()?))
    }

    /// Authenticates and authorizes a request from the address `from`, for a server without the group's clock. It
    /// therefore accepts no previous password.
    ///
    /// # Errors
    /// When authentication or authorization fails.
    pub fn admit(
        &self,
        accounts: &Accounts,
        command: &RemotingCommand,
        from: IpAddr,
    ) -> Result<Caller, Denied> {
        let caller = self.signer(accounts, command, || i64::MAX)?;
        if self.needs_rights(command.code) {
            self.check_request(&caller, command, from)?;
        }
        Ok(caller)
    }

    /// Authenticates the sender of a request, if the request needs a signature. `now_ms` reads the group's clock.
    ///
    /// # Errors
    /// When authentication fails.
    pub fn signer(
        &self,
        accounts: &Accounts,
        command: &RemotingCommand,
        now_ms: impl FnOnce() -> i64,
    ) -> Result<Caller, Denied> {
        if !self.needs_signature(command.code) {
            return Ok(Caller { is_super: !self.options.authenticates, ..Caller::default() });
        }
        let name = command.ext_fields.get(signature::ACCESS_KEY).filter(|name| !name.is_empty());
        self.identify(accounts, name, now_ms, |it| signature::is_signed_with(command, it.secret()))
    }

    /// Returns whether requests with this code have to be signed.
    pub fn needs_signature(&self, code: i32) -> bool {
        self.options.authenticates && !self.options.open.contains(&code)
    }

    /// Returns whether requests with this code need authorization.
    pub fn needs_rights(&self, code: i32) -> bool {
        self.needs_signature(code)
            && self.options.authorizes
            && !self.options.open_to_users.contains(&code)
    }

    /// Returns the cluster's internal user if it signed the request. Needs no stored accounts.
    pub fn own_signer(&self, command: &RemotingCommand) -> Option<Caller> {
        let name = command.ext_fields.get(signature::ACCESS_KEY)?;
        self.own_user(name, |it| signature::is_signed_with(command, it.secret()))
    }

    /// Returns whether a user name and a password are the servers' credentials.
    pub fn are_own(&self, name: &str, password: PasswordId) -> bool {
        self.own_user(name, |it| it.id() == password).is_some()
    }

    fn is_own(&self, name: &str) -> bool {
        self.options.own.as_ref().is_some_and(|own| own.signing.access_key == name)
    }

    fn own_user(&self, name: &str, signed: impl Fn(&Password) -> bool) -> Option<Caller> {
        let account = self.own.iter().find(|it| self.is_own(name) && signed(&it.password))?;
        Some(Caller::user(name, account))
    }

    /// Looks up a user whom another server has authenticated without saying by which password. `was_super`
    /// distinguishes the cluster's internal user from an account of the same name.
    ///
    /// # Errors
    /// When the user is gone or disabled.
    pub fn vouched(
        &self,
        accounts: &Accounts,
        name: &str,
        was_super: bool,
    ) -> Result<Caller, Denied> {
        match self.own_user(name, |_| was_super) {
            Some(own) => Ok(own),
            None => self.of_accounts(accounts, name),
        }
    }

    /// Like [`Authorizer::vouched`], if `signed` can tell the password that the other server has accepted.
    ///
    /// # Errors
    /// When the user is gone or disabled, or that password is not valid.
    pub fn vouched_with_password(
        &self,
        accounts: &Accounts,
        name: &str,
        now_ms: impl FnOnce() -> i64,
        signed: impl Fn(&Password) -> bool,
    ) -> Result<Caller, Denied> {
        self.identify(accounts, Some(name), now_ms, signed).or_else(|denied| {
            // The servers' files may give the initial user different passwords.
            let first = self.first_user(accounts).filter(|(first, _)| *first == name);
            first.map(|(_, account)| Caller::user(name, account)).ok_or(denied)
        })
    }

    /// Returns a caller who was authenticated earlier, with its account as it is now.
    ///
    /// # Errors
    /// When the user is gone or disabled, or its password is not valid any more.
    pub fn renewed(
        &self,
        accounts: &Accounts,
        caller: &Caller,
        now_ms: impl FnOnce() -> i64,
    ) -> Result<Caller, Denied> {
        match (&caller.name, caller.password) {
            (None, _) => Ok(caller.clone()),
            (Some(name), None) => self.vouched(accounts, name, caller.is_super),
            (Some(name), Some(id)) => {
                self.identify(accounts, Some(name), now_ms, |it| it.id() == id)
            }
        }
    }

    /// Returns the principal used for per-message authorization of a request with this code.
    pub fn principal(&self, caller: &Caller, code: i32, from: IpAddr) -> Principal {
        match (&caller.name, &caller.account) {
            (Some(name), Some(account)) if !caller.is_super && self.needs_rights(code) => {
                Principal::user(Arc::clone(name), Arc::clone(account), from)
            }
            _ => Principal::UNRESTRICTED,
        }
    }

    /// Checks that a caller at `from` has the permissions that a request needs.
    ///
    /// # Errors
    /// The first missing permission.
    pub fn check_request(
        &self,
        caller: &Caller,
        command: &RemotingCommand,
        from: IpAddr,
    ) -> Result<(), Denied> {
        if caller.is_super || !self.options.authorizes {
            return Ok(());
        }
        let cluster = self.options.cluster.as_str();
        let needs = needs::of(command, cluster, caller.name.as_deref())
            .map_err(|error| Denied::forbidden(error.to_string()))?;
        match needs {
            Some(needs) => self.check(caller, &needs, from),
            None => self.check(caller, &[to_change_cluster(cluster)], from),
        }
    }

    /// Authenticates the named user. `signed` verifies the signature against a password. The clock is read only for a
    /// previous password.
    ///
    /// # Errors
    /// When authentication fails.
    pub fn identify(
        &self,
        accounts: &Accounts,
        name: Option<&str>,
        now_ms: impl FnOnce() -> i64,
        signed: impl Fn(&Password) -> bool,
    ) -> Result<Caller, Denied> {
        let Some(name) = name else {
            let remark =
                "the request is not signed: give the client an access key and a secret key";
            return Err(Denied::unknown(remark));
        };
        let wrong = || Denied::unknown("check signature failed.");
        let caller = match self.own_user(name, &signed) {
            Some(own) => return Ok(own),
            None if self.is_own(name) => self.of_accounts(accounts, name).map_err(|_| wrong())?,
            None => self.of_accounts(accounts, name)?,
        };
        let account = caller.account.as_deref().ok_or_else(wrong)?;
        if signed(&account.password) {
            return Ok(caller);
        }
        let previous =
            account.previous.as_ref().filter(|it| signed(&it.password)).ok_or_else(wrong)?;
        if account.previous_at(now_ms()).is_none() {
            return Err(Denied::unknown("check signature failed. The old password has expired."));
        }
        let (password, valid_until_ms) = (Some(previous.password.id()), Some(previous.until_ms));
        Ok(Caller { password, valid_until_ms, ..caller })
    }

    fn of_accounts(&self, accounts: &Accounts, name: &str) -> Result<Caller, Denied> {
        let first = || self.first_user(accounts).filter(|(first, _)| *first == name);
        match accounts.get(name).or_else(|| first().map(|(_, account)| account)) {
            Some(account) if account.is_enabled => Ok(Caller::user(name, account)),
            Some(_) => Err(Denied::unknown(format!("{} is disabled.", subject(name)))),
            None => Err(Denied::unknown(format!("{} is not found.", subject(name)))),
        }
    }

    fn check(&self, caller: &Caller, needs: &[Need<'_>], from: IpAddr) -> Result<(), Denied> {
        let (Some(name), Some(account)) = (&caller.name, &caller.account) else { return Ok(()) };
        for need in needs {
            account.allows(need, from).map_err(|reason| Denied::lacks(name, need, from, reason))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use raftmq_protocol::body::PolicyEntryInfo;
    use raftmq_protocol::code::request;

    use super::*;
    use crate::PreviousPassword;
    use crate::policy::Rule;

    fn authorizer() -> Authorizer {
        Authorizer::new(AuthorizerOptions {
            cluster: "c".into(),
            authenticates: true,
            authorizes: true,
            first_user: Some(Credentials::new("first", "f")),
            own: Some(Credentials::new("broker", "b").into()),
            open: [request::GET_BROKER_CLUSTER_INFO].into(),
            open_to_users: [request::GET_BROKER_CONFIG].into(),
        })
    }

    fn accounts() -> Accounts {
        let mut ann = Account::new(Secret::new("a"), false);
        ann.custom.push(
            Rule::read(&PolicyEntryInfo {
                actions: vec!["Pub".into()],
                decision: "Allow".into(),
                resource: "Topic:t".into(),
                source_ips: Vec::new(),
            })
            .unwrap(),
        );
        let mut accounts = Accounts::default();
        accounts.set("ann", Some(ann.clone()));
        accounts.set("gone", Some(Account { is_enabled: false, ..ann }));
        accounts
    }

    fn ask(code: i32, topic: &str, signer: Option<(&str, &str)>) -> Result<Caller, String> {
        let mut command = RemotingCommand::request(code).with_ext("topic", topic);
        if let Some((name, secret)) = signer {
            signature::sign(&mut command, &Credentials::new(name, secret));
        }
        let from = "10.0.0.1".parse().unwrap();
        authorizer().admit(&accounts(), &command, from).map_err(|denied| denied.remark)
    }

    #[test]
    fn only_signed_and_authorized_requests_are_accepted() {
        let send = request::SEND_MESSAGE;
        let ann = ask(send, "t", Some(("ann", "a"))).unwrap();
        assert_eq!((ann.name.as_deref(), ann.is_super), (Some("ann"), false));
        for (topic, signer, reason) in [
            ("t", None, "is not signed"),
            ("t", Some(("ann", "b")), "check signature failed."),
            ("t", Some(("bob", "a")), "User:bob is not found."),
            ("t", Some(("gone", "a")), "User:gone is disabled."),
            (
                "u",
                Some(("ann", "a")),
                "User:ann has no permission to access Topic:u from 10.0.0.1, no matched policies.",
            ),
            ("t", Some(("broker", "x")), "check signature failed."),
        ] {
            let refused = ask(send, topic, signer).unwrap_err();
            assert!(refused.contains(reason), "{refused}");
        }
    }

    #[test]
    fn denying_publish_still_allows_route_lookups_and_pulls() {
        let rule = |resource: &str, action: &str, decision: &str| {
            let (actions, source_ips) = (vec![action.into()], Vec::new());
            let (resource, decision) = (resource.into(), decision.into());
            Rule::read(&PolicyEntryInfo { actions, decision, resource, source_ips }).unwrap()
        };
        let custom = vec![rule("*", "All", "Allow"), rule("Topic:t", "Pub", "Deny")];
        let reader = Account { custom, ..Account::new(Secret::new("r"), false) };
        let reader = Caller::user("reader", &Arc::new(reader));
        let may = |code| {
            let command = RemotingCommand::request(code).with_ext("topic", "t");
            authorizer().check_request(&reader, &command, [0; 4].into()).is_ok()
        };
        assert!(may(request::GET_ROUTEINFO_BY_TOPIC) && may(request::PULL_MESSAGE));
        assert!(!may(request::SEND_MESSAGE));
    }

    #[test]
    fn a_user_authenticated_by_another_server_is_checked_against_local_accounts() {
        let vouched = |name, was_super| authorizer().vouched(&accounts(), name, was_super);
        assert!(!vouched("ann", true).unwrap().is_super);
        assert!(vouched("broker", true).unwrap().is_super);
        for refused in [("gone", false), ("bob", true), ("broker", false)] {
            assert!(vouched(refused.0, refused.1).is_err(), "{refused:?}");
        }
    }

    #[test]
    fn users_from_the_config_file_are_superusers() {
        for signer in [("first", "f"), ("broker", "b")] {
            assert!(ask(request::UPDATE_BROKER_CONFIG, "", Some(signer)).unwrap().is_super);
        }
        let mut changed = accounts();
        changed.set("first", Some(Account::new(Secret::new("new"), true)));
        assert!(authorizer().first_user(&changed).is_none(), "an account takes its place");
    }

    #[test]
    fn only_whitelisted_requests_skip_authentication_or_authorization() {
        assert!(!ask(request::GET_BROKER_CLUSTER_INFO, "", None).unwrap().is_super);
        assert!(ask(request::GET_BROKER_CONFIG, "", Some(("ann", "a"))).is_ok());
        assert!(ask(request::GET_BROKER_CONFIG, "", None).is_err());
        assert!(
            Authorizer::default()
                .admit(&accounts(), &RemotingCommand::request(25), [0; 4].into())
                .unwrap()
                .is_super
        );
    }

    #[test]
    fn a_previous_password_is_valid_until_its_end_also_for_an_earlier_caller() {
        let signer = |accounts: &Accounts, secret: &str, now_ms| {
            let mut command = RemotingCommand::request(request::SEND_MESSAGE);
            signature::sign(&mut command, &Credentials::new("ann", secret));
            authorizer().signer(accounts, &command, || now_ms)
        };
        let (mut accounts, new) = (accounts(), Account::new(Secret::new("new"), false));
        let earlier = signer(&accounts, "a", 0).unwrap();
        let previous = PreviousPassword { password: Password::new(Secret::new("a")), until_ms: 10 };
        accounts.set("ann", Some(Account { previous: Some(previous), ..new.clone() }));
        assert_eq!(signer(&accounts, "new", 10).unwrap().valid_until_ms, None);
        assert_eq!(signer(&accounts, "a", 9).unwrap().valid_until_ms, Some(10));
        assert!(signer(&accounts, "a", 10).is_err() && signer(&accounts, "b", 0).is_err());
        assert!(authorizer().renewed(&accounts, &earlier, || 9).is_ok());
        assert!(authorizer().renewed(&accounts, &earlier, || 10).is_err());
        accounts.set("ann", Some(new));
        assert!(authorizer().renewed(&accounts, &earlier, || 0).is_err());
    }

    #[test]
    fn another_server_cannot_vouch_for_a_password_that_an_account_lacks() {
        let vouched = |name, secret| {
            let id = Password::new(Secret::new(secret)).id();
            authorizer().vouched_with_password(&accounts(), name, || 0, |it| it.id() == id).is_ok()
        };
        assert!(vouched("ann", "a") && vouched("broker", "b") && vouched("first", "other"));
        assert!(!vouched("ann", "other") && !vouched("broker", "other"));
    }
}
