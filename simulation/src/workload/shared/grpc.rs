//! A producer and a simple consumer of gRPC. Their proxy runs on their own node, and is called without HTTP/2.

use std::sync::Arc;

use futures_util::TryStreamExt as _;
use hmac::Mac as _;
use raftmq_grpc::wire::{
    AckMessageEntry, AckMessageRequest, AckMessageResponse, Broker, Duration, Message,
    MessageQueue, MessageType, ReceiveMessageRequest, ReceiveMessageResponse, Received, Resource,
    SendMessageRequest, SendMessageResponse, SystemProperties,
};
use raftmq_grpc::{FrontEnd, Options, Signatures};
use raftmq_net::remoting::signature;
use raftmq_protocol::credentials::Credentials;
use tokio::time::timeout;

use super::{Clients, REQUEST_TIMEOUT};
use crate::clients::{INNER_USER, SECRET, USER};
use crate::cluster::{NAME_SERVER, group_name};
use crate::features::Feature;
use crate::ledger::{AllowedCopies, Reader};

const GROUP: &str = "receivers";
const SIGNED_AT: &str = "20260101T000000Z";
/// The minimum visibility timeout that a proxy accepts. `POLL_MS` is the minimum long polling timeout.
const INVISIBLE_MS: i64 = 10_000;
const POLL_MS: i64 = 5_000;

/// The responses of a call; none if it fails.
async fn call<T: prost::Message + Default>(
    front: &Arc<FrontEnd>,
    method: &str,
    request: impl prost::Message,
) -> Vec<T> {
    let digest =
        signature::keyed(&Credentials::new(USER, SECRET).secret_key).chain_update(SIGNED_AT);
    let digits =
        String::from_iter(digest.finalize().into_bytes().iter().map(|it| format!("{it:02x}")));
    let signed = format!("MQv2-HMAC-SHA1 Credential={USER}, Signature={digits}");
    let metadata = [
        ("x-mq-client-id", "shared"),
        ("grpc-timeout", "8S"),
        ("x-mq-date-time", SIGNED_AT),
        ("authorization", &signed),
    ];
    let (peer, request) = (([10, 0, 4, 1], 1).into(), request.encode_to_vec().into());
    let answers = async {
        let answers = Arc::clone(front).call(method, &metadata, peer, request).await?;
        answers
            .map_ok(|bytes| T::decode(bytes).expect("it is the method's response"))
            .try_collect()
            .await
    };
    timeout(3 * REQUEST_TIMEOUT, answers).await.ok().and_then(Result::ok).unwrap_or_default()
}

impl Clients {
    /// Starts the proxy.
    pub(super) async fn start_front(&self) -> Arc<FrontEnd> {
        let (name_servers, instance) = (vec![NAME_SERVER.to_owned()], "proxy".to_owned());
        let options = Options {
            name_servers,
            instance,
            body_bytes_max: 1 << 20,
            connections_max: 1,
            trusted: crate::cluster::trusted_networks(),
        };
        let own = self.has(Feature::Accounts).then(|| Credentials::new(INNER_USER, SECRET));
        // Without the switch, a proxy with credentials asks the groups whether they have accounts.
        let are_required = own.is_some() && self.cluster.parameters.seed.is_multiple_of(2);
        let signatures = Signatures { are_required, checked_by: None, own };
        FrontEnd::start(options, None, signatures, 0).await.expect("it has a name server")
    }

    pub(super) async fn send_by_grpc(&self, front: &Arc<FrontEnd>) {
        while self.goes_on(200).await {
            let topic = self.any_topic();
            let copies = if self.has(Feature::DedupKeys) {
                AllowedCopies::Deduplicated
            } else {
                AllowedCopies::PerAttempt
            };
            let number = self.enter(topic, copies, &[]);
            let message = Message {
                topic: Some(Resource::named(topic)),
                system_properties: Some(SystemProperties {
                    message_id: format!("{number:034X}"),
                    keys: vec![self.any_key()],
                    message_type: MessageType::Normal.into(),
                    ..SystemProperties::default()
                }),
                body: self.body(number).into(),
                ..Message::default()
            };
            let request = SendMessageRequest { messages: vec![message] };
            let answer: Option<SendMessageResponse> =
                call(front, "SendMessage", request).await.pop();
            match answer.and_then(|answer| answer.status) {
                Some(status) if status.is_ok() => self.acknowledged(number, "a gRPC producer"),
                refusal => self.cluster.trace.note(format_args!("shared {number}: {refusal:?}")),
            }
        }
    }

    /// Consumes a topic from a broker group forever, starting at its first message.
    pub(super) async fn receive_by_grpc(
        &self,
        front: &Arc<FrontEnd>,
        group: usize,
        topic: &'static str,
    ) {
        for id in self.queue_ids(group) {
            self.commit(GROUP, (group, topic, id), 0).await;
        }
        loop {
            let may_forget = self.goes_on(400).await;
            self.receive(front, group_name(group), topic, may_forget).await;
        }
    }

    async fn receive(&self, front: &Arc<FrontEnd>, broker: &str, topic: &str, may_forget: bool) {
        let (group, topic) = (Some(Resource::named(GROUP)), Some(Resource::named(topic)));
        let broker = Some(Broker { name: broker.to_owned(), ..Broker::default() });
        let request = ReceiveMessageRequest {
            group: group.clone(),
            message_queue: Some(MessageQueue {
                topic: topic.clone(),
                broker,
                ..MessageQueue::default()
            }),
            batch_size: 32,
            invisible_duration: Some(Duration::from_ms(INVISIBLE_MS)),
            long_polling_timeout: Some(Duration::from_ms(POLL_MS)),
            ..ReceiveMessageRequest::default()
        };
        let mut entries = Vec::new();
        for answer in call::<ReceiveMessageResponse>(front, "ReceiveMessage", request).await {
            match answer.content {
                Some(Received::Message(message)) if !may_forget || self.below(30) > 0 => {
                    self.number_of(&message.body).inspect(|it| self.consumed(*it, Reader::Grpc));
                    self.cluster.work.did(Feature::Grpc);
                    let SystemProperties { message_id, receipt_handle, .. } =
                        message.system_properties.unwrap_or_default();
                    entries.push(AckMessageEntry {
                        message_id,
                        receipt_handle: receipt_handle.unwrap_or_default(),
                    });
                }
                Some(Received::Status(status)) if !status.is_ok() => {
                    self.cluster.trace.note(format_args!("the gRPC consumer gets {status:?}"));
                }
                _ => {}
            }
        }
        if !entries.is_empty() {
            call::<AckMessageResponse>(
                front,
                "AckMessage",
                AckMessageRequest { group, topic, entries },
            )
            .await;
        }
    }
}
