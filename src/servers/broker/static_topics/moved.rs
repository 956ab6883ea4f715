//! Serves a logical queue that has moved: its messages and its consumers' offsets are in several physical queues.
//!
//! Invariants:
//! - A consumer goes on in the next physical queue only when the former one's leader has said that it has no further
//!   message.
//! - A group's offset 0 in a physical queue says nothing about the former ones: a reset to before the move stores it.

use std::sync::Arc;

use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::code::{request, response};
use raftmq_protocol::static_topic::Item;

use super::{Logical, StaticTopics, name_item};
use crate::other_groups::queue_owners;
use crate::request::answer::{Failure, Outcome, success};

const FLAG_COMMIT_OFFSET: i32 = 1;
const FLAG_SUSPEND: i32 = 2;
/// Long-polling time during a move, when the next message will arrive in a different physical queue.
const MOVING_HOLD_MS: i64 = 500;
/// The remark of the response that sends a consumer to the offset of a reset.
const OFFSET_RESET: &str = "OFFSET_RESET";

/// A logical queue that this group leads.
pub(super) struct Queue<'a> {
    pub(super) static_topics: &'a Arc<StaticTopics>,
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

/// Translates the offsets in the response to a pull.
fn make_logical(answer: &mut RemotingCommand, item: &Item) -> Result<(), Failure> {
    for field in ["nextBeginOffset", "minOffset", "maxOffset"] {
        let logical = number(answer, field)?.saturating_add(item.logic_offset);
        answer.ext_fields.insert(field, logical);
    }
    answer.ext_fields.insert("offsetDelta", item.logic_offset);
    Ok(())
}

impl Queue<'_> {
    pub(super) async fn serve(&self, command: RemotingCommand) -> Outcome {
        let decided = self.decided();
        let (first, last) = (&decided[0], &decided[decided.len() - 1]);
        match command.code {
            request::PULL_MESSAGE | request::LITE_PULL_MESSAGE => self.pull(command).await,
            request::QUERY_CONSUMER_OFFSET => self.committed(&command).await,
            request::SEARCH_OFFSET_BY_TIMESTAMP => self.search(&command).await,
            request::UPDATE_CONSUMER_OFFSET => self.commit(command).await,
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

    /// Returns the index of the physical queue that contains a logical offset.
    fn place_of(&self, offset: i64) -> usize {
        self.decided().partition_point(|item| item.logic_offset <= offset).saturating_sub(1)
    }

    pub(super) async fn ask(&self, item: &Item, mut command: RemotingCommand) -> Outcome {
        name_item(&mut command, self.logical.queue_id, item);
        queue_owners::ask(
            &self.static_topics.other_groups,
            &self.logical.topic,
            &item.broker_name,
            command,
        )
        .await
    }

    /// Sends a request and returns a numeric response field, failing on an error response.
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

    /// The response to `GET_MIN_OFFSET` or `GET_MAX_OFFSET` for a physical queue, which its leader gives.
    pub(super) async fn bound(&self, item: &Item, code: i32) -> Result<i64, Failure> {
        self.find(
            item,
            RemotingCommand::request(code).with_ext("topic", &self.logical.topic),
            "offset",
        )
        .await
    }

    /// Repeats a request for a physical queue's start at the ends of the earlier ones, back to the latest that ever had
    /// a message, because all these are the same logical position. `field` holds the offset. Returns the response that
    /// reports an offset reset, if any.
    ///
    /// An unresponsive broker group is skipped: the consumer has already read its messages, and must not wait for it.
    async fn repeat_at_former_ends(
        &self,
        place: usize,
        command: &RemotingCommand,
        field: &'static str,
    ) -> Option<RemotingCommand> {
        for item in self.items[..place].iter().rev() {
            let end = self.bound(item, request::GET_MAX_OFFSET).await.ok()?;
            let mut answer = self.ask(item, command.clone().with_ext(field, end)).await.ok()?;
            if answer.remark.as_deref() == Some(OFFSET_RESET) {
                make_logical(&mut answer, item).ok()?;
                return Some(answer);
            }
            if end > 0 {
                break;
            }
        }
        None
    }

    async fn commit(&self, command: RemotingCommand) -> Outcome {
        let offset = number(&command, "commitOffset")?;
        let place = self.place_of(offset);
        let item = &self.items[place];
        if offset == item.logic_offset {
            self.repeat_at_former_ends(place, &command, "commitOffset").await;
        }
        // A negative offset stays negative, so that it is rejected.
        let physical = offset.saturating_sub(item.logic_offset).max(offset.min(0));
        let answer = self.ask(item, command.clone().with_ext("commitOffset", physical)).await?;
        if answer.code == response::SUCCESS && physical > 0 {
            self.end_former_queues(place, &command);
        }
        Ok(answer)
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
        if physical == 0 {
            let probe =
                command.clone().with_ext("sysFlag", flags & !(FLAG_COMMIT_OFFSET | FLAG_SUSPEND));
            if let Some(reset) = self.repeat_at_former_ends(place, &probe, "queueOffset").await {
                return Ok(reset);
            }
        }
        if self.place_of(commit) != place {
            flags &= !FLAG_COMMIT_OFFSET;
        }
        match next.map(Item::is_decided) {
            Some(true) => flags &= !FLAG_SUSPEND,
            Some(false) => command.ext_fields.insert("suspendTimeoutMillis", MOVING_HOLD_MS),
            None => {}
        }
        let command = command.with_ext("sysFlag", flags).with_ext("queueOffset", physical);
        let commit = commit.saturating_sub(item.logic_offset);
        let mut answer = self.ask(item, command.clone().with_ext("commitOffset", commit)).await?;
        let is_served = matches!(answer.code, response::SUCCESS | response::PULL_NOT_FOUND);
        if is_served && flags & FLAG_COMMIT_OFFSET != 0 && commit > 0 {
            self.end_former_queues(place, &command);
        }
        if answer.ext_fields.get("nextBeginOffset").is_none() {
            return Ok(answer);
        }
        make_logical(&mut answer, item)?;
        let Some(next) = next.filter(|next| next.is_decided()) else { return Ok(answer) };
        answer.ext_fields.insert("maxOffset", next.logic_offset);
        let may_be_read =
            answer.code != response::SUCCESS && answer.remark.as_deref() != Some(OFFSET_RESET);
        let is_read = may_be_read && physical >= self.bound(item, request::GET_MAX_OFFSET).await?;
        inject_bug!(LeavesMovedQueueEarly => let is_read = true);
        if is_read {
            answer.code = response::PULL_RETRY_IMMEDIATELY;
            answer.ext_fields.insert("nextBeginOffset", next.logic_offset);
        }
        Ok(answer)
    }

    /// The group's offset in the last physical queue in which it has consumed something, or the start of a later one.
    async fn committed(&self, command: &RemotingCommand) -> Outcome {
        let mut committed = None;
        for (place, item) in self.decided().iter().enumerate().rev() {
            let (mut command, may_lack) = (command.clone(), place > 0 || committed.is_some());
            if may_lack {
                command.ext_fields.insert("setZeroIfNotFound", false);
            }
            let offset = match self.find(item, command, "offset").await {
                Err(failure) if failure.code == response::QUERY_NOT_FOUND && may_lack => continue,
                found => found?,
            };
            if committed.is_none() || offset < self.bound(item, request::GET_MAX_OFFSET).await? {
                committed = Some(at_offset(item, offset));
            }
            if offset > 0 {
                break;
            }
        }
        committed
            .map_or_else(|| unreachable!("the first physical queue gives an offset or fails"), Ok)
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
