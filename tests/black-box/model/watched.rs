//! Tells the model about leader changes that the test did not cause. On a busy machine, a starved leader hands over.
//!
//! The model's client keeps the leader's address until it learns of a disturbance. Without this watch, it would judge
//! a follower's responses as the leader's.

use std::cell::Cell;

use raftmq_model::sockets::Sockets;
use raftmq_model::{Cluster, Frame, GrpcCall};
use raftmq_protocol::code::request::{GET_BROKER_CLUSTER_INFO, RAFT_STATUS};

use crate::support::cluster::BROKER_NAME;

const PERIOD_MS: i64 = 50;
const TIMEOUT_MS: i64 = 10_000;

#[derive(Default)]
pub struct WatchedSockets {
    sockets: Sockets,
    disturbed_until_ms: Cell<i64>,
}

impl WatchedSockets {
    /// Runs `work`. A disturbance lasts from a leader change until the name server names a leader that serves.
    pub async fn watch<T>(&self, name_server: &str, work: impl Future<Output = T>) -> T {
        let mut known = self.serving_term(name_server).await;
        // A watch that never sees a leader would relax the model's checks for the whole run.
        assert!(known.is_some(), "the name server names no leader that serves");
        let watch = async {
            loop {
                self.sleep(PERIOD_MS).await;
                let term = self.serving_term(name_server).await;
                if term.is_none() {
                    self.disturbed_until_ms.set(i64::MAX);
                } else if term != known {
                    self.disturbed_until_ms.set(self.now_ms());
                }
                known = term;
            }
        };
        tokio::select! {
            result = work => result,
            never = watch => never,
        }
    }

    /// The term of the leader that the name server names, if that member serves.
    async fn serving_term(&self, name_server: &str) -> Option<u64> {
        let ask = async |address: &str, code: i32| {
            let request = Frame { code, ..Frame::default() };
            Some(self.remoting(address, &request, TIMEOUT_MS).await?.json())
        };
        let info = ask(name_server, GET_BROKER_CLUSTER_INFO).await?;
        let leader = info["brokerAddrTable"][BROKER_NAME]["brokerAddrs"]["0"].as_str()?;
        let status = ask(leader, RAFT_STATUS).await?;
        status["term"].as_u64().filter(|_| status["serving"] == true)
    }
}

impl Cluster for WatchedSockets {
    async fn remoting(&self, address: &str, request: &Frame, timeout_ms: i64) -> Option<Frame> {
        self.sockets.remoting(address, request, timeout_ms).await
    }

    async fn grpc(&self, address: &str, call: GrpcCall) -> Option<Vec<Vec<u8>>> {
        self.sockets.grpc(address, call).await
    }

    fn now_ms(&self) -> i64 {
        self.sockets.now_ms()
    }

    async fn sleep(&self, duration_ms: i64) {
        self.sockets.sleep(duration_ms).await;
    }

    fn was_disturbed_since(&self, time_ms: i64) -> bool {
        time_ms <= self.disturbed_until_ms.get()
    }
}
