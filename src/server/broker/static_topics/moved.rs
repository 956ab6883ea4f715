//! Serves a logical queue that has moved: its messages and its consumers' offsets are in several physical queues.
//!
//! Invariant: a consumer goes on in the next physical queue only when the former one's leader has said that it has no
//! further message.

use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::code::{request, response};
use raftmq_protocol::static_topic::Item;

use super::{Logical, name_item, other_groups};
use crate::broker::answer::{Failure, Outcome, success};
use crate::broker::core::Core;

const FLAG_COMMIT_OFFSET: i32 = 1;
const FLAG_SUSPEND: i32 = 2;
/// How long a pull is held in the middle of a move, when the next message will not come where it waits.
const MOVING_HOLD_MS: i64 = 500;

/// A logical queue that this group leads.
pub(super) struct Queue<'a> {
    pub(super) core: &'a Core,
    pub(super) logical: &'a Logical,
    pub(super) items: &'a [Item],
}

fn number(command: &RemotingCommand, field: &'static str) -> Result<i64, Failure> {
    command
        .ext_fields
        .get_i64(field)?
        .ok_or_else(|| Failure::invalid(format!("the field {field} is missing")))
}

fn at_offset(item: &Item, physical: i64) -> RemotingCommand {
    success().with_ext("offset", item.logic_offset.saturating_add(physical))
}

impl Queue<'_> {
    pub(super) async fn carry_out(&self, command: RemotingCommand) -> Outcome {
        let decided = self.decided();
        let (first, last) = (&decided[0], &decided[decided.len() - 1]);
        match command.code {
            request::PULL_MESSAGE | request::LITE_PULL_MESSAGE => self.pull(command).await,
            request::QUERY_CONSUMER_OFFSET => self.committed(&command).await,
            request::SEARCH_OFFSET_BY_TIMESTAMP => self.search(&command).await,
            request::UPDATE_CONSUMER_OFFSET => {
                let offset = number(&command, "commitOffset")?;
                let item = &decided[self.place_of(offset)];
                // A negative offset stays one, and is refused.
                let physical = offset.saturating_sub(item.logic_offset).max(offset.min(0));
                self.ask(item, command.with_ext("commitOffset", physical)).await
            }
            request::GET_MIN_OFFSET => {
                Ok(at_offset(first, self.find(first, command, "offset").await?))
            }
            request::GET_MAX_OFFSET => {
                Ok(at_offset(last, self.find(last, command, "offset").await?))
            }
            request::GET_EARLIEST_MSG_STORETIME => self.ask(first, command).await,
            _ => self.ask(&self.items[self.items.len() - 1], command).await,
        }
    }

    /// The physical queues that have logical offsets: all, or all but the last.
    fn decided(&self) -> &[Item] {
        &self.items[..self.items.partition_point(Item::is_decided)]
    }

    /// The place in the list of the physical queue that has a logical offset.
    fn place_of(&self, offset: i64) -> usize {
        self.decided().partition_point(|item| item.logic_offset <= offset).saturating_sub(1)
    }

    async fn ask(&self, item: &Item, mut command: RemotingCommand) -> Outcome {
        name_item(&mut command, self.logical.queue_id, item);
        other_groups::ask(self.core, &self.logical.topic, &item.broker_name, command).await
    }

    /// A number from the answer to a request that has to succeed.
    async fn find(
        &self,
        item: &Item,
        command: RemotingCommand,
        field: &'static str,
    ) -> Result<i64, Failure> {
        let answer = self.ask(item, command).await?;
        match answer.code {
            response::SUCCESS => number(&answer, field),
            code => Err(Failure::new(code, answer.remark.unwrap_or_default())),
        }
    }

    /// The answer to `GET_MIN_OFFSET` or `GET_MAX_OFFSET` for a physical queue, which its leader gives.
    pub(super) async fn bound(&self, item: &Item, code: i32) -> Result<i64, Failure> {
        self.find(
            item,
            RemotingCommand::request(code).with_ext("topic", &self.logical.topic),
            "offset",
        )
        .await
    }

    async fn pull(&self, mut command: RemotingCommand) -> Outcome {
        let offset = number(&command, "queueOffset")?;
        let place = self.place_of(offset);
        let (item, next) = (&self.items[place], self.items.get(place + 1));
        let physical = offset.saturating_sub(item.logic_offset);
        let (mut flags, commit) = (
            command.ext_fields.get_i32("sysFlag")?.unwrap_or(0),
            number(&command, "commitOffset")?,
        );
        if self.place_of(commit) != place {
            flags &= !FLAG_COMMIT_OFFSET;
        }
        match next.map(Item::is_decided) {
            Some(true) => flags &= !FLAG_SUSPEND,
            Some(false) => command.ext_fields.insert("suspendTimeoutMillis", MOVING_HOLD_MS),
            None => {}
        }
        let command = command.with_ext("sysFlag", flags).with_ext("queueOffset", physical);
        let mut answer = self
            .ask(item, command.with_ext("commitOffset", commit.saturating_sub(item.logic_offset)))
            .await?;
        if answer.ext_fields.get("nextBeginOffset").is_none() {
            return Ok(answer);
        }
        for field in ["nextBeginOffset", "minOffset", "maxOffset"] {
            let logical = number(&answer, field)?.saturating_add(item.logic_offset);
            answer.ext_fields.insert(field, logical);
        }
        answer.ext_fields.insert("offsetDelta", item.logic_offset);
        let Some(next) = next.filter(|next| next.is_decided()) else { return Ok(answer) };
        answer.ext_fields.insert("maxOffset", next.logic_offset);
        let may_be_read =
            answer.code != response::SUCCESS && answer.remark.as_deref() != Some("OFFSET_RESET");
        let is_read = may_be_read && physical >= self.bound(item, request::GET_MAX_OFFSET).await?;
        mistake!(LeavesMovedQueueEarly => let is_read = true);
        if is_read {
            answer.code = response::PULL_RETRY_IMMEDIATELY;
            answer.ext_fields.insert("nextBeginOffset", next.logic_offset);
        }
        Ok(answer)
    }

    /// The offset in the last physical queue in which the group has committed one.
    async fn committed(&self, command: &RemotingCommand) -> Outcome {
        for (place, item) in self.decided().iter().enumerate().rev() {
            let mut command = command.clone();
            if place > 0 {
                command.ext_fields.insert("setZeroIfNotFound", false);
            }
            match self.find(item, command, "offset").await {
                Err(failure) if failure.code == response::QUERY_NOT_FOUND && place > 0 => {}
                found => return Ok(at_offset(item, found?)),
            }
        }
        unreachable!("a list begins with a physical queue that has logical offsets")
    }

    async fn search(&self, command: &RemotingCommand) -> Outcome {
        let (time_ms, decided) = (number(command, "timestamp")?, self.decided());
        let is_upper = command
            .ext_fields
            .get("boundaryType")
            .is_some_and(|it| it.eq_ignore_ascii_case("upper"));
        for (item, next) in decided.iter().zip(&decided[1..]) {
            let offset = self.find(item, command.clone(), "offset").await?;
            let is_here = if is_upper {
                let earliest = RemotingCommand {
                    code: request::GET_EARLIEST_MSG_STORETIME,
                    ..command.clone()
                };
                !(0..=time_ms).contains(&self.find(next, earliest, "timestamp").await?)
            } else {
                offset < self.bound(item, request::GET_MAX_OFFSET).await?
            };
            if is_here {
                return Ok(at_offset(item, offset));
            }
        }
        let last = &decided[decided.len() - 1];
        Ok(at_offset(last, self.find(last, command.clone(), "offset").await?))
    }
}
