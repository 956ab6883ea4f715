//! A client that fills disks: it sends one large message and returns the response code.

use std::time::Duration;

use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::code::request;

use crate::clients;
use crate::cluster::client_address;

/// The topic of the filler messages. It has no consumers.
pub const ARCHIVE: &str = "archive";
const BODY_BYTES: usize = 4_000;

/// Sends a message to a group's member. Returns the response code, or `None` on timeout.
pub async fn store_one(group: usize, member: usize, limit: Duration) -> Option<i32> {
    let client = clients::remoting();
    let mut command = RemotingCommand::request(request::SEND_MESSAGE);
    for (name, value) in
        [("producerGroup", "archivists"), ("topic", ARCHIVE), ("defaultTopic", "TBW102")]
    {
        command.ext_fields.insert(name, value);
    }
    for name in ["queueId", "sysFlag", "bornTimestamp", "flag"] {
        command.ext_fields.insert(name, 0);
    }
    command.ext_fields.insert("defaultTopicQueueNums", 1);
    command.body = vec![b'a'; BODY_BYTES].into();
    let answer = client.invoke(&client_address(group, member), command, limit).await;
    answer.ok().map(|answer| answer.code)
}
