//! Console sessions. Each has a cluster client that signs requests with its user's credentials.
//!
//! Invariant: brokers decide who may sign in. Anonymous sessions exist only if brokers require no authentication.
//! A session that no account has authenticated is opened only for a trusted address. Passwords stay in memory and are
//! dropped with their session.

use std::cell::RefCell;
use std::collections::HashMap;
use std::net::IpAddr;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use futures_util::future::join_all;
use http::StatusCode;
use raftmq_client::{Admin, Client, ClientError, ClientOptions, ClientSecurity};
use raftmq_net::trusted_networks::TrustedNetworks;
use raftmq_protocol::code::response;
use raftmq_protocol::credentials::Credentials;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};
use tokio_rustls::rustls::crypto::ring;

use super::api_error::ApiError;

/// Maximum number of sessions. Beyond it, the least recently used one is evicted.
const SESSIONS_MAX: usize = 256;
const UNUSED_MAX: Duration = Duration::from_secs(30 * 60);
const AGE_MAX: Duration = Duration::from_secs(12 * 3600);
/// Passwords are tried one at a time and this far apart, which makes guessing slow.
const SIGN_IN_INTERVAL: Duration = Duration::from_millis(500);
/// How long one call waits for servers that do not answer.
const TIMEOUT_BUDGET: Duration = Duration::from_secs(3);
const TOKEN_BYTES: usize = 32;

pub struct Sessions {
    options: ClientOptions,
    /// The client of all sessions without a user.
    unsigned: Client,
    by_token: RefCell<HashMap<String, Session>>,
    next_attempt: Mutex<Instant>,
}

#[derive(Clone)]
pub struct Session {
    pub user: Option<String>,
    client: Client,
    opened_at: Instant,
    used_at: Instant,
}

impl Session {
    /// Returns an admin client with a timeout budget for one call.
    pub fn admin(&self) -> Admin {
        Admin::for_a_command(&self.client, TIMEOUT_BUDGET)
    }
}

impl Sessions {
    pub async fn new(name_servers: &str) -> Result<Sessions, ClientError> {
        let options = ClientOptions::new(name_servers).with_instance_name("console");
        let unsigned = Client::start(options.clone()).await?;
        let next_attempt = Mutex::new(Instant::now());
        Ok(Sessions { options, unsigned, by_token: RefCell::default(), next_attempt })
    }

    /// Opens a session if the brokers let its user in, and returns its token.
    pub async fn open(
        &self,
        credentials: Option<Credentials>,
        browser: IpAddr,
        networks: &TrustedNetworks,
    ) -> Result<String, ApiError> {
        let user = credentials.as_ref().map(|credentials| credentials.access_key.clone());
        let client = match credentials {
            None => self.unsigned.clone(),
            Some(credentials) => {
                self.await_turn().await;
                let security = ClientSecurity::default().with_credentials(credentials);
                Client::start_secured(self.options.clone(), security).await?
            }
        };
        let session = Session { user, client, opened_at: Instant::now(), used_at: Instant::now() };
        let admin = session.admin();
        let mut verified = verify_user(&admin).await;
        if verified.is_ok() && !networks.trusts(browser) {
            // A broker without accounts takes any name and password.
            match all_have_accounts(&admin).await {
                Ok(true) if session.user.is_some() => {}
                Ok(_) => networks.check(browser).map_err(|untrusted| {
                    ApiError::forbidden(format!(
                        "{untrusted} (raftmq console takes it as --trustedNetworks)"
                    ))
                })?,
                Err(error) => verified = Err(error),
            }
        }
        match verified {
            Ok(()) => self.keep(session),
            // Hide the broker's error text, which would reveal which users exist.
            Err(refusal) if refusal.status == StatusCode::FORBIDDEN => Err(ApiError::new(
                StatusCode::UNAUTHORIZED,
                "wrong user or password, or the user lacks the right Get on the cluster",
            )),
            Err(refusal) => Err(refusal),
        }
    }

    pub fn find(&self, token: &str) -> Result<Session, ApiError> {
        self.expire();
        let mut sessions = self.by_token.borrow_mut();
        let session = sessions.get_mut(token);
        let session = session.ok_or_else(|| ApiError::new(StatusCode::UNAUTHORIZED, "sign in"))?;
        session.used_at = Instant::now();
        Ok(session.clone())
    }

    pub fn close(&self, token: &str) {
        self.by_token.borrow_mut().remove(token);
    }

    /// Ends the sessions whose time is over.
    pub fn expire(&self) {
        self.by_token.borrow_mut().retain(|_, session| {
            session.used_at.elapsed() < UNUSED_MAX && session.opened_at.elapsed() < AGE_MAX
        });
    }

    async fn await_turn(&self) {
        let mut next_attempt = self.next_attempt.lock().await;
        sleep_until(*next_attempt).await;
        *next_attempt = Instant::now() + SIGN_IN_INTERVAL;
    }

    #[allow(
        deprecated,
        reason = "that is about key exchanges, and only random numbers are used here"
    )]
    fn keep(&self, session: Session) -> Result<String, ApiError> {
        let mut random = [0; TOKEN_BYTES];
        ring::default_provider().secure_random.fill(&mut random).map_err(|_| {
            ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, "the system random generator failed")
        })?;
        let token = URL_SAFE_NO_PAD.encode(random);
        let mut sessions = self.by_token.borrow_mut();
        if sessions.len() >= SESSIONS_MAX {
            let oldest = sessions.values().map(|session| session.used_at).min();
            sessions.retain(|_, session| Some(session.used_at) != oldest);
        }
        sessions.insert(token.clone(), session);
        Ok(token)
    }
}

/// Verifies access: at least one broker must accept the user and none may reject it. Name servers prove nothing,
/// because they may not require authentication.
async fn verify_user(admin: &Admin) -> Result<(), ApiError> {
    let brokers = admin.brokers(None).await?;
    let answers = join_all(brokers.iter().map(|broker| admin.raft_status(&broker.address))).await;
    let weight = |answer: &Result<_, ClientError>| match answer {
        Err(error) if error.code() == Some(response::NO_PERMISSION) => 2,
        Ok(_) => 1,
        Err(_) => 0,
    };
    let none = || ApiError::new(StatusCode::BAD_GATEWAY, "no broker is registered: start one");
    answers.into_iter().max_by_key(weight).ok_or_else(none)??;
    Ok(())
}

/// Returns whether every broker that answers has accounts. Fails if none answers, or if one refuses the user.
async fn all_have_accounts(admin: &Admin) -> Result<bool, ApiError> {
    let brokers = admin.brokers(None).await?;
    let mut all = None;
    for answer in join_all(brokers.iter().map(|broker| admin.broker_config(&broker.address))).await
    {
        match answer {
            Ok(config) => {
                let has_accounts =
                    config.get("authenticationEnabled").is_some_and(|it| it == "true");
                *all.get_or_insert(true) &= has_accounts;
            }
            Err(error) if error.code() == Some(response::NO_PERMISSION) => return Err(error.into()),
            Err(_) => {}
        }
    }
    all.ok_or_else(|| ApiError::new(StatusCode::BAD_GATEWAY, "no broker answers: try again"))
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    /// Sessions whose name server is never asked.
    async fn sessions() -> Sessions {
        let name_server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        Sessions::new(&name_server.local_addr().unwrap().to_string()).await.unwrap()
    }

    fn open(sessions: &Sessions) -> String {
        let (client, now) = (sessions.unsigned.clone(), Instant::now());
        sessions.keep(Session { user: None, client, opened_at: now, used_at: now }).unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_console_session_expires_on_idle_timeout_or_maximum_age() {
        let sessions = sessions().await;
        let (used, unused, begin) = (open(&sessions), open(&sessions), Instant::now());
        while begin.elapsed() < AGE_MAX {
            assert!(sessions.find(&used).is_ok());
            let is_kept = sessions.by_token.borrow().contains_key(&unused);
            assert_eq!(is_kept, begin.elapsed() < UNUSED_MAX);
            advance(UNUSED_MAX / 2).await;
        }
        assert!(sessions.find(&used).is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn the_least_recently_used_session_is_evicted_at_the_limit() {
        let sessions = sessions().await;
        let (used, unused) = (open(&sessions), open(&sessions));
        for _ in 0..SESSIONS_MAX {
            advance(Duration::from_millis(1)).await;
            assert!(sessions.find(&used).is_ok());
            open(&sessions);
        }
        assert!(sessions.find(&unused).is_err());
        assert_eq!(sessions.by_token.borrow().len(), SESSIONS_MAX);
    }
}
