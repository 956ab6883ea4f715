//! A client that commits increasing offsets of a consumer group to a broker group, and reads them back.
//!
//! The client occasionally resets the group's offset, as an operator would. It sends each request to a random member.
//!
//! Invariant: no other client commits offsets for its group, so the offset that it reads is known within
//! bounds.

use std::sync::Arc;
use std::time::Duration;

use raftmq_net::remoting::{RemotingClient, RemotingCommand};
use raftmq_protocol::code::{request, response};
use tokio::time::sleep;

use super::{TOPIC, part};
use crate::clients;
use crate::dice::Dice;
use crate::invariants::Findings;
use crate::invariants::durable_offsets::DurableOffsets;
use crate::parameters::Parameters;
use crate::trace::Trace;

const GROUP: &str = "ledger";
/// The flag of a pull that carries its subscription.
const WITH_SUBSCRIPTION: i64 = 4;
/// The request timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// The context of the offset-committing client.
pub struct OffsetWorkload {
    /// The run's parameters.
    pub parameters: Arc<Parameters>,
    /// The broker group that stores the offsets.
    pub group: usize,
    /// The addresses of the members.
    pub members: Vec<String>,
    /// The events of the run.
    pub trace: Trace,
    /// Collects violations, such as an offset that moved backwards.
    pub findings: Findings,
}

/// Commits and reads offsets for ever.
pub async fn commit_offsets(with: OffsetWorkload) {
    let client = clients::remoting();
    let mut dice = Dice::of(with.parameters.seed, &part("bookkeeper", with.group));
    let mut resets = Dice::of(with.parameters.seed, &part("resets", with.group));
    let mut progress = DurableOffsets::default();
    while !create_group(&client, &dice.pick(&with.members)).await {
        sleep(Duration::from_millis(200)).await;
    }
    loop {
        sleep(Duration::from_millis(dice.between(50, 400))).await;
        let member = dice.pick(&with.members);
        if with.parameters.resets {
            reset_or_pull(&with, &client, &mut resets, &mut progress).await;
        }
        if dice.one_in(2) {
            let next = progress.report();
            let command = ask(request::UPDATE_CONSUMER_OFFSET, &[("commitOffset", next)]);
            let answer = client.invoke(&member, command, REQUEST_TIMEOUT).await;
            if answer.is_ok_and(|answer| answer.code == response::SUCCESS) {
                with.trace.note(format_args!("bookkeeper {}: {next} is kept", with.group));
                progress.acknowledged(next);
            }
        } else {
            let command = ask(request::QUERY_CONSUMER_OFFSET, &[]);
            let Ok(answer) = client.invoke(&member, command, REQUEST_TIMEOUT).await else {
                continue;
            };
            let offset = answer.ext_fields.get("offset").and_then(|text| text.parse().ok());
            match (answer.code, offset) {
                (response::SUCCESS, Some(offset)) => {
                    with.trace.note(format_args!("bookkeeper {}: {offset} is read", with.group));
                    progress.read(offset, &with.findings);
                }
                (response::QUERY_NOT_FOUND, _) => progress.read(0, &with.findings),
                _ => {}
            }
        }
    }
}

/// Occasionally resets the group's offset, and later pulls from the new offset.
async fn reset_or_pull(
    with: &OffsetWorkload,
    client: &RemotingClient,
    dice: &mut Dice,
    progress: &mut DurableOffsets,
) {
    let member = dice.pick(&with.members);
    match (dice.below(12), progress.stands_at()) {
        (0, _) => {
            let wanted = i64::try_from(dice.below(1 << 20)).unwrap_or(0);
            let Some(to) = progress.asks_reset(wanted) else { return };
            let mut command = ask(request::INVOKE_BROKER_TO_RESET_OFFSET, &[("offset", to)]);
            command.ext_fields.insert("group", GROUP);
            command.ext_fields.insert("timestamp", 0);
            command.ext_fields.insert("isForce", true);
            let answer = client.invoke(&member, command, REQUEST_TIMEOUT).await;
            // The broker refuses an offset that the queue does not have.
            if answer.is_ok_and(|answer| answer.code == response::SUCCESS) {
                with.trace.note(format_args!("bookkeeper {}: reset to {to}", with.group));
                progress.was_reset(to);
            }
        }
        (1 | 2, Some(from)) => {
            progress.pulls(from);
            let mut command = ask(
                request::PULL_MESSAGE,
                &[("queueOffset", from), ("maxMsgNums", 1), ("sysFlag", WITH_SUBSCRIPTION)],
            );
            command.ext_fields.insert("commitOffset", 0);
            command.ext_fields.insert("suspendTimeoutMillis", 0);
            command.ext_fields.insert("subscription", "*");
            command.ext_fields.insert("subVersion", 0);
            let answer = client.invoke(&member, command, REQUEST_TIMEOUT).await;
            let code = answer.map(|answer| answer.code);
            with.trace.note(format_args!("bookkeeper {}: pulls {from}: {code:?}", with.group));
        }
        _ => {}
    }
}

fn ask(code: i32, more: &[(&str, i64)]) -> RemotingCommand {
    let mut command = RemotingCommand::request(code);
    command.ext_fields.insert("consumerGroup", GROUP);
    command.ext_fields.insert("topic", TOPIC);
    command.ext_fields.insert("queueId", 0);
    more.iter().for_each(|(name, value)| command.ext_fields.insert(name, *value));
    command
}

async fn create_group(client: &RemotingClient, member: &str) -> bool {
    let mut command = RemotingCommand::request(request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP);
    command.body = format!("{{\"groupName\":\"{GROUP}\"}}").into();
    let answer = client.invoke(member, command, REQUEST_TIMEOUT).await;
    answer.is_ok_and(|answer| answer.code == response::SUCCESS)
}
