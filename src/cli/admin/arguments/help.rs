//! `raftmq admin --help`: lists the commands by category.
//!
//! Invariant: every command appears under exactly one heading, with the same summary as in its own help.

use std::fmt::Write as _;

use clap::builder::StyledStr;
use clap::{Command, Subcommand};

/// Help template that replaces clap's command list with the categorized one.
pub(super) const TEMPLATE: &str =
    "{about-with-newline}\n{usage-heading} {usage}{after-help}\n{options}";

const HEADINGS: [(&str, &[&str]); 9] = [
    (
        "Health",
        &[
            "status",
            "doctor",
            "clusterList",
            "raftStatus",
            "haStatus",
            "waitUntilStoppable",
            "waitUntilBack",
        ],
    ),
    (
        "Topics",
        &[
            "topicList",
            "topicRoute",
            "topicStatus",
            "topicClusterList",
            "updateTopic",
            "updateTopicList",
            "updateTopicPerm",
            "updateOrderConf",
            "deleteTopic",
            "allocateMQ",
            "queryCq",
        ],
    ),
    (
        "Consumers and producers",
        &[
            "consumerProgress",
            "consumerConnection",
            "consumerStatus",
            "brokerConsumeStats",
            "getConsumerConfig",
            "setConsumeMode",
            "updateSubGroup",
            "updateSubGroupList",
            "deleteSubGroup",
            "resetOffsetByTime",
            "skipAccumulatedMessage",
            "cloneGroupOffset",
            "producerConnection",
            "producer",
        ],
    ),
    (
        "MQTT and AMQP",
        &[
            "gatewayStatus",
            "purgeQueue",
            "deleteQueue",
            "deleteSession",
            "deleteRetained",
            "importDefinitions",
        ],
    ),
    (
        "Messages",
        &[
            "sendMessage",
            "consumeMessage",
            "printMsg",
            "printMsgByQueue",
            "searchMsg",
            "resendLost",
            "queryMsgById",
            "queryMsgByKey",
            "queryMsgByUniqueKey",
            "queryMsgByOffset",
            "queryMsgTraceById",
            "resumeCheckHalfMessage",
        ],
    ),
    (
        "Cluster",
        &[
            "brokerStatus",
            "statsAll",
            "clusterRT",
            "sendMsgStatus",
            "checkMsgSendRT",
            "addBrokerGroup",
            "retireBrokerGroup",
            "wipeWritePerm",
            "addWritePerm",
            "cleanExpiredCQ",
            "cleanUnusedTopic",
            "deleteExpiredCommitLog",
        ],
    ),
    (
        "Leadership and membership",
        &[
            "transferLeader",
            "addMember",
            "removeMember",
            "replaceMember",
            "addStandby",
            "switchSite",
            "forgetHistory",
            "raiseFeatureLevel",
            "getBrokerEpoch",
            "getSyncStateSet",
            "electMaster",
            "getControllerMetaData",
        ],
    ),
    (
        "Users and ACLs",
        &[
            "createUser",
            "updateUser",
            "deleteUser",
            "getUser",
            "listUser",
            "copyUser",
            "createAcl",
            "updateAcl",
            "deleteAcl",
            "getAcl",
            "listAcl",
            "copyAcl",
            "importAcl",
            "auditLog",
        ],
    ),
    (
        "Settings",
        &[
            "getBrokerConfig",
            "updateBrokerConfig",
            "getNamesrvConfig",
            "updateNamesrvConfig",
            "getControllerConfig",
            "updateControllerConfig",
            "updateKvConfig",
            "deleteKvConfig",
            "exportConfigs",
            "exportMetadata",
        ],
    ),
];

/// Renders the categorized command list, followed by the "Options" heading.
pub(super) fn commands<C: Subcommand>() -> StyledStr {
    let known = C::augment_subcommands(Command::new("admin"));
    let heading = *known.get_styles().get_header();
    let mut text = String::new();
    for (title, names) in HEADINGS {
        let _ = writeln!(text, "{heading}{title}:{heading:#}");
        for command in names.iter().filter_map(|name| known.find_subcommand(name)) {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            let _ = writeln!(text, "  {:<23} {about}", command.get_name());
        }
        text.push('\n');
    }
    let _ = write!(text, "{heading}Options:{heading:#}");
    StyledStr::from(text)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::super::AdminCommand;
    use super::*;

    /// Width at which clap wraps help text.
    const COLUMNS_MAX: usize = 100;

    #[test]
    fn help_lists_every_command_under_exactly_one_heading() {
        let known = AdminCommand::augment_subcommands(Command::new("admin"));
        let known: BTreeSet<&str> = known.get_subcommands().map(Command::get_name).collect();
        let listed: Vec<&str> =
            HEADINGS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
        assert_eq!(listed.iter().copied().collect::<BTreeSet<_>>(), known);
        assert_eq!(listed.len(), known.len(), "one stands there twice");
    }

    #[test]
    fn command_help_lines_fit_the_column_limit() {
        let text = commands::<AdminCommand>().to_string();
        let long: Vec<&str> =
            text.lines().filter(|line| line.chars().count() > COLUMNS_MAX).collect();
        assert!(long.is_empty(), "{long:#?}");
    }
}
