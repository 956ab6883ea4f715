//! Administrative calls about the members of a broker group.

use raft_log::Membership;
use raftmq_protocol::body::RaftStatus;
use raftmq_protocol::code::request;
use raftmq_protocol::fastjson::JsonBody as _;

use super::admin::Admin;
use super::error::ClientError;
use super::remote::{Answer, Ask};

impl Admin {
    /// A member's view of its Raft group, with the group's members.
    pub async fn members(&self, address: &str) -> Result<(RaftStatus, Membership), ClientError> {
        let answer = self.broker(address, &Ask::new(request::RAFT_STATUS)).await?;
        Ok((answer.decode(RaftStatus::decode)?, members_in(&answer, address)?))
    }

    /// Begins a change of the members of a broker's group. `add` has the form of `dLegerPeers`, and `remove` has names
    /// with semicolons. The call may be repeated.
    pub async fn change_members(
        &self,
        address: &str,
        add: &str,
        remove: &str,
    ) -> Result<Membership, ClientError> {
        let ask = Ask::new(request::CHANGE_MEMBERS).with("add", add).with("remove", remove);
        members_in(&self.broker(address, &ask).await?, address)
    }
}

fn members_in(answer: &Answer, address: &str) -> Result<Membership, ClientError> {
    let field = "members";
    let members = answer.text(field).and_then(|text| Membership::decode(text.as_bytes()));
    members.ok_or_else(|| ClientError::Field { address: address.to_owned(), field })
}
