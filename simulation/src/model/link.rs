//! Connects the model-based test to a simulated cluster: remoting over the simulated network, and gRPC without HTTP/2.
//!
//! Invariant: the model is notified of every period in which a fault may have had an effect.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _};
use raftmq_base::clock;
use raftmq_grpc::{FrontEnd, Options};
use raftmq_model::{Frame, GrpcCall};
use raftmq_net::remoting::{ClientOptions, Language, RemotingClient, RemotingCommand};
use tokio::time::{sleep, timeout};

use crate::cluster::NAME_SERVER;
use crate::trace::Trace;

/// The names of the gRPC front ends. They run on the clients' node, as proxies.
pub const FRONT_ENDS: [&str; 2] = ["proxy-a", "proxy-b"];

/// When faults last had effects. Clones share it.
#[derive(Clone, Default)]
pub struct Disturbance {
    until_ms: Arc<AtomicI64>,
}

impl Disturbance {
    pub fn begin(&self) {
        self.until_ms.store(i64::MAX, Ordering::Relaxed);
    }

    pub fn end(&self) {
        self.until_ms.store(clock::now_ms(), Ordering::Relaxed);
    }
}

pub struct Link {
    client: RemotingClient,
    fronts: Vec<(&'static str, Arc<FrontEnd>)>,
    disturbance: Disturbance,
    trace: Trace,
}

fn duration(duration_ms: i64) -> Duration {
    Duration::from_millis(duration_ms.try_into().unwrap_or(0))
}

impl Link {
    /// Starts the front ends on the present node.
    pub async fn start(disturbance: Disturbance, trace: Trace) -> Link {
        let mut fronts = Vec::new();
        for name in FRONT_ENDS {
            let (name_servers, instance) = (vec![NAME_SERVER.to_owned()], name.to_owned());
            let options = Options {
                name_servers,
                instance,
                body_bytes_max: 4 << 10,
                connections_max: 1,
                trusted: crate::cluster::trusted_networks(),
            };
            let front = FrontEnd::start(options, None, Default::default(), 0).await;
            fronts.push((name, front.expect("it has a name server")));
        }
        Link {
            client: RemotingClient::new(ClientOptions::default(), None),
            fronts,
            disturbance,
            trace,
        }
    }
}

impl raftmq_model::Cluster for Link {
    async fn remoting(&self, address: &str, request: &Frame, timeout_ms: i64) -> Option<Frame> {
        let mut command = RemotingCommand::request(request.code).with_body(request.body.clone());
        command.language = if request.is_from_go { Language::GO } else { Language::JAVA };
        for (key, value) in &request.fields {
            command.ext_fields.insert(key, value.as_str());
        }
        if request.is_oneway {
            self.client.invoke_oneway(address, command);
            return None;
        }
        let began = self.trace.elapsed();
        let answer = self.client.invoke(address, command, duration(timeout_ms)).await.ok();
        let answer = answer.map(|answer| Frame {
            code: answer.code,
            fields: answer
                .ext_fields
                .iter()
                .map(|(key, value)| (key.into(), value.into()))
                .collect(),
            remark: answer.remark.unwrap_or_default(),
            body: answer.body.to_vec(),
            ..Frame::default()
        });
        let (asked, told) = (&request.fields, answer.as_ref().map(|one| (one.code, &one.fields)));
        self.trace
            .note(format_args!("{} {asked:?} to {address} at {began:.3?}: {told:?}", request.code));
        answer
    }

    async fn grpc(&self, address: &str, call: GrpcCall) -> Option<Vec<Vec<u8>>> {
        let (_, front) = self.fronts.iter().find(|(name, _)| *name == address)?;
        let GrpcCall { method, metadata, request, is_stream, timeout_ms } = call;
        let metadata = Vec::from_iter(metadata.iter().map(|(name, value)| (*name, value.as_str())));
        let peer = "10.0.2.1:1".parse().expect("an address");
        let count = if is_stream { 1 } else { usize::MAX };
        let answers = async {
            let answers = Arc::clone(front).call(method, &metadata, peer, request.into()).await?;
            answers.take(count).map_ok(Vec::from).try_collect::<Vec<_>>().await
        };
        let began = self.trace.elapsed();
        let answers = timeout(duration(timeout_ms), answers).await.ok().and_then(Result::ok);
        let (client, count) = (metadata[0].1, answers.as_ref().map(Vec::len));
        self.trace.note(format_args!("{method} of {client} at {began:.3?}: {count:?} responses"));
        answers
    }

    fn now_ms(&self) -> i64 {
        clock::now_ms()
    }

    async fn sleep(&self, duration_ms: i64) {
        sleep(duration(duration_ms)).await;
    }

    fn was_disturbed_since(&self, time_ms: i64) -> bool {
        time_ms <= self.disturbance.until_ms.load(Ordering::Relaxed)
    }
}
