// Written by generate.py. Never edit it: a line that does not compile shows a broken promise.
use raftmq::*;
fn send<T: Send>(future: T) -> T { future }
use raft_log::GroupMembers as _;
const _: () = { fn f<'this, D: raft_log::Disk>(a0: &'this raft_log::DamagedLog<D>) -> std::result::Result<bool, raft_log::LogError> { <raft_log::DamagedLog<D>>::is_lost(a0) } };
const _: () = { fn f<'this, It: raft_log::Disk>(a0: &'this It, a1: &std::path::Path) -> Vec<std::path::PathBuf> { <It as raft_log::Disk>::further_directories(a0, a1) } };
const _: () = { fn f(v: &raft_log::GroupMembers) { match v { raft_log::GroupMembers { version: f0, voters: f1, outgoing: f2, goal: f3, standbys: f4, addresses: f5, .. } => { let _: *const u64 = f0; let _: *const std::collections::BTreeSet<u64> = f1; let _: *const std::collections::BTreeSet<u64> = f2; let _: *const std::collections::BTreeSet<u64> = f3; let _: *const std::collections::BTreeSet<u64> = f4; let _: *const std::collections::BTreeMap<u64, String> = f5; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Eq + Default>() {} fn f() { is::<raft_log::GroupMembers>() } };
const _: () = { fn is<It: From<raft_log::GroupMembers>>() {} fn f() { is::<raft_log::Membership>() } };
const _: () = { fn f(a0: std::collections::BTreeSet<u64>, a1: std::collections::BTreeMap<u64, String>) -> raft_log::GroupMembers { <raft_log::GroupMembers>::first(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this raft_log::GroupMembers) -> std::collections::BTreeSet<u64> { <raft_log::GroupMembers>::members(a0) } };
const _: () = { fn f<'this>(a0: &'this raft_log::GroupMembers, a1: u64) -> bool { <raft_log::GroupMembers>::is_member(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this raft_log::GroupMembers, a1: u64) -> bool { <raft_log::GroupMembers>::is_standby(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this raft_log::GroupMembers, a1: u64) -> bool { <raft_log::GroupMembers>::votes(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this raft_log::GroupMembers, a1: u64) -> bool { <raft_log::GroupMembers>::has_removed(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this raft_log::GroupMembers) -> bool { <raft_log::GroupMembers>::is_joint(a0) } };
const _: () = { fn f<'this>(a0: &'this raft_log::GroupMembers) -> bool { <raft_log::GroupMembers>::is_changing(a0) } };
const _: () = { fn f<'this>(a0: &'this raft_log::GroupMembers) -> impl Iterator<Item = &'this std::collections::BTreeSet<u64>> { <raft_log::GroupMembers>::electorates(a0) } };
const _: () = { fn f<'this>(a0: &'this raft_log::GroupMembers, a1: impl Fn(u64) -> bool) -> bool { <raft_log::GroupMembers>::is_quorum(a0, a1) } };
const _: () = { fn f(a0: &std::collections::BTreeSet<u64>, a1: impl Fn(u64) -> bool) -> bool { <raft_log::GroupMembers>::is_majority(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this raft_log::GroupMembers) -> String { <raft_log::GroupMembers>::encode(a0) } };
const _: () = { fn f(a0: &[u8]) -> Option<raft_log::GroupMembers> { <raft_log::GroupMembers>::decode(a0) } };
const _: () = { fn f<'this>(a0: &'this raft_log::Heard) -> raft_log::Claim { <raft_log::Heard>::current(a0) } };
const _: () = { fn f(a0: u64) -> raft_log::History { <raft_log::History>::rehearsal(a0) } };
const _: () = { fn f(a0: raft_log::History, a1: &raft_log::History) -> raft_log::History { <raft_log::History>::replacing(a0, a1) } };
const _: () = { fn f(a0: raft_log::History, a1: i64) -> raft_log::History { <raft_log::History>::begun_at(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this raft_log::History) -> Option<i64> { <raft_log::History>::begun_ms(a0) } };
const _: () = { fn f<'this>(a0: &'this raft_log::History) -> bool { <raft_log::History>::is_rehearsal(a0) } };
const _: () = { fn f<'this, D: raft_log::Disk>(a0: &'this raft_log::LogReader<D>, a1: raft_log::Position, a2: bytes::Bytes) -> impl Future<Output = std::result::Result<raft_log::Boundary, raft_log::LogError>> + Send + 'static { <raft_log::LogReader<D>>::restore_snapshot(a0, a1, a2) } };
const _: () = { fn f<'this, D: raft_log::Disk>(a0: &'this raft_log::MembersFile<D>) -> std::result::Result<Option<raft_log::GroupMembers>, raft_log::LogError> { <raft_log::MembersFile<D>>::read(a0) } };
const _: () = { fn f<'this, D: raft_log::Disk>(a0: &'this raft_log::MembersFile<D>, a1: &raft_log::GroupMembers) -> std::result::Result<(), raft_log::LogError> { <raft_log::MembersFile<D>>::write(a0, a1) } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Eq + Default + From<raft_log::GroupMembers>>() {} fn f() { is::<raft_log::Membership>() } };
const _: () = { fn f(v: &raft_log::Overview) { match v { raft_log::Overview { identity: f0, group_members: f1, members: f2, history: f3, standing: f4, hard_state: f5, is_unsynced: f6, start: f7, end: f8, last_payload: f9, is_whole: f10, is_torn: f11, flaws: f12, flaw_count: f13, .. } => { let _: *const Option<raft_log::LogIdentity> = f0; let _: *const Option<raft_log::GroupMembers> = f1; let _: *const Option<raft_log::Membership> = f2; let _: *const Option<raft_log::HistoryRecord> = f3; let _: *const raft_log::Standing = f4; let _: *const Option<raft_log::StoredHardState> = f5; let _: *const bool = f6; let _: *const Option<raft_log::Boundary> = f7; let _: *const raft_log::Boundary = f8; let _: *const Option<raft_log::StoredEntry> = f9; let _: *const bool = f10; let _: *const bool = f11; let _: *const Vec<raft_log::Flaw> = f12; let _: *const u64 = f13; } } } };
const _: () = { fn f(a0: open_files::OpenFiles) -> open_files::OpenFiles { <open_files::OpenFiles>::for_gateways(a0) } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str) -> std::result::Result<(client::types::RaftStatus, raft_log::GroupMembers), client::ClientError> { send(<client::Admin>::group_members(a0, a1)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: &str, a3: &str) -> std::result::Result<raft_log::GroupMembers, client::ClientError> { send(<client::Admin>::change_group_members(a0, a1, a2, a3)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: &str) -> std::result::Result<raft_log::GroupMembers, client::ClientError> { send(<client::Admin>::add_standbys(a0, a1, a2)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: &str) -> std::result::Result<raft_log::GroupMembers, client::ClientError> { send(<client::Admin>::switch_site(a0, a1, a2)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: Vec<u8>) -> std::result::Result<bytes::Bytes, client::ClientError> { send(<client::Admin>::update_gateway(a0, a1, a2)).await } };
const _: () = { fn f(a0: i32, a1: remoting::ExtFields, a2: bytes::Bytes) -> client::Ask { <client::Ask>::from_parts(a0, a1, a2) } };
const _: () = { fn f<'this>(a0: &'this client::Gateway, a1: &[String]) { <client::Gateway>::set_name_servers(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this client::Gateway, a1: &str, a2: Option<&str>) { <client::Gateway>::set_leader(a0, a1, a2) } };
const _: () = { fn f<'this>(a0: &'this client::Gateway) -> &'this remoting::RemotingClient { <client::Gateway>::connections(a0) } };
const _: () = { async fn f<'this>(a0: &'this client::Gateway) -> bool { send(<client::Gateway>::reaches_a_leader(a0)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Producer, a1: &client::StoredMessage, a2: &client::types::MessageQueue) -> std::result::Result<client::SendResult, client::ClientError> { send(<client::Producer>::send_again_to(a0, a1, a2)).await } };
// Not checked: the traits of config::BrokerConfig (raftmq_config::broker::BrokerConfig)
// Not checked: <config::Finding>::of_keys (raftmq_config::ignored::IgnoredKeys)
const _: () = { fn is<It: Send + Sync + Unpin + Clone>() {} fn f() { is::<engine::DueMessages>() } };
const _: () = { fn f<'this>(a0: &'this engine::GroupView, a1: raft_log::Position) { <engine::GroupView>::drop_archived_index(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this engine::GroupView, a1: raft_log::Position) -> bool { <engine::GroupView>::is_archived(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this engine::GroupView, a1: &str) -> std::result::Result<(), store::StoreError> { <engine::GroupView>::check_keys_are_indexed(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this engine::GroupView, a1: &str, a2: i32, a3: i64) -> std::result::Result<Option<raft_log::Position>, store::StoreError> { <engine::GroupView>::expired_position(a0, a1, a2, a3) } };
const _: () = { fn f<'this>(a0: &'this engine::GroupView, a1: (&str, i32), a2: i64, a3: raft_log::Position, a4: &(dyn Fn(i64) -> bool)) -> std::result::Result<u64, store::StoreError> { <engine::GroupView>::bytes_to_rewrite(a0, a1, a2, a3, a4) } };
const _: () = { fn f(a0: &str, a1: &[u8]) -> Option<engine::MessageKey> { <engine::MessageKey>::of_half(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this state::Popped, a1: &str, a2: i32, a3: i64) -> bool { <state::Popped>::has_message(a0, a1, a2, a3) } };
const _: () = { fn f<'this>(a0: &'this state::Popped, a1: (&str, &str, i32), a2: i64, a3: i64) -> Option<state::BatchId> { <state::Popped>::renewed(a0, a1, a2, a3) } };
const _: () = { fn f<'this>(a0: &'this state::Popped, a1: &state::GroupQueue) -> Option<state::CommittedOffset> { <state::Popped>::first_in(a0, a1) } };
// Not checked: <access::Guard>::asker (raftmq_engine::access::asker::Principal)
// Not checked: <engine::GroupView>::reindex_below (raftmq_engine::archived::Reindexing)
// Not checked: <state::State>::settings (raftmq_engine::state::settings::StoredSettings)
// Not checked: <state::State>::note_seal (raftmq_encryption::envelope::Seal)
// Not checked: <state::State>::order_keys (raftmq_encryption::keys::Keys)
const _: () = { async fn f(a0: front::grpc::Options, a1: Option<tls::Dialer>, a2: front::grpc::Signatures, a3: usize) -> std::result::Result<std::sync::Arc<front::grpc::Front>, client::ClientError> { <front::grpc::Front>::start_with(a0, a1, a2, a3).await } };
const _: () = { fn f<'this>(a0: &'this front::grpc::Front) -> &'this client::Gateway { <front::grpc::Front>::gateway(a0) } };
const _: () = { fn f<'this>(a0: &'this front::grpc::Front, a1: bool) { <front::grpc::Front>::set_shedding(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this front::grpc::Server) -> std::sync::Arc<front::grpc::Front> { <front::grpc::Server>::front(a0) } };
// Not checked: <front::grpc::Server>::trust (raftmq_net::balancers::Balancers)
const _: () = { fn f<'this>(a0: &'this remoting::Admission, a1: open_files::OpenFiles, a2: tokio::net::TcpStream, a3: usize, a4: usize) -> Option<tokio::net::TcpStream> { <remoting::Admission>::admit_within(a0, a1, a2, a3, a4) } };
const _: () = { fn f<'this>(a0: &'this mut remoting::ExtFields, a1: &str, a2: &(dyn std::fmt::Display)) { <remoting::ExtFields>::insert_formatted(a0, a1, a2) } };
const _: () = { fn f<'this>(a0: &'this remoting::RemotingClient, a1: &str, a2: remoting::RemotingCommand, a3: std::time::Duration) { <remoting::RemotingClient>::probe(a0, a1, a2, a3) } };
// Not checked: <remoting::RemotingServer>::trust (raftmq_net::balancers::Balancers)
const _: () = { fn f<'this, P>(a0: &'this replication::ReplicaHandle<P>) -> tokio::sync::watch::Receiver<std::sync::Arc<raft_log::GroupMembers>> { <replication::ReplicaHandle<P>>::group_members(a0) } };
const _: () = { fn f<'this, P>(a0: &'this replication::ReplicaHandle<P>, a1: u64) -> raft_log::LogIndex { <replication::ReplicaHandle<P>>::claimed_by(a0, a1) } };
// Not checked: <replication::ReplicaHandle<P>>::reconfigure (raftmq_replication::change::Reconfiguration)
const _: () = { fn f<'this>(a0: &'this broker::Broker) -> tokio::sync::watch::Receiver<std::sync::Arc<raft_log::GroupMembers>> { <broker::Broker>::group_members(a0) } };
const _: () = { fn f() -> logging::Logging { <logging::Logging>::start_quiet() } };
// Not checked: <broker::Broker>::start_as_set (raftmq_config::broker::BrokerConfig)
