//! Idle clients: they are connected and send heartbeats only, like most clients of a real cluster at any time.
//!
//! Invariant: when [`connect`] returns, every broker has answered a heartbeat of every idle client. So no
//! measurement begins before all of them are there.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::try_join_all;
use h2::{RecvStream, SendStream};
use raftmq_grpc::wire::{
    ClientType, Command, HeartbeatRequest, HeartbeatResponse, PubSub, Publishing, Resource,
    Settings, TelemetryCommand,
};
use raftmq_protocol::code::request;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};

use super::BenchError;
use super::directory::Broker;
use super::grpc::{Channel, GrpcError, framed};
use super::pipe::{Pipe, PipeError};

/// The interval between heartbeats, as in the official clients.
const HEARTBEAT: Duration = Duration::from_secs(30);
/// Clients that connect at the same time. The accept queue of a listening socket is limited.
const CONCURRENT_CONNECTS: usize = 50;

/// The idle clients. They disconnect when this is dropped.
pub(super) struct IdleClients(Vec<JoinHandle<()>>);

impl Drop for IdleClients {
    fn drop(&mut self) {
        self.0.iter().for_each(JoinHandle::abort);
    }
}

/// Connects `count` clients to every broker.
pub(super) async fn connect(
    brokers: &[Broker],
    count: usize,
    run: u64,
) -> Result<IdleClients, BenchError> {
    gather(count, async |number| Ok(Member::connect(brokers, number, run).await?.stay())).await
}

/// Connects `count` clients that speak gRPC, each to one endpoint.
pub(super) async fn connect_by_grpc(
    endpoints: &[String],
    topic: &str,
    count: usize,
    run: u64,
) -> Result<IdleClients, BenchError> {
    let connect = async |number: usize| {
        let endpoint = &endpoints[number % endpoints.len()];
        let client_id = format!("crowd@{run:x}-{number}");
        Ok(GrpcMember::connect(endpoint, topic, client_id).await?.stay())
    };
    gather(count, connect).await
}

/// Connects `count` clients, [`CONCURRENT_CONNECTS`] at a time. `connect` returns each client's background task.
async fn gather<S: Future<Output = ()> + Send + 'static>(
    count: usize,
    connect: impl AsyncFn(usize) -> Result<S, BenchError>,
) -> Result<IdleClients, BenchError> {
    let mut crowd = IdleClients(Vec::with_capacity(count));
    let numbers: Vec<usize> = (0..count).collect();
    for numbers in numbers.chunks(CONCURRENT_CONNECTS) {
        let clients = try_join_all(numbers.iter().map(|number| connect(*number))).await?;
        crowd.0.extend(clients.into_iter().map(tokio::spawn));
    }
    Ok(crowd)
}

/// An idle gRPC client. It has sent its settings on a stream that stays open.
struct GrpcMember {
    channel: Channel,
    _commands: SendStream<Bytes>,
    answers: RecvStream,
}

impl GrpcMember {
    async fn connect(
        endpoint: &str,
        topic: &str,
        client_id: String,
    ) -> Result<GrpcMember, GrpcError> {
        let channel = Channel::connect(endpoint, &client_id).await?;
        let (response, mut commands) = channel.open("Telemetry").await?;
        let publishing =
            Publishing { topics: vec![Resource::named(topic)], ..Publishing::default() };
        let settings = Settings {
            client_type: Some(ClientType::Producer.into()),
            pub_sub: Some(PubSub::Publishing(publishing)),
            ..Settings::default()
        };
        let settings =
            TelemetryCommand { status: None, command: Some(Command::Settings(settings)) };
        commands.send_data(framed(&settings), false)?;
        let mut answers = response.await?.into_body();
        answers.data().await.transpose()?;
        Ok(GrpcMember { channel, _commands: commands, answers })
    }

    /// The gRPC equivalent of [`Member::stay`].
    async fn stay(mut self) {
        let heartbeat = HeartbeatRequest {
            client_type: ClientType::Producer.into(),
            ..HeartbeatRequest::default()
        };
        loop {
            if let Ok(ended) = timeout(HEARTBEAT, self.answers.data()).await {
                return tracing::warn!(?ended, "a server disconnected an idle client");
            }
            let beat = self.channel.call::<HeartbeatResponse>("Heartbeat", &heartbeat);
            if let Err(error) = beat.await {
                return tracing::warn!(%error, "the heartbeat of an idle client failed");
            }
        }
    }
}

struct Member {
    pipes: Vec<Pipe>,
    heartbeat: String,
}

impl Member {
    async fn connect(brokers: &[Broker], number: usize, run: u64) -> Result<Member, PipeError> {
        let heartbeat = format!(
            concat!(
                r#"{{"clientID":"bench@{:x}-{}","consumerDataSet":[],"#,
                r#""producerDataSet":[{{"groupName":"BENCH_CROWD"}}]}}"#
            ),
            run, number
        );
        let mut pipes = Vec::with_capacity(brokers.len());
        for broker in brokers {
            pipes.push(Pipe::connect(&broker.address).await?);
        }
        let mut client = Member { pipes, heartbeat };
        client.beat().await?;
        Ok(client)
    }

    async fn beat(&mut self) -> Result<(), PipeError> {
        for pipe in &mut self.pipes {
            pipe.call_ok(request::HEART_BEAT, "", self.heartbeat.as_bytes()).await?;
        }
        Ok(())
    }

    /// Sends heartbeats until a broker closes the connection. That ends the client, because the measured cluster is
    /// expected to be steady.
    async fn stay(mut self) {
        loop {
            let next = Instant::now() + HEARTBEAT;
            for pipe in &mut self.pipes {
                let left = next.saturating_duration_since(Instant::now());
                // No response is expected. Requests that the broker sends on its own are read and ignored.
                let listening = async {
                    loop {
                        pipe.turn(false).await?;
                        while pipe.next_response()?.is_some() {}
                    }
                };
                let heard: Result<Result<(), PipeError>, _> = timeout(left, listening).await;
                if heard.is_ok() {
                    return tracing::warn!("a broker disconnected an idle client");
                }
            }
            if let Err(error) = self.beat().await {
                return tracing::warn!(%error, "the heartbeat of an idle client failed");
            }
        }
    }
}
