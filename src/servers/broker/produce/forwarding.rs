//! Forwards sends from a follower to the leader, following the rules of [`forward`].
//!
//! While a leader is known, a send goes onto the one connection to it at once. Otherwise it waits in a queue, and
//! later sends wait behind it.
//!
//! Invariant: while the leader stays the same, the sends of one connection reach it in their order.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;
use raftmq_access::Principal;
use raftmq_net::remoting::Request;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use super::{Producing, send};
use crate::member::forward::{self, FORWARD_TIMEOUT, POLL_PERIOD, is_forwarded, no_leader};
use crate::member::logical_queues::check_translated;
use crate::request::answer::{refuse, respond};

/// The sends that wait for a leader.
#[derive(Default)]
pub struct Forwarding {
    last_number: AtomicU64,
    waiting: Mutex<BTreeMap<u64, Pending>>,
    /// Whether sends are queued or being dequeued. Changed only under the `waiting` lock.
    has_backlog: AtomicBool,
    /// Whether a send was requeued because a member did not accept it.
    was_refused: AtomicBool,
    queued: Notify,
}

struct Pending {
    /// Sequence number, in arrival order.
    number: u64,
    request: Request,
    principal: Principal,
    began: Instant,
}

impl Forwarding {
    /// Returns whether a new send would overtake earlier ones.
    pub(super) fn has_backlog(&self) -> bool {
        self.has_backlog.load(Ordering::Acquire)
    }

    /// Requeues a send that this member proposed just as it lost leadership.
    pub(super) fn retry(&self, request: Request, principal: Principal, began: Instant) {
        self.requeue(self.numbered(request, principal, began));
    }

    fn numbered(&self, request: Request, principal: Principal, began: Instant) -> Pending {
        Pending {
            number: self.last_number.fetch_add(1, Ordering::Relaxed),
            request,
            principal,
            began,
        }
    }

    fn requeue(&self, send: Pending) {
        self.was_refused.store(true, Ordering::Relaxed);
        self.enqueue(send);
    }

    fn enqueue(&self, send: Pending) {
        let mut waiting = self.waiting.lock();
        let replaced = waiting.insert(send.number, send);
        debug_assert!(replaced.is_none(), "a replaced send would never be answered");
        self.has_backlog.store(true, Ordering::Release);
        self.queued.notify_one();
    }

    /// Takes all queued sends. Clears the backlog flag only if the queue was already empty.
    fn take_all(&self) -> Option<BTreeMap<u64, Pending>> {
        let mut waiting = self.waiting.lock();
        self.has_backlog.store(!waiting.is_empty(), Ordering::Release);
        (!waiting.is_empty()).then(|| std::mem::take(&mut *waiting))
    }
}

/// Forwards a send to the leader, or queues it until there is one.
pub(super) fn submit(producing: &Arc<Producing>, request: Request, principal: Principal) {
    let forwarding = &producing.forwarding;
    let send = forwarding.numbered(request, principal, Instant::now());
    match producing.member.leader_elsewhere().filter(|_| !forwarding.has_backlog()) {
        Some(leader) => forward_to(producing, &leader, send),
        None => forwarding.enqueue(send),
    }
}

/// Empties the queue whenever there is a leader, for as long as the broker runs.
pub async fn run(producing: Arc<Producing>) {
    let member = &producing.member;
    let (forwarding, mut status) = (&producing.forwarding, member.status.clone());
    loop {
        if forwarding.was_refused.swap(false, Ordering::Relaxed) {
            sleep(POLL_PERIOD).await;
        }
        let Some(sends) = forwarding.take_all() else {
            forwarding.queued.notified().await;
            continue;
        };
        status.mark_unchanged();
        let (serving, leader) = (member.serving(), member.leader_elsewhere());
        for send in sends.into_values() {
            match &leader {
                _ if send.began.elapsed() >= forward::election_wait(&send.request.command) => {
                    refuse(send.request.responder, &no_leader());
                }
                _ if serving => store_here(&producing, send),
                Some(leader) => forward_to(&producing, leader, send),
                None => forwarding.enqueue(send),
            }
        }
        if serving || leader.is_some() {
            tokio::task::yield_now().await;
        } else if let Ok(Err(_)) = timeout(POLL_PERIOD, status.changed()).await {
            // The replica has shut down, so the queued sends will time out.
            sleep(POLL_PERIOD).await;
        }
    }
}

fn store_here(producing: &Arc<Producing>, Pending { request, principal, began, .. }: Pending) {
    match check_translated(&producing.member.view, &request.command) {
        Ok(()) => send::store(producing, request, || principal.clone(), Some(began)),
        Err(failure) => refuse(request.responder, &failure),
    }
}

fn forward_to(producing: &Arc<Producing>, leader: &str, send: Pending) {
    let Request { command, connection, .. } = &send.request;
    if is_forwarded(command) {
        return refuse(send.request.responder, &no_leader());
    }
    producing.member.stats.forwarded.count(1, 0);
    // A one-way send needs a response too, so that it is tried again if the leader has changed.
    let forwarded = forward::with_answer(forward::marked(command, connection.peer_addr()));
    let left = FORWARD_TIMEOUT.saturating_sub(send.began.elapsed());
    let (own, asked) = (Arc::clone(producing), leader.to_owned());
    producing.member.client.invoke_with(leader, forwarded, left, move |answer| {
        match forward::outcome_of(&asked, answer) {
            None => own.forwarding.requeue(send),
            Some(Err(failure)) if own.member.config.route_alias_enable => {
                tokio::spawn(async move {
                    let deadline = send.began + forward::election_wait(&send.request.command);
                    forward::await_successor(&own.member, &asked, deadline).await;
                    refuse(send.request.responder, &failure);
                });
            }
            Some(outcome) => respond(send.request.responder, outcome),
        }
    });
}
