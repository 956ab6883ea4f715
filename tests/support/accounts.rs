//! Helpers for clusters with authentication, and a user for the official clients.

use std::time::Duration;

use super::admin::Answer;
use super::poll;

/// A user's name and password: what its clients call access key and secret key.
pub type User = (&'static str, &'static str);

/// The initial super user.
pub const ROOT: User = ("root", "root-secret");
/// The user of official clients.
const CLIENT: User = ("client", "client-secret");
/// Enables authentication and authorization. The request with which tests find the leader needs no signature.
pub const SETTINGS: &str = "authenticationEnabled=true\nauthorizationEnabled=true\n\
                            initAuthenticationUser={\"username\":\"root\",\"password\":\"root-secret\"}\n\
                            innerClientAuthenticationCredentials={\"accessKey\":\"members\",\"secretKey\":\"m-secret\"}\n\
                            authenticationWhitelist=106\n";
/// Environment variable that turns authentication on or off for all suites.
const SWITCH: &str = "RAFTMQ_ACCOUNTS";
/// Timeout for creating a user. A new group reaches the required feature level much sooner.
const LIMIT: Duration = Duration::from_secs(20);
/// Environment variables that pass credentials to the suites.
const KEYS: [&str; 2] = ["RAFTMQ_ACCESS_KEY", "RAFTMQ_SECRET_KEY"];

/// What a user may do: resources, and actions on each of them.
pub type Rights = [(&'static str, &'static str)];

/// Returns the admin user for a cluster with these settings, or `None` without authentication.
pub fn operator(settings: &str) -> Option<User> {
    settings.contains("authenticationEnabled=true").then_some(ROOT)
}

/// Returns whether a suite runs with authentication: `usually`, unless the environment overrides it with `all` or
/// `none`.
pub fn are_on(usually: bool) -> bool {
    match std::env::var(SWITCH).as_deref() {
        Ok("all") => true,
        Ok("none") => false,
        Ok(other) => panic!("{SWITCH} is `all` or `none`, not `{other}`"),
        Err(_) => usually,
    }
}

/// Creates a user. `admin` runs a command on the cluster as its operator.
///
/// A new group raises its feature level, and accepts users, once all its members are up.
pub fn create_user(user: User, admin: impl Fn(&[&str]) -> Answer) {
    let place = ["-c", "RaftCluster", "-u", user.0];
    poll::until("the user is created", LIMIT, || {
        let answer = admin(&[&["createUser"], &place[..], &["-p", user.1]].concat());
        if answer.success() {
            return Some(());
        }
        assert!(answer.problem.contains("feature level"), "{answer:?}");
        // Other groups of the cluster may have the user already.
        admin(&[&["deleteUser"], &place[..]].concat());
        None
    });
}

/// Creates the user of official clients. `admin` runs a command on the cluster as its operator.
pub fn create_client(rights: &Rights, admin: impl Fn(&[&str]) -> Answer) {
    create_user(CLIENT, &admin);
    let run = |words: &[&str]| {
        let answer = admin(words);
        assert!(answer.success(), "{words:?}: {answer:?}");
    };
    let subject = format!("User:{}", CLIENT.0);
    let give = ["createAcl", "-c", "RaftCluster", "-d", "Allow", "-s", &subject];
    for &(resources, actions) in rights {
        run(&[&give[..], &["-r", resources, "-a", actions]].concat());
    }
}

/// Returns the environment variables with a suite's credentials.
pub fn keys(has_accounts: bool) -> Vec<(&'static str, &'static str)> {
    let keys = KEYS.into_iter().zip([CLIENT.0, CLIENT.1]);
    keys.filter(|_| has_accounts).collect()
}
