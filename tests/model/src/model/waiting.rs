//! The model of operations on pending messages: transaction commits and rollbacks, and timer recalls.
//!
//! Invariant: a commit, rollback or recall succeeds only if it is in effect. Over gRPC, it fails only if it is not.

use super::{Allowed, CheckResult, Model, Outcome, violation};
use crate::call::{Front, Message};
use crate::cluster::TRANSACTION_TIMEOUT_MS;

/// The states in which a transaction may be.
#[derive(Debug, Clone, Copy)]
pub struct Transaction {
    be_open: bool,
    pub be_committed: bool,
    /// Whether the transaction may have been rolled back, or discarded after its last check.
    be_dropped: bool,
}

impl Transaction {
    pub fn open() -> Transaction {
        Transaction { be_open: true, be_committed: false, be_dropped: false }
    }

    pub fn decided(commits: bool) -> Transaction {
        Transaction { be_open: false, be_committed: commits, be_dropped: !commits }
    }

    fn be_decided(&mut self, commits: bool) -> &mut bool {
        if commits { &mut self.be_committed } else { &mut self.be_dropped }
    }
}

impl Model {
    pub fn end<T>(&mut self, message: Message, commits: bool, outcome: &Outcome<T>) -> CheckResult {
        let sent = &self.sent[&message];
        let Some(mut may) = sent.transaction else { return Ok(()) };
        let call = format!("{}-{}", sent.send.front, if commits { "commit" } else { "rollback" });
        if may.be_open {
            // No producer responds to transaction checks, so the broker may have discarded the transaction.
            may.be_dropped |=
                !outcome.whole_span().is_before(sent.due.plus(TRANSACTION_TIMEOUT_MS));
            *may.be_decided(commits) |= outcome.doubt.is_some();
        }
        if !self.is_alive(sent) {
            let allowed = if commits && !may.be_committed { Allowed::No } else { Allowed::Open };
            return self.verdict(&format!("{call}-after-topic-deletion"), allowed, outcome);
        }
        // Over gRPC a repeated commit or rollback succeeds. Over remoting only the first one does.
        let is_grpc = sent.send.front == Front::Grpc;
        let (same, other) = (*may.be_decided(commits), *may.be_decided(!commits));
        let allowed = match (may.be_open || (is_grpc && same), other || (!is_grpc && same)) {
            (true, false) => Allowed::Yes,
            (false, _) => Allowed::No,
            (true, true) => Allowed::Open,
        };
        let case = match may {
            Transaction { be_open: true, .. } => call,
            Transaction { be_dropped: false, .. } => format!("{call}-after-commit"),
            _ => format!("{call}-after-rollback"),
        };
        self.verdict(&case, allowed, outcome)?;
        match outcome.answer {
            Some(Ok(_)) => may = Transaction::decided(commits),
            Some(Err(_)) if is_grpc => may = Transaction::decided(!commits),
            Some(Err(_)) => may.be_open = false,
            None => {}
        }
        self.sent.entry(message).and_modify(|sent| {
            sent.transaction = Some(may);
            sent.is_owed = !may.be_open && !may.be_dropped && !sent.is_seen;
        });
        Ok(())
    }

    pub fn recall<T>(&mut self, message: Message, outcome: &Outcome<T>) -> CheckResult {
        let sent = &self.sent[&message];
        let (case, allowed) = if !self.is_alive(sent) {
            ("recall", Allowed::Open)
        } else if sent.due.is_before(outcome.span) {
            ("late-recall", Allowed::No)
        } else if !outcome.span.is_before(sent.due) || sent.is_seen {
            ("recall", Allowed::Open)
        } else if sent.is_owed && !outcome.span.plus(1_000).is_before(sent.due) {
            // RocketMQ rounds a timer's time down to a second.
            ("recall-in-last-second", Allowed::Yes)
        } else if sent.is_owed {
            ("recall", Allowed::Yes)
        } else {
            ("second-recall", Allowed::Either)
        };
        self.verdict(&format!("{}-{case}", sent.send.front), allowed, outcome)?;
        self.take_back(message, "after-recall", outcome)
    }

    /// A message with `TIMER_DEL_UNIQKEY` was sent. If it is accepted in time, it works like a recall.
    pub(super) fn cancel<T>(&mut self, timer: Message, outcome: &Outcome<T>) -> CheckResult {
        let Some(sent) = self.sent.get_mut(&timer) else { return Ok(()) };
        if outcome.span.is_before(sent.due) && !sent.is_seen {
            return self.take_back(timer, "after-cancellation", outcome);
        }
        sent.is_owed &= outcome.is_refused() && outcome.doubt.is_none();
        Ok(())
    }

    fn take_back<T>(
        &mut self,
        timer: Message,
        why: &'static str,
        outcome: &Outcome<T>,
    ) -> CheckResult {
        let is_alive = self.is_alive(&self.sent[&timer]);
        let Some(sent) = self.sent.get_mut(&timer).filter(|_| is_alive) else { return Ok(()) };
        sent.is_owed &= outcome.doubt.is_none();
        if outcome.success().is_some() {
            if sent.is_seen {
                return violation("recall-after-arrival", format!("{timer} is in its queue"));
            }
            (sent.copies, sent.is_owed, sent.why_not) = (0, false, why);
        }
        Ok(())
    }
}
