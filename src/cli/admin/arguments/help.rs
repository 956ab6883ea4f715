//! `raftmq admin --help`: lists the commands by category.
//!
//! Invariant: every command appears under exactly one heading, with the same summary as in its own help.

use clap::Subcommand;
use clap::builder::StyledStr;
pub(super) use raftmq_cli_common::help::TEMPLATE;
use raftmq_cli_common::help::by_heading;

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
            "syncBrokerGroup",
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
            "syncMembers",
            "prepareRollout",
            "completeRollout",
            "addStandby",
            "switchSite",
            "forgetHistory",
            "rewindTime",
            "endRetentionHold",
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
    by_heading::<C>(&HEADINGS, 23)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clap::Command;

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
