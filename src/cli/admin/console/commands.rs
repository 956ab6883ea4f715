//! Runs `raftmq admin` commands for the web console.
//!
//! Invariant: only the commands and flags listed here are accepted. None takes a file name or runs indefinitely, and
//! broker addresses must be known to the name servers. A value is never parsed as a flag.

use std::collections::BTreeMap;

use clap::{Args as _, FromArgMatches as _};
use raftmq_base::output;
use raftmq_client::Admin;
use serde::Deserialize;
use serde_json::{Value, json};

use super::api_error::ApiError;
use crate::commands::AdminArgs;

/// Maximum size of a flag value, except for a message body.
const FLAG_BYTES_MAX: usize = 32 << 10;

/// Commands that change nothing, each with its flags.
const READ_COMMANDS: &[(&str, &str)] = &[
    ("status", "language"),
    ("doctor", "language"),
    ("getBrokerConfig", "brokerAddr"),
    ("brokerStatus", "brokerAddr"),
    ("raftStatus", ""),
    ("topicStatus", "topic"),
    ("queryMsgByOffset", "topic brokerName queueId offset"),
    ("queryMsgTraceById", "msgId"),
    ("getUser", "clusterName username"),
    ("getAcl", "clusterName subject"),
    ("listUser", "clusterName"),
    ("listAcl", "clusterName"),
    ("auditLog", "clusterName"),
];

/// Commands that change something, each with its flags.
const CHANGES: &[(&str, &str)] = &[
    (
        "updateTopic",
        "clusterName brokerAddr topic readQueueNums writeQueueNums perm order unit hasUnitSub \
         attributes",
    ),
    ("deleteTopic", "clusterName topic"),
    (
        "updateSubGroup",
        "clusterName groupName consumeEnable consumeFromMinEnable consumeBroadcastEnable \
         consumeMessageOrderly retryQueueNums retryMaxTimes groupRetryPolicy brokerId \
         whichBrokerWhenConsumeSlowly notifyConsumerIdsChanged",
    ),
    ("deleteSubGroup", "clusterName groupName removeOffset"),
    ("resetOffsetByTime", "group topic timestamp"),
    ("skipAccumulatedMessage", "group topic"),
    ("transferLeader", "brokerName member"),
    ("purgeQueue", "brokerName virtualHost queue"),
    ("deleteQueue", "brokerName virtualHost queue"),
    ("deleteSession", "brokerName clientId"),
    ("deleteRetained", "brokerName filter"),
    ("sendMessage", "topic body key tags msgTraceEnable"),
    ("consumeMessage", "topic brokerName queueId offset messageNumber resendTo"),
    ("createUser", "clusterName username password userType"),
    ("updateUser", "clusterName username password userType userStatus"),
    ("deleteUser", "clusterName username"),
    ("updateAcl", "clusterName subject resources actions sourceIp decision"),
    ("deleteAcl", "clusterName subject resources"),
];

/// A command with the long names of its flags.
#[derive(Deserialize)]
pub struct CommandRequest {
    pub name: String,
    flags: BTreeMap<String, String>,
}

impl CommandRequest {
    pub fn is_change(&self) -> bool {
        CHANGES.iter().any(|(name, _)| *name == self.name)
    }

    /// Runs the command and returns its output and error. Both may be present, as for `status` with a warning.
    pub async fn run(&self, admin: &Admin) -> Result<Value, ApiError> {
        let command = self.parse()?.command;
        if let Some(address) = self.flags.get("brokerAddr")
            && !admin.brokers(None).await?.iter().any(|broker| broker.address == *address)
        {
            return Err(ApiError::forbidden(format!("{address} is not a broker of this cluster")));
        }
        let (done, written) = output::captured(Box::pin(command.execute(admin))).await;
        Ok(json!({
            "answer": serde_json::from_str::<Value>(&written.answer).ok(),
            "remarks": written.diagnostics,
            "failure": done.err().map(|error| error.to_string()),
        }))
    }

    pub(super) fn parse(&self) -> Result<AdminArgs, ApiError> {
        self.check_listed()?;
        // The console's environment must not fill in what a user left out, such as a new password.
        let parser = parser().mut_subcommand(&self.name, |it| it.mut_args(|flag| flag.env(None)));
        let words = ["admin", &self.name, "--output=json"].map(str::to_owned);
        let flags = self.flags.iter().map(|(flag, value)| format!("--{flag}={value}"));
        let matches = parser.try_get_matches_from(words.into_iter().chain(flags));
        matches.and_then(|matches| AdminArgs::from_arg_matches(&matches)).map_err(|error| {
            // Keep only the first paragraph. The rest is command-line usage text.
            ApiError::invalid(error.to_string().split("\n\n").next().unwrap_or_default())
        })
    }

    fn check_listed(&self) -> Result<(), ApiError> {
        let CommandRequest { name, flags } = self;
        let refused = |how: &str| {
            Err(ApiError::forbidden(format!(
                "the console does not run {name}{how}: use raftmq admin"
            )))
        };
        let Some((_, its_flags)) = listed().find(|(known, _)| known == name) else {
            return refused("");
        };
        let is_listed = |flag: &str| its_flags.split_whitespace().any(|known| known == flag);
        if let Some(flag) = flags.keys().find(|flag| !is_listed(flag)) {
            return refused(&format!(" with --{flag}"));
        }
        // Limit the size, because clap allocates hundreds of bytes per list element.
        let is_long =
            |(flag, value): &(&String, &String)| *flag != "body" && value.len() > FLAG_BYTES_MAX;
        if let Some((flag, _)) = flags.iter().find(is_long) {
            return refused(&format!(" with more than {FLAG_BYTES_MAX} bytes in --{flag}"));
        }
        // Without `--resendTo`, the command would buffer all messages in memory.
        if name == "consumeMessage" && !flags.contains_key("resendTo") {
            return refused(" without --resendTo");
        }
        // These would read a password from the console's own terminal.
        let has = |flag: &str| flags.contains_key(flag);
        let changes_kind = has("userType") || has("userStatus");
        if !has("password") && (name == "createUser" || (name == "updateUser" && !changes_kind)) {
            return refused(" without --password");
        }
        Ok(())
    }
}

/// All commands, each with its flags.
pub(super) fn listed() -> impl Iterator<Item = &'static (&'static str, &'static str)> {
    READ_COMMANDS.iter().chain(CHANGES)
}

fn parser() -> clap::Command {
    AdminArgs::augment_args(clap::Command::new("admin"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::AdminCommand;

    #[test]
    fn every_admin_flag_allowed_in_the_web_console_exists_and_takes_no_file_path() {
        let parser = parser();
        for (name, flags) in READ_COMMANDS.iter().chain(CHANGES) {
            let command = parser.find_subcommand(name).expect(name);
            for flag in flags.split_whitespace() {
                let known = command.get_arguments().find(|known| known.get_long() == Some(flag));
                assert_ne!(known.expect(flag).get_value_hint(), clap::ValueHint::AnyPath, "{flag}");
            }
        }
    }

    #[test]
    fn the_console_does_not_parse_a_command_argument_value_as_a_cli_flag() {
        let asked = json!({"name": "sendMessage", "flags": {"topic": "-h", "body": "x --qid=1"}});
        let parsed = serde_json::from_value::<CommandRequest>(asked).unwrap().parse().unwrap();
        let AdminCommand::sendMessage(sent) = parsed.command else { panic!("another command") };
        assert_eq!((&*sent.topic, &*sent.body, sent.queue_id), ("-h", "x --qid=1", None));
    }

    #[test]
    fn the_console_runs_no_command_that_would_read_a_password_from_its_terminal() {
        let parses = |name: &str, flag: &str| {
            let asked =
                json!({"name": name, "flags": {"clusterName": "c", "username": "u", flag: "x"}});
            serde_json::from_value::<CommandRequest>(asked).unwrap().parse().is_ok()
        };
        assert!(parses("createUser", "password") && parses("updateUser", "userStatus"));
        assert!(!parses("createUser", "userType") && !parses("updateUser", "username"));
    }
}
