//! Asks the name servers for routes.

use raftmq_net::remoting::{RemotingClient, RemotingCommand};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::route::TopicRouteData;
use tokio::time::Duration;

use crate::member::registrar::Registrar;

/// Timeout for a route lookup. The consumer's own timeout is at least one second.
const ROUTE_LIMIT: Duration = Duration::from_millis(800);

/// Fetches a topic's route with the members' real addresses, without aliases.
pub async fn route_of(
    client: &RemotingClient,
    registrar: &Registrar,
    topic: &str,
) -> Option<TopicRouteData> {
    ask_route(
        client,
        registrar,
        route_request(topic).with_ext(raftmq_protocol::alias::WITHOUT, true),
    )
    .await
}

/// A topic's route, as a name server gives it to stock clients.
pub async fn stock_route_of(
    client: &RemotingClient,
    registrar: &Registrar,
    topic: &str,
) -> Option<TopicRouteData> {
    ask_route(client, registrar, route_request(topic)).await
}

fn route_request(topic: &str) -> RemotingCommand {
    RemotingCommand::request(request::GET_ROUTEINFO_BY_TOPIC)
        .with_ext("topic", topic)
        .with_ext("acceptStandardJsonOnly", true)
}

async fn ask_route(
    client: &RemotingClient,
    registrar: &Registrar,
    ask: RemotingCommand,
) -> Option<TopicRouteData> {
    for name_server in &registrar.addresses() {
        let answer = client.invoke(name_server, ask.clone(), ROUTE_LIMIT).await.ok();
        let answer = answer.filter(|answer| answer.code == response::SUCCESS);
        if let Some(route) = answer.and_then(|answer| TopicRouteData::decode(&answer.body).ok()) {
            return Some(route);
        }
    }
    None
}
