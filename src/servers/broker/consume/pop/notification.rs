//! Requests that consume nothing: peek (200052), message notification (200054), and the count of waiting POPs (200055).

use std::future::Future;
use std::pin::pin;

use bytes::Bytes;
use raftmq_access::Principal;
use raftmq_net::remoting::header::{NotificationHeader, PeekHeader, PollingInfoHeader};
use raftmq_protocol::code::request;
use raftmq_state_machine::FetchLimits;
use tokio::time::{Instant, timeout};

use super::receive::own_copies;
use super::target::{Target, message_count};
use super::waiting::Interest;
use crate::access::auth::Admitted;
use crate::consume::Consuming;
use crate::member::forward::pop_hold;
use crate::request::answer::Failure;

/// Whether there are messages for a group.
pub struct Notice {
    /// Whether messages are available.
    pub has_message: bool,
    /// The request did not wait, because the long-polling table is full.
    pub is_full: bool,
}

/// Waits until there are messages for a group, for as long as the consumer asks.
pub async fn wait(
    consuming: &Consuming,
    asked: &NotificationHeader,
    admitted: &Admitted,
    gone: impl Future<Output = ()>,
) -> Result<Notice, Failure> {
    let member = &consuming.member;
    let (group, topic, queue_id) = (&*asked.consumer_group, &*asked.topic, asked.queue_id);
    let target = Target { group, topic, queue_id, in_order: asked.order };
    target.check(member).await?;
    let deadline = Instant::now() + pop_hold(asked.poll_ms);
    let mut gone = pin!(gone);
    loop {
        let interest = Interest { takes: false, ..target.interest() };
        let waiting = consuming.popping.waiting.enter(interest);
        let has_message = target.rest(member) > 0;
        admitted.consumer_now(&consuming.access, request::NOTIFICATION, (group, topic))?;
        let is_over = Instant::now() >= deadline || member.is_stopping() || !member.serving();
        let Some(waiting) = waiting.filter(|_| !has_message && !is_over) else {
            return Ok(Notice { has_message, is_full: !has_message && !is_over });
        };
        tokio::select! {
            biased;
            () = &mut gone => return Ok(Notice { has_message: false, is_full: false }),
            // Woken or timed out, the loop checks once more.
            _ = timeout(target.patience(member, deadline), waiting.woken()) => {}
        }
    }
}

/// Messages that a group would get next.
pub struct Peeked {
    /// Total number of messages available to the group.
    pub rest: i64,
    /// The records of the peeked messages.
    pub records: Vec<Bytes>,
}

/// Returns a group's next messages without consuming them.
pub async fn peek(
    consuming: &Consuming,
    asked: &PeekHeader,
    principal: &Principal,
) -> Result<Peeked, Failure> {
    let member = &consuming.member;
    let (group, topic, queue_id) = (&*asked.consumer_group, &*asked.topic, asked.queue_id);
    let target = Target { group, topic, queue_id, in_order: false };
    target.check(member).await?;
    let mut left = message_count(asked.max_msg_nums)?;
    let mut records = Vec::new();
    for (kind, topic, queue_id) in target.queues_in_turn(consuming).iter() {
        if left == 0 {
            break;
        }
        let min = member.view.min_offset(topic, queue_id)?;
        let begin = member.view.offset(group, topic, queue_id).unwrap_or(min).max(min);
        let limits = FetchLimits::of_pull(left, member.config.max_transfer_bytes);
        let fetched = member.view.fetch(topic, queue_id, begin, limits, None)?;
        left -= fetched.message_count;
        let own = own_copies((group, target.topic), kind, fetched.records);
        records.push(consuming.access.readable(principal, target.topic, own)?);
    }
    Ok(Peeked { rest: target.rest(member), records })
}

/// The number of pops that wait for the messages of a group.
pub async fn polling(consuming: &Consuming, asked: &PollingInfoHeader) -> Result<usize, Failure> {
    let PollingInfoHeader { consumer_group: group, topic, queue_id } = asked;
    Target { group, topic, queue_id: *queue_id, in_order: false }.check(&consuming.member).await?;
    Ok(consuming.popping.waiting.count_for(group, topic, *queue_id))
}
