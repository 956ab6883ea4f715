//! Requests that only the leader of a broker group can answer.
//!
//! Invariant: an election delays such a request and does not fail it, as long as its time limit allows. So a request
//! may arrive twice and must have the same effect then.

use std::time::Duration;

use raftmq_protocol::code::response;
use tokio::time::{Instant, sleep};

use super::error::ClientError;
use super::instance::Client;
use super::producer::{Next, Producer, classify};
use super::remote::{Answer, Ask};
use super::route::Routes;

/// The range of the pause between attempts.
const PAUSE_MIN: Duration = Duration::from_millis(5);
pub(super) const PAUSE_MAX: Duration = Duration::from_millis(100);
/// How many times a request is repeated that a broker refused for a reason other than not being the leader.
pub(super) const RETRIES: u32 = 1;

/// How long a request may take.
#[derive(Debug, Clone, Copy)]
pub(super) struct Limits {
    /// One attempt.
    pub attempt: Duration,
    /// All attempts together.
    pub whole: Duration,
}

/// The attempts of one request.
pub(super) struct Attempts<'a> {
    routes: &'a Routes,
    began: Instant,
    deadline: Instant,
    retries: u32,
    /// The number of attempts, with the present one.
    pub count: u32,
    refusals: u32,
    pause: Duration,
}

impl<'a> Attempts<'a> {
    /// The first attempt. A request that is refused, although there is a leader, is repeated `retries` times.
    pub(super) fn until(deadline: Instant, retries: u32, routes: &'a Routes) -> Attempts<'a> {
        let (began, pause) = (Instant::now(), PAUSE_MIN);
        Attempts { routes, began, deadline, retries, count: 1, refusals: 0, pause }
    }

    /// The time that is left.
    pub(super) fn left(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    /// Prepares the next attempt: waits, and looks the route up again unless it is newer than `generation`, which is
    /// zero if there was none.
    ///
    /// # Errors
    /// When there should be no other attempt.
    pub(super) async fn after(
        &mut self,
        error: ClientError,
        topic: &str,
        generation: u64,
    ) -> Result<(), ClientError> {
        let next = classify(&error);
        self.refusals += u32::from(matches!(next, Next::Retry));
        if matches!(next, Next::GiveUp) || self.refusals > self.retries {
            return Err(error);
        }
        tracing::debug!(topic, %error, attempts = self.count, "an attempt has failed");
        if Instant::now() + self.pause >= self.deadline {
            let (waited, attempts) = (self.began.elapsed(), self.count);
            return Err(ClientError::Budget { waited, attempts, last: Box::new(error) });
        }
        if self.count > 1 {
            sleep(self.pause).await;
            self.pause = (self.pause * 2).min(PAUSE_MAX);
        }
        self.count += 1;
        // Without a route, the next attempt looks it up anyway. If no name server answers, the old route stays in use,
        // which may be valid again.
        if generation > 0 && self.routes.refresh(topic, generation).await.is_err() {
            sleep(self.pause).await;
        }
        Ok(())
    }
}

impl Producer {
    /// As [`Client::ask_leader`], within the time limits of sends.
    pub(super) async fn ask_leader(
        &self,
        topic: &str,
        broker_name: &str,
        ask: &Ask,
    ) -> Result<Answer, ClientError> {
        let options = self.options();
        let limits = Limits { attempt: options.attempt_timeout, whole: options.send_timeout };
        self.client().ask_leader(topic, broker_name, ask, limits).await
    }
}

impl Client {
    /// Sends a request to the leader of a broker group. Returns its successful answer.
    pub(super) async fn ask_leader(
        &self,
        topic: &str,
        broker_name: &str,
        ask: &Ask,
        limits: Limits,
    ) -> Result<Answer, ClientError> {
        let deadline = Instant::now() + limits.whole;
        let mut attempts = Attempts::until(deadline, RETRIES, &self.shared.routes);
        loop {
            let limit = attempts.left().min(limits.attempt);
            let (asked, generation) = self.ask_leader_once(topic, broker_name, ask, limit).await;
            match asked.and_then(Answer::success) {
                Ok(answer) => return Ok(answer),
                Err(error) => attempts.after(error, topic, generation).await?,
            }
        }
    }

    /// Asks the leader of a broker group for messages, for which it may wait until `until`. `ask` gets the time that is
    /// left. The answer may come later than agreed by `margin`. It has messages or none.
    pub(super) async fn poll_leader(
        &self,
        topic: &str,
        broker_name: &str,
        until: Instant,
        margin: Duration,
        ask: impl Fn(Duration) -> Ask,
    ) -> Result<Answer, ClientError> {
        let mut attempts = Attempts::until(until, RETRIES, &self.shared.routes);
        loop {
            let left = attempts.left();
            let (ask, limit) = (ask(left), left + margin);
            let (asked, generation) = self.ask_leader_once(topic, broker_name, &ask, limit).await;
            let error = match asked {
                Ok(answer) if is_polled(answer.code()) => return Ok(answer),
                Ok(answer) => answer.refusal(),
                Err(error) => error,
            };
            attempts.after(error, topic, generation).await?;
        }
    }

    /// Sends a request to the leader of a broker group. Also returns the generation of the route by which it was found.
    async fn ask_leader_once(
        &self,
        topic: &str,
        broker_name: &str,
        ask: &Ask,
        limit: Duration,
    ) -> (Result<Answer, ClientError>, u64) {
        let route = match self.shared.routes.for_asking(topic).await {
            Ok(route) => route,
            Err(error) => return (Err(error), 0),
        };
        let asked = match route.leader(broker_name) {
            Ok(address) => self.shared.remote.ask_within(address, ask, limit).await,
            Err(error) => Err(error),
        };
        (asked, route.generation)
    }
}

/// Whether a request for messages with this answer was carried out.
fn is_polled(code: i32) -> bool {
    matches!(code, response::SUCCESS | response::PULL_NOT_FOUND | response::POLLING_TIMEOUT)
}
