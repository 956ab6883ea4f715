//! What a run can find, and the usual fix for each.

use serde::Serialize;

use super::journal::{Entry, Message, Protocol};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Cluster,
    Crash,
    NeverReady,
    NeverConnected,
    LoadFailed,
    StoppedSending,
    StoppedConsuming,
    Backlog,
    SendFailureIgnored,
    CommitBeforeProcessing,
    NotIdempotent,
    RedeliverySkipped,
    WrongTransactionCheck,
    TransactionUndecided,
    SendOvertaken,
    ProcessedOutOfOrder,
    NeverSent,
    NeverConsumed,
    CheckFailed,
    NotRepeated,
    NotDrained,
    NotTested,
}

impl Kind {
    fn name_and_fix(self) -> (&'static str, &'static str) {
        match self {
            Kind::Cluster => ("cluster", "run it again with --keep, and read the brokers' logs"),
            Kind::Crash => (
                "crash",
                "catch the client's errors, also at startup, and exit soon after SIGTERM, or raise --stop-timeout",
            ),
            Kind::NeverReady => {
                ("never-ready", "try the command of --ready by hand, or raise --ready-timeout")
            }
            Kind::LoadFailed => (
                "load-failed",
                "let the command go on after a failed request: the application is killed on purpose",
            ),
            Kind::RedeliverySkipped => (
                "redelivery-skipped",
                "mark a message as processed in the same transaction as its result, never before the work",
            ),
            Kind::WrongTransactionCheck => (
                "wrong-transaction-check",
                "answer a check-back from the database, in which the local transaction has left its key",
            ),
            Kind::TransactionUndecided => (
                "transaction-undecided",
                "keep a producer of the group running, and let its check-back commit or roll back",
            ),
            Kind::SendOvertaken => (
                "send-overtaken",
                "after a failed send, hold back the later messages of its key until it is acknowledged",
            ),
            Kind::ProcessedOutOfOrder => (
                "processed-out-of-order",
                "send the messages of a key to one queue, each after the last one is acknowledged, and use an ordered listener",
            ),
            Kind::NotDrained => (
                "not-drained",
                "stop the load with --load or --stop-load, or say with --drained when the work is done",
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
                "keep the application busy with --load or --messages, with --app-faults and a longer --duration",
            ),
        }
    }

    /// The fix in the words of a protocol that has its own.
    fn fix_on(self, protocol: Protocol) -> Option<&'static str> {
        use Protocol::{Amqp, Mqtt};
        Some(match (self, protocol) {
            (Kind::SendFailureIgnored | Kind::NotRepeated, Amqp) => {
                "use publisher confirms, and publish again after a nack or a lost connection"
            }
            (Kind::SendFailureIgnored | Kind::NotRepeated, Mqtt) => {
                "publish with QoS 1 or 2, check the PUBACK's reason code, and publish again after a failure"
            }
            (Kind::CommitBeforeProcessing, Amqp) => {
                "consume without auto-ack, and call basic.ack only after the result is stored"
            }
            (Kind::CommitBeforeProcessing, Mqtt) => {
                "acknowledge manually, or return from the callback, only after the result is stored"
            }
            (Kind::NeverConsumed, Amqp) => {
                "declare a durable queue and its binding before the first publish, and look at its dead letters"
            }
            (Kind::NeverConsumed, Mqtt) => {
                "subscribe with QoS 1 or 2 and a fixed client id, without clean session (in MQTT 5, with a session expiry)"
            }
            (Kind::StoppedConsuming, Amqp) => {
                "after a lost connection or a closed channel, open both again and repeat basic.consume"
            }
            (Kind::StoppedConsuming, Mqtt) => {
                "reconnect after a lost connection, and subscribe again if the session is not present"
            }
            (Kind::Backlog, Amqp) => {
                "ack every delivery, and reject one that keeps failing without requeue"
            }
            (Kind::Backlog, Mqtt) => "acknowledge every message of QoS 1 or 2",
            _ => return None,
        })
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
    #[serde(skip)]
    pub cause: Kind,
}

impl Finding {
    pub(super) fn new(cause: Kind, what: impl Into<String>) -> Finding {
        let (kind, fix) = cause.name_and_fix();
        Finding { kind, what: what.into(), fault: None, example: None, fix, cause }
    }

    /// Takes the message, the fault and the protocol from an event.
    pub(super) fn at(self, entry: Option<&Entry>) -> Finding {
        Finding {
            fault: entry.and_then(|it| it.fault.clone()),
            example: entry.map(|it| it.message.clone()),
            fix: entry.and_then(|it| self.cause.fix_on(it.protocol)).unwrap_or(self.fix),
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
