//! What a run can find, and the usual fix for each.

use serde::Serialize;

use super::journal::{Entry, Message};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Cluster,
    Crash,
    NeverConnected,
    StoppedSending,
    StoppedConsuming,
    Backlog,
    SendFailureIgnored,
    CommitBeforeProcessing,
    NotIdempotent,
    NeverSent,
    NeverConsumed,
    CheckFailed,
    NotRepeated,
    NotTested,
}

impl Kind {
    fn name_and_fix(self) -> (&'static str, &'static str) {
        match self {
            Kind::Cluster => ("cluster", "run it again with --keep, and read the brokers' logs"),
            Kind::Crash => (
                "crash",
                "catch the client's errors, also at startup, and exit within 10 s of SIGTERM",
            ),
            Kind::NeverConnected => (
                "never-connected",
                "use NAMESRV_ADDR or one address of RAFTMQ_GRPC_ADDR, or set --port to the one in the code",
            ),
            Kind::StoppedSending => (
                "stopped-sending",
                "catch the error inside the sending loop, and retry with a backoff; exit with 0 when all is sent",
            ),
            Kind::StoppedConsuming => (
                "stopped-consuming",
                "catch the error inside the receiving loop, and subscribe again after a lost connection",
            ),
            Kind::Backlog => (
                "backlog",
                "commit every message, and move one that keeps failing to the dead letters",
            ),
            Kind::SendFailureIgnored => (
                "send-failure-ignored",
                "count a message as sent only when it is acknowledged; until then keep it in an outbox, and retry",
            ),
            Kind::CommitBeforeProcessing => (
                "commit-before-processing",
                "acknowledge, or return from the listener, only after the result is stored",
            ),
            Kind::NotIdempotent => (
                "not-idempotent",
                "store the business key under a unique constraint, in the same transaction as the result",
            ),
            Kind::NeverSent => (
                "never-sent",
                "keep each message in an outbox until it is acknowledged, and resend the outbox after a restart",
            ),
            Kind::NeverConsumed => (
                "never-consumed",
                "look at the subscription, its filter and starting point, and at the retries and dead letters",
            ),
            Kind::CheckFailed => (
                "check-failed",
                "let the check print `missing KEY` or `duplicate KEY`, and the run names the cause",
            ),
            Kind::NotRepeated => {
                ("not-repeated", "retry a failed send, unless its caller is told of the failure")
            }
            Kind::NotTested => (
                "not-tested",
                "keep the application sending and consuming, with --app-faults and a longer --duration",
            ),
        }
    }
}

/// A reason for which a run fails, or a remark beside its verdict.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Finding {
    pub kind: &'static str,
    pub what: String,
    pub fault: Option<String>,
    pub example: Option<Message>,
    pub fix: &'static str,
}

impl Finding {
    pub(super) fn new(kind: Kind, what: impl Into<String>) -> Finding {
        let (kind, fix) = kind.name_and_fix();
        Finding { kind, what: what.into(), fault: None, example: None, fix }
    }

    /// Takes the message and the fault from an event.
    pub(super) fn at(self, entry: Option<&Entry>) -> Finding {
        Finding {
            fault: entry.and_then(|it| it.fault.clone()),
            example: entry.map(|it| it.message.clone()),
            ..self
        }
    }
}

impl std::fmt::Display for Finding {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} [{}]", self.what, self.kind)?;
        self.fault.iter().try_for_each(|fault| write!(f, "\n  fault    {fault}"))?;
        self.example.iter().try_for_each(|message| write!(f, "\n  example  {message}"))?;
        write!(f, "\n  fix      {}", self.fix)
    }
}
