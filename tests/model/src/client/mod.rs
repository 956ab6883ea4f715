//! A client for remoting and gRPC. It finds the leader, and distinguishes rejections from unknown outcomes.
//!
//! Invariant: when a call returns, none of its attempts can still take effect. To ensure that, the client waits for
//! [`Setup::linger_ms`] after an unknown outcome.

mod grpc;
pub mod remoting;

use crate::model::{CheckResult, Outcome, Rejection, Span, violation};
use crate::names::Names;
use crate::wire::proto::Proto;
use crate::wire::record::{Properties, Record};
use crate::{Cluster, Frame, GrpcCall, Setup};

pub use self::remoting::{TOOLS_GROUP, pull_request};

const GET_BROKER_CLUSTER_INFO: i32 = 106;
const GRPC_OK: i32 = 20_000;
const MESSAGE_NOT_FOUND: i32 = 40_401;
/// Retriable codes, which leave the outcome unknown: busy, replication timeout, no leader, flow control.
const UNKNOWN_CODES: [i32; 11] = [2, 10, 11, 12, 14, 215, 42_900, 50_002, 50_400, 50_401, 50_402];
/// Error codes that count as unknown outcomes during a fault: internal errors, and a topic without a route. As in
/// RocketMQ, a name server has no route while all members are down.
const FAULT_CODES: [i32; 3] = [1, 40_402, 50_001];

pub const TIMEOUT_MS: i64 = 10_000;
/// The time after which a gRPC front end retries a request that got no response.
const REPEATED_AFTER_MS: i64 = 2_000;
/// The minimum long polling timeout of gRPC. A front end waits `POLL_MARGIN_MS` longer for the broker's response.
const POLL_MS: i64 = 5_000;
const POLL_MARGIN_MS: i64 = 1_000;
const RETRY_PAUSE_MS: i64 = 300;
/// The maximum number of unknown outcomes per sequence. With more, the cluster counts as broken.
const UNKNOWN_MAX: u32 = 30;

/// A popped message and its receipt handle.
#[derive(Debug, Clone)]
pub struct Delivery {
    pub record: Record,
    pub handle: String,
}

/// A message for either protocol. Its properties are those of remoting.
pub struct Outgoing {
    pub body: String,
    pub properties: Properties,
}

pub struct Client<'a, C> {
    pub cluster: &'a C,
    pub setup: &'a Setup,
    pub names: Names,
    pub broker_name: String,
    /// The members' addresses, the leader first.
    members: Vec<String>,
    found_ms: Option<i64>,
    /// Selects the member and the front end for calls that any of them can serve.
    turn: usize,
    /// The number of calls with an unknown outcome. `doubted_ms` is the latest time at which one may have taken effect.
    pub unknown: u32,
    pub doubted_ms: i64,
}

impl<'a, C: Cluster> Client<'a, C> {
    pub fn new(cluster: &'a C, setup: &'a Setup, names: Names, turn: usize) -> Client<'a, C> {
        let (broker_name, members) = (String::new(), Vec::new());
        Client {
            cluster,
            setup,
            names,
            broker_name,
            members,
            found_ms: None,
            turn,
            unknown: 0,
            doubted_ms: 0,
        }
    }

    pub fn since(&self, from_ms: i64) -> Span {
        Span { from_ms, to_ms: self.cluster.now_ms() }
    }

    /// Fetches the members from the name server, unless the cached list is still valid.
    async fn find_members(&mut self) -> CheckResult {
        let began_ms = self.cluster.now_ms();
        if self.found_ms.is_some_and(|at_ms| !self.cluster.was_disturbed_since(at_ms)) {
            return Ok(());
        }
        loop {
            let (request, asked_ms) = (Frame::new(GET_BROKER_CLUSTER_INFO), self.cluster.now_ms());
            let answer = self.cluster.remoting(&self.setup.name_server, &request, TIMEOUT_MS).await;
            let info = answer.unwrap_or_default().json();
            let group = info["brokerAddrTable"].as_object().and_then(|all| all.iter().next());
            if let Some((name, group)) =
                group.filter(|(_, all)| all["brokerAddrs"]["0"].is_string())
            {
                let addresses = group["brokerAddrs"].as_object().into_iter().flatten();
                self.members =
                    addresses.filter_map(|(_, one)| Some(one.as_str()?.to_owned())).collect();
                (self.broker_name, self.found_ms) = (name.clone(), Some(asked_ms));
            }
            if !self.members.is_empty() {
                return Ok(());
            }
            if self.cluster.now_ms() > began_ms + self.setup.patience_ms {
                return violation("no-route", "the name server names no leader");
            }
            self.cluster.sleep(RETRY_PAUSE_MS).await;
        }
    }

    fn is_unknown(&self, code: i32, began_ms: i64) -> bool {
        UNKNOWN_CODES.contains(&code)
            || (FAULT_CODES.contains(&code) && self.cluster.was_disturbed_since(began_ms))
    }

    /// Sends a request once. Codes in `successes` also count as success.
    async fn attempt(
        &mut self,
        request: &Frame,
        member: usize,
        successes: &[i32],
    ) -> CheckResult<Outcome<Frame>> {
        self.find_members().await?;
        let (address, began_ms) =
            (&self.members[member % self.members.len()], self.cluster.now_ms());
        let answer = self.cluster.remoting(address, request, TIMEOUT_MS).await;
        let answer = answer.filter(|answer| !self.is_unknown(answer.code, began_ms));
        let answer = answer.map(|answer| match answer.code {
            code if code == 0 || successes.contains(&code) => Ok(answer),
            code => Err(Rejection { code, remark: answer.remark }),
        });
        if answer.is_none() {
            self.found_ms = None;
        }
        Ok(Outcome { span: self.since(began_ms), doubt: None, answer })
    }

    /// Records that the call may have had effects that its response does not show.
    async fn doubt<T>(&mut self, outcome: &mut Outcome<T>, lingers: bool) -> CheckResult {
        if outcome.answer.is_none() {
            (self.unknown, self.turn) = (self.unknown + 1, self.turn + 1);
        }
        if self.unknown > UNKNOWN_MAX {
            return violation(
                "no-answers",
                format!("{} calls have an unknown outcome", self.unknown),
            );
        }
        if lingers {
            self.cluster.sleep(self.setup.linger_ms).await;
        }
        outcome.doubt = Some(self.since(outcome.span.from_ms));
        self.doubted_ms = self.cluster.now_ms();
        Ok(())
    }

    /// Sends a request to any member, and asks for no response.
    pub async fn oneway(&mut self, request: Frame) -> CheckResult {
        self.attempt(&Frame { is_oneway: true, ..request }, self.turn, &[]).await.map(drop)
    }

    /// Sends a state-changing request to any member.
    async fn write(&mut self, request: &Frame, successes: &[i32]) -> CheckResult<Outcome<Frame>> {
        self.write_to(self.turn, request, successes).await
    }

    async fn write_to(
        &mut self,
        member: usize,
        request: &Frame,
        successes: &[i32],
    ) -> CheckResult<Outcome<Frame>> {
        let mut outcome = self.attempt(request, member, successes).await?;
        if outcome.answer.is_none() {
            self.doubt(&mut outcome, true).await?;
        }
        Ok(outcome)
    }

    /// Sends a read-only request to the leader, retrying until it gets a definite response.
    pub async fn read(
        &mut self,
        request: &Frame,
        successes: &[i32],
    ) -> CheckResult<Outcome<Frame>> {
        let began_ms = self.cluster.now_ms();
        loop {
            let outcome = self.attempt(request, 0, successes).await?;
            if outcome.answer.is_some() {
                return Ok(outcome);
            }
            if self.cluster.now_ms() > began_ms + TIMEOUT_MS + self.setup.patience_ms {
                return violation("no-answers", format!("request {} gets none", request.code));
            }
            self.cluster.sleep(RETRY_PAUSE_MS).await;
        }
    }

    /// Sends an admin request to the leader, retrying until it gets a definite response.
    pub async fn retry_request(&mut self, request: &Frame) -> CheckResult<Outcome<Frame>> {
        let began_ms = self.cluster.now_ms();
        let mut doubt = None;
        loop {
            let outcome = self.write_to(0, request, &[]).await?;
            doubt = outcome.doubt.map(|_| self.since(began_ms)).or(doubt);
            if outcome.answer.is_none() {
                continue;
            }
            // The member that serves the next pull may be a former leader that has not applied the change yet.
            if self.cluster.was_disturbed_since(outcome.span.from_ms) {
                self.cluster.sleep(self.setup.linger_ms).await;
            }
            return Ok(Outcome { doubt, ..outcome });
        }
    }

    async fn grpc_attempt(
        &self,
        client: &str,
        method: &'static str,
        request: Proto,
    ) -> Option<Vec<Proto>> {
        let timeout_ms = TIMEOUT_MS + POLL_MS;
        let metadata = vec![
            ("x-mq-client-id", client.to_owned()),
            ("x-mq-language", "JAVA".to_owned()),
            ("x-mq-client-version", "5.2.2".to_owned()),
            ("grpc-timeout", format!("{timeout_ms}m")),
        ];
        let is_stream = method == "Telemetry";
        let call = GrpcCall { method, metadata, request: request.0, is_stream, timeout_ms };
        let address = &self.setup.grpc[self.turn % self.setup.grpc.len()];
        Some(self.cluster.grpc(address, call).await?.into_iter().map(Proto).collect())
    }

    /// A gRPC call of the client with this id. Each response has its status in field 1.
    async fn call(
        &mut self,
        client: &str,
        method: &'static str,
        request: Proto,
    ) -> CheckResult<Outcome<Vec<Proto>>> {
        let began_ms = self.cluster.now_ms();
        let responses = self.grpc_attempt(client, method, request).await;
        let (span, is_receive) = (self.since(began_ms), method == "ReceiveMessage");
        let answer = responses.and_then(|responses| {
            let status = responses.iter().find_map(|response| response.all(1).next())?;
            match status.number(1) as i32 {
                code if self.is_unknown(code, began_ms) => None,
                GRPC_OK => Some(Ok(responses)),
                MESSAGE_NOT_FOUND if is_receive => Some(Ok(responses)),
                code => Some(Err(Rejection { code, remark: status.text(2) })),
            }
        });
        let usual_ms = if is_receive { POLL_MS + POLL_MARGIN_MS } else { REPEATED_AFTER_MS };
        let lingers = answer.is_none() || span.to_ms - began_ms >= usual_ms;
        let mut outcome = Outcome { span, doubt: None, answer };
        if lingers || self.cluster.was_disturbed_since(began_ms) {
            self.doubt(&mut outcome, lingers).await?;
        }
        Ok(outcome)
    }
}
