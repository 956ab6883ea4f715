//! The commands of `raftmq admin`.

use clap::Subcommand;

use super::*;

/// Arguments of `raftmq admin`.
#[derive(Debug, Clone, Args)]
#[command(help_template = help::TEMPLATE, after_help = help::commands::<AdminCommand>())]
pub struct AdminArgs {
    /// What to do.
    #[command(subcommand)]
    pub command: AdminCommand,
}

/// The admin commands.
#[derive(Debug, Clone, Subcommand)]
#[command(rename_all = "camelCase")]
pub enum AdminCommand {
    /// Brokers of every cluster with their load.
    ClusterList(ClusterListArgs),
    /// Topics the NameServer knows.
    TopicList(TopicListArgs),
    /// Route of a topic.
    TopicRoute(TopicRouteArgs),
    /// Minimum and maximum offset of every queue of a topic.
    TopicStatus(TopicStatusArgs),
    /// Creates a topic or changes its configuration.
    UpdateTopic(UpdateTopicArgs),
    /// Changes whether a topic is read and written.
    UpdateTopicPerm(TopicPermissionArgs),
    /// Deletes a topic from the brokers of a cluster and from the NameServers.
    DeleteTopic(DeleteTopicArgs),
    /// How far consumer groups are behind.
    ConsumerProgress(ConsumerProgressArgs),
    /// Clusters that have a topic.
    TopicClusterList(TopicArgs),
    /// What came in and went out, topic by topic and group by group.
    StatsAll(StatsAllArgs),
    /// How far every group of a broker is, queue by queue.
    BrokerConsumeStats(BrokerConsumeStatsArgs),
    /// Creates a consumer group or changes its settings.
    UpdateSubGroup(UpdateSubGroupArgs),
    /// Deletes a consumer group; with -c its retry and dead letter topics too.
    DeleteSubGroup(DeleteSubGroupArgs),
    /// Connected members of a consumer group, and what they subscribe to.
    ConsumerConnection(ConsumerConnectionArgs),
    /// What the members of a consumer group are doing.
    ConsumerStatus(ConsumerStatusArgs),
    /// Members of a producer group that are connected.
    ProducerConnection(ProducerConnectionArgs),
    /// Puts a group at a time or an offset of a topic, at once.
    ResetOffsetByTime(ResetOffsetArgs),
    /// Puts a group at the end of a topic.
    SkipAccumulatedMessage(SkipArgs),
    /// Gives a group the offsets of another one.
    CloneGroupOffset(CloneOffsetArgs),
    /// Figures of a broker, or of all members of a cluster.
    BrokerStatus(BrokersArgs),
    /// How closely the followers follow a broker or a cluster's leaders.
    HaStatus(HaStatusArgs),
    /// Settings in force of a broker, or of all members of a cluster.
    GetBrokerConfig(BrokersArgs),
    /// Changes a setting of a running broker, until its process ends.
    UpdateBrokerConfig(UpdateBrokerConfigArgs),
    /// Lets no producer write to a broker group any more.
    WipeWritePerm(BrokerNameArgs),
    /// Lets producers write to a broker group again.
    AddWritePerm(BrokerNameArgs),
    /// Settings in force of every name server.
    GetNamesrvConfig(NameServersArgs),
    /// Changes a setting of every name server, for good.
    UpdateNamesrvConfig(KeyValueArgs),
    /// Has every name server keep a value.
    UpdateKvConfig(UpdateKvArgs),
    /// Has every name server forget a value.
    DeleteKvConfig(DeleteKvArgs),
    /// Sends a message.
    SendMessage(SendMessageArgs),
    /// Every message of a topic, queue by queue.
    PrintMsg(PrintMsgArgs),
    /// The messages of one queue, or how many there are of each tag.
    PrintMsgByQueue(PrintMsgByQueueArgs),
    /// Looks a message up by its id.
    QueryMsgById(QueryMsgByIdArgs),
    /// Looks messages up by a key.
    QueryMsgByKey(QueryMsgByKeyArgs),
    /// Looks a message up by the id that its producer gave it.
    QueryMsgByUniqueKey(QueryMsgByUniqueKeyArgs),
    /// The message at an offset of a queue.
    QueryMsgByOffset(QueryMsgByOffsetArgs),
    /// When a message was sent and consumed, as far as clients wrote it down.
    #[command(alias = "QueryMsgTraceById")]
    QueryMsgTraceById(QueryMsgTraceByIdArgs),
    /// Has producers asked again what became of a transaction that was given up.
    ResumeCheckHalfMessage(ResumeCheckHalfMessageArgs),
    /// Who leads each group and who follows closely, asked of a controller.
    GetSyncStateSet(SyncStateSetArgs),
    /// Has a member lead its group, asked of a controller.
    ElectMaster(ElectMasterArgs),
    /// Where the controller is.
    GetControllerMetaData(ControllerArgs),
    /// Settings in force of a controller, which is a name server.
    GetControllerConfig(ControllersArgs),
    /// Changes a setting of a controller, which is a name server.
    UpdateControllerConfig(UpdateControllerArgs),
    /// The terms in the logs of a group's members.
    GetBrokerEpoch(BrokerEpochArgs),
    /// How long sends to each queue of a topic take.
    #[command(name = "checkMsgSendRT")]
    CheckMsgSendRt(CheckMsgSendRtArgs),
    /// How long sends to each broker group take.
    #[command(name = "clusterRT")]
    ClusterRt(ClusterRtArgs),
    /// How long sends to one broker group take, one by one.
    SendMsgStatus(SendMsgStatusArgs),
    /// Some messages of a topic or of a queue.
    ConsumeMessage(ConsumeMessageArgs),
    /// What name servers keep of an ordered topic: the queues of each group.
    UpdateOrderConf(OrderConfArgs),
    /// Which member of a group would get which queues of a topic.
    #[command(name = "allocateMQ")]
    AllocateMq(AllocateMqArgs),
    /// Settings of a consumer group.
    GetConsumerConfig(ConsumerConfigArgs),
    /// Sets how a group gets the messages of a topic.
    SetConsumeMode(ConsumeModeArgs),
    /// Producers of a broker, group by group.
    Producer(ProducerArgs),
    /// Entries of a queue as they are stored.
    QueryCq(QueryCqArgs),
    /// Has brokers clean up queues whose messages are gone.
    #[command(name = "cleanExpiredCQ")]
    CleanExpiredCq(UpkeepArgs),
    /// Has brokers clean up queues whose topic is gone.
    CleanUnusedTopic(UpkeepArgs),
    /// Has brokers give up expired messages now.
    DeleteExpiredCommitLog(UpkeepArgs),
    /// Creates or changes the topics that a file lists.
    UpdateTopicList(ListFileArgs),
    /// Creates or changes the consumer groups that a file lists.
    UpdateSubGroupList(ListFileArgs),
    /// Writes topics and groups to a file.
    ExportMetadata(ExportMetadataArgs),
    /// Writes the settings of a cluster's brokers to a file.
    ExportConfigs(ExportConfigsArgs),
    /// Members of a broker's Raft group: role, term, commit and lag.
    RaftStatus(RaftStatusArgs),
    /// Hands a Raft group's leadership to another member.
    TransferLeader(TransferLeaderArgs),
    /// Lets groups whose members all run a newer version use its features.
    ///
    /// No member can go back to the earlier version after that.
    RaiseFeatureLevel(RaiseFeatureLevelArgs),
    /// Adds members to a group while it serves.
    ///
    /// Start each new member with an empty directory and raftJoinsGroup=true. It votes once it has the log.
    AddMember(AddMemberArgs),
    /// Removes members from a group, whether they run or not.
    RemoveMember(RemoveMemberArgs),
    /// Puts a new member in the place of one, as soon as the new one has the log.
    ReplaceMember(ReplaceMemberArgs),
    /// Adds members that get the whole log and have no vote, as for a second site.
    ///
    /// Start each of them with an empty directory and raftJoinsGroup=true.
    AddStandby(AddMemberArgs),
    /// Makes standbys the voters of their group, and the voters standbys.
    SwitchSite(SwitchSiteArgs),
    /// Creates a user.
    CreateUser(CreateUserArgs),
    /// Changes a user's password, type or status.
    UpdateUser(UpdateUserArgs),
    /// Deletes a user with its rights.
    DeleteUser(UserArgs),
    /// A user.
    GetUser(UserArgs),
    /// All users, or some.
    ListUser(ListUserArgs),
    /// Gives a broker group the users of another one.
    CopyUser(CopyUserArgs),
    /// Allows a user something, or denies it.
    CreateAcl(UpdateAclArgs),
    /// The same as createAcl.
    UpdateAcl(UpdateAclArgs),
    /// Takes rights from a user.
    DeleteAcl(DeleteAclArgs),
    /// Rights of a user.
    GetAcl(GetAclArgs),
    /// Rights of all users, or of some.
    ListAcl(ListAclArgs),
    /// Gives a broker group the rights that users have in another one.
    CopyAcl(CopyAclArgs),
    /// Takes the users and rights of a RocketMQ 4 broker from its plain_acl.yml.
    ImportAcl(ImportAclArgs),
    /// What operators have changed: who, from where, when, before and after.
    AuditLog(AuditLogArgs),
    /// Whether all is well, on one screen.
    ///
    /// Exits with 0 when it is, 1 with warnings, 2 with errors.
    Status(StatusArgs),
    /// Looks a whole cluster over, and says what to do about what is wrong.
    ///
    /// Exits with 0 when all is well, 1 with warnings, 2 with errors.
    Doctor(DoctorArgs),
    /// Waits until a group keeps its majority without a member.
    WaitUntilStoppable(StoppableArgs),
    /// Waits until a member, or every member, takes part and is in the routes.
    WaitUntilBack(BackArgs),
    /// Gives a new broker group the cluster's users, rights, groups and topics.
    ///
    /// What the group has already stays as it is, so the command can be repeated.
    AddBrokerGroup(AddBrokerGroupArgs),
    /// Stops the sends to a broker group for good, and says when it may go.
    ///
    /// Exits with 0 when nothing is left in it, and with 1 before.
    RetireBrokerGroup(RetireBrokerGroupArgs),
    /// Finds messages by a text in their bodies or by SQL92, or exports them.
    ///
    /// Prints each message when it is found; with -o json as one line of JSON.
    SearchMsg(SearchMsgArgs),
    /// The clients and queues of MQTT and AMQP.
    GatewayStatus(GatewayStatusArgs),
    /// Drop the waiting messages and dead letters of an AMQP queue.
    PurgeQueue(AmqpQueueArgs),
    /// Delete an AMQP queue with its messages.
    DeleteQueue(AmqpQueueArgs),
    /// Delete an MQTT session, and disconnect its client.
    DeleteSession(DeleteSessionArgs),
    /// Delete the retained MQTT messages that match a filter.
    DeleteRetained(DeleteRetainedArgs),
    /// Declare the exchanges, queues and bindings that RabbitMQ exported.
    ImportDefinitions(ImportDefinitionsArgs),
}

impl AdminCommand {
    /// A name server or, for a command that asks one broker only, that broker.
    pub(in crate::admin) fn target_address(&self) -> Option<String> {
        use AdminCommand as C;
        let (name_servers, broker) = match self {
            C::ElectMaster(a) => return Some(a.controller.clone()),
            C::GetSyncStateSet(a) => {
                return a.common.namesrv.clone().or_else(|| Some(a.controller.clone()));
            }
            C::GetControllerMetaData(a) => return Some(a.controller.clone()),
            C::GetControllerConfig(a) => return Some(a.controllers.clone()),
            C::UpdateControllerConfig(a) => return Some(a.controllers.clone()),
            C::Producer(a) => return a.common.namesrv.clone().or_else(|| Some(a.broker.clone())),
            C::CleanExpiredCq(a) | C::CleanUnusedTopic(a) | C::DeleteExpiredCommitLog(a) => {
                (&a.common.namesrv, &a.broker)
            }
            C::UpdateTopicList(a) | C::UpdateSubGroupList(a) => {
                (&a.common.namesrv, &a.place.broker)
            }
            C::ExportMetadata(a) => (&a.common.namesrv, &a.place.broker),
            C::QueryCq(a) => (&a.common.namesrv, &a.broker),
            C::GetBrokerEpoch(a) => (&a.common.namesrv, &None),
            C::CheckMsgSendRt(a) => (&a.common.namesrv, &None),
            C::ClusterRt(a) => (&a.common.namesrv, &None),
            C::SendMsgStatus(a) => (&a.common.namesrv, &None),
            C::ConsumeMessage(a) => (&a.common.namesrv, &None),
            C::UpdateOrderConf(a) => (&a.common.namesrv, &None),
            C::AllocateMq(a) => (&a.common.namesrv, &None),
            C::GetConsumerConfig(a) => (&a.common.namesrv, &None),
            C::ExportConfigs(a) => (&a.common.namesrv, &None),
            C::UpdateTopic(a) => (&a.common.namesrv, &a.broker),
            C::RaftStatus(a) => (&a.common.namesrv, &a.broker),
            C::TransferLeader(a) => (&a.common.namesrv, &a.broker),
            C::RaiseFeatureLevel(a) => (&a.common.namesrv, &a.place.broker),
            C::SwitchSite(a) => (&a.change.common.namesrv, &None),
            C::AddMember(a) | C::AddStandby(a) => (&a.change.common.namesrv, &None),
            C::RemoveMember(a) => (&a.change.common.namesrv, &None),
            C::ReplaceMember(a) => (&a.old.change.common.namesrv, &None),
            C::UpdateSubGroup(a) => (&a.common.namesrv, &a.place.broker),
            C::DeleteSubGroup(a) => (&a.common.namesrv, &a.place.broker),
            C::BrokerStatus(a) | C::GetBrokerConfig(a) => (&a.common.namesrv, &a.place.broker),
            C::UpdateBrokerConfig(a) => (&a.common.namesrv, &a.place.broker),
            C::HaStatus(a) => (&a.common.namesrv, &a.place.broker),
            C::SetConsumeMode(a) => (&a.common.namesrv, &a.place.broker),
            C::UpdateTopicPerm(a) => (&a.common.namesrv, &a.place.broker),
            C::CreateUser(a) => (&a.common.namesrv, &a.place.broker),
            C::UpdateUser(a) => (&a.common.namesrv, &a.place.broker),
            C::DeleteUser(a) | C::GetUser(a) => (&a.common.namesrv, &a.place.broker),
            C::ListUser(a) => (&a.common.namesrv, &a.place.broker),
            C::CopyUser(a) => return a.common.namesrv.clone().or(Some(a.from.clone())),
            C::CreateAcl(a) | C::UpdateAcl(a) => (&a.common.namesrv, &a.place.broker),
            C::DeleteAcl(a) => (&a.common.namesrv, &a.place.broker),
            C::GetAcl(a) => (&a.common.namesrv, &a.place.broker),
            C::ListAcl(a) => (&a.common.namesrv, &a.place.broker),
            C::CopyAcl(a) => return a.common.namesrv.clone().or(Some(a.from.clone())),
            C::ImportAcl(a) => (&a.common.namesrv, &a.place.broker),
            C::AuditLog(a) => (&a.common.namesrv, &a.place.broker),
            C::BrokerConsumeStats(a) => return a.common.namesrv.clone().or(Some(a.broker.clone())),
            C::GetNamesrvConfig(a) => (&a.common.namesrv, &None),
            C::UpdateNamesrvConfig(a) => (&a.common.namesrv, &None),
            C::UpdateKvConfig(a) => (&a.common.namesrv, &None),
            C::DeleteKvConfig(a) => (&a.common.namesrv, &None),
            C::ResetOffsetByTime(a) => (&a.common.namesrv, &a.broker),
            C::ConsumerStatus(a) => (&a.common.namesrv, &a.broker),
            C::ConsumerConnection(a) => (&a.common.namesrv, &a.broker),
            C::WaitUntilStoppable(a) => (&a.wait.common.namesrv, &None),
            C::WaitUntilBack(a) => (&a.wait.common.namesrv, &None),
            C::AddBrokerGroup(a) => (&a.common.namesrv, &None),
            C::RetireBrokerGroup(a) => (&a.common.namesrv, &None),
            C::SearchMsg(a) => (&a.common.namesrv, &None),
            C::PurgeQueue(a) | C::DeleteQueue(a) => (&a.group.common.namesrv, &None),
            C::DeleteSession(a) => (&a.group.common.namesrv, &None),
            C::DeleteRetained(a) => (&a.group.common.namesrv, &None),
            C::ImportDefinitions(a) => (&a.group.common.namesrv, &None),
            C::GatewayStatus(a) => (&a.common.namesrv, &None),
            C::Status(a) => (&a.common.namesrv, &None),
            C::Doctor(a) => (&a.common.namesrv, &None),
            C::ClusterList(a) => (&a.common.namesrv, &None),
            C::TopicList(a) => (&a.common.namesrv, &None),
            C::TopicRoute(a) => (&a.common.namesrv, &None),
            C::TopicStatus(a) => (&a.common.namesrv, &None),
            C::TopicClusterList(a) => (&a.common.namesrv, &None),
            C::DeleteTopic(a) => (&a.common.namesrv, &None),
            C::StatsAll(a) => (&a.common.namesrv, &None),
            C::ConsumerProgress(a) => (&a.common.namesrv, &None),
            C::ProducerConnection(a) => (&a.common.namesrv, &None),
            C::SkipAccumulatedMessage(a) => (&a.common.namesrv, &None),
            C::CloneGroupOffset(a) => (&a.common.namesrv, &None),
            C::WipeWritePerm(a) | C::AddWritePerm(a) => (&a.common.namesrv, &None),
            C::PrintMsg(a) => (&a.common.namesrv, &None),
            C::PrintMsgByQueue(a) => (&a.common.namesrv, &None),
            C::SendMessage(a) => (&a.common.namesrv, &None),
            C::QueryMsgById(a) => (&a.common.namesrv, &None),
            C::QueryMsgByKey(a) => (&a.common.namesrv, &None),
            C::QueryMsgByUniqueKey(a) => (&a.common.namesrv, &None),
            C::QueryMsgByOffset(a) => (&a.common.namesrv, &None),
            C::QueryMsgTraceById(a) => (&a.common.namesrv, &None),
            C::ResumeCheckHalfMessage(a) => (&a.common.namesrv, &None),
        };
        name_servers.clone().or_else(|| broker.clone())
    }

    /// Of which unit the command's client is.
    pub(in crate::admin) fn unit_name(&self) -> Option<&str> {
        match self {
            AdminCommand::QueryMsgById(a) => a.unit_name.as_deref(),
            _ => None,
        }
    }
}
