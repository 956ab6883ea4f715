//! Grants, renews and releases the queue locks of ordered consumers, and frees the locks of dead holders.
//!
//! The locks are replicated state, see [`raftmq_state_machine::state::Locks`]. This file only decides whether a holder
//! is gone before its lease has ended. The leader judges that by its connections:
//! - The holder unregistered, or its connection closed and the holder did not return within `queueLockReturnMs`. Its
//!   locks are freed at once, and its group is told to rebalance.
//! - The leader has no connection of the holder, and the lock was granted so long ago that the holder itself no
//!   longer relies on it. The lock is freed when another client asks for it. So a holder that died together with the
//!   last leader does not block its queues until the lease ends.
//!
//! Invariant: a lock renewed after its holder was declared gone is not freed. A client holds no lock on the queues that
//! a response omits.

use std::collections::BTreeSet;
use std::sync::Arc;

use raftmq_protocol::body::{LockBatchRequest, LockBatchResponse};
use raftmq_protocol::names;
use raftmq_protocol::queue::MessageQueue;
use raftmq_protocol::static_topic::LOGICAL_BROKER_PREFIX;
use raftmq_state_machine::GroupView;
use raftmq_state_machine::state::{Command, LOCK_BELIEF_MS, QueueLock, QueueName};
use tokio::time::{Duration, sleep};

use crate::clients::manager::Departure;
use crate::clients::{Clients, ids};
use crate::member::Member;
use crate::request::answer::Failure;

/// Maximum number of queues in one request. Clients send the queues of one broker, at most ten thousand.
const QUEUES_MAX: usize = 1 << 14;
/// Maximum number of attempts to acquire a lock that was released while the request was being handled.
const LOCK_TRIES: usize = 4;
/// Allowance for a response's transit time. The client's lease starts when the response arrives, which is later than
/// the timestamp in the entry.
const RESPONSE_TRANSIT_MS: i64 = 3_000;

/// Locks queues for a client, or renews its locks.
pub async fn lock(
    clients: &Clients,
    request: LockBatchRequest,
) -> Result<LockBatchResponse, Failure> {
    let member = &clients.member;
    check(&request)?;
    member.group_or_create(&request.consumer_group).await?;
    let is_denied = |queue: &MessageQueue| {
        let lock = lock_of(&member.view, &request, queue);
        let is_others = |lock: QueueLock| {
            *lock.client_id != *request.client_id && lock.lasts(member.view.lease_time_ms())
        };
        !exists(&member.view, queue) || lock.is_some_and(is_others)
    };
    for _ in 0..LOCK_TRIES {
        let answer = try_lock(clients, &request).await?;
        let left_out = left_out(&request, &answer);
        if !left_out.is_empty() {
            // A grant goes through the log, but a denial does not, and a deposed leader would base it on stale locks.
            member.read_barrier().await?;
        }
        if left_out.into_iter().all(is_denied) {
            return Ok(answer);
        }
    }
    Err(Failure::unavailable("the locks changed during the request: try again"))
}

fn left_out<'a>(
    request: &'a LockBatchRequest,
    answer: &LockBatchResponse,
) -> Vec<&'a MessageQueue> {
    let granted: BTreeSet<&MessageQueue> = answer.locked.iter().collect();
    request.mq_set.iter().filter(|queue| !granted.contains(queue)).collect()
}

async fn try_lock(
    clients: &Clients,
    request: &LockBatchRequest,
) -> Result<LockBatchResponse, Failure> {
    let member = &clients.member;
    let (group, client_id) = (&*request.consumer_group, &*request.client_id);
    let wanted: Vec<&MessageQueue> =
        request.mq_set.iter().filter(|queue| exists(&member.view, queue)).collect();
    let mut free = Vec::new();
    let mut releases = Vec::new();
    for queue in &wanted {
        let name = name(queue);
        inject_bug!(LocksHeldQueues => { free.push(name); continue });
        match lock_of(&member.view, request, queue) {
            Some(lock)
                if *lock.client_id != *client_id && lock.lasts(member.view.lease_time_ms()) =>
            {
                if is_gone(clients, group, &lock) {
                    tracing::info!(
                        group, topic = queue.topic, queue = queue.queue_id, from = %lock.client_id,
                        to = client_id, "the lock of a client that is gone was given to another"
                    );
                    let until_ms = lock.granted_ms;
                    let named = vec![name.clone()];
                    releases.push(Command::release_locks(group, &lock.client_id, named, until_ms));
                    free.push(name);
                }
            }
            _ => free.push(name),
        }
    }
    if !free.is_empty() {
        // Entries are applied in the order of these proposals, so it is enough to wait for the last one.
        let released: Vec<_> =
            releases.into_iter().map(|command| member.propose(command)).collect();
        let locked = member.propose(Command::lock_queues(group, client_id, free));
        locked.await?;
        drop(released);
    }
    let held =
        wanted.into_iter().filter(|queue| holds(&member.view, request, queue)).cloned().collect();
    Ok(LockBatchResponse { locked: held })
}

/// Releases the locks that a client gives back.
pub async fn unlock(member: &Member, request: LockBatchRequest) -> Result<(), Failure> {
    check(&request)?;
    let (group, client_id) = (&*request.consumer_group, &*request.client_id);
    if !request.mq_set.iter().all(|queue| holds(&member.view, &request, queue)) {
        // A former leader does not know the locks that its successor has granted.
        member.read_barrier().await?;
    }
    let held = request.mq_set.iter().filter(|queue| holds(&member.view, &request, queue));
    let queues: Vec<QueueName> = held.map(name).collect();
    if !queues.is_empty() {
        member.propose(Command::release_locks(group, client_id, queues, i64::MAX)).await?;
    }
    Ok(())
}

/// Frees the locks of clients that have left. If they may return, it first waits for `queueLockReturnMs`.
pub fn left(clients: &Arc<Clients>, departures: Vec<Departure>, may_return: bool) {
    departures.iter().for_each(|departure| ids::notify_members(&clients.member, &departure.group));
    if !clients.member.serving() {
        return;
    }
    for Departure { group, client_id } in departures {
        let Some(granted_ms) = clients.member.view.last_lock_ms(&group, &client_id) else {
            continue;
        };
        let clients = clients.clone();
        tokio::spawn(async move {
            if may_return {
                sleep(Duration::from_millis(clients.member.config.queue_lock_return_ms)).await;
                if clients.manager.is_member(&group, &client_id) {
                    return;
                }
            }
            let all = Vec::new();
            let release = Command::release_locks(&group, &client_id, all, granted_ms);
            match clients.member.propose(release).await {
                Ok(()) => {
                    tracing::info!(
                        group,
                        client_id,
                        "the queue locks of a client that left are free"
                    );
                    clients.manager.notify_group(&group);
                    ids::notify_members(&clients.member, &group);
                }
                // The new leader has no connection of the client either, and frees its locks when another client
                // asks.
                Err(refusal) => tracing::debug!(%refusal, group, client_id, "locks not released"),
            }
        });
    }
}

/// Returns whether the holder is not connected to this leader and its client-side lease has expired.
fn is_gone(clients: &Clients, group: &str, lock: &QueueLock) -> bool {
    let gone_at_ms = lock.granted_ms + LOCK_BELIEF_MS + RESPONSE_TRANSIT_MS;
    inject_bug!(FreesUnseenHolders => let gone_at_ms = lock.granted_ms);
    clients.member.view.lease_time_ms() >= gone_at_ms
        && !clients.manager.is_member(group, &lock.client_id)
}

/// Returns whether the requesting client holds the queue's lock.
fn holds(view: &GroupView, request: &LockBatchRequest, queue: &MessageQueue) -> bool {
    lock_of(view, request, queue).is_some_and(|lock| *lock.client_id == *request.client_id)
}

fn lock_of(
    view: &GroupView,
    request: &LockBatchRequest,
    queue: &MessageQueue,
) -> Option<QueueLock> {
    view.queue_lock(&request.consumer_group, &name(queue).topic, queue.queue_id)
}

fn name(queue: &MessageQueue) -> QueueName {
    QueueName { topic: names::kept_topic(queue.topic.clone()), queue_id: queue.queue_id }
}

/// Returns whether there is such a queue that can be locked. A light queue cannot.
fn exists(view: &GroupView, queue: &MessageQueue) -> bool {
    let topic = name(queue).topic;
    if queue.broker_name.starts_with(LOGICAL_BROKER_PREFIX) {
        let rules = view.rules(&topic);
        let mapping = rules.as_ref().and_then(|rules| rules.mapping.as_ref());
        return mapping.is_some_and(|it| it.led_items(queue.queue_id).is_some());
    }
    let queues = view.with_state(|state| Some(state.topics().get(&topic)?.config.queue_nums()));
    queues.is_some_and(|queues| (0..queues).contains(&queue.queue_id))
}

fn check(request: &LockBatchRequest) -> Result<(), Failure> {
    if request.consumer_group.is_empty() || request.client_id.is_empty() {
        return Err(Failure::invalid("a lock needs a consumerGroup and a clientId"));
    }
    if request.mq_set.len() > QUEUES_MAX {
        let remark = format!(
            "the request names {} queues, but at most {QUEUES_MAX} are allowed",
            request.mq_set.len()
        );
        return Err(Failure::invalid(remark));
    }
    Ok(())
}
