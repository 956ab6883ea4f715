//! Client for one raftmq or RocketMQ broker group, limited to requests that both handle alike.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use raftmq_client::{Admin, Answer, Ask, Client, ClientError};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::mirror::AllOffsets;
use raftmq_protocol::names::TOOLS_CONSUMER_GROUP;
use raftmq_protocol::route::BrokerData;
use raftmq_protocol::sysflag::pull;

use super::error::MirrorError;

/// How long a broker may hold a pull that finds nothing.
const HOLD: Duration = Duration::from_secs(3);
/// Request timeout. Allows for RocketMQ expiring long polls only every five seconds.
const REQUEST_LIMIT: Duration = Duration::from_secs(15);
const LEADER_INTERVAL: Duration = Duration::from_millis(250);
/// Maximum site name length. The name is embedded in group names, which RocketMQ limits to 120 bytes.
const NAME_BYTES_MAX: usize = 90;

/// A queue, which has the same name on both sides.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Queue {
    pub topic: Arc<str>,
    pub id: i32,
}

impl Queue {
    /// A request about this queue.
    pub fn ask(&self, code: i32) -> Ask {
        Ask::new(code).with("topic", &self.topic).with("queueId", self.id)
    }
}

impl fmt::Display for Queue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "queue {} of {}", self.id, self.topic)
    }
}

/// The answer to a pull.
pub(super) struct Page {
    pub records: Bytes,
    /// The offset of the oldest message that the queue keeps.
    pub first: i64,
    /// Where the next page begins. It is never below the offset that was asked for.
    pub next: i64,
    /// The offset that the queue's next message gets.
    pub end: i64,
}

pub(super) struct Site {
    /// This group's name in origin marks.
    pub name: String,
    pub cluster: String,
    pub broker_name: String,
    pub is_raftmq: bool,
    pub admin: Admin,
    leader: Mutex<String>,
}

impl Site {
    /// Connects to a group, and follows its leader from now on. `called` replaces its cluster's name.
    pub async fn open(
        client: &Client,
        broker: &BrokerData,
        called: Option<&str>,
    ) -> Result<Arc<Site>, MirrorError> {
        let (cluster, broker_name) = (broker.cluster.clone(), broker.broker_name.clone());
        let name = format!("{}_{broker_name}", called.unwrap_or(&cluster))
            .replace(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_', "-");
        if name.len() > NAME_BYTES_MAX {
            return Err(MirrorError::Usage(format!(
                "{name} has more than {NAME_BYTES_MAX} bytes: shorten it with --from-name or --to-name"
            )));
        }
        let leader = broker.master().ok_or_else(|| ClientError::NoLeader(broker_name.clone()))?;
        let admin = Admin::new(client);
        let status =
            admin.ask_within(leader, &Ask::new(request::RAFT_STATUS), REQUEST_LIMIT).await?;
        let is_raftmq = status.code() != response::REQUEST_CODE_NOT_SUPPORTED;
        if is_raftmq {
            status.success()?;
        }
        let leader = Mutex::new(leader.to_owned());
        let site = Arc::new(Site { name, cluster, broker_name, is_raftmq, admin, leader });
        tokio::spawn(Arc::clone(&site).follow_leader());
        Ok(site)
    }

    /// Tracks the group's leader. Keeps the last known one while the name servers report none.
    async fn follow_leader(self: Arc<Site>) {
        loop {
            tokio::time::sleep(LEADER_INTERVAL).await;
            let Ok(info) = self.admin.cluster_info().await else { continue };
            if let Some(leader) =
                info.broker_addr_table.get(&self.broker_name).and_then(BrokerData::master)
            {
                leader.clone_into(&mut self.leader.lock());
            }
        }
    }

    pub fn leader(&self) -> String {
        self.leader.lock().clone()
    }

    /// Sends a request to the leader and returns the response, whatever its code.
    async fn ask(&self, ask: &Ask) -> Result<Answer, ClientError> {
        self.admin.ask_within(&self.leader(), ask, REQUEST_LIMIT).await
    }

    /// Sends a request to the leader, and fails unless the response is a success.
    pub async fn call(&self, ask: &Ask) -> Result<Answer, ClientError> {
        self.ask(ask).await?.success()
    }

    /// Messages from an offset on. With `waits`, the broker holds the request for a while if there are none.
    pub async fn page(
        &self,
        queue: &Queue,
        from: i64,
        messages_max: usize,
        waits: bool,
    ) -> Result<Page, ClientError> {
        let ask = queue
            .ask(request::PULL_MESSAGE)
            .with("consumerGroup", TOOLS_CONSUMER_GROUP)
            .with("queueOffset", from)
            .with("maxMsgNums", messages_max)
            .with("sysFlag", pull::SUBSCRIPTION | if waits { pull::SUSPEND } else { 0 })
            .with("commitOffset", 0)
            .with("suspendTimeoutMillis", HOLD.as_millis())
            .with("subscription", "*")
            .with("subVersion", 0)
            .with("expressionType", "TAG");
        let answer = self.ask(&ask).await?;
        let (records, next) = match answer.code() {
            response::SUCCESS => (answer.body().clone(), answer.number("nextBeginOffset")?),
            // There is no filter, so the skipped messages were compacted away or marked as lost.
            response::PULL_RETRY_IMMEDIATELY if self.is_raftmq => {
                (Bytes::new(), answer.number("nextBeginOffset")?)
            }
            // Otherwise skip only what retention has removed, whatever offset the broker suggests.
            response::PULL_NOT_FOUND
            | response::PULL_RETRY_IMMEDIATELY
            | response::PULL_OFFSET_MOVED => (Bytes::new(), answer.number("minOffset")?),
            _ => return Err(answer.refusal()),
        };
        Ok(Page {
            records,
            first: answer.number("minOffset")?,
            next: next.max(from),
            end: answer.number("maxOffset")?,
        })
    }

    /// The offset that a queue's next message gets.
    pub async fn end(&self, queue: &Queue) -> Result<i64, ClientError> {
        self.call(&queue.ask(request::GET_MAX_OFFSET)).await?.number("offset")
    }

    pub async fn all_offsets(&self) -> Result<AllOffsets, ClientError> {
        self.call(&Ask::new(request::GET_ALL_CONSUMER_OFFSET)).await?.decode(AllOffsets::decode)
    }

    /// A group's offset; zero if it has none.
    pub async fn committed(&self, group: &str, queue: &Queue) -> Result<i64, ClientError> {
        let ask = queue.ask(request::QUERY_CONSUMER_OFFSET).with("consumerGroup", group);
        match self.ask(&ask).await? {
            answer if answer.code() == response::QUERY_NOT_FOUND => Ok(0),
            answer => answer.success()?.number("offset"),
        }
    }

    pub async fn commit(&self, group: &str, queue: &Queue, offset: i64) -> Result<(), ClientError> {
        let ask = queue.ask(request::UPDATE_CONSUMER_OFFSET).with("consumerGroup", group);
        self.call(&ask.with("commitOffset", offset)).await.map(drop)
    }
}
