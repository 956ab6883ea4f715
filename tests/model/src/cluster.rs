//! The interface to the cluster under test, and the model's assumptions about it.

use crate::Frame;

/// The configuration lines that each broker needs. The constants below mirror them for the model.
pub const BROKER_SETTINGS: &str = "autoCreateTopicEnable=false\nautoCreateSubscriptionGroup=false\n\
    enablePropertyFilter=true\nrecallMessageEnable=true\nmessageDelayLevel=1s 2s 3s\n\
    transactionTimeOut=3000\ntransactionCheckInterval=1000\ntransactionCheckMax=2\n";
pub(crate) const DELAY_LEVELS_MS: [i64; 3] = [1_000, 2_000, 3_000];
pub(crate) const TRANSACTION_TIMEOUT_MS: i64 = 3_000;

/// A cluster with one broker group, and its clock.
pub trait Cluster {
    /// Sends a remoting request. Returns `None` if it is one-way, and on timeout or connection loss.
    fn remoting(
        &self,
        address: &str,
        request: &Frame,
        timeout_ms: i64,
    ) -> impl Future<Output = Option<Frame>>;

    /// Makes a gRPC call with one request, and returns the encoded responses. `None` as for `remoting`.
    fn grpc(&self, address: &str, call: GrpcCall) -> impl Future<Output = Option<Vec<Vec<u8>>>>;

    /// The brokers' wall clock.
    fn now_ms(&self) -> i64;

    /// Sleeps for a duration measured on the brokers' clock.
    fn sleep(&self, duration_ms: i64) -> impl Future<Output = ()>;

    /// Returns whether an injected fault has had effects since `time_ms`. A gRPC front end may then have retried a
    /// request.
    fn was_disturbed_since(&self, _time_ms: i64) -> bool {
        false
    }
}

/// A call of `apache.rocketmq.v2.MessagingService`.
#[derive(Debug, Clone)]
pub struct GrpcCall {
    /// The method name, such as `SendMessage`.
    pub method: &'static str,
    /// The request metadata, including `grpc-timeout`.
    pub metadata: Vec<(&'static str, String)>,
    /// The encoded request, without gRPC's framing.
    pub request: Vec<u8>,
    /// Whether the server keeps the stream open. The client then closes its side after the first response.
    pub is_stream: bool,
    /// The client-side timeout.
    pub timeout_ms: i64,
}

/// The cluster's addresses and the test's timeouts.
#[derive(Debug, Clone)]
pub struct Setup {
    /// The name server's address.
    pub name_server: String,
    /// The addresses for gRPC clients, at least one.
    pub grpc: Vec<String>,
    /// How long an expected message or effect may be overdue before it counts as lost.
    pub patience_ms: i64,
    /// The time after which a request without a response has either taken effect or never will.
    pub linger_ms: i64,
    /// How long a sequence waits at its end to detect unexpected deliveries.
    pub grace_ms: i64,
    /// The pause after each call, for brokers that respond before the call has taken effect.
    pub pause_ms: i64,
    /// Whether sequences include exactly-once outputs and per-topic retention.
    pub has_pipelines: bool,
    /// Whether each sequence is one rollout. Only those allow `accessMessageInMemoryMaxRatio=0`.
    pub has_only_rollouts: bool,
    /// Whether one sequence runs at a time, so that it may close the whole broker group.
    pub is_alone: bool,
}

impl Setup {
    /// Creates a setup with timeouts for a fault-free raftmq on a possibly busy machine.
    pub fn new(name_server: String, grpc: Vec<String>) -> Setup {
        Setup {
            name_server,
            grpc,
            patience_ms: 20_000,
            linger_ms: 5_000,
            grace_ms: 400,
            pause_ms: 0,
            has_pipelines: true,
            has_only_rollouts: false,
            is_alone: false,
        }
    }
}
