//! What `raftmq recover` and `raftmq restore` share: flags, the check before a successor, and the steps after it.

use std::path::Path;
use std::time::Duration;

use clap::Args;
use raft_log::{Fork, History};
use raftmq_config::BrokerConfig;
use raftmq_maintenance::own_member::configured_client;
use raftmq_maintenance::successor::{Purpose, Successor};
use raftmq_maintenance::survey::{self, Survey};
use raftmq_replication::MemberName;
use raftmq_state_machine::host::{Host as _, ThisMachine};
use tokio::time::timeout;

/// Timeout for the archive. The object store may have been lost too, and must not block a recovery.
pub const ARCHIVE_LIMIT: Duration = Duration::from_secs(10);

/// The flags of both commands.
#[derive(Debug, Args)]
pub struct SuccessorArgs {
    /// Show the plan and the findings of the check, and change nothing.
    #[arg(long)]
    pub check: bool,
    /// Begin a drill beside the real group: it fences nobody, writes no archive, and ignores groupAddress.
    #[arg(long)]
    rehearse: bool,
    /// Go on although the check finds a loss.
    #[arg(long)]
    pub force: bool,
}

impl SuccessorArgs {
    pub fn purpose(&self) -> Purpose {
        if self.rehearse { Purpose::Rehearse } else { Purpose::Replace }
    }
}

/// Asks the name servers and the members that they list.
pub async fn survey(config: &BrokerConfig) -> Survey {
    match configured_client(config) {
        Ok(client) => Survey::ask(&client, config).await,
        Err(_) => Survey { silent: config.namesrv_addr.clone(), ..Survey::default() },
    }
}

/// Completes the plan's check. `more_bytes` are still to be copied to this machine.
pub fn check(successor: &mut Successor, survey: &Survey, more_bytes: u64) {
    let mut directories = successor.config.directories().writable;
    if directories.is_empty() {
        directories.push(successor.config.directories().first);
    }
    let share_bytes = more_bytes / directories.len() as u64;
    let used_percent = directories.iter().filter_map(|it| used_percent_with(it, share_bytes)).min();
    successor.check(survey, used_percent.unwrap_or(0));
}

fn used_percent_with(directory: &Path, more_bytes: u64) -> Option<u8> {
    let directory = std::path::absolute(directory).ok()?;
    let existing = directory.ancestors().find(|it| it.exists())?;
    let used_percent = u64::from(ThisMachine.disk_gauge()(existing));
    let free_bytes = ThisMachine.disk_space()(existing)?.free_bytes.max(1);
    let more_percent =
        100_u64.saturating_sub(used_percent) * more_bytes.min(free_bytes) / free_bytes;
    u8::try_from(used_percent + more_percent).ok()
}

/// Tells name servers and archive of the successor, as far as they answer. Returns the operator's next steps.
pub async fn announce(successor: &Successor, history: &History) -> String {
    let config = &successor.config;
    let (member, mut lines) = (config.member_id(), Vec::new());
    if successor.purpose == Purpose::Rehearse {
        lines.push(format!("This is a rehearsal. Start {member} with name servers of its own."));
    } else {
        if let Ok(client) = configured_client(config) {
            survey::announce(&client, config, history).await;
        }
        if let Some(archive) = config.archive_location().map(|it| config.archive_at(&it)) {
            // Without an identity the location may be an unmounted share.
            let note = async {
                archive.identity().await?;
                archive.set_successor(history).await
            };
            // The check has already warned of an archive that fails.
            let _ = timeout(ARCHIVE_LIMIT, note).await;
        }
        lines.extend((1..).zip(steps(successor)).map(|(number, step)| format!("{number}. {step}")));
        let Fork { term, index, .. } = successor.fork;
        lines.push(format!("If a lost member's data comes back, raftmq inspect --lost-after {term}:{index} lists the lost messages."));
    }
    if successor.is_old_restore_point {
        lines.push(
            "The messages of this restore point are kept for a whole retention period from now."
                .to_owned(),
        );
    }
    lines.join("\n")
}

fn steps(Successor { config, joining, .. }: &Successor) -> Vec<String> {
    let (member, quiet_s) = (config.member_id(), config.restore_quiet_ms / 1_000);
    let start = format!(
        "Start {member}. It takes messages {quiet_s} s later, when running consumers have gone back."
    );
    let others =
        match joining.is_empty() {
            true => {
                vec![
"Move the other voters' directories aside, keep them, and start the other members.".to_owned(),
format!("Run raftmq admin addMember -g {} -m 'NAME-HOST:PORT;NAME-HOST:PORT'.", config.broker_name),
]
            }
            false => vec![format!(
                "Leave {} running: they keep their logs and become voters.",
                MemberName::list(joining.keys())
            )],
        };
    let consumers =
        "Set back the stopped consumers that keep their own offsets, such as broadcast consumers.";
    [start].into_iter().chain(others).chain([consumers.to_owned()]).collect()
}
