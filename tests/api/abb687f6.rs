// Written by generate.py. Never edit it: a line that does not compile shows a broken promise.
use raftmq::*;
fn send<T: Send>(future: T) -> T { future }
use raft_log::Fork as _;
const _: () = { fn f(v: &raft_log::Fork) { match v { raft_log::Fork { parent: f0, term: f1, index: f2 } => { let _: *const u64 = f0; let _: *const u64 = f1; let _: *const u64 = f2; } } } };
const _: () = { fn is<It: std::fmt::Debug + Clone + Copy + PartialEq + Eq>() {} fn f() { is::<raft_log::Fork>() } };
const _: () = { fn f(a0: raft_log::Fork, a1: &raft_log::History, a2: (u64, u64)) -> bool { <raft_log::Fork>::covers(a0, a1, a2) } };
const _: () = { fn f(a0: raft_log::History, a1: raft_log::Fork, a2: u64, a3: i64) -> raft_log::History { <raft_log::History>::ranked(a0, a1, a2, a3) } };
const _: () = { fn f<'this>(a0: &'this raft_log::History) -> Option<raft_log::Fork> { <raft_log::History>::fork(a0) } };
const _: () = { fn f<'this>(a0: &'this raft_log::History) -> Vec<u64> { <raft_log::History>::replaced(a0) } };
const _: () = { fn f(v: &raft_log::HistoryRecord) { match v { raft_log::HistoryRecord { state: f0, history: f1, unnamed_members: f2, former: f3, .. } => { let _: *const raft_log::HistoryState = f0; let _: *const raft_log::History = f1; let _: *const std::collections::BTreeSet<u64> = f2; let _: *const Option<raft_log::History> = f3; } } } };
const _: () = { fn f<'this>(a0: &'this raft_log::HistoryRecord) -> Option<raft_log::History> { <raft_log::HistoryRecord>::own(a0) } };
const _: () = { fn f<'this, D: raft_log::Disk>(a0: &'this raft_log::LogReader<D>) -> std::result::Result<(), raft_log::LogError> { <raft_log::LogReader<D>>::check_writable(a0) } };
const _: () = { fn f<'this>(a0: &'this raft_log::fault::SimDisk) { <raft_log::fault::SimDisk>::persist_failed_repairs(a0) } };
const _: () = { fn f<'this>(a0: &'this access::quota::Quotas, a1: &str, a2: tokio::time::Instant) -> bool { <access::quota::Quotas>::has_room(a0, a1, a2) } };
const _: () = { fn f<'this>(a0: &'this access::quota::Quotas, a1: &str, a2: usize, a3: tokio::time::Instant) { <access::quota::Quotas>::charge(a0, a1, a2, a3) } };
// Not checked: <access::Guard>::principal (raftmq_access::principal::Principal)
// Not checked: <access::Guard>::asker (raftmq_access::principal::Principal)
// Not checked: the type of admin::AdminCommand::ClusterList.0 (raftmq_admin::arguments::ClusterListArgs)
// Not checked: the type of admin::AdminCommand::TopicList.0 (raftmq_admin::arguments::TopicListArgs)
// Not checked: the type of admin::AdminCommand::TopicRoute.0 (raftmq_admin::arguments::TopicRouteArgs)
// Not checked: the type of admin::AdminCommand::TopicStatus.0 (raftmq_admin::arguments::TopicStatusArgs)
// Not checked: the type of admin::AdminCommand::UpdateTopic.0 (raftmq_admin::arguments::UpdateTopicArgs)
// Not checked: the type of admin::AdminCommand::UpdateTopicPerm.0 (raftmq_admin::arguments::operate::TopicPermissionArgs)
// Not checked: the type of admin::AdminCommand::DeleteTopic.0 (raftmq_admin::arguments::DeleteTopicArgs)
// Not checked: the type of admin::AdminCommand::ConsumerProgress.0 (raftmq_admin::arguments::ConsumerProgressArgs)
// Not checked: the type of admin::AdminCommand::TopicClusterList.0 (raftmq_admin::arguments::TopicArgs)
// Not checked: the type of admin::AdminCommand::StatsAll.0 (raftmq_admin::arguments::messages::StatsAllArgs)
// Not checked: the type of admin::AdminCommand::BrokerConsumeStats.0 (raftmq_admin::arguments::operate::BrokerConsumeStatsArgs)
// Not checked: the type of admin::AdminCommand::UpdateSubGroup.0 (raftmq_admin::arguments::settings::UpdateSubGroupArgs)
// Not checked: the type of admin::AdminCommand::DeleteSubGroup.0 (raftmq_admin::arguments::settings::DeleteSubGroupArgs)
// Not checked: the type of admin::AdminCommand::ConsumerConnection.0 (raftmq_admin::arguments::messages::ConsumerConnectionArgs)
// Not checked: the type of admin::AdminCommand::ConsumerStatus.0 (raftmq_admin::arguments::messages::ConsumerStatusArgs)
// Not checked: the type of admin::AdminCommand::ProducerConnection.0 (raftmq_admin::arguments::messages::ProducerConnectionArgs)
// Not checked: the type of admin::AdminCommand::ResetOffsetByTime.0 (raftmq_admin::arguments::settings::ResetOffsetArgs)
// Not checked: the type of admin::AdminCommand::SkipAccumulatedMessage.0 (raftmq_admin::arguments::settings::SkipArgs)
// Not checked: the type of admin::AdminCommand::CloneGroupOffset.0 (raftmq_admin::arguments::settings::CloneOffsetArgs)
// Not checked: the type of admin::AdminCommand::BrokerStatus.0 (raftmq_admin::arguments::settings::BrokersArgs)
// Not checked: the type of admin::AdminCommand::HaStatus.0 (raftmq_admin::arguments::operate::HaStatusArgs)
// Not checked: the type of admin::AdminCommand::GetBrokerConfig.0 (raftmq_admin::arguments::settings::BrokersArgs)
// Not checked: the type of admin::AdminCommand::UpdateBrokerConfig.0 (raftmq_admin::arguments::settings::UpdateBrokerConfigArgs)
// Not checked: the type of admin::AdminCommand::WipeWritePerm.0 (raftmq_admin::arguments::settings::BrokerNameArgs)
// Not checked: the type of admin::AdminCommand::AddWritePerm.0 (raftmq_admin::arguments::settings::BrokerNameArgs)
// Not checked: the type of admin::AdminCommand::GetNamesrvConfig.0 (raftmq_admin::arguments::operate::NameServersArgs)
// Not checked: the type of admin::AdminCommand::UpdateNamesrvConfig.0 (raftmq_admin::arguments::operate::KeyValueArgs)
// Not checked: the type of admin::AdminCommand::UpdateKvConfig.0 (raftmq_admin::arguments::operate::UpdateKvArgs)
// Not checked: the type of admin::AdminCommand::DeleteKvConfig.0 (raftmq_admin::arguments::operate::DeleteKvArgs)
// Not checked: the type of admin::AdminCommand::SendMessage.0 (raftmq_admin::arguments::messages::SendMessageArgs)
// Not checked: the type of admin::AdminCommand::PrintMsg.0 (raftmq_admin::arguments::messages::PrintMsgArgs)
// Not checked: the type of admin::AdminCommand::PrintMsgByQueue.0 (raftmq_admin::arguments::messages::PrintMsgByQueueArgs)
// Not checked: the type of admin::AdminCommand::QueryMsgById.0 (raftmq_admin::arguments::messages::QueryMsgByIdArgs)
// Not checked: the type of admin::AdminCommand::QueryMsgByKey.0 (raftmq_admin::arguments::messages::QueryMsgByKeyArgs)
// Not checked: the type of admin::AdminCommand::QueryMsgByUniqueKey.0 (raftmq_admin::arguments::messages::QueryMsgByUniqueKeyArgs)
// Not checked: the type of admin::AdminCommand::QueryMsgByOffset.0 (raftmq_admin::arguments::messages::QueryMsgByOffsetArgs)
// Not checked: the type of admin::AdminCommand::QueryMsgTraceById.0 (raftmq_admin::arguments::messages::QueryMsgTraceByIdArgs)
// Not checked: the type of admin::AdminCommand::ResumeCheckHalfMessage.0 (raftmq_admin::arguments::messages::ResumeCheckHalfMessageArgs)
// Not checked: the type of admin::AdminCommand::GetSyncStateSet.0 (raftmq_admin::arguments::controller::SyncStateSetArgs)
// Not checked: the type of admin::AdminCommand::ElectMaster.0 (raftmq_admin::arguments::controller::ElectMasterArgs)
// Not checked: the type of admin::AdminCommand::GetControllerMetaData.0 (raftmq_admin::arguments::controller::ControllerArgs)
// Not checked: the type of admin::AdminCommand::GetControllerConfig.0 (raftmq_admin::arguments::controller::ControllersArgs)
// Not checked: the type of admin::AdminCommand::UpdateControllerConfig.0 (raftmq_admin::arguments::controller::UpdateControllerArgs)
// Not checked: the type of admin::AdminCommand::GetBrokerEpoch.0 (raftmq_admin::arguments::controller::BrokerEpochArgs)
// Not checked: the type of admin::AdminCommand::CheckMsgSendRt.0 (raftmq_admin::arguments::messages::CheckMsgSendRtArgs)
// Not checked: the type of admin::AdminCommand::ClusterRt.0 (raftmq_admin::arguments::messages::ClusterRtArgs)
// Not checked: the type of admin::AdminCommand::SendMsgStatus.0 (raftmq_admin::arguments::messages::SendMsgStatusArgs)
// Not checked: the type of admin::AdminCommand::ConsumeMessage.0 (raftmq_admin::arguments::messages::ConsumeMessageArgs)
// Not checked: the type of admin::AdminCommand::UpdateOrderConf.0 (raftmq_admin::arguments::operate::OrderConfArgs)
// Not checked: the type of admin::AdminCommand::AllocateMq.0 (raftmq_admin::arguments::operate::AllocateMqArgs)
// Not checked: the type of admin::AdminCommand::GetConsumerConfig.0 (raftmq_admin::arguments::operate::ConsumerConfigArgs)
// Not checked: the type of admin::AdminCommand::SetConsumeMode.0 (raftmq_admin::arguments::operate::ConsumeModeArgs)
// Not checked: the type of admin::AdminCommand::Producer.0 (raftmq_admin::arguments::operate::ProducerArgs)
// Not checked: the type of admin::AdminCommand::QueryCq.0 (raftmq_admin::arguments::operate::QueryCqArgs)
// Not checked: the type of admin::AdminCommand::CleanExpiredCq.0 (raftmq_admin::arguments::operate::UpkeepArgs)
// Not checked: the type of admin::AdminCommand::CleanUnusedTopic.0 (raftmq_admin::arguments::operate::UpkeepArgs)
// Not checked: the type of admin::AdminCommand::DeleteExpiredCommitLog.0 (raftmq_admin::arguments::operate::UpkeepArgs)
// Not checked: the type of admin::AdminCommand::UpdateTopicList.0 (raftmq_admin::arguments::operate::ListFileArgs)
// Not checked: the type of admin::AdminCommand::UpdateSubGroupList.0 (raftmq_admin::arguments::operate::ListFileArgs)
// Not checked: the type of admin::AdminCommand::ExportMetadata.0 (raftmq_admin::arguments::operate::ExportMetadataArgs)
// Not checked: the type of admin::AdminCommand::ExportConfigs.0 (raftmq_admin::arguments::operate::ExportConfigsArgs)
// Not checked: the type of admin::AdminCommand::RaftStatus.0 (raftmq_admin::arguments::RaftStatusArgs)
// Not checked: the type of admin::AdminCommand::TransferLeader.0 (raftmq_admin::arguments::TransferLeaderArgs)
// Not checked: the type of admin::AdminCommand::RaiseFeatureLevel.0 (raftmq_admin::arguments::RaiseFeatureLevelArgs)
// Not checked: the type of admin::AdminCommand::AddMember.0 (raftmq_admin::arguments::members::AddMemberArgs)
// Not checked: the type of admin::AdminCommand::RemoveMember.0 (raftmq_admin::arguments::members::RemoveMemberArgs)
// Not checked: the type of admin::AdminCommand::ReplaceMember.0 (raftmq_admin::arguments::members::ReplaceMemberArgs)
// Not checked: the type of admin::AdminCommand::CreateUser.0 (raftmq_admin::arguments::access::CreateUserArgs)
// Not checked: the type of admin::AdminCommand::UpdateUser.0 (raftmq_admin::arguments::access::UpdateUserArgs)
// Not checked: the type of admin::AdminCommand::DeleteUser.0 (raftmq_admin::arguments::access::UserArgs)
// Not checked: the type of admin::AdminCommand::GetUser.0 (raftmq_admin::arguments::access::UserArgs)
// Not checked: the type of admin::AdminCommand::ListUser.0 (raftmq_admin::arguments::access::ListUserArgs)
// Not checked: the type of admin::AdminCommand::CopyUser.0 (raftmq_admin::arguments::access::CopyUserArgs)
// Not checked: the type of admin::AdminCommand::CreateAcl.0 (raftmq_admin::arguments::access::UpdateAclArgs)
// Not checked: the type of admin::AdminCommand::UpdateAcl.0 (raftmq_admin::arguments::access::UpdateAclArgs)
// Not checked: the type of admin::AdminCommand::DeleteAcl.0 (raftmq_admin::arguments::access::DeleteAclArgs)
// Not checked: the type of admin::AdminCommand::GetAcl.0 (raftmq_admin::arguments::access::GetAclArgs)
// Not checked: the type of admin::AdminCommand::ListAcl.0 (raftmq_admin::arguments::access::ListAclArgs)
// Not checked: the type of admin::AdminCommand::CopyAcl.0 (raftmq_admin::arguments::access::CopyAclArgs)
// Not checked: the type of admin::AdminCommand::ImportAcl.0 (raftmq_admin::arguments::access::ImportAclArgs)
// Not checked: the type of admin::AdminCommand::AuditLog.0 (raftmq_admin::arguments::access::AuditLogArgs)
// Not checked: the type of admin::AdminCommand::Status.0 (raftmq_admin::arguments::StatusArgs)
// Not checked: the type of admin::AdminCommand::Doctor.0 (raftmq_admin::arguments::DoctorArgs)
// Not checked: the type of bench::BenchCommand::Produce.0 (raftmq_bench::arguments::ProduceArgs)
// Not checked: the type of bench::BenchCommand::Push.0 (raftmq_bench::arguments::PushArgs)
// Not checked: the type of bench::BenchCommand::Consume.0 (raftmq_bench::arguments::ConsumeArgs)
// Not checked: the type of bench::BenchCommand::Latency.0 (raftmq_bench::arguments::LatencyArgs)
// Not checked: the type of bench::BenchCommand::Failover.0 (raftmq_bench::arguments::FailoverArgs)
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: &str) -> std::result::Result<Option<String>, client::ClientError> { send(<client::Admin>::forget_history(a0, a1, a2)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: Option<&str>) -> std::result::Result<std::time::Duration, client::ClientError> { send(<client::Admin>::drain_sends(a0, a1, a2)).await } };
// Not checked: the traits of config::NamesrvConfig (raftmq_config::Configuration)
// Not checked: the traits of config::ProxyConfig (raftmq_config::Configuration)
const _: () = { fn f<'this>(a0: &'this replication::ReplicaFigures) -> std::time::Duration { <replication::ReplicaFigures>::sync_pending_for(a0) } };
const _: () = { fn f<'this, P>(a0: &'this replication::ReplicaHandle<P>) -> Option<i64> { <replication::ReplicaHandle<P>>::confirmed_clock_ms(a0) } };
const _: () = { fn f<'this, P>(a0: &'this replication::ReplicaHandle<P>, a1: u8) { <replication::ReplicaHandle<P>>::set_full_percent(a0, a1) } };
const _: () = { fn f<'this, P>(a0: &'this replication::ReplicaHandle<P>, a1: u64) -> u8 { <replication::ReplicaHandle<P>>::disk_use_of(a0, a1) } };
const _: () = { fn f<'this, P>(a0: &'this replication::ReplicaHandle<P>, a1: u64) -> bool { <replication::ReplicaHandle<P>>::is_fuller(a0, a1) } };
const _: () = { fn f<'this, P>(a0: &'this replication::ReplicaHandle<P>) -> raft_log::LogIndex { <replication::ReplicaHandle<P>>::group_commit(a0) } };
const _: () = { async fn f<'this, P>(a0: &'this replication::ReplicaHandle<P>) -> std::result::Result<(), replication::machine::Refusal> { <replication::ReplicaHandle<P>>::confirm_lead(a0).await } };
const _: () = { async fn f<'this, P>(a0: &'this replication::ReplicaHandle<P>) { <replication::ReplicaHandle<P>>::resign(a0).await } };
const _: () = { fn f<'this, P>(a0: &'this replication::ReplicaHandle<P>) -> Vec<u64> { <replication::ReplicaHandle<P>>::heard_peers(a0) } };
const _: () = { fn f<'this, It: replication::machine::Sequencer>(a0: &'this It, a1: raft_log::LogIndex) -> Option<i64> { <It as replication::machine::Sequencer>::rewound_ms(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this engine::GroupView, a1: (&str, i32), a2: i64, a3: raft_log::Position, a4: &(dyn Fn(i64) -> bool)) -> std::result::Result<u64, store::StoreError> { <engine::GroupView>::bytes_to_carry(a0, a1, a2, a3, a4) } };
const _: () = { fn f<'this>(a0: &'this engine::GroupView, a1: &protocol::record::RecordView<'_>) -> i64 { <engine::GroupView>::corrected_store_ms(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this state::State, a1: i64) -> bool { <state::State>::has_jumped_over(a0, a1) } };
const _: () = { fn f(v: &state::Topic) { match v { state::Topic { config: f0, created_position: f1, queues: f2, closed_at_ms: f3, .. } => { let _: *const std::sync::Arc<client::types::TopicConfig> = f0; let _: *const raft_log::Position = f1; let _: *const state::QueueOffsets = f2; let _: *const Option<i64> = f3; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + store::checkpoint::CheckpointStore + std::ops::Drop>() {} fn f() { is::<store::checkpoint::SledCheckpoint>() } };
// Not checked: <engine::GroupView>::reindex (raftmq_state_machine::archived::Reindexing)
// Not checked: <engine::GroupView>::reindex_below (raftmq_state_machine::archived::Reindexing)
// Not checked: <engine::GroupView>::next_carried (raftmq_state_machine::carry::Keeps)
// Not checked: <engine::GroupView>::rules (raftmq_state_machine::state::topic_rules::TopicRules)
// Not checked: <engine::GroupView>::all_rules (raftmq_state_machine::state::topic_rules::TopicRules)
// Not checked: the traits of state::Command (raftmq_state_machine::state::command::Command)
// Not checked: <state::Offsets>::start (raftmq_state_machine::state::offsets::SubscriptionStart)
// Not checked: <state::State>::done_inputs (raftmq_state_machine::state::done_inputs::DoneInputs)
// Not checked: <state::State>::check_entry (raftmq_state_machine::state::command::CommandBatch)
// Not checked: <state::State>::kept_queues (raftmq_state_machine::state::kept_queues::KeptQueues)
// Not checked: <state::State>::settings (raftmq_state_machine::state::settings::StoredSettings)
// Not checked: <state::State>::tiers (raftmq_state_machine::state::storage::Tier)
// Not checked: <state::State>::last_restore (raftmq_state_machine::state::storage::Restore)
// Not checked: <state::State>::subscriptions (raftmq_state_machine::state::subscriptions::Subscriptions)
// Not checked: <state::State>::time_rewinds (raftmq_state_machine::state::time_rewinds::TimeRewinds)
// Not checked: <state::State>::apply_entry (raftmq_state_machine::state::command::CommandBatch)
// Not checked: <store::extent::Extents>::newest_missing (raftmq_state_machine::store::extent::missing::ExtentBuilder)
// Not checked: <store::extent::Extents>::fill (raftmq_state_machine::store::extent::missing::ExtentBuilder)
// Not checked: <store::extent::Extents>::recover (raftmq_state_machine::store::extent::recover::Recovered)
// Not checked: <store::extent::Extents>::recover_keeping (raftmq_state_machine::store::extent::recover::Recovered)
