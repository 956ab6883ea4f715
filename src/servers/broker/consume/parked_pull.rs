//! A validated pull that awaits its response. It is kept small, because it may be parked for a long time.

use std::sync::Arc;

use raftmq_net::remoting::Responder;
use raftmq_state_machine::FetchLimits;
use raftmq_state_machine::traffic::GroupTraffic;
use tokio::time::Instant;

use super::catch_up::Reader;
use super::commits::OffsetKey;
use crate::access::auth::Admitted;
use crate::clients::filter::Filter;

/// A pull that has passed all checks and is not answered yet.
pub struct Pull {
    /// Only the responder is kept: the whole request would keep the read buffer in which it arrived.
    pub(super) responder: Responder,
    pub(super) connection_id: u64,
    pub(super) admitted: Admitted,
    /// The request code.
    pub(super) code: i32,
    pub(super) topic: String,
    pub(super) queue_id: i32,
    /// The offset at which the next scan starts, past the messages already filtered out.
    pub(super) offset: i64,
    /// The offset that the client requested.
    pub(super) requested_offset: i64,
    pub(super) limits: FetchLimits,
    pub(super) filter: Filter,
    /// The time until which the pull may wait; none if it may not wait.
    pub(super) deadline: Option<Instant>,
    pub(super) topic_sys_flag: i32,
    pub(super) group_sys_flag: i32,
    pub(super) traffic: Arc<GroupTraffic>,
    /// How the pull handles throttling when its messages must be read from disk.
    pub(super) reader: Reader,
}

impl Pull {
    pub(super) fn key(&self) -> OffsetKey {
        let (group, topic) = (&self.traffic.group, &self.topic);
        OffsetKey { group: group.to_string(), topic: topic.to_string(), queue_id: self.queue_id }
    }
}
