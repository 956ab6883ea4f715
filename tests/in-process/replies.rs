//! Request and reply: producers that wait for a reply to their message.

use std::sync::Arc;

use bytes::Bytes;
use raftmq_net::remoting::{
    ClientOptions, Connection, RemotingClient, RemotingCommand, Request, RequestHandler,
};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::properties::{self, PropertiesBuilder};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::ask::{Ask, records_of, send_command};
use super::cluster::{Cluster, LIMIT};

/// A client that accepts every reply except one with the body `no`.
struct Requester(mpsc::Sender<RemotingCommand>);

impl RequestHandler for Requester {
    fn handle(&self, pushed: Request) {
        let is_refused = &pushed.command.body[..] == b"no";
        let code = if is_refused { response::SYSTEM_ERROR } else { response::SUCCESS };
        self.0.try_send(pushed.command.detached()).unwrap();
        pushed.responder.respond(RemotingCommand::response(code));
    }

    fn connection_closed(&self, _connection: &Arc<Connection>) {}
}

fn asked_by(client_id: &str) -> String {
    let mut text = PropertiesBuilder::new();
    text.put("CORRELATION_ID", "c-1").put("REPLY_TO_CLIENT", client_id).put("TTL", "3000");
    String::from_utf8(text.build().to_vec()).unwrap()
}

fn reply(topic: &str, client_id: &str, body: &str) -> RemotingCommand {
    let mut command = send_command(topic, 0, body, &asked_by(client_id));
    command.code = request::SEND_REPLY_MESSAGE_V2;
    command
}

#[tokio::test]
async fn a_reply_reaches_the_requester_through_any_broker() {
    let cluster = Cluster::start(3, "").await;
    let leader = cluster.leader().await;
    let address = |member: usize| cluster.node(member % 3).address.as_str();
    let ask = Ask::new();
    ask.send_in_the_end(address(leader), "Prices", "makes the topic").await;

    let (tell, mut told) = mpsc::channel(8);
    let requester = RemotingClient::new(ClientOptions::default(), Some(Arc::new(Requester(tell))));
    // The requester is connected to a follower and has sent no heartbeat.
    let question = send_command("Prices", 0, "how much?", &asked_by("client-7"));
    assert_eq!(requester.invoke(address(leader + 1), question, LIMIT).await.unwrap().code, 0);

    let pulled = ask.pull(address(leader), "Prices", 1, 0).await;
    let question = &records_of(&pulled.body)[0];
    let cluster_name = question.property(properties::CLUSTER).unwrap();
    let topic = format!("{cluster_name}_REPLY_TOPIC");
    for member in 0..3 {
        let body = format!("reply {member}");
        let taken = ask.request(address(member), reply(&topic, "client-7", &body)).await;
        assert_eq!((taken.code, taken.ext_fields.get("queueOffset")), (0, Some("0")), "{taken:?}");
        let pushed = timeout(LIMIT, told.recv()).await.unwrap().unwrap();
        assert_eq!(pushed.code, request::PUSH_REPLY_MESSAGE_TO_CLIENT);
        assert_eq!(pushed.body, Bytes::from(body));
        let text = pushed.ext_fields.get("properties").unwrap().as_bytes();
        assert_eq!(properties::get(text, "CORRELATION_ID"), Some("c-1"));
        assert!(properties::get(text, "PUSH_REPLY_TIME").is_some());
        assert_eq!(pushed.ext_fields.get("topic"), Some(topic.as_str()));
    }

    // The replier gets an error when the requester refuses the reply or is not connected.
    for (client_id, body) in [("client-7", "no"), ("client-8", "yes")] {
        let refused = ask.request(address(leader + 2), reply(&topic, client_id, body)).await;
        assert_eq!(refused.code, response::SYSTEM_ERROR, "{refused:?}");
    }
    let mut to_nobody = reply(&topic, "client-7", "yes");
    to_nobody.ext_fields.insert("i", "CORRELATION_ID\u{1}c-1\u{2}");
    assert_eq!(ask.request(address(leader), to_nobody).await.code, response::SYSTEM_ERROR);
}
