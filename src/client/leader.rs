//! Requests that only a broker group's leader can serve, with retries across failovers.
//!
//! An election delays a request but does not fail it, as long as its timeout allows. Retries may deliver a request
//! twice, so requests must be idempotent.

use std::time::Duration;

use raftmq_protocol::code::response;
use tokio::time::{Instant, sleep};

use super::error::ClientError;
use super::instance::Client;
use super::producer::{Producer, RetryAction, classify};
use super::remote::{Answer, Ask};
use super::route::Routes;

/// Bounds of the backoff between attempts.
const PAUSE_MIN: Duration = Duration::from_millis(5);
pub(super) const PAUSE_MAX: Duration = Duration::from_millis(100);
/// Number of retries after a broker rejects a request for a reason other than not being the leader.
pub(super) const RETRIES: u32 = 1;

/// Timeouts of a request.
#[derive(Debug, Clone, Copy)]
pub(super) struct Timeouts {
    /// Timeout of one attempt.
    pub attempt: Duration,
    /// Total timeout across all attempts.
    pub whole: Duration,
}

/// Retry state of one request.
pub(super) struct Attempts<'a> {
    routes: &'a Routes,
    began: Instant,
    deadline: Instant,
    retries: u32,
    /// Number of attempts, including the current one.
    pub count: u32,
    refusals: u32,
    pause: Duration,
}

impl<'a> Attempts<'a> {
    /// Creates the retry state. A request that a leader rejects is retried up to `retries` times.
    pub(super) fn until(deadline: Instant, retries: u32, routes: &'a Routes) -> Attempts<'a> {
        let (began, pause) = (Instant::now(), PAUSE_MIN);
        Attempts { routes, began, deadline, retries, count: 1, refusals: 0, pause }
    }

    /// Returns the time left until the deadline.
    pub(super) fn left(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    /// Prepares the next attempt: backs off, then refreshes the route unless the cached one is newer than `generation`.
    /// `generation` is zero if the failed attempt had no route.
    ///
    /// # Errors
    /// When the error is not retryable, or the retries or the deadline are exhausted.
    pub(super) async fn after(
        &mut self,
        error: ClientError,
        topic: &str,
        generation: u64,
    ) -> Result<(), ClientError> {
        let next = classify(&error);
        self.refusals += u32::from(matches!(next, RetryAction::Retry));
        if matches!(next, RetryAction::GiveUp) || self.refusals > self.retries {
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
    /// Like [`Client::ask_leader`], with the producer's send timeouts.
    pub(super) async fn ask_leader(
        &self,
        topic: &str,
        broker_name: &str,
        ask: &Ask,
    ) -> Result<Answer, ClientError> {
        let options = self.options();
        let limits = Timeouts { attempt: options.attempt_timeout, whole: options.send_timeout };
        self.client().ask_leader(topic, broker_name, ask, limits).await
    }
}

impl Client {
    /// Sends a request to a broker group's leader, with retries. Returns the successful response.
    pub(super) async fn ask_leader(
        &self,
        topic: &str,
        broker_name: &str,
        ask: &Ask,
        limits: Timeouts,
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

    /// Long-polls a broker group's leader for messages until `until`. `ask` builds the request from the remaining time.
    /// `margin` is the grace period for a late response. The response may contain no messages.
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

    /// Sends one request to a broker group's leader. Also returns the generation of the route used.
    async fn ask_leader_once(
        &self,
        topic: &str,
        broker_name: &str,
        ask: &Ask,
        limit: Duration,
    ) -> (Result<Answer, ClientError>, u64) {
        let route = match self.shared.routes.for_leader_request(topic).await {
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

/// Returns whether a response code means that the poll completed, with or without messages.
fn is_polled(code: i32) -> bool {
    matches!(code, response::SUCCESS | response::PULL_NOT_FOUND | response::POLLING_TIMEOUT)
}
