//! Handles a commit or rollback of an already ended transaction, so that clients can retry it idempotently.
//!
//! The state forgets a transaction when it ends. But a committed message is in its topic, under its unique key.
//!
//! Invariant: a repeated commit or rollback succeeds only if it matches the transaction's actual outcome.

use raftmq_net::remoting::RemotingCommand;
use raftmq_net::remoting::header::EndTransactionHeader;
use raftmq_protocol::code::response;
use raftmq_protocol::properties::UNIQ_KEY;
use raftmq_protocol::record::RecordView;
use raftmq_protocol::sysflag::TRANSACTION_COMMIT;
use raftmq_state_machine::{GroupView, KeyQuery};

use crate::request::answer::Failure;

/// Maximum number of messages with the same unique key that are compared, newest first.
const COPIES_MAX: usize = 32;

/// Checks a commit or rollback against the transaction's actual outcome, which must already be applied.
pub fn confirm(
    view: &GroupView,
    header: &EndTransactionHeader,
    command: &RemotingCommand,
) -> Result<(), Failure> {
    let transaction = header.transaction;
    let (topic, key) = (command.ext_fields.require("topic")?, command.ext_fields.require("msgId")?);
    let query = KeyQuery { topic, key, messages: COPIES_MAX, begin_ms: 0, end_ms: i64::MAX };
    let found = view.query_keys(query)?.records;
    // The index also returns messages that have this string as a user key.
    let mut copies = found
        .iter()
        .flat_map(|record| RecordView::parse(record))
        .filter(|record| record.property(UNIQ_KEY) == Some(key));
    let is_own =
        |record: RecordView<'_>| record.prepared_transaction_offset == header.commit_log_offset;
    let remark = match header.commit_or_rollback {
        // A topic that deduplicates may hold the message from an earlier transaction instead.
        TRANSACTION_COMMIT if copies.next().is_none() => format!(
            "transaction {transaction} was rolled back or given up, and its message is not in topic {topic}: \
             send the message again"
        ),
        TRANSACTION_COMMIT => return Ok(()),
        _ if copies.any(is_own) => {
            format!("transaction {transaction} was committed before, and consumers get its message")
        }
        _ => return Ok(()),
    };
    Err(Failure::new(response::ILLEGAL_OPERATION, remark))
}
