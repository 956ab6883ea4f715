//! Authorizes access to individual messages after a request has found them; see [`raftmq_access::principal`].

use raftmq_access::{Principal, Reading};
use raftmq_net::remoting::Connection;
use raftmq_protocol::record::records;

use super::answer::Failure;
use super::core::Core;
use super::long_names::whole_topic;

impl Core {
    /// Checks that a principal may read all of these stored messages.
    pub fn check_reads(
        &self,
        principal: &Principal,
        stored: &[u8],
        reading: Reading,
    ) -> Result<(), Failure> {
        if !principal.is_restricted() {
            return Ok(());
        }
        records(stored).map_while(Result::ok).try_for_each(|record| {
            let whole = |kept| whole_topic(&self.view, kept);
            let read = principal.may_read((record.topic, record.properties), reading, whole);
            read.inspect_err(|_| self.stats.denied.count(1, 0)).map_err(Failure::from)
        })
    }

    /// Checks per-message read permission, where needed, for messages from a topic that the consumer may read.
    pub fn check_copies(
        &self,
        principal: &Principal,
        topic: &str,
        stored: &[u8],
    ) -> Result<(), Failure> {
        match principal.checks_each_message_of(topic) {
            true => self.check_reads(principal, stored, Reading::Consumes),
            false => Ok(()),
        }
    }

    /// Returns the current principal of a connection's client, to authorize a broker-initiated push. `code` is the
    /// request that needs the same permissions. Returns `None` if the user is gone, or this member's accounts are
    /// stale.
    pub fn principal_on(&self, connection: &Connection, code: i32) -> Option<Principal> {
        let known = self.clients.manager.user_of(connection.id());
        let Some((name, was_super)) = known else { return Some(Principal::UNRESTRICTED) };
        if !self.serving() && !self.has_current_accounts() {
            return None;
        }
        let caller = self.access.authorizer.vouched(&self.accounts(), &name, was_super).ok()?;
        Some(self.access.authorizer.principal(&caller, code, connection.peer_addr().ip()))
    }
}
