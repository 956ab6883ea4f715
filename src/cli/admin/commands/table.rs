//! One row for each command of `raftmq admin`. Its doc comment is the command's help. A row gives, in this order:
//!
//! 1. The command's name and the type of its arguments.
//! 2. Its [`Heading`] in `raftmq admin --help`, and its position there. Shell completions follow the order of the rows.
//! 3. Its [`AddressDefault`], for a command line that gives no address.
//! 4. The fields that may give the address to connect to. The first one that is set counts.
//! 5. The function that runs it, with any parameters that follow the client and the arguments.

use raftmq_client::{Upkeep, WritePermission};

use super::row::{AddressDefault, Heading, commands};
use crate::arguments::*;
use crate::{
    access, cluster, doctor, gateways, group, load, message, raft, rollout, settings, topic,
};

commands! {
    /// List all brokers and their load.
    clusterList(ClusterListArgs): Health 3, Local, [common.namesrv], load::brokers::list;
    /// List all topics.
    topicList(TopicListArgs): Topics 1, Local, [common.namesrv], topic::list;
    /// Show a topic's route.
    topicRoute(TopicRouteArgs): Topics 2, Local, [common.namesrv], topic::route;
    /// Show the minimum and maximum offsets of a topic's queues.
    topicStatus(TopicStatusArgs): Topics 3, Local, [common.namesrv], topic::status;
    /// Create or update a topic.
    updateTopic(UpdateTopicArgs): Topics 5, Required, [common.namesrv, broker], topic::settings::update;
    /// Set a topic's read and write permissions.
    updateTopicPerm(TopicPermissionArgs): Topics 7, Required, [common.namesrv, place.broker], topic::permission::update;
    /// Delete a topic from a cluster's brokers and from the name servers.
    deleteTopic(DeleteTopicArgs): Topics 9, Required, [common.namesrv], topic::delete;
    /// Show consumer group lag.
    consumerProgress(ConsumerProgressArgs): Clients 1, Local, [common.namesrv], group::progress::progress;
    /// List the clusters that host a topic.
    topicClusterList(TopicArgs): Topics 4, Local, [common.namesrv], topic::clusters;
    /// Show throughput per topic and consumer group.
    statsAll(StatsAllArgs): Cluster 2, Local, [common.namesrv], load::stats::all;
    /// Show a broker's consumer lag per group and queue.
    brokerConsumeStats(BrokerConsumeStatsArgs): Clients 4, Required, [common.namesrv, broker], group::behind::all;
    /// Create or update a consumer group.
    updateSubGroup(UpdateSubGroupArgs): Clients 7, Required, [common.namesrv, place.broker], group::update;
    /// Delete a consumer group; with -c also its retry and dead-letter topics.
    deleteSubGroup(DeleteSubGroupArgs): Clients 9, Required, [common.namesrv, place.broker], group::delete;
    /// List a group's connected consumers and their subscriptions.
    consumerConnection(ConsumerConnectionArgs): Clients 2, Local, [common.namesrv, broker],
        group::connection::consumers;
    /// Show the runtime status of a group's consumers.
    consumerStatus(ConsumerStatusArgs): Clients 3, Local, [common.namesrv, broker], group::running::status;
    /// List a group's connected producers.
    producerConnection(ProducerConnectionArgs): Clients 13, Local, [common.namesrv], group::connection::producers;
    /// Reset a consumer group to a time or offset, immediately.
    resetOffsetByTime(ResetOffsetArgs): Clients 10, Required, [common.namesrv, broker], group::offsets::reset;
    /// Skip a consumer group's backlog in a topic.
    skipAccumulatedMessage(SkipArgs): Clients 11, Required, [common.namesrv], group::offsets::skip;
    /// Copy offsets between consumer groups.
    cloneGroupOffset(CloneOffsetArgs): Clients 12, Required, [common.namesrv], group::offsets::clone;
    /// Show runtime statistics of a broker or cluster.
    brokerStatus(BrokersArgs): Cluster 1, Local, [common.namesrv, place.broker], settings::status;
    /// Show follower replication lag for a broker or cluster.
    haStatus(HaStatusArgs): Health 5, Local, [common.namesrv, place.broker], raft::ha::status;
    /// Show the effective settings of a broker or cluster.
    getBrokerConfig(BrokersArgs): Settings 1, Local, [common.namesrv, place.broker], settings::config;
    /// Change a setting of a running broker. A group's setting survives restarts.
    updateBrokerConfig(UpdateBrokerConfigArgs): Settings 2, Required, [common.namesrv, place.broker], settings::update;
    /// Disable writes to a broker group.
    wipeWritePerm(BrokerNameArgs): Cluster 9, Required, [common.namesrv],
        settings::write_permission(WritePermission::Wipe);
    /// Re-enable writes to a broker group.
    addWritePerm(BrokerNameArgs): Cluster 10, Required, [common.namesrv],
        settings::write_permission(WritePermission::Add);
    /// Show each name server's effective settings.
    getNamesrvConfig(NameServersArgs): Settings 3, Local, [common.namesrv], settings::namesrv::config;
    /// Persistently change a setting on all name servers.
    updateNamesrvConfig(KeyValueArgs): Settings 4, Required, [common.namesrv], settings::namesrv::update;
    /// Set a key-value pair on all name servers.
    updateKvConfig(UpdateKvArgs): Settings 7, Required, [common.namesrv], settings::namesrv::put;
    /// Delete a key-value pair from all name servers.
    deleteKvConfig(DeleteKvArgs): Settings 8, Required, [common.namesrv], settings::namesrv::delete;
    /// Send a message.
    sendMessage(SendMessageArgs): Messages 1, Required, [common.namesrv], message::send::send;
    /// Print all messages of a topic, by queue.
    printMsg(PrintMsgArgs): Messages 3, Local, [common.namesrv], message::contents::of_topic;
    /// Print the messages of one queue, or count them by tag.
    printMsgByQueue(PrintMsgByQueueArgs): Messages 4, Local, [common.namesrv], message::contents::of_queue;
    /// Look up a message by id.
    queryMsgById(QueryMsgByIdArgs): Messages 7, Required, [common.namesrv], message::query_by_id;
    /// Look up messages by key.
    queryMsgByKey(QueryMsgByKeyArgs): Messages 8, Local, [common.namesrv], message::query_by_key;
    /// Look up a message by its producer-assigned id.
    queryMsgByUniqueKey(QueryMsgByUniqueKeyArgs): Messages 9, Required, [common.namesrv], message::query_by_unique_key;
    /// Look up a message by queue offset.
    queryMsgByOffset(QueryMsgByOffsetArgs): Messages 10, Local, [common.namesrv], message::query_by_offset;
    /// Show the send and consume trace that clients recorded for a message.
    #[command(alias = "QueryMsgTraceById")]
    queryMsgTraceById(QueryMsgTraceByIdArgs): Messages 11, Local, [common.namesrv], message::trace::query;
    /// Resume status checks for an abandoned transaction.
    resumeCheckHalfMessage(ResumeCheckHalfMessageArgs): Messages 12, Required, [common.namesrv],
        message::resume::resume;
    /// Show each group's leader and in-sync members, via a controller.
    getSyncStateSet(SyncStateSetArgs): Members 15, Required, [common.namesrv, controller], raft::controller::sync_state;
    /// Make a member its group's leader, via a controller.
    electMaster(ElectMasterArgs): Members 16, Required, [controller], raft::controller::elect;
    /// Show the controller's address.
    getControllerMetaData(ControllerArgs): Members 17, Required, [controller], raft::controller::metadata;
    /// Show the effective settings of a controller (name server).
    getControllerConfig(ControllersArgs): Settings 5, Required, [controllers], raft::controller::config;
    /// Change a setting of a controller (name server).
    updateControllerConfig(UpdateControllerArgs): Settings 6, Required, [controllers], raft::controller::update;
    /// List the Raft terms in each member's log.
    getBrokerEpoch(BrokerEpochArgs): Members 14, Local, [common.namesrv], raft::terms::of_brokers;
    /// Measure send latency to each queue of a topic.
    checkMsgSendRT(CheckMsgSendRtArgs): Cluster 5, Required, [common.namesrv], load::probe::of_topic;
    /// Measure send latency to each broker group.
    clusterRT(ClusterRtArgs): Cluster 3, Required, [common.namesrv], load::probe::of_clusters;
    /// Time individual sends to one broker group.
    sendMsgStatus(SendMsgStatusArgs): Cluster 4, Required, [common.namesrv], load::probe::of_group;
    /// Read messages from a topic or queue.
    consumeMessage(ConsumeMessageArgs): Messages 2, Local, [common.namesrv], message::consume::some;
    /// Get, set or delete an ordered topic's queue counts per broker group.
    updateOrderConf(OrderConfArgs): Topics 8, Required, [common.namesrv], settings::namesrv::order;
    /// Preview the assignment of a topic's queues to consumers.
    allocateMQ(AllocateMqArgs): Topics 10, Local, [common.namesrv], topic::allocate::queues;
    /// Show a consumer group's settings.
    getConsumerConfig(ConsumerConfigArgs): Clients 5, Local, [common.namesrv], group::settings::show;
    /// Set a group's consume mode for a topic.
    setConsumeMode(ConsumeModeArgs): Clients 6, Required, [common.namesrv, place.broker],
        group::settings::set_consume_mode;
    /// List a broker's producers by group.
    producer(ProducerArgs): Clients 14, Required, [common.namesrv, broker], group::connection::all_producers;
    /// Show raw consume queue entries.
    queryCq(QueryCqArgs): Topics 11, Local, [common.namesrv, broker], topic::queue_units::list;
    /// Clean up queues whose messages have expired.
    cleanExpiredCQ(UpkeepArgs): Cluster 11, Required, [common.namesrv, broker],
        topic::upkeep::run(Upkeep::CleanExpiredQueues);
    /// Clean up queues of deleted topics.
    cleanUnusedTopic(UpkeepArgs): Cluster 12, Required, [common.namesrv, broker],
        topic::upkeep::run(Upkeep::CleanUnusedTopics);
    /// Delete expired messages now.
    deleteExpiredCommitLog(UpkeepArgs): Cluster 13, Required, [common.namesrv, broker],
        topic::upkeep::run(Upkeep::DeleteExpired);
    /// Create or update topics from a file.
    updateTopicList(ListFileArgs): Topics 6, Required, [common.namesrv, place.broker], settings::lists::topics;
    /// Create or update consumer groups from a file.
    updateSubGroupList(ListFileArgs): Clients 8, Required, [common.namesrv, place.broker], settings::lists::groups;
    /// Export topics and groups to a file.
    exportMetadata(ExportMetadataArgs): Settings 10, Local, [common.namesrv, place.broker], settings::export::metadata;
    /// Export a cluster's broker settings to a file.
    exportConfigs(ExportConfigsArgs): Settings 9, Local, [common.namesrv], settings::export::configs;
    /// Show each Raft member's role, term, commit index and lag.
    raftStatus(RaftStatusArgs): Health 4, Local, [common.namesrv, broker], raft::status;
    /// Transfer Raft leadership to another member.
    transferLeader(TransferLeaderArgs): Members 1, Required, [common.namesrv, broker], raft::transfer_leader;
    /// Enable new features in groups whose members are all upgraded.
    ///
    /// Members cannot be downgraded afterwards.
    raiseFeatureLevel(RaiseFeatureLevelArgs): Members 13, Required, [common.namesrv, place.broker],
        raft::raise_feature_level;
    /// Add members to a running group.
    ///
    /// Start each new member with an empty directory and raftJoinsGroup=true. It votes once it has caught up.
    addMember(AddMemberArgs): Members 2, Required, [change.common.namesrv], raft::members::add;
    /// Remove running or stopped members from a group.
    removeMember(RemoveMemberArgs): Members 3, Required, [change.common.namesrv], raft::members::remove;
    /// Replace a member as soon as its replacement has caught up.
    replaceMember(ReplaceMemberArgs): Members 4, Required, [old.change.common.namesrv], raft::members::replace;
    /// Give every group the members that its config file lists.
    ///
    /// Prints a plan, and changes nothing without --apply. Start the new members first, with empty directories.
    syncMembers(SyncMembersArgs): Members 5, Required, [common.namesrv], raft::sync_members::run;
    /// Check new config files before a rollout, and begin their member changes.
    ///
    /// Refuses if a group would lose its majority or messages. The supervisor must restart each group's members from
    /// the last to the first, each when the one before is ready. The Helm chart runs this before an upgrade.
    prepareRollout(RolloutArgs): Members 6, Required, [wait.common.namesrv], rollout::prepare;
    /// Wait for a rollout's new members, and give new groups their topics.
    ///
    /// The Helm chart runs this after an upgrade.
    completeRollout(RolloutArgs): Members 7, Required, [wait.common.namesrv], rollout::complete;
    /// Add non-voting replicas (standbys), for example at a second site.
    ///
    /// Start each standby with an empty directory and raftJoinsGroup=true.
    addStandby(AddMemberArgs): Members 8, Required, [change.common.namesrv], raft::members::add_standbys;
    /// Promote standbys to voters and demote the voters to standbys.
    switchSite(SwitchSiteArgs): Members 9, Required, [change.common.namesrv], raft::members::switch_site;
    /// Make the name servers forget a lost group, recovery or restore.
    forgetHistory(BrokerGroupArgs): Members 10, Required, [common.namesrv], raft::history::forget;
    /// Set a group's time back to its clocks, after they were ahead.
    ///
    /// Check first that the clocks are right. Until then the group refuses timers that would come late.
    rewindTime(BrokerGroupArgs): Members 11, Required, [common.namesrv], raft::time::rewind;
    /// Let messages expire that are held after a restore or rewindTime.
    ///
    /// Messages that are older than their retention time are then deleted.
    endRetentionHold(BrokerGroupArgs): Members 12, Required, [common.namesrv], raft::time::end_hold;
    /// Create a user.
    createUser(CreateUserArgs): Access 1, Required, [common.namesrv, place.broker], access::users::create;
    /// Change a user's password, type or status.
    updateUser(UpdateUserArgs): Access 2, Required, [common.namesrv, place.broker], access::users::update;
    /// Delete a user and its ACL.
    deleteUser(UserArgs): Access 3, Required, [common.namesrv, place.broker], access::users::delete;
    /// Show a user.
    getUser(UserArgs): Access 4, Local, [common.namesrv, place.broker], access::users::get;
    /// Show who signs as a user, and with which password.
    ///
    /// Each member knows what it has seen since its start. Fails if a member does not answer.
    userConnection(UserArgs): Access 5, Local, [common.namesrv, place.broker], access::connections::show;
    /// List users.
    listUser(ListUserArgs): Access 6, Local, [common.namesrv, place.broker], access::users::list;
    /// Copy users between broker groups.
    copyUser(CopyUserArgs): Access 7, Required, [common.namesrv, from], access::users::copy;
    /// Add allow or deny rules for a user.
    createAcl(UpdateAclArgs): Access 8, Required, [common.namesrv, place.broker],
        access::rights::update("create acl to");
    /// The same as createAcl.
    updateAcl(UpdateAclArgs): Access 9, Required, [common.namesrv, place.broker],
        access::rights::update("update acl to");
    /// Delete a user's ACL rules.
    deleteAcl(DeleteAclArgs): Access 10, Required, [common.namesrv, place.broker], access::rights::delete;
    /// Show a user's ACL.
    getAcl(GetAclArgs): Access 11, Local, [common.namesrv, place.broker], access::rights::get;
    /// List ACLs.
    listAcl(ListAclArgs): Access 12, Local, [common.namesrv, place.broker], access::rights::list;
    /// Copy ACLs between broker groups.
    copyAcl(CopyAclArgs): Access 13, Required, [common.namesrv, from], access::rights::copy;
    /// Import users and ACLs from a RocketMQ 4 plain_acl.yml.
    importAcl(ImportAclArgs): Access 14, Required, [common.namesrv, place.broker], access::import::run;
    /// Show admin changes: user, address, time, old and new value.
    auditLog(AuditLogArgs): Access 15, Local, [common.namesrv, place.broker], access::audit::show;
    /// Show cluster health on one screen.
    ///
    /// Exits with 0 if healthy, 1 on warnings, 2 on errors.
    status(StatusArgs): Health 1, Local, [common.namesrv], doctor::status::run;
    /// Diagnose a cluster and suggest fixes.
    ///
    /// Exits with 0 if healthy, 1 on warnings, 2 on errors.
    doctor(DoctorArgs): Health 2, Local, [common.namesrv], doctor::run;
    /// Wait until a member or a machine can stop without loss of quorum.
    waitUntilStoppable(StoppableArgs): Health 6, Required, [wait.common.namesrv], doctor::wait::until_stoppable;
    /// Wait until a member, a machine or all have rejoined and are in the routes.
    waitUntilBack(WaitUntilBackArgs): Health 7, Required, [wait.common.namesrv], doctor::wait::until_back;
    /// Copy users, ACLs, consumer groups and topics to a new broker group.
    ///
    /// Existing items are left unchanged, so the command is safe to repeat.
    addBrokerGroup(AddBrokerGroupArgs): Cluster 6, Required, [common.namesrv], cluster::add_group::run;
    /// Give a broker group the changes that it missed while it was away.
    ///
    /// Prints a plan for users, ACLs, consumer groups and topics. Changes nothing without --apply.
    syncBrokerGroup(SyncBrokerGroupArgs): Cluster 7, Required, [common.namesrv], cluster::sync_group::run;
    /// Permanently stop sends to a broker group; report when it is drained.
    ///
    /// Exits with 0 if the group is drained, otherwise with 1.
    retireBrokerGroup(RetireBrokerGroupArgs): Cluster 8, Required, [common.namesrv], cluster::retire_group::run;
    /// Search messages by body text or SQL92, or export them.
    ///
    /// Prints each message when it is found; with -o json as one line of JSON.
    searchMsg(SearchMsgArgs): Messages 5, Local, [common.namesrv], message::search::run;
    /// Send messages again that a recovery or a deletion has lost.
    resendLost(ResendLostArgs): Messages 6, Required, [common.namesrv], message::lost::resend;
    /// Show MQTT and AMQP clients and queues.
    gatewayStatus(GatewayStatusArgs): Gateways 1, Local, [common.namesrv], gateways::status;
    /// Drop the waiting messages and dead letters of an AMQP queue.
    purgeQueue(AmqpQueueArgs): Gateways 2, Required, [group.common.namesrv], gateways::remove::purge_queue;
    /// Delete an AMQP queue with its messages.
    deleteQueue(AmqpQueueArgs): Gateways 3, Required, [group.common.namesrv], gateways::remove::delete_queue;
    /// Delete an MQTT session, and disconnect its client.
    deleteSession(DeleteSessionArgs): Gateways 4, Required, [group.common.namesrv], gateways::remove::delete_session;
    /// Delete the retained MQTT messages that match a filter.
    deleteRetained(DeleteRetainedArgs): Gateways 5, Required, [group.common.namesrv], gateways::remove::delete_retained;
    /// Declare the exchanges, queues and bindings that RabbitMQ exported.
    importDefinitions(ImportDefinitionsArgs): Gateways 6, Required, [group.common.namesrv],
        gateways::definitions::import;
}
