//! Pops messages of the lite topics to which a client has subscribed (200070).

use std::future::Future;
use std::pin::pin;

use futures_util::future::maybe_done;
use raftmq_net::remoting::header::{PopHeader, PopLiteHeader};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::heartbeat::{EXPRESSION_TAG, SUBSCRIBE_ALL};
use raftmq_protocol::light_queue::QUEUE_ID;
use raftmq_protocol::lite_topic;
use raftmq_protocol::pop::PoppedTopic;
use tokio::time::{Duration, Instant, sleep_until, timeout};

use super::subscribe;
use crate::access::auth::Admitted;
use crate::clients::filter::Filter;
use crate::consume::Consuming;
use crate::consume::catch_up::Reader;
use crate::consume::commits::OffsetKey;
use crate::consume::pop::receive::{CheckedPop, INIT_AT_END, Next, Popped, take_from};
use crate::consume::pop::target::{Target, message_count};
use crate::member::Member;
use crate::member::forward::pop_hold;
use crate::request::answer::Failure;

/// Maximum number of queues scanned per hold of the state lock, so that applying entries is not blocked.
const SCANNED_AT_ONCE: usize = 256;

/// The result of scanning a client's lite topics for deliverable messages.
struct Offer {
    /// Queues with messages that can be delivered to the client.
    queues: Vec<OffsetKey>,
    /// The earliest time at which a queue blocked by another POP's unacked messages becomes available.
    free_at_ms: Option<i64>,
}

/// Pops messages. If there are none, long-polls for the requested time, or until the client is `gone`.
pub async fn pop(
    consuming: &Consuming,
    asked: &PopLiteHeader,
    admitted: &Admitted,
    gone: impl Future<Output = ()>,
) -> Result<Popped, Failure> {
    let member = &consuming.member;
    let count = check(member, asked).await?;
    let (group, header) = (&*asked.consumer_group, as_ordered_pop(asked));
    let filter = Filter::parse(EXPRESSION_TAG, SUBSCRIBE_ALL)?;
    let deadline = Instant::now() + pop_hold(asked.poll_ms);
    let subscriber = subscribe::subscriber(group, &asked.client_id);
    // `gone` is awaited again after it has interrupted a throttling wait.
    let (mut gone, mut reader) = (pin!(maybe_done(gone)), Reader::Waits);
    loop {
        let wakeup = consuming.popping.lite.asks(&subscriber, group).map_err(|_| {
            Failure::new(response::POLLING_FULL, "too many clients consume lite topics")
        })?;
        // Register for wakeups before scanning, so that no arrival is missed.
        let mut wakeup = pin!(wakeup.notified());
        wakeup.as_mut().enable();
        let pop_time_ms = member.replica.now_ms();
        let offer = offer(consuming, asked, pop_time_ms, count);
        let checked = CheckedPop {
            asked: &header,
            admitted,
            code: request::POP_LITE_MESSAGE,
            filter: &filter,
            pop_time_ms,
            reader,
        };
        let queues = offer.queues.into_iter().map(|key| (PoppedTopic::Normal, key));
        let (handed_out, next) = take_from(consuming, &checked, queues, count).await?;
        let is_over = Instant::now() >= deadline || member.is_stopping() || !member.serving();
        match next {
            Next::NotBefore(turn) if !member.is_stopping() => {
                tokio::select! {
                    biased;
                    () = &mut gone => {}
                    () = sleep_until(turn) => {
                        reader = Reader::HasWaited;
                        continue;
                    }
                }
            }
            Next::TryAgain if !is_over => continue,
            _ => {}
        }
        let has_found = !handed_out.is_empty();
        let (queues, records) = handed_out.into_iter().unzip();
        let popped = Popped {
            pop_time_ms,
            invisible_ms: asked.invisible_ms,
            rest: 0,
            queues,
            records,
            in_order: true,
            is_full: false,
        };
        if has_found || is_over {
            return Ok(popped);
        }
        let free_within = offer.free_at_ms.map(|at_ms| at_ms.saturating_sub(pop_time_ms).max(0));
        let free_within =
            free_within.map_or(Duration::MAX, |ms| Duration::from_millis(ms.cast_unsigned()));
        let patience = deadline.saturating_duration_since(Instant::now()).min(free_within);
        tokio::select! {
            biased;
            () = &mut gone => return Ok(popped),
            // Woken or timed out, the loop tries once more.
            _ = timeout(patience, wakeup) => {}
        }
    }
}

/// Validates a request. Returns the number of messages that it may get.
async fn check(member: &Member, asked: &PopLiteHeader) -> Result<usize, Failure> {
    let (group, topic) = (&*asked.consumer_group, &*asked.topic);
    Target { group, topic, queue_id: -1, in_order: true }.check(member).await?;
    subscribe::check(&member.view, topic, &*member.group_or_create(group).await?)?;
    let count = message_count(asked.max_msg_num)?;
    if asked.invisible_ms < 0 {
        let remark = format!("invisibleTime is {}, but must not be negative", asked.invisible_ms);
        return Err(Failure::invalid(remark));
    }
    Ok(count)
}

/// The ordered POP that serves a request for lite topics.
fn as_ordered_pop(asked: &PopLiteHeader) -> PopHeader {
    PopHeader {
        consumer_group: asked.consumer_group.clone(),
        topic: asked.topic.clone(),
        queue_id: QUEUE_ID,
        max_msg_nums: asked.max_msg_num,
        invisible_ms: asked.invisible_ms,
        poll_ms: asked.poll_ms,
        init_mode: INIT_AT_END,
        expression_type: None,
        expression: None,
        order: true,
        attempt_id: asked.attempt_id.clone(),
    }
}

/// Finds up to `most` of the client's lite topics that have messages. The starting topic rotates between calls.
fn offer(consuming: &Consuming, asked: &PopLiteHeader, now_ms: i64, most: usize) -> Offer {
    let popping = &consuming.popping;
    let mut queues =
        popping.lite.queues(&subscribe::subscriber(&asked.consumer_group, &asked.client_id));
    queues.retain(|queue| lite_topic::is_below(queue, &asked.topic));
    let first = popping.next_turn() as usize % queues.len().max(1);
    queues.rotate_left(first);
    let (group, attempt_id) = (&*asked.consumer_group, asked.attempt_id.as_deref());
    let (mut again, mut new, mut free_at_ms) = (Vec::new(), Vec::new(), None::<i64>);
    for some in queues.chunks(SCANNED_AT_ONCE) {
        consuming.member.view.with_state(|state| {
            for queue in some {
                let Some(known) = state.light_queues().get(queue) else { continue };
                if state.offsets().get(group, queue, QUEUE_ID).is_some_and(|at| at >= known.next) {
                    continue;
                }
                let in_flight = state.popped().in_order(group, queue, QUEUE_ID);
                let is_repeated = in_flight.is_some_and(|popped| {
                    attempt_id.is_some_and(|attempt_id| popped.is_repeated_by(attempt_id))
                });
                let at_ms =
                    in_flight.map(|popped| popped.visible_at_ms()).filter(|at| *at > now_ms);
                match at_ms {
                    // The client is retrying a POP whose response was lost.
                    _ if is_repeated => again.push(queue),
                    Some(at_ms) => free_at_ms = Some(free_at_ms.map_or(at_ms, |it| it.min(at_ms))),
                    None => new.push(queue),
                }
            }
        });
        if again.len() + new.len() >= most {
            break;
        }
    }
    let queues = again.into_iter().chain(new).take(most).map(|queue| OffsetKey {
        group: group.to_owned(),
        topic: queue.to_string(),
        queue_id: QUEUE_ID,
    });
    Offer { queues: queues.collect(), free_at_ms }
}
