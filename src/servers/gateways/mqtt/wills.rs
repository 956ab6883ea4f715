//! Recognizes a client that returns from a failover under a new client id, so that its former will is not published
//! while it is connected.
//!
//! Invariant: a new connection cancels at most one will, which belongs to its own user.

use bytes::Bytes;
use raftmq_gateway::Context;

use crate::Mqtt;
use crate::rows::SessionRow;

/// The prefix of the client ids that the server assigns.
pub const ASSIGNED_PREFIX: &str = "raftmq-";

/// The user, the topic and the payload of a will.
pub type WillKey = (String, String, Bytes);

impl SessionRow {
    /// Returns what identifies a clean session's client apart from its id. The retained will of a client without an id
    /// is the status of its topic, whatever timestamp the payload has.
    pub fn will_key(&self) -> Option<WillKey> {
        let will = self.will.as_ref().filter(|_| self.expiry_s == 0)?;
        let is_status = will.is_retained && self.client_id.starts_with(ASSIGNED_PREFIX);
        Some((
            self.user.clone(),
            will.topic.clone(),
            if is_status { Bytes::new() } else { will.payload.clone() },
        ))
    }
}

impl Mqtt {
    /// Returns the session from before the failover that a new session with the same will replaces.
    fn take_predecessor(&mut self, new: &SessionRow) -> Option<u64> {
        let key = new.will_key().filter(|_| !self.by_client_id.contains_key(&new.client_id))?;
        let same = self.spared_wills.extract_if((key.clone(), 0)..=(key, u64::MAX), |_| true);
        same.map(|(_, id)| id).find(|id| self.sessions.contains_key(id))
    }

    /// Ends the session that a new one replaces, without publishing its will.
    pub(crate) fn end_predecessor(&mut self, context: &mut Context, new: &SessionRow) {
        self.take_predecessor(new).into_iter().for_each(|id| self.end_session(context, id));
    }
}
