//! The way to the cluster under test, and what the model assumes about it.

use crate::Frame;

/// The lines that each broker's file needs. The constants below repeat them for the model.
pub const BROKER_SETTINGS: &str = "autoCreateTopicEnable=false\nautoCreateSubscriptionGroup=false\n\
    enablePropertyFilter=true\nrecallMessageEnable=true\nmessageDelayLevel=1s 2s 3s\n\
    transactionTimeOut=3000\ntransactionCheckInterval=1000\ntransactionCheckMax=2\n";
pub(crate) const DELAY_LEVELS_MS: [i64; 3] = [1_000, 2_000, 3_000];
pub(crate) const TRANSACTION_TIMEOUT_MS: i64 = 3_000;

/// A cluster with one broker group, and its clock.
pub trait Cluster {
    /// Sends a request of the remoting protocol. `None` if no answer came in time, or the connection was lost.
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

    /// Waits by that clock.
    fn sleep(&self, duration_ms: i64) -> impl Future<Output = ()>;

    /// Whether an injected fault has had effects since that time. A gRPC front end may then have repeated a request.
    fn was_disturbed_since(&self, _time_ms: i64) -> bool {
        false
    }
}

/// A call of `apache.rocketmq.v2.MessagingService`.
#[derive(Debug, Clone)]
pub struct GrpcCall {
    /// Such as `SendMessage`.
    pub method: &'static str,
    /// It includes `grpc-timeout`.
    pub metadata: Vec<(&'static str, String)>,
    /// The encoded request, without gRPC's framing.
    pub request: Vec<u8>,
    /// Whether the server keeps the stream open. The client then closes its side after the first response.
    pub is_stream: bool,
    /// When the client gives up.
    pub timeout_ms: i64,
}

/// Where the cluster is, and how much time it gets.
#[derive(Debug, Clone)]
pub struct Setup {
    /// The name server's address.
    pub name_server: String,
    /// The addresses for gRPC clients, at least one.
    pub grpc: Vec<String>,
    /// How long something that is due may take before it counts as lost.
    pub patience_ms: i64,
    /// A request without an answer has had its effect after this time, or never will.
    pub linger_ms: i64,
    /// How long the end of a sequence waits for a message that must not come.
    pub grace_ms: i64,
    /// The pause after each call, for brokers that answer before they have finished.
    pub pause_ms: i64,
    /// Whether sequences have outputs that name their inputs, and topics with their own retention.
    pub has_pipelines: bool,
}

impl Setup {
    /// The times for raftmq without faults, on a machine that may be busy.
    pub fn new(name_server: String, grpc: Vec<String>) -> Setup {
        Setup {
            name_server,
            grpc,
            patience_ms: 20_000,
            linger_ms: 5_000,
            grace_ms: 400,
            pause_ms: 0,
            has_pipelines: true,
        }
    }
}
