// Written by generate.py. Never edit it: a line that does not compile shows a broken promise.
use raftmq::*;
fn send<T: Send>(future: T) -> T { future }
use raft_log::Depth as _;
use raft_log::Directories as _;
use raft_log::DiskGauge as _;
use raft_log::Flaw as _;
use raft_log::FormerKeysFile as _;
use raft_log::Found as _;
use raft_log::History as _;
use raft_log::HistoryFile as _;
use raft_log::HistoryRecord as _;
use raft_log::HistoryState as _;
use raft_log::LogIdentity as _;
use raft_log::Origin as _;
use raft_log::Overview as _;
use raft_log::SpareRoom as _;
use raft_log::SpreadDisk as _;
use raft_log::StoppedLog as _;
use raft_log::StoredHardState as _;
use raft_log::Walk as _;
use raft_log::is_log_in_use as _;
const _: () = { fn f<'this>(a0: &'this raft_log::BoundarySnapshot) -> &'this [u8] { <raft_log::BoundarySnapshot>::encoded(a0) } };
const _: () = { fn f(v: &raft_log::Depth) { match v { raft_log::Depth::End => {} raft_log::Depth::All => {} _ => {} } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + Copy + PartialEq + Eq>() {} fn f() { is::<raft_log::Depth>() } };
const _: () = { fn f(v: &raft_log::Directories) { match v { raft_log::Directories { first: f0, writable: f1, read_only: f2, .. } => { let _: *const std::path::PathBuf = f0; let _: *const Vec<std::path::PathBuf> = f1; let _: *const Vec<std::path::PathBuf> = f2; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Eq>() {} fn f() { is::<raft_log::Directories>() } };
const _: () = { fn f<'this, D: raft_log::Disk>(a0: &'this raft_log::Directories, a1: &D, a2: &raft_log::LogOptions, a3: impl Fn(&std::path::Path) -> u8, a4: impl FnMut(&std::path::Path)) -> std::result::Result<(), raft_log::LogError> { <raft_log::Directories>::drain::<D>(a0, a1, a2, a3, a4) } };
const _: () = { fn f<'this, D: raft_log::Disk>(a0: &'this raft_log::Directories, a1: &D, a2: &raft_log::LogOptions, a3: &[std::path::PathBuf]) -> std::result::Result<Option<usize>, raft_log::LogError> { <raft_log::Directories>::replace::<D>(a0, a1, a2, a3) } };
const _: () = { fn f(a0: std::path::PathBuf, a1: Vec<std::path::PathBuf>, a2: Vec<std::path::PathBuf>) -> raft_log::Directories { <raft_log::Directories>::new(a0, a1, a2) } };
const _: () = { fn f<'this>(a0: &'this raft_log::Directories) -> Vec<std::path::PathBuf> { <raft_log::Directories>::further(a0) } };
const _: () = { fn f<'this, It: raft_log::Disk>(a0: &'this It, a1: &std::path::Path) -> std::io::Result<<It as raft_log::Disk>::File> { <It as raft_log::Disk>::open_to_read(a0, a1) } };
const _: () = { fn f<'this, It: raft_log::Disk>(a0: &'this It, a1: &std::path::Path) -> std::io::Result<Option<raft_log::SpareRoom>> { <It as raft_log::Disk>::room_for_reuse(a0, a1) } };
const _: () = { fn f(v: *const raft_log::DiskGauge) -> *const (Box<dyn Fn(&std::path::Path) -> u8 + Send + Sync>) { v } };
const _: () = { fn f(v: &raft_log::Flaw) { match v { raft_log::Flaw { file: f0, offset: f1, position: f2, reason: f3, .. } => { let _: *const std::path::PathBuf = f0; let _: *const u64 = f1; let _: *const Option<raft_log::Position> = f2; let _: *const String = f3; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Eq + std::fmt::Display>() {} fn f() { is::<raft_log::Flaw>() } };
const _: () = { fn f<D: raft_log::Disk>(v: &raft_log::FormerKeysFile<D>) { match v { raft_log::FormerKeysFile { .. } => { } } } };
const _: () = { fn is<D: raft_log::Disk, It: Send + Sync>() {} fn f<D: raft_log::Disk>() { is::<D, raft_log::FormerKeysFile<D>>() } };
const _: () = { fn is<D: raft_log::Disk, It: Unpin>() where D: Unpin {} fn f<D: raft_log::Disk>() where D: Unpin { is::<D, raft_log::FormerKeysFile<D>>() } };
const _: () = { fn is<D: Clone + raft_log::Disk, It: Clone>() {} fn f<D: Clone + raft_log::Disk>() { is::<D, raft_log::FormerKeysFile<D>>() } };
const _: () = { fn f<D: raft_log::Disk>(a0: D, a1: &std::path::Path) -> raft_log::FormerKeysFile<D> { <raft_log::FormerKeysFile<D>>::new(a0, a1) } };
const _: () = { fn f<'this, D: raft_log::Disk>(a0: &'this raft_log::FormerKeysFile<D>) -> std::result::Result<Vec<u8>, raft_log::LogError> { <raft_log::FormerKeysFile<D>>::load(a0) } };
const _: () = { fn f<'this, D: raft_log::Disk>(a0: &'this raft_log::FormerKeysFile<D>, a1: &[u8]) -> std::result::Result<(), raft_log::LogError> { <raft_log::FormerKeysFile<D>>::store(a0, a1) } };
const _: () = { fn f(v: &raft_log::Found) { match v { raft_log::Found::Entry { 0: f0 } => { let _: *const raft_log::StoredEntry = f0; } raft_log::Found::Flaw { 0: f0 } => { let _: *const raft_log::Flaw = f0; } _ => {} } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone>() {} fn f() { is::<raft_log::Found>() } };
const _: () = { fn f(v: &raft_log::History) { match v { raft_log::History { id: f0, origin: f1, generation: f2, .. } => { let _: *const u64 = f0; let _: *const raft_log::Origin = f1; let _: *const u64 = f2; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Eq + std::fmt::Display>() {} fn f() { is::<raft_log::History>() } };
const _: () = { fn f(a0: u64) -> raft_log::History { <raft_log::History>::founded(a0) } };
const _: () = { fn f(a0: u64) -> raft_log::History { <raft_log::History>::upgraded(a0) } };
const _: () = { fn f(a0: Option<&raft_log::History>, a1: u64) -> raft_log::History { <raft_log::History>::successor_of(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this raft_log::History, a1: Option<&raft_log::History>) -> bool { <raft_log::History>::succeeds(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this raft_log::History) -> String { <raft_log::History>::encode(a0) } };
const _: () = { fn f(a0: &str) -> Option<raft_log::History> { <raft_log::History>::decode(a0) } };
const _: () = { fn f<D: raft_log::Disk>(v: &raft_log::HistoryFile<D>) { match v { raft_log::HistoryFile { .. } => { } } } };
const _: () = { fn is<D: raft_log::Disk, It: Send + Sync>() {} fn f<D: raft_log::Disk>() { is::<D, raft_log::HistoryFile<D>>() } };
const _: () = { fn is<D: raft_log::Disk, It: Unpin>() where D: Unpin {} fn f<D: raft_log::Disk>() where D: Unpin { is::<D, raft_log::HistoryFile<D>>() } };
const _: () = { fn is<D: Clone + raft_log::Disk, It: Clone>() {} fn f<D: Clone + raft_log::Disk>() { is::<D, raft_log::HistoryFile<D>>() } };
const _: () = { fn f<D: raft_log::Disk>(a0: D, a1: &std::path::Path) -> raft_log::HistoryFile<D> { <raft_log::HistoryFile<D>>::new(a0, a1) } };
const _: () = { fn f<'this, D: raft_log::Disk>(a0: &'this raft_log::HistoryFile<D>) -> std::result::Result<Option<raft_log::HistoryRecord>, raft_log::LogError> { <raft_log::HistoryFile<D>>::load(a0) } };
const _: () = { fn f<'this, D: raft_log::Disk>(a0: &'this raft_log::HistoryFile<D>, a1: &raft_log::HistoryRecord) -> std::result::Result<(), raft_log::LogError> { <raft_log::HistoryFile<D>>::store(a0, a1) } };
const _: () = { fn f(v: &raft_log::HistoryRecord) { match v { raft_log::HistoryRecord { state: f0, history: f1, unnamed_members: f2, .. } => { let _: *const raft_log::HistoryState = f0; let _: *const raft_log::History = f1; let _: *const std::collections::BTreeSet<u64> = f2; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Eq>() {} fn f() { is::<raft_log::HistoryRecord>() } };
const _: () = { fn f(a0: raft_log::HistoryState, a1: raft_log::History) -> raft_log::HistoryRecord { <raft_log::HistoryRecord>::new(a0, a1) } };
const _: () = { fn f(v: &raft_log::HistoryState) { match v { raft_log::HistoryState::Proposed => {} raft_log::HistoryState::Committed => {} raft_log::HistoryState::Fenced => {} _ => {} } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + Copy + PartialEq + Eq>() {} fn f() { is::<raft_log::HistoryState>() } };
const _: () = { fn f(a0: raft_log::HistoryState) -> &'static str { <raft_log::HistoryState>::word(a0) } };
const _: () = { fn f<'this, D: raft_log::Disk>(a0: &'this raft_log::Log<D>) -> raft_log::HistoryFile<D> { <raft_log::Log<D>>::history_file(a0) } };
const _: () = { fn f(v: &raft_log::LogIdentity) { match v { raft_log::LogIdentity { cluster: f0, group: f1, member: f2, segment_bytes: f3, voters: f4, .. } => { let _: *const String = f0; let _: *const String = f1; let _: *const String = f2; let _: *const u64 = f3; let _: *const Vec<u64> = f4; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Eq>() {} fn f() { is::<raft_log::LogIdentity>() } };
const _: () = { fn f<'this, D: raft_log::Disk>(a0: &'this raft_log::LogReader<D>, a1: &[(raft_log::Position, usize)]) -> std::result::Result<bytes::Bytes, raft_log::LogError> { <raft_log::LogReader<D>>::read_parts(a0, a1) } };
const _: () = { fn f<'this, D: raft_log::Disk>(a0: &'this raft_log::LogReader<D>, a1: raft_log::Position) -> std::result::Result<std::ops::Range<raft_log::Position>, raft_log::LogError> { <raft_log::LogReader<D>>::payload_around(a0, a1) } };
const _: () = { fn f<'this, D: raft_log::Disk>(a0: &'this raft_log::LogReader<D>, a1: raft_log::LogIndex) -> Option<u32> { <raft_log::LogReader<D>>::chain_crc_at(a0, a1) } };
const _: () = { fn f<'this, D: raft_log::Disk>(a0: &'this raft_log::LogReader<D>, a1: usize) { <raft_log::LogReader<D>>::set_spare_segments_max(a0, a1) } };
const _: () = { fn f<'this, D: raft_log::Disk>(a0: &'this raft_log::LogReader<D>) -> usize { <raft_log::LogReader<D>>::spare_segments(a0) } };
const _: () = { fn f(v: &raft_log::Origin) { match v { raft_log::Origin::Founded => {} raft_log::Origin::Upgraded => {} raft_log::Origin::Recovered => {} _ => {} } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + Copy + PartialEq + Eq>() {} fn f() { is::<raft_log::Origin>() } };
const _: () = { fn f(a0: raft_log::Origin) -> &'static str { <raft_log::Origin>::word(a0) } };
const _: () = { fn f(v: &raft_log::Overview) { match v { raft_log::Overview { identity: f0, members: f1, history: f2, standing: f3, hard_state: f4, is_unsynced: f5, start: f6, end: f7, last_payload: f8, is_whole: f9, is_torn: f10, flaws: f11, flaw_count: f12, .. } => { let _: *const Option<raft_log::LogIdentity> = f0; let _: *const Option<raft_log::Membership> = f1; let _: *const Option<raft_log::HistoryRecord> = f2; let _: *const raft_log::Standing = f3; let _: *const Option<raft_log::StoredHardState> = f4; let _: *const bool = f5; let _: *const Option<raft_log::Boundary> = f6; let _: *const raft_log::Boundary = f7; let _: *const Option<raft_log::StoredEntry> = f8; let _: *const bool = f9; let _: *const bool = f10; let _: *const Vec<raft_log::Flaw> = f11; let _: *const u64 = f12; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone>() {} fn f() { is::<raft_log::Overview>() } };
const _: () = { fn f(v: &raft_log::SpareRoom) { match v { raft_log::SpareRoom { .. } => { } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Default + std::ops::Drop>() {} fn f() { is::<raft_log::SpareRoom>() } };
const _: () = { fn f<D: raft_log::Disk>(v: &raft_log::SpreadDisk<D>) { match v { raft_log::SpreadDisk { .. } => { } } } };
const _: () = { fn is<D: raft_log::Disk, It: Send + Sync + raft_log::Disk<File = <D as raft_log::Disk>::File, Lock = <D as raft_log::Disk>::Lock>>() {} fn f<D: raft_log::Disk>() { is::<D, raft_log::SpreadDisk<D>>() } };
const _: () = { fn is<D: raft_log::Disk, It: Unpin>() where D: Unpin {} fn f<D: raft_log::Disk>() where D: Unpin { is::<D, raft_log::SpreadDisk<D>>() } };
const _: () = { fn is<D: Clone + raft_log::Disk, It: Clone>() {} fn f<D: Clone + raft_log::Disk>() { is::<D, raft_log::SpreadDisk<D>>() } };
const _: () = { fn f<D: raft_log::Disk>(a0: D, a1: &raft_log::Directories, a2: &raft_log::LogOptions, a3: raft_log::DiskGauge) -> std::result::Result<raft_log::SpreadDisk<D>, raft_log::LogError> { <raft_log::SpreadDisk<D>>::attach(a0, a1, a2, a3) } };
const _: () = { fn f<D: raft_log::Disk>(a0: D, a1: &std::path::Path) -> std::result::Result<raft_log::SpreadDisk<D>, raft_log::LogError> { <raft_log::SpreadDisk<D>>::to_read(a0, a1) } };
const _: () = { fn f<'this, D: raft_log::Disk>(a0: &'this raft_log::SpreadDisk<D>) -> &'this [std::path::PathBuf] { <raft_log::SpreadDisk<D>>::writable(a0) } };
const _: () = { fn f<D: raft_log::Disk>(v: &raft_log::StoppedLog<D>) { match v { raft_log::StoppedLog { .. } => { } } } };
const _: () = { fn is<D: raft_log::Disk, It: Send + Sync>() {} fn f<D: raft_log::Disk>() { is::<D, raft_log::StoppedLog<D>>() } };
const _: () = { fn is<D: raft_log::Disk, It: Unpin>() where D: Unpin {} fn f<D: raft_log::Disk>() where D: Unpin { is::<D, raft_log::StoppedLog<D>>() } };
const _: () = { fn f<D: raft_log::Disk>(a0: D, a1: &std::path::Path) -> std::result::Result<raft_log::StoppedLog<D>, raft_log::LogError> { <raft_log::StoppedLog<D>>::open(a0, a1) } };
const _: () = { fn f<'this, D: raft_log::Disk>(a0: &'this raft_log::StoppedLog<D>) -> Option<raft_log::StoredHardState> { <raft_log::StoppedLog<D>>::hard_state(a0) } };
const _: () = { fn f<'this, D: raft_log::Disk>(a0: &'this raft_log::StoppedLog<D>, a1: raft_log::Depth) -> std::result::Result<raft_log::Overview, raft_log::LogError> { <raft_log::StoppedLog<D>>::overview(a0, a1) } };
const _: () = { fn f<'this, D: raft_log::Disk>(a0: &'this raft_log::StoppedLog<D>, a1: raft_log::Depth, a2: impl FnMut(&raft_log::StoredEntry) -> Option<(raft_log::Position, String)>) -> std::result::Result<raft_log::Overview, raft_log::LogError> { <raft_log::StoppedLog<D>>::overview_with(a0, a1, a2) } };
const _: () = { fn f<'this, D: raft_log::Disk>(a0: &'this raft_log::StoppedLog<D>, a1: raft_log::LogIndex) -> std::result::Result<raft_log::Walk<'this, D>, raft_log::LogError> { <raft_log::StoppedLog<D>>::walk(a0, a1) } };
const _: () = { fn f<'this, D: raft_log::Disk>(a0: &'this raft_log::StoppedLog<D>, a1: raft_log::Position) -> std::result::Result<Option<raft_log::BoundarySnapshot>, raft_log::LogError> { <raft_log::StoppedLog<D>>::snapshot(a0, a1) } };
const _: () = { fn f(a0: &raft_log::entry::EntryHeader, a1: bytes::Bytes) -> raft_log::StoredEntry { <raft_log::StoredEntry>::new(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this raft_log::StoredEntry, a1: u32) -> raft_log::entry::EntryHeader { <raft_log::StoredEntry>::header(a0, a1) } };
const _: () = { fn f(v: &raft_log::StoredHardState) { match v { raft_log::StoredHardState { term: f0, vote: f1, commit: f2, .. } => { let _: *const raft_log::Term = f0; let _: *const u64 = f1; let _: *const raft_log::LogIndex = f2; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + Copy + PartialEq + Eq>() {} fn f() { is::<raft_log::StoredHardState>() } };
const _: () = { fn f<'a, D: raft_log::Disk>(v: &raft_log::Walk<'a, D>) { match v { raft_log::Walk { .. } => { } } } };
const _: () = { fn is<'a, D: raft_log::Disk, It: Send + Sync>() {} fn f<'a, D: raft_log::Disk>() { is::<D, raft_log::Walk<'a, D>>() } };
const _: () = { fn is<'a, D: raft_log::Disk, It: Unpin>() where <D as raft_log::Disk>::File: Unpin {} fn f<'a, D: raft_log::Disk>() where <D as raft_log::Disk>::File: Unpin { is::<D, raft_log::Walk<'a, D>>() } };
const _: () = { fn is<D: raft_log::Disk, It: Iterator<Item = std::result::Result<raft_log::Found, raft_log::LogError>>>() {} fn f<D: raft_log::Disk>() { is::<D, raft_log::Walk<'_, D>>() } };
const _: () = { fn f(a0: &std::path::Path) -> bool { raft_log::is_log_in_use(a0) } };
use raftmq::client::Answer as _;
use raftmq::client::Ask as _;
use raftmq::client::Gateway as _;
use raftmq::client::LiteLoss as _;
use raftmq::client::Question as _;
use raftmq::client::TopicRoute as _;
use raftmq::client::allocate_averagely as _;
use raftmq::client::trace as _;
use raftmq::client::trace::Tracer as _;
use raftmq::client::trace::record as _;
use raftmq::client::trace::record::ABSENT as _;
use raftmq::client::trace::record::FIELD_END as _;
use raftmq::client::trace::record::RECORD_END as _;
use raftmq::client::types as _;
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: &client::types::UserInfo) -> std::result::Result<(), client::ClientError> { send(<client::Admin>::create_user(a0, a1, a2)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: &client::types::UserInfo) -> std::result::Result<(), client::ClientError> { send(<client::Admin>::update_user(a0, a1, a2)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: &str) -> std::result::Result<Option<client::types::UserInfo>, client::ClientError> { send(<client::Admin>::user(a0, a1, a2)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: &str) -> std::result::Result<client::types::UserList, client::ClientError> { send(<client::Admin>::users(a0, a1, a2)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: &client::types::AclInfo) -> std::result::Result<(), client::ClientError> { send(<client::Admin>::update_acl(a0, a1, a2)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: &str) -> std::result::Result<Option<client::types::AclInfo>, client::ClientError> { send(<client::Admin>::acl(a0, a1, a2)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: &str, a3: &str) -> std::result::Result<client::types::AclList, client::ClientError> { send(<client::Admin>::acls(a0, a1, a2, a3)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: u64) -> std::result::Result<client::types::AuditLog, client::ClientError> { send(<client::Admin>::audit_log(a0, a1, a2)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: &client::Ask, a3: std::time::Duration) -> std::result::Result<client::Answer, client::ClientError> { send(<client::Admin>::ask_within(a0, a1, a2, a3)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str) -> std::result::Result<Vec<(String, String)>, client::ClientError> { send(<client::Admin>::fenced_known_to(a0, a1)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin) -> std::result::Result<client::types::ClusterInfo, client::ClientError> { send(<client::Admin>::cluster_info(a0)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str) -> std::result::Result<client::types::TopicRouteData, client::ClientError> { send(<client::Admin>::route(a0, a1)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: &str) -> std::result::Result<client::types::TopicStatsTable, client::ClientError> { send(<client::Admin>::topic_stats(a0, a1, a2)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: &client::types::TopicConfig, a3: Option<&str>) -> std::result::Result<(), client::ClientError> { send(<client::Admin>::update_topic(a0, a1, a2, a3)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: &str, a3: Option<&str>) -> std::result::Result<client::types::ConsumeStats, client::ClientError> { send(<client::Admin>::consume_stats(a0, a1, a2, a3)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: &str) -> std::result::Result<Option<client::types::ConsumerConnection>, client::ClientError> { send(<client::Admin>::consumer_connection(a0, a1, a2)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &client::types::OffsetMessageId) -> std::result::Result<client::StoredMessage, client::ClientError> { send(<client::Admin>::view_message(a0, a1)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str) -> std::result::Result<client::types::RaftStatus, client::ClientError> { send(<client::Admin>::raft_status(a0, a1)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: &[String]) -> std::result::Result<client::types::BrokerReplicasInfo, client::ClientError> { send(<client::Admin>::sync_state(a0, a1, a2)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str) -> std::result::Result<(client::types::RaftStatus, raft_log::Membership), client::ClientError> { send(<client::Admin>::members(a0, a1)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str) -> std::result::Result<client::types::HaRuntimeInfo, client::ClientError> { send(<client::Admin>::ha_status(a0, a1)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str) -> std::result::Result<client::types::EpochEntryCache, client::ClientError> { send(<client::Admin>::terms(a0, a1)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str) -> std::result::Result<client::types::ProducerTable, client::ClientError> { send(<client::Admin>::all_producers(a0, a1)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: &client::types::MessageQueue, a3: i64, a4: i32, a5: Option<&str>) -> std::result::Result<client::types::QueryConsumeQueueBody, client::ClientError> { send(<client::Admin>::queue_units(a0, a1, a2, a3, a4, a5)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str) -> std::result::Result<client::types::TopicConfigSerializeWrapper, client::ClientError> { send(<client::Admin>::all_topic_configs(a0, a1)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str) -> std::result::Result<client::types::TopicList, client::ClientError> { send(<client::Admin>::system_topics(a0, a1)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str) -> std::result::Result<client::types::SubscriptionGroupWrapper, client::ClientError> { send(<client::Admin>::all_group_configs(a0, a1)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: &str) -> std::result::Result<Option<client::types::SubscriptionGroupConfig>, client::ClientError> { send(<client::Admin>::group_config(a0, a1, a2)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: &client::types::TopicConfigList) -> std::result::Result<(), client::ClientError> { send(<client::Admin>::update_topics(a0, a1, a2)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: &client::types::GroupConfigList) -> std::result::Result<(), client::ClientError> { send(<client::Admin>::update_groups(a0, a1, a2)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: bool, a3: std::time::Duration) -> std::result::Result<client::types::ConsumeStatsList, client::ClientError> { send(<client::Admin>::all_consume_stats(a0, a1, a2, a3)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: &str, a3: &str, a4: bool) -> std::result::Result<client::types::ConsumerRunningInfo, client::ClientError> { send(<client::Admin>::running_info(a0, a1, a2, a3, a4)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: &str, a3: &str, a4: &client::ReceivedMessage) -> std::result::Result<client::types::ConsumedDirectly, client::ClientError> { send(<client::Admin>::consume_directly(a0, a1, a2, a3, a4)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: &str) -> std::result::Result<client::types::TopicConfig, client::ClientError> { send(<client::Admin>::topic_config(a0, a1, a2)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str) -> std::result::Result<Vec<client::types::MessageQueue>, client::ClientError> { send(<client::Admin>::readable_queues(a0, a1)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &client::types::MessageQueue) -> std::result::Result<(i64, i64), client::ClientError> { send(<client::Admin>::offsets_of(a0, a1)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &client::types::MessageQueue, a2: i64) -> std::result::Result<i64, client::ClientError> { send(<client::Admin>::offset_at(a0, a1, a2)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &client::types::MessageQueue, a2: i64, a3: &str, a4: usize) -> std::result::Result<client::Stretch, client::ClientError> { send(<client::Admin>::stretch(a0, a1, a2, a3, a4)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &client::types::MessageQueue, a2: i64) -> std::result::Result<Option<client::StoredMessage>, client::ClientError> { send(<client::Admin>::message_at(a0, a1, a2)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &client::BrokerAddress, a2: i64) -> std::result::Result<Option<client::StoredMessage>, client::ClientError> { send(<client::Admin>::message_at_position(a0, a1, a2)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: (&client::types::MessageQueue, i64), a3: std::time::Duration) -> std::result::Result<(bytes::Bytes, i64), client::ClientError> { send(<client::Admin>::records_at(a0, a1, a2, a3)).await } };
const _: () = { fn f(a0: &bytes::Bytes, a1: &str) -> std::result::Result<Vec<client::StoredMessage>, client::ClientError> { <client::Admin>::messages_in(a0, a1) } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: &client::types::SubscriptionGroupConfig) -> std::result::Result<(), client::ClientError> { send(<client::Admin>::update_group(a0, a1, a2)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: client::ResetOffsets<'_>) -> std::result::Result<std::collections::BTreeMap<client::types::MessageQueue, i64>, client::ClientError> { send(<client::Admin>::reset_offsets(a0, a1, a2)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: &str) -> std::result::Result<client::types::ProducerConnection, client::ClientError> { send(<client::Admin>::producer_connection(a0, a1, a2)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: &str, a3: &str) -> std::result::Result<bytes::Bytes, client::ClientError> { send(<client::Admin>::table(a0, a1, a2, a3)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: &str, a3: &str) -> std::result::Result<Option<client::types::BrokerStatsData>, client::ClientError> { send(<client::Admin>::broker_stats(a0, a1, a2, a3)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Admin, a1: &str, a2: bool) -> std::result::Result<(), client::ClientError> { send(<client::Admin>::set_retired(a0, a1, a2)).await } };
const _: () = { fn f(v: &client::Answer) { match v { client::Answer { address: f0, command: f1 } => { let _: *const String = f0; let _: *const remoting::RemotingCommand = f1; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug>() {} fn f() { is::<client::Answer>() } };
const _: () = { fn f<'this>(a0: &'this client::Answer) -> i32 { <client::Answer>::code(a0) } };
const _: () = { fn f<'this>(a0: &'this client::Answer) -> &'this bytes::Bytes { <client::Answer>::body(a0) } };
const _: () = { fn f<'this>(a0: &'this client::Answer, a1: &str) -> Option<&'this str> { <client::Answer>::text(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this client::Answer, a1: &'static str) -> std::result::Result<i64, client::ClientError> { <client::Answer>::number(a0, a1) } };
const _: () = { fn f(a0: client::Answer) -> std::result::Result<client::Answer, client::ClientError> { <client::Answer>::success(a0) } };
const _: () = { fn f<'this>(a0: &'this client::Answer) -> client::ClientError { <client::Answer>::refusal(a0) } };
const _: () = { fn f<'this, T>(a0: &'this client::Answer, a1: impl FnOnce(&[u8]) -> std::result::Result<T, client::types::BodyError>) -> std::result::Result<T, client::ClientError> { <client::Answer>::decode::<T>(a0, a1) } };
const _: () = { fn f(v: &client::Ask) { match v { client::Ask { .. } => { } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone>() {} fn f() { is::<client::Ask>() } };
const _: () = { fn f(a0: i32) -> client::Ask { <client::Ask>::new(a0) } };
const _: () = { fn f(a0: client::Ask, a1: &'static str, a2: impl std::fmt::Display) -> client::Ask { <client::Ask>::with(a0, a1, a2) } };
const _: () = { fn f(a0: client::Ask, a1: &'static str, a2: Option<impl std::fmt::Display>) -> client::Ask { <client::Ask>::with_some(a0, a1, a2) } };
const _: () = { fn f(a0: client::Ask, a1: bytes::Bytes) -> client::Ask { <client::Ask>::with_body(a0, a1) } };
const _: () = { fn f(v: &client::ClientError) { match v { client::ClientError::NoNameServer => {} client::ClientError::Unreachable { address: f0, reason: f1 } => { let _: *const String = f0; let _: *const String = f1; } client::ClientError::Transport { address: f0, reason: f1 } => { let _: *const String = f0; let _: *const String = f1; } client::ClientError::Refused { address: f0, code: f1, remark: f2 } => { let _: *const String = f0; let _: *const i32 = f1; let _: *const String = f2; } client::ClientError::NoRoute { 0: f0 } => { let _: *const String = f0; } client::ClientError::NotReady { 0: f0 } => { let _: *const String = f0; } client::ClientError::NoLeader { 0: f0 } => { let _: *const String = f0; } client::ClientError::Budget { waited: f0, attempts: f1, last: f2 } => { let _: *const std::time::Duration = f0; let _: *const u32 = f1; let _: *const Box<client::ClientError> = f2; } client::ClientError::Field { address: f0, field: f1 } => { let _: *const String = f0; let _: *const &'static str = f1; } client::ClientError::Body { address: f0, source: f1 } => { let _: *const String = f0; let _: *const client::types::BodyError = f1; } client::ClientError::Record { 0: f0 } => { let _: *const client::types::RecordError = f0; } client::ClientError::IllegalMessage { 0: f0 } => { let _: *const String = f0; } client::ClientError::IllegalArgument { 0: f0 } => { let _: *const String = f0; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + std::error::Error + std::fmt::Display + From<client::types::RecordError>>() {} fn f() { is::<client::ClientError>() } };
const _: () = { fn f(v: &client::ClientSecurity) { match v { client::ClientSecurity { credentials: f0, tls: f1, .. } => { let _: *const Option<client::types::Credentials> = f0; let _: *const Option<tls::Dialer> = f1; } } } };
const _: () = { fn f(a0: client::ClientSecurity, a1: impl Into<Option<client::types::Credentials>>) -> client::ClientSecurity { <client::ClientSecurity>::with_credentials(a0, a1) } };
const _: () = { fn f(v: &client::Gateway) { match v { client::Gateway { .. } => { } } } };
const _: () = { fn is<It: Send + Sync + Unpin + Clone>() {} fn f() { is::<client::Gateway>() } };
const _: () = { async fn f(a0: &[String], a1: &str, a2: Option<client::types::Credentials>, a3: Option<tls::Dialer>) -> std::result::Result<client::Gateway, client::ClientError> { send(<client::Gateway>::start(a0, a1, a2, a3)).await } };
const _: () = { fn f<'this>(a0: &'this client::Gateway, a1: remoting::Shortcut) { <client::Gateway>::take_shortcut(a0, a1) } };
const _: () = { async fn f<'this>(a0: &'this client::Gateway, a1: &str) -> std::result::Result<std::sync::Arc<client::TopicRoute>, client::ClientError> { send(<client::Gateway>::route(a0, a1)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Gateway, a1: &str) -> std::result::Result<std::sync::Arc<client::types::TopicConfig>, client::ClientError> { send(<client::Gateway>::topic(a0, a1)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Gateway, a1: &str, a2: &str) -> std::result::Result<std::sync::Arc<client::types::SubscriptionGroupConfig>, client::ClientError> { send(<client::Gateway>::group(a0, a1, a2)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Gateway, a1: &str, a2: Option<&client::types::MessageQueue>, a3: tokio::time::Instant, a4: impl Fn(&client::types::MessageQueue) -> client::Ask) -> std::result::Result<(client::types::MessageQueue, client::Answer), client::ClientError> { <client::Gateway>::send(a0, a1, a2, a3, a4).await } };
const _: () = { async fn f<'this>(a0: &'this client::Gateway, a1: &str, a2: &str, a3: tokio::time::Instant, a4: &client::Ask) -> std::result::Result<client::Answer, client::ClientError> { send(<client::Gateway>::ask_leader(a0, a1, a2, a3, a4)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Gateway, a1: &str, a2: &str, a3: tokio::time::Instant, a4: impl Fn(std::time::Duration) -> client::Ask) -> std::result::Result<client::Answer, client::ClientError> { <client::Gateway>::poll(a0, a1, a2, a3, a4).await } };
const _: () = { fn f<'this>(a0: &'this client::Gateway, a1: &str) -> std::result::Result<tokio::sync::mpsc::Receiver<client::Question>, client::ClientError> { <client::Gateway>::join_producers(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this client::Gateway, a1: &str) { <client::Gateway>::leave_producers(a0, a1) } };
const _: () = { async fn f<'this>(a0: &'this client::Gateway) -> std::result::Result<Vec<client::BrokerAddress>, client::ClientError> { send(<client::Gateway>::brokers(a0)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Gateway, a1: &str, a2: &client::Ask) -> std::result::Result<client::Answer, client::ClientError> { send(<client::Gateway>::ask_broker(a0, a1, a2)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Gateway, a1: &protocol::body::FrontEndClients) -> bool { send(<client::Gateway>::tell_clients(a0, a1)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Gateway, a1: &str, a2: tokio::time::Instant, a3: client::Ask) -> std::result::Result<(), client::ClientError> { send(<client::Gateway>::tell_members(a0, a1, a2, a3)).await } };
const _: () = { fn f<'this>(a0: &'this client::Gateway) -> tokio::sync::mpsc::Receiver<client::LiteLoss> { <client::Gateway>::lite_losses(a0) } };
const _: () = { fn f<'this>(a0: &'this client::Gateway) -> tokio::sync::watch::Receiver<u64> { <client::Gateway>::route_changes(a0) } };
const _: () = { fn f(v: &client::LiteLoss) { match v { client::LiteLoss { client_id: f0, lite_topic: f1 } => { let _: *const String = f0; let _: *const String = f1; } } } };
const _: () = { fn is<It: Send + Sync + Unpin>() {} fn f() { is::<client::LiteLoss>() } };
const _: () = { async fn f(a0: &client::Client, a1: client::LitePullOptions, a2: std::collections::BTreeSet<client::types::MessageQueue>) -> std::result::Result<client::LitePullConsumer, client::ClientError> { send(<client::LitePullConsumer>::start_assigned(a0, a1, a2)).await } };
const _: () = { async fn f<'this>(a0: &'this client::LitePullConsumer, a1: &client::types::MessageQueue, a2: i64) -> std::result::Result<(), client::ClientError> { send(<client::LitePullConsumer>::seek(a0, a1, a2)).await } };
const _: () = { async fn f<'this>(a0: &'this client::LitePullConsumer, a1: std::collections::BTreeSet<client::types::MessageQueue>) -> std::result::Result<(), client::ClientError> { send(<client::LitePullConsumer>::pause(a0, a1)).await } };
const _: () = { async fn f<'this>(a0: &'this client::LitePullConsumer, a1: std::collections::BTreeSet<client::types::MessageQueue>) -> std::result::Result<(), client::ClientError> { send(<client::LitePullConsumer>::resume(a0, a1)).await } };
const _: () = { async fn f<'this>(a0: &'this client::LitePullConsumer) -> std::result::Result<std::collections::BTreeSet<client::types::MessageQueue>, client::ClientError> { send(<client::LitePullConsumer>::assignment(a0)).await } };
const _: () = { async fn f<'this>(a0: &'this client::LitePullConsumer, a1: std::collections::BTreeSet<client::types::MessageQueue>) -> std::result::Result<(), client::ClientError> { send(<client::LitePullConsumer>::assign(a0, a1)).await } };
const _: () = { async fn f<'this>(a0: &'this client::LitePullConsumer, a1: &str) -> std::result::Result<Vec<client::types::MessageQueue>, client::ClientError> { send(<client::LitePullConsumer>::queues(a0, a1)).await } };
const _: () = { async fn f<'this>(a0: &'this client::LitePullConsumer, a1: &client::types::MessageQueue) -> std::result::Result<i64, client::ClientError> { send(<client::LitePullConsumer>::first_offset(a0, a1)).await } };
const _: () = { async fn f<'this>(a0: &'this client::LitePullConsumer, a1: &client::types::MessageQueue) -> std::result::Result<i64, client::ClientError> { send(<client::LitePullConsumer>::end_offset(a0, a1)).await } };
const _: () = { async fn f<'this>(a0: &'this client::LitePullConsumer, a1: &client::types::MessageQueue, a2: i64) -> std::result::Result<i64, client::ClientError> { send(<client::LitePullConsumer>::offset_at(a0, a1, a2)).await } };
const _: () = { async fn f<'this>(a0: &'this client::LitePullConsumer, a1: &client::types::MessageQueue) -> std::result::Result<Option<i64>, client::ClientError> { send(<client::LitePullConsumer>::committed(a0, a1)).await } };
const _: () = { fn f(a0: client::Message, a1: &str, a2: &client::ReceivedMessage, a3: u8) -> client::Message { <client::Message>::as_output_of(a0, a1, a2, a3) } };
const _: () = { fn f(a0: client::Message, a1: &str) -> client::Message { <client::Message>::with_dedup_key(a0, a1) } };
const _: () = { fn f(a0: client::Message) -> client::Message { <client::Message>::as_deletion(a0) } };
const _: () = { async fn f<'this>(a0: &'this client::Producer, a1: &client::Message, a2: &client::types::MessageQueue) -> std::result::Result<client::SendResult, client::ClientError> { send(<client::Producer>::send_to(a0, a1, a2)).await } };
const _: () = { async fn f<'this>(a0: &'this client::Producer, a1: &client::Message, a2: impl FnOnce(&[client::types::MessageQueue]) -> usize) -> std::result::Result<client::SendResult, client::ClientError> { <client::Producer>::send_selected(a0, a1, a2).await } };
const _: () = { async fn f<'this>(a0: &'this client::Producer, a1: &str) -> std::result::Result<Vec<client::types::MessageQueue>, client::ClientError> { send(<client::Producer>::queues(a0, a1)).await } };
const _: () = { fn f(v: &client::Question) { match v { client::Question { command: f0, connection: f1 } => { let _: *const remoting::RemotingCommand = f0; let _: *const std::sync::Arc<remoting::Connection> = f1; } } } };
const _: () = { fn is<It: Send + Sync + Unpin>() {} fn f() { is::<client::Question>() } };
const _: () = { fn f<'this>(a0: &'this mut client::ReceivedMessage, a1: &[&str]) { <client::ReceivedMessage>::remove_properties(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this client::ReceivedMessage) -> i32 { <client::ReceivedMessage>::compression(a0) } };
const _: () = { fn f(v: &client::SendResult) { match v { client::SendResult { status: f0, message_id: f1, offset_message_id: f2, queue: f3, queue_offset: f4, attempts: f5 } => { let _: *const client::SendStatus = f0; let _: *const String = f1; let _: *const String = f2; let _: *const client::types::MessageQueue = f3; let _: *const i64 = f4; let _: *const u32 = f5; } } } };
const _: () = { fn f(v: &client::TopicRoute) { match v { client::TopicRoute { data: f0, publish: f1, subscribe: f2, provisional: f3, generation: f4 } => { let _: *const client::types::TopicRouteData = f0; let _: *const Vec<client::types::MessageQueue> = f1; let _: *const Vec<client::types::MessageQueue> = f2; let _: *const bool = f3; let _: *const u64 = f4; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Eq>() {} fn f() { is::<client::TopicRoute>() } };
const _: () = { fn f<'this>(a0: &'this client::TopicRoute, a1: &str, a2: &str) -> Option<client::types::MessageQueue> { <client::TopicRoute>::queue_for_output(a0, a1, a2) } };
const _: () = { fn f(a0: &[client::types::MessageQueue], a1: &[String], a2: &str) -> Vec<client::types::MessageQueue> { client::allocate_averagely(a0, a1, a2) } };
const _: () = { const C: &str = client::trace::record::ABSENT; };
const _: () = { const C: char = client::trace::record::FIELD_END; };
const _: () = { const C: char = client::trace::record::RECORD_END; };
// Not checked: <client::Admin>::ended_known_to (raftmq_protocol::ended::EndedBroker)
// Not checked: <client::Admin>::remains (raftmq_protocol::remains::Remains)
const _: () = { fn f(v: &access::Account) { match v { access::Account { secret: f0, is_super: f1, is_enabled: f2, custom: f3, default: f4 } => { let _: *const client::types::Secret = f0; let _: *const bool = f1; let _: *const bool = f2; let _: *const Vec<access::Rule> = f3; let _: *const Vec<access::Rule> = f4; } } } };
const _: () = { fn f(a0: client::types::Secret, a1: bool) -> access::Account { <access::Account>::new(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this access::Account, a1: &str) -> client::types::UserInfo { <access::Account>::user_info(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this access::Account, a1: &str) -> Option<client::types::AclInfo> { <access::Account>::acl_info(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this access::Caller) -> Option<String> { <access::Caller>::describe(a0) } };
const _: () = { fn f<'this>(a0: &'this access::Guard, a1: &access::Accounts, a2: &remoting::RemotingCommand) -> std::result::Result<access::Caller, access::Denied> { <access::Guard>::signer(a0, a1, a2) } };
const _: () = { fn f<'this>(a0: &'this access::Guard, a1: i32) -> bool { <access::Guard>::needs_signature(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this access::Guard, a1: i32) -> bool { <access::Guard>::needs_rights(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this access::Guard, a1: &remoting::RemotingCommand) -> Option<access::Caller> { <access::Guard>::own_signer(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this access::Guard, a1: &access::Accounts, a2: &str, a3: bool) -> std::result::Result<access::Caller, access::Denied> { <access::Guard>::vouched(a0, a1, a2, a3) } };
const _: () = { fn f(a0: &access::Account, a1: &client::types::AclInfo) -> std::result::Result<access::Account, access::changes::ChangeError> { access::changes::add_rules(a0, a1) } };
const _: () = { fn f(a0: &str, a1: &client::types::UserInfo) -> std::result::Result<access::Account, access::changes::ChangeError> { access::changes::create_user(a0, a1) } };
const _: () = { fn f(a0: &access::Account, a1: &client::types::UserInfo) -> std::result::Result<access::Account, access::changes::ChangeError> { access::changes::update_user(a0, a1) } };
const _: () = { fn f(v: &access::guard::GuardOptions) { match v { access::guard::GuardOptions { cluster: f0, authenticates: f1, authorizes: f2, first_user: f3, own: f4, open: f5, open_to_users: f6 } => { let _: *const String = f0; let _: *const bool = f1; let _: *const bool = f2; let _: *const Option<client::types::Credentials> = f3; let _: *const Option<client::types::Credentials> = f4; let _: *const std::collections::BTreeSet<i32> = f5; let _: *const std::collections::BTreeSet<i32> = f6; } } } };
const _: () = { fn f<'a>(a0: &'a remoting::RemotingCommand, a1: &'a str) -> std::result::Result<Option<access::Needs<'a>>, client::types::BodyError> { access::needs::of(a0, a1) } };
const _: () = { fn f(a0: &raft_log::Log<impl raft_log::Disk>, a1: &(impl broker::Host), a2: &std::path::Path, a3: u64, a4: std::sync::Arc<dyn engine::EffectsSink>) -> std::result::Result<engine::GroupOptions, store::StoreError> { <engine::GroupOptions>::of_any_log(a0, a1, a2, a3, a4) } };
const _: () = { fn f<'this>(a0: &'this engine::GroupView) -> raft_log::Position { <engine::GroupView>::local_position(a0) } };
const _: () = { fn f<'this>(a0: &'this engine::GroupView, a1: raft_log::Position, a2: usize) -> Option<i64> { <engine::GroupView>::stored_ms_from(a0, a1, a2) } };
const _: () = { fn f<'this>(a0: &'this engine::GroupView, a1: &str, a2: i32, a3: raft_log::Position) -> std::result::Result<i64, store::StoreError> { <engine::GroupView>::offset_behind(a0, a1, a2, a3) } };
const _: () = { fn f<'this>(a0: &'this engine::GroupView) -> u64 { <engine::GroupView>::unindexed_bytes(a0) } };
const _: () = { fn f<'this>(a0: &'this engine::GroupView) -> bool { <engine::GroupView>::lacks_kept_log(a0) } };
const _: () = { fn f<'this>(a0: &'this engine::GroupView) -> std::result::Result<bool, store::StoreError> { <engine::GroupView>::is_new(a0) } };
const _: () = { fn f<'this>(a0: &'this engine::GroupView, a1: &str, a2: i64, a3: engine::FetchLimits) -> std::result::Result<engine::FetchResult, store::StoreError> { <engine::GroupView>::fetch_for_gateway(a0, a1, a2, a3) } };
const _: () = { fn f<'this>(a0: &'this engine::GroupView, a1: &str, a2: i64) -> std::result::Result<Option<raft_log::Position>, store::StoreError> { <engine::GroupView>::position_for_gateway(a0, a1, a2) } };
const _: () = { fn f<'this>(a0: &'this engine::GroupView, a1: raft_log::Position) -> std::result::Result<Option<bytes::Bytes>, store::StoreError> { <engine::GroupView>::read_message_at(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this engine::GroupView) -> bool { <engine::GroupView>::has_rules(a0) } };
const _: () = { fn f<'this>(a0: &'this engine::GroupView) -> u64 { <engine::GroupView>::output_copies(a0) } };
const _: () = { fn f<'this>(a0: &'this engine::GroupView, a1: &str) -> Option<std::sync::Arc<client::types::SubscriptionGroupConfig>> { <engine::GroupView>::group(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this engine::GroupView, a1: &str, a2: &str, a3: i32) -> Option<(std::sync::Arc<client::types::SubscriptionGroupConfig>, Option<i64>)> { <engine::GroupView>::group_in_queue(a0, a1, a2, a3) } };
const _: () = { fn f<'this>(a0: &'this engine::GroupView) -> (Vec<(std::sync::Arc<str>, std::sync::Arc<client::types::SubscriptionGroupConfig>)>, protocol::data_version::DataVersion) { <engine::GroupView>::groups(a0) } };
const _: () = { fn f(v: &engine::MessagesProposal) { match v { engine::MessagesProposal { topic: f0, create_topics: f1, messages: f2, queue_id: f3, reply: f4 } => { let _: *const std::sync::Arc<str> = f0; let _: *const Vec<std::sync::Arc<client::types::TopicConfig>> = f1; let _: *const smallvec::SmallVec<[engine::NewMessage; 1]> = f2; let _: *const i32 = f3; let _: *const engine::SendReply = f4; } } } };
const _: () = { fn f(a0: &protocol::record::RecordView<'_>, a1: &bytes::Bytes, a2: std::net::SocketAddr) -> engine::NewMessage { <engine::NewMessage>::that_waited(a0, a1, a2) } };
const _: () = { fn f(v: &engine::PlacedMessage) { match v { engine::PlacedMessage { topic: f0, queue_id: f1, create_topics: f2, message: f3 } => { let _: *const std::sync::Arc<str> = f0; let _: *const i32 = f1; let _: *const Vec<std::sync::Arc<client::types::TopicConfig>> = f2; let _: *const engine::NewMessage = f3; } } } };
const _: () = { fn f(v: &engine::Revival) { match v { engine::Revival { batches: f0, create_topics: f1 } => { let _: *const Vec<state::AckedBatch> = f0; let _: *const Vec<std::sync::Arc<client::types::TopicConfig>> = f1; } } } };
const _: () = { fn f(v: &engine::TopicRef) { match v { engine::TopicRef { name: f0, config: f1, created_position: f2 } => { let _: *const std::sync::Arc<str> = f0; let _: *const std::sync::Arc<client::types::TopicConfig> = f1; let _: *const raft_log::Position = f2; } } } };
const _: () = { fn f(a0: &str, a1: &client::types::TopicConfig) -> bool { engine::deduplicates(a0, a1) } };
const _: () = { fn f(a0: &client::types::TopicConfig) -> state::Command { <state::Command>::upsert_topic(a0) } };
const _: () = { fn f(a0: &client::types::TopicConfig) -> state::Command { <state::Command>::create_topic_if_absent(a0) } };
const _: () = { fn f(a0: &client::types::SubscriptionGroupConfig) -> state::Command { <state::Command>::upsert_group(a0) } };
const _: () = { fn f(a0: &client::types::SubscriptionGroupConfig) -> state::Command { <state::Command>::create_group_if_absent(a0) } };
const _: () = { fn f<'this>(a0: &'this state::Groups, a1: &str) -> Option<&'this std::sync::Arc<client::types::SubscriptionGroupConfig>> { <state::Groups>::get(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this state::Groups) -> impl Iterator<Item = (&'this std::sync::Arc<str>, &'this std::sync::Arc<client::types::SubscriptionGroupConfig>)> { <state::Groups>::iter(a0) } };
const _: () = { fn f<'this>(a0: &'this state::Popped, a1: &str, a2: &str, a3: i32) -> usize { <state::Popped>::passed_count(a0, a1, a2, a3) } };
const _: () = { fn f<'this>(a0: &'this state::Popped, a1: &str) -> Vec<state::CommittedOffset> { <state::Popped>::first_in_flight(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this state::RequestModes) -> impl Iterator<Item = (&'this std::sync::Arc<str>, &'this std::sync::Arc<str>, i32)> { <state::RequestModes>::iter(a0) } };
const _: () = { fn f<'this>(a0: &'this state::State) -> bool { <state::State>::has_rows(a0) } };
const _: () = { fn f<'this>(a0: &'this state::State) -> Vec<(String, i64)> { <state::State>::held_queues(a0) } };
const _: () = { fn f<'this>(a0: &'this state::State) -> Option<i64> { <state::State>::retired_at_ms(a0) } };
const _: () = { fn f<'this>(a0: &'this state::State) -> raft_log::Position { <state::State>::local_position(a0) } };
const _: () = { fn f(v: &state::Topic) { match v { state::Topic { config: f0, created_position: f1, queues: f2, .. } => { let _: *const std::sync::Arc<client::types::TopicConfig> = f0; let _: *const raft_log::Position = f1; let _: *const state::QueueOffsets = f2; } } } };
const _: () = { fn f() -> Vec<client::types::SubscriptionGroupConfig> { state::default_groups() } };
const _: () = { fn f(a0: &state::DefaultTopics<'_>) -> Vec<client::types::TopicConfig> { state::default_topics(a0) } };
const _: () = { fn f() -> client::types::TopicConfig { state::schedule_topic() } };
const _: () = { fn f(a0: &str) -> client::types::TopicConfig { state::trace_topic(a0) } };
const _: () = { fn f<'this>(a0: &'this store::extent::Extents) -> u64 { <store::extent::Extents>::missing_bytes(a0) } };
const _: () = { fn f<'this>(a0: &'this store::extent::Extents, a1: std::ops::Range<raft_log::Position>) -> std::result::Result<Option<i64>, store::StoreError> { <store::extent::Extents>::first_store_time_ms(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this store::extent::Extents, a1: raft_log::Position) -> Option<(i64, i64)> { <store::extent::Extents>::store_times_ms_around(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this store::extent::Extents, a1: std::ops::Range<raft_log::Position>, a2: raft_log::LogIndex) { <store::extent::Extents>::reset_keeping(a0, a1, a2) } };
const _: () = { fn f<'this, 'a>(a0: &'this store::extent::RecordFacts<'a>) -> bool { <store::extent::RecordFacts<'a>>::is_carried(a0) } };
const _: () = { fn f<'this, It: store::log::CommittedLog>(a0: &'this It, a1: &[(raft_log::Position, usize)]) -> std::result::Result<bytes::Bytes, store::StoreError> { <It as store::log::CommittedLog>::read_parts(a0, a1) } };
const _: () = { fn f<'this, It: store::log::CommittedLog>(a0: &'this It, a1: raft_log::Position) -> std::result::Result<std::ops::Range<raft_log::Position>, store::StoreError> { <It as store::log::CommittedLog>::payload_around(a0, a1) } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + From<raft_log::StoredEntry>>() {} fn f() { is::<store::log::LogEntry>() } };
const _: () = { fn f<'this>(a0: &'this store::void::VoidingLog, a1: raft_log::Position) { <store::void::VoidingLog>::forget_below(a0, a1) } };
// Not checked: <access::Guard>::asker (raftmq_engine::access::asker::Asker)
// Not checked: <engine::GroupView>::reindex (raftmq_engine::archived::Reindexing)
// Not checked: <engine::GroupView>::next_carried (raftmq_engine::carry::Keeps)
// Not checked: <engine::GroupView>::encrypt_with (raftmq_encryption::envelope::Seal)
// Not checked: <engine::GroupView>::rules (raftmq_engine::state::topic_rules::TopicRules)
// Not checked: <engine::GroupView>::all_rules (raftmq_engine::state::topic_rules::TopicRules)
// Not checked: the traits of state::Command (raftmq_engine::state::command::Command)
// Not checked: <state::State>::done_inputs (raftmq_engine::state::done_inputs::DoneInputs)
// Not checked: <state::State>::check_entry (raftmq_engine::state::command::CommandBatch)
// Not checked: <state::State>::rows (raftmq_protocol::gateway::Gateway)
// Not checked: <state::State>::kept_queues (raftmq_engine::state::kept_queues::KeptQueues)
// Not checked: <state::State>::seal (raftmq_encryption::envelope::Seal)
// Not checked: <state::State>::tiers (raftmq_engine::state::storage::Tier)
// Not checked: <state::State>::last_restore (raftmq_engine::state::storage::Restore)
// Not checked: <state::State>::subscriptions (raftmq_engine::state::subscriptions::Subscriptions)
// Not checked: <state::State>::apply_entry (raftmq_engine::state::command::CommandBatch)
// Not checked: <store::extent::Extents>::newest_missing (raftmq_engine::store::extent::missing::ExtentBuilder)
// Not checked: <store::extent::Extents>::fill (raftmq_engine::store::extent::missing::ExtentBuilder)
// Not checked: <store::extent::Extents>::recover (raftmq_engine::store::extent::recover::Recovered)
// Not checked: <store::extent::Extents>::recover_keeping (raftmq_engine::store::extent::recover::Recovered)
use raftmq::client::types::CertificateFiles as _;
use raftmq::client::types::DialSettings as _;
use raftmq::client::types::Dialer as _;
use raftmq::client::types::KeyPasswords as _;
const _: () = { fn f(a0: config::KeyPasswords, a1: &std::path::Path, a2: &'static str, a3: &client::types::Secret) -> config::KeyPasswords { <config::KeyPasswords>::with(a0, a1, a2, a3) } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + Copy + PartialEq + Eq>() {} fn f() { is::<config::ClientAuth>() } };
const _: () = { fn f(v: &config::KeyPassword) { match v { config::KeyPassword { secret: f0, setting: f1 } => { let _: *const client::types::Secret = f0; let _: *const &'static str = f1; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + Copy + PartialEq + Eq>() {} fn f() { is::<config::TlsMode>() } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + Copy + PartialEq + Eq>() {} fn f() { is::<config::TlsProtocols>() } };
const _: () = { fn f<Settings>(a0: config::TlsRules<Settings>, a1: &std::path::Path, a2: &'static str, a3: &client::types::Secret) -> config::TlsRules<Settings> { <config::TlsRules<Settings>>::with_key_password(a0, a1, a2, a3) } };
const _: () = { fn f<'this>(a0: &'this remoting::Admission, a1: tokio::net::TcpStream, a2: usize, a3: usize) -> Option<tokio::net::TcpStream> { <remoting::Admission>::admit(a0, a1, a2, a3) } };
const _: () = { fn f<'this>(a0: &'this remoting::Admission, a1: &std::io::Error) { <remoting::Admission>::cannot_accept(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this remoting::Connection) -> bool { <remoting::Connection>::note_first(a0) } };
const _: () = { fn f<'this>(a0: &'this remoting::ExtFields) -> usize { <remoting::ExtFields>::bytes(a0) } };
const _: () = { fn f(v: &remoting::Security) { match v { remoting::Security { credentials: f0, tls: f1 } => { let _: *const Option<std::sync::Arc<client::types::Credentials>> = f0; let _: *const Option<tls::Dialer> = f1; } } } };
const _: () = { fn f(a0: &remoting::RemotingCommand, a1: &client::types::Secret) -> bool { remoting::signature::is_signed_with(a0, a1) } };
const _: () = { fn f(a0: &[u8], a1: &str, a2: &client::types::Secret) -> bool { remoting::signature::is_text_signed_with(a0, a1, a2) } };
const _: () = { fn f(a0: &mut remoting::RemotingCommand, a1: &client::types::Credentials) { remoting::signature::sign(a0, a1) } };
use raftmq::client::types::AclInfo as _;
use raftmq::client::types::AclList as _;
use raftmq::client::types::AuditLog as _;
use raftmq::client::types::BodyError as _;
use raftmq::client::types::BrokerReplicasInfo as _;
use raftmq::client::types::BrokerStatsData as _;
use raftmq::client::types::ClusterInfo as _;
use raftmq::client::types::ConsumeStats as _;
use raftmq::client::types::ConsumeStatsList as _;
use raftmq::client::types::ConsumedDirectly as _;
use raftmq::client::types::ConsumerConnection as _;
use raftmq::client::types::ConsumerRunningInfo as _;
use raftmq::client::types::Credentials as _;
use raftmq::client::types::EpochEntryCache as _;
use raftmq::client::types::GroupConfigList as _;
use raftmq::client::types::HaRuntimeInfo as _;
use raftmq::client::types::MessageQueue as _;
use raftmq::client::types::OffsetMessageId as _;
use raftmq::client::types::ProducerConnection as _;
use raftmq::client::types::ProducerTable as _;
use raftmq::client::types::QueryConsumeQueueBody as _;
use raftmq::client::types::RaftStatus as _;
use raftmq::client::types::RecordError as _;
use raftmq::client::types::Secret as _;
use raftmq::client::types::SubscriptionGroupConfig as _;
use raftmq::client::types::SubscriptionGroupWrapper as _;
use raftmq::client::types::TopicConfig as _;
use raftmq::client::types::TopicConfigList as _;
use raftmq::client::types::TopicConfigSerializeWrapper as _;
use raftmq::client::types::TopicList as _;
use raftmq::client::types::TopicRouteData as _;
use raftmq::client::types::TopicStatsTable as _;
use raftmq::client::types::UserInfo as _;
use raftmq::client::types::UserList as _;
const _: () = { fn f(v: &client::types::AclInfo) { match v { client::types::AclInfo { policies: f0, subject: f1 } => { let _: *const Vec<protocol::body::PolicyInfo> = f0; let _: *const String = f1; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Eq + Default + serde::ser::Serialize + protocol::fastjson::JsonBody>() {} fn f() { is::<client::types::AclInfo>() } };
const _: () = { fn is<'de, It: serde::de::Deserialize<'de>>() where client::types::AclInfo: Default {} fn f<'de>() where client::types::AclInfo: Default { is::<client::types::AclInfo>() } };
const _: () = { fn f(v: *const client::types::AclList) -> *const (Vec<client::types::AclInfo>) { v } };
const _: () = { fn f(v: &client::types::AuditLog) { match v { client::types::AuditLog { next: f0, records: f1 } => { let _: *const u64 = f0; let _: *const Vec<protocol::body::ChangeRecord> = f1; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Eq + Default + serde::ser::Serialize + protocol::fastjson::JsonBody>() {} fn f() { is::<client::types::AuditLog>() } };
const _: () = { fn is<'de, It: serde::de::Deserialize<'de>>() where client::types::AuditLog: Default {} fn f<'de>() where client::types::AuditLog: Default { is::<client::types::AuditLog>() } };
const _: () = { fn f(v: &client::types::BodyError) { match v { client::types::BodyError::Json { what: f0, source: f1 } => { let _: *const &'static str = f0; let _: *const serde_json::Error = f1; } client::types::BodyError::Malformed { what: f0, at: f1 } => { let _: *const &'static str = f0; let _: *const usize = f1; } client::types::BodyError::Empty { what: f0 } => { let _: *const &'static str = f0; } client::types::BodyError::Compressed { 0: f0 } => { let _: *const String = f0; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + std::error::Error + std::fmt::Display>() {} fn f() { is::<client::types::BodyError>() } };
const _: () = { fn f(v: &client::types::BrokerReplicasInfo) { match v { client::types::BrokerReplicasInfo { replicas_info_table: f0 } => { let _: *const std::collections::BTreeMap<String, protocol::body::ReplicasInfo> = f0; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Eq + Default + serde::ser::Serialize + protocol::fastjson::JsonBody>() {} fn f() { is::<client::types::BrokerReplicasInfo>() } };
const _: () = { fn is<'de, It: serde::de::Deserialize<'de>>() where client::types::BrokerReplicasInfo: Default {} fn f<'de>() where client::types::BrokerReplicasInfo: Default { is::<client::types::BrokerReplicasInfo>() } };
const _: () = { fn f(v: &client::types::BrokerStatsData) { match v { client::types::BrokerStatsData { stats_day: f0, stats_hour: f1, stats_minute: f2 } => { let _: *const protocol::body::BrokerStatsItem = f0; let _: *const protocol::body::BrokerStatsItem = f1; let _: *const protocol::body::BrokerStatsItem = f2; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + Copy + PartialEq + Default + serde::ser::Serialize + protocol::fastjson::JsonBody>() {} fn f() { is::<client::types::BrokerStatsData>() } };
const _: () = { fn is<'de, It: serde::de::Deserialize<'de>>() where client::types::BrokerStatsData: Default {} fn f<'de>() where client::types::BrokerStatsData: Default { is::<client::types::BrokerStatsData>() } };
const _: () = { fn f(v: &client::types::ClusterInfo) { match v { client::types::ClusterInfo { broker_addr_table: f0, cluster_addr_table: f1 } => { let _: *const std::collections::BTreeMap<String, protocol::route::BrokerData> = f0; let _: *const std::collections::BTreeMap<String, std::collections::BTreeSet<String>> = f1; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Eq + Default + serde::ser::Serialize + protocol::fastjson::JsonBody>() {} fn f() { is::<client::types::ClusterInfo>() } };
const _: () = { fn is<'de, It: serde::de::Deserialize<'de>>() where client::types::ClusterInfo: Default {} fn f<'de>() where client::types::ClusterInfo: Default { is::<client::types::ClusterInfo>() } };
const _: () = { fn f(v: &client::types::ConsumeStats) { match v { client::types::ConsumeStats { consume_tps: f0, offset_table: f1 } => { let _: *const f64 = f0; let _: *const protocol::queue::QueueMap<protocol::body::OffsetWrapper> = f1; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Default>() {} fn f() { is::<client::types::ConsumeStats>() } };
const _: () = { fn is<'de, It: serde::de::Deserialize<'de>>() where client::types::ConsumeStats: Default {} fn f<'de>() where client::types::ConsumeStats: Default { is::<client::types::ConsumeStats>() } };
const _: () = { fn f<'this>(a0: &'this client::types::ConsumeStats) -> bytes::Bytes { <client::types::ConsumeStats>::encode(a0) } };
const _: () = { fn f(a0: &[u8]) -> std::result::Result<client::types::ConsumeStats, client::types::BodyError> { <client::types::ConsumeStats>::decode(a0) } };
const _: () = { fn f<'this>(a0: &'this client::types::ConsumeStats) -> i64 { <client::types::ConsumeStats>::total_diff(a0) } };
const _: () = { fn f(v: &client::types::ConsumeStatsList) { match v { client::types::ConsumeStatsList { broker_addr: f0, groups: f1, total_diff: f2 } => { let _: *const String = f0; let _: *const std::collections::BTreeMap<String, Vec<client::types::ConsumeStats>> = f1; let _: *const i64 = f2; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Default>() {} fn f() { is::<client::types::ConsumeStatsList>() } };
const _: () = { fn f<'this>(a0: &'this client::types::ConsumeStatsList) -> bytes::Bytes { <client::types::ConsumeStatsList>::encode(a0) } };
const _: () = { fn f(a0: &[u8]) -> std::result::Result<client::types::ConsumeStatsList, client::types::BodyError> { <client::types::ConsumeStatsList>::decode(a0) } };
const _: () = { fn f(v: &client::types::ConsumedDirectly) { match v { client::types::ConsumedDirectly { auto_commit: f0, consume_result: f1, order: f2, remark: f3, spent_time_mills: f4 } => { let _: *const bool = f0; let _: *const Option<String> = f1; let _: *const bool = f2; let _: *const Option<String> = f3; let _: *const i64 = f4; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Eq + serde::ser::Serialize + Default + std::fmt::Display>() {} fn f() { is::<client::types::ConsumedDirectly>() } };
const _: () = { fn is<'de, It: serde::de::Deserialize<'de>>() where client::types::ConsumedDirectly: Default {} fn f<'de>() where client::types::ConsumedDirectly: Default { is::<client::types::ConsumedDirectly>() } };
const _: () = { fn f(a0: &[u8]) -> std::result::Result<client::types::ConsumedDirectly, client::types::BodyError> { <client::types::ConsumedDirectly>::decode(a0) } };
const _: () = { fn f(v: &client::types::ConsumerConnection) { match v { client::types::ConsumerConnection { connection_set: f0, consume_from_where: f1, consume_type: f2, message_model: f3, subscription_table: f4 } => { let _: *const Vec<protocol::body::ClientConnection> = f0; let _: *const protocol::heartbeat::ConsumeFromWhere = f1; let _: *const protocol::heartbeat::ConsumeType = f2; let _: *const client::MessageModel = f3; let _: *const std::collections::BTreeMap<String, protocol::heartbeat::SubscriptionData> = f4; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Eq + Default + serde::ser::Serialize + protocol::fastjson::JsonBody>() {} fn f() { is::<client::types::ConsumerConnection>() } };
const _: () = { fn is<'de, It: serde::de::Deserialize<'de>>() where client::types::ConsumerConnection: Default {} fn f<'de>() where client::types::ConsumerConnection: Default { is::<client::types::ConsumerConnection>() } };
const _: () = { fn f(v: &client::types::ConsumerRunningInfo) { match v { client::types::ConsumerRunningInfo { jstack: f0, mq_table: f1, properties: f2, status_table: f3, subscription_set: f4, user_consumer_info: f5 } => { let _: *const Option<String> = f0; let _: *const protocol::queue::QueueMap<protocol::body::ProcessQueueInfo> = f1; let _: *const std::collections::BTreeMap<String, serde_json::Value> = f2; let _: *const std::collections::BTreeMap<String, protocol::body::ConsumeStatus> = f3; let _: *const Vec<protocol::heartbeat::SubscriptionData> = f4; let _: *const std::collections::BTreeMap<String, String> = f5; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Default>() {} fn f() { is::<client::types::ConsumerRunningInfo>() } };
const _: () = { fn is<'de, It: serde::de::Deserialize<'de>>() where client::types::ConsumerRunningInfo: Default {} fn f<'de>() where client::types::ConsumerRunningInfo: Default { is::<client::types::ConsumerRunningInfo>() } };
const _: () = { fn f(a0: &[u8]) -> std::result::Result<client::types::ConsumerRunningInfo, client::types::BodyError> { <client::types::ConsumerRunningInfo>::decode(a0) } };
const _: () = { fn f<'this>(a0: &'this client::types::ConsumerRunningInfo) -> Vec<u8> { <client::types::ConsumerRunningInfo>::encode(a0) } };
const _: () = { fn f<'this>(a0: &'this client::types::ConsumerRunningInfo, a1: &str) -> String { <client::types::ConsumerRunningInfo>::property(a0, a1) } };
const _: () = { fn f(v: &client::types::Credentials) { match v { client::types::Credentials { access_key: f0, secret_key: f1, security_token: f2 } => { let _: *const String = f0; let _: *const client::types::Secret = f1; let _: *const Option<String> = f2; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Eq>() {} fn f() { is::<client::types::Credentials>() } };
const _: () = { fn is<'de, It: serde::de::Deserialize<'de>>() {} fn f<'de>() { is::<client::types::Credentials>() } };
const _: () = { fn f(a0: impl Into<String>, a1: impl Into<String>) -> client::types::Credentials { <client::types::Credentials>::new(a0, a1) } };
const _: () = { fn f(v: &client::types::EpochEntryCache) { match v { client::types::EpochEntryCache { broker_id: f0, broker_name: f1, cluster_name: f2, epoch_list: f3, max_offset: f4 } => { let _: *const i64 = f0; let _: *const String = f1; let _: *const String = f2; let _: *const Vec<protocol::body::EpochEntry> = f3; let _: *const i64 = f4; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Eq + Default + serde::ser::Serialize + protocol::fastjson::JsonBody>() {} fn f() { is::<client::types::EpochEntryCache>() } };
const _: () = { fn is<'de, It: serde::de::Deserialize<'de>>() where client::types::EpochEntryCache: Default {} fn f<'de>() where client::types::EpochEntryCache: Default { is::<client::types::EpochEntryCache>() } };
const _: () = { fn f(v: &client::types::GroupConfigList) { match v { client::types::GroupConfigList { group_config_list: f0 } => { let _: *const Vec<client::types::SubscriptionGroupConfig> = f0; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Eq + Default + serde::ser::Serialize + protocol::fastjson::JsonBody>() {} fn f() { is::<client::types::GroupConfigList>() } };
const _: () = { fn is<'de, It: serde::de::Deserialize<'de>>() where client::types::GroupConfigList: Default {} fn f<'de>() where client::types::GroupConfigList: Default { is::<client::types::GroupConfigList>() } };
const _: () = { fn f(v: &client::types::HaRuntimeInfo) { match v { client::types::HaRuntimeInfo { ha_client_runtime_info: f0, ha_connection_info: f1, in_sync_slave_nums: f2, master: f3, master_commit_log_max_offset: f4 } => { let _: *const protocol::body::HaClientInfo = f0; let _: *const Vec<protocol::body::HaConnectionInfo> = f1; let _: *const i32 = f2; let _: *const bool = f3; let _: *const i64 = f4; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Eq + Default + serde::ser::Serialize + protocol::fastjson::JsonBody>() {} fn f() { is::<client::types::HaRuntimeInfo>() } };
const _: () = { fn is<'de, It: serde::de::Deserialize<'de>>() where client::types::HaRuntimeInfo: Default {} fn f<'de>() where client::types::HaRuntimeInfo: Default { is::<client::types::HaRuntimeInfo>() } };
const _: () = { fn f(v: &client::types::MessageQueue) { match v { client::types::MessageQueue { broker_name: f0, queue_id: f1, topic: f2 } => { let _: *const String = f0; let _: *const i32 = f1; let _: *const String = f2; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Eq + PartialOrd + Ord + std::hash::Hash + Default + serde::ser::Serialize>() {} fn f() { is::<client::types::MessageQueue>() } };
const _: () = { fn is<'de, It: serde::de::Deserialize<'de>>() {} fn f<'de>() { is::<client::types::MessageQueue>() } };
const _: () = { fn f(v: &client::types::OffsetMessageId) { match v { client::types::OffsetMessageId { store_host: f0, offset: f1 } => { let _: *const std::net::SocketAddr = f0; let _: *const i64 = f1; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + Copy + PartialEq + Eq + std::fmt::Display>() {} fn f() { is::<client::types::OffsetMessageId>() } };
const _: () = { fn f<'this>(a0: &'this client::types::OffsetMessageId) -> protocol::message_id::OffsetMessageIdText { <client::types::OffsetMessageId>::text(a0) } };
const _: () = { fn f(a0: &str) -> std::result::Result<client::types::OffsetMessageId, protocol::message_id::MessageIdError> { <client::types::OffsetMessageId>::decode(a0) } };
const _: () = { fn f(v: &client::types::ProducerConnection) { match v { client::types::ProducerConnection { connection_set: f0 } => { let _: *const Vec<protocol::body::ClientConnection> = f0; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Eq + Default + serde::ser::Serialize + protocol::fastjson::JsonBody>() {} fn f() { is::<client::types::ProducerConnection>() } };
const _: () = { fn is<'de, It: serde::de::Deserialize<'de>>() where client::types::ProducerConnection: Default {} fn f<'de>() where client::types::ProducerConnection: Default { is::<client::types::ProducerConnection>() } };
const _: () = { fn f(v: &client::types::ProducerTable) { match v { client::types::ProducerTable { data: f0 } => { let _: *const std::collections::BTreeMap<String, Vec<protocol::body::ProducerInfo>> = f0; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Eq + Default + serde::ser::Serialize + protocol::fastjson::JsonBody>() {} fn f() { is::<client::types::ProducerTable>() } };
const _: () = { fn is<'de, It: serde::de::Deserialize<'de>>() where client::types::ProducerTable: Default {} fn f<'de>() where client::types::ProducerTable: Default { is::<client::types::ProducerTable>() } };
const _: () = { fn f(v: &client::types::QueryConsumeQueueBody) { match v { client::types::QueryConsumeQueueBody { filter_data: f0, max_queue_index: f1, min_queue_index: f2, queue_data: f3 } => { let _: *const Option<String> = f0; let _: *const i64 = f1; let _: *const i64 = f2; let _: *const Vec<protocol::body::ConsumeQueueData> = f3; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Eq + Default + serde::ser::Serialize + protocol::fastjson::JsonBody>() {} fn f() { is::<client::types::QueryConsumeQueueBody>() } };
const _: () = { fn is<'de, It: serde::de::Deserialize<'de>>() where client::types::QueryConsumeQueueBody: Default {} fn f<'de>() where client::types::QueryConsumeQueueBody: Default { is::<client::types::QueryConsumeQueueBody>() } };
const _: () = { fn f(v: &client::types::RaftStatus) { match v { client::types::RaftStatus { broker_name: f0, member: f1, role: f2, term: f3, leader: f4, serving: f5, commit: f6, applied: f7, first_index: f8, last_index: f9, first_position: f10, last_position: f11, timestamp_ms: f12, clock_ahead_ms: f13, feature_level: f14, known_feature_level: f15, peers: f16 } => { let _: *const String = f0; let _: *const u64 = f1; let _: *const String = f2; let _: *const u64 = f3; let _: *const Option<u64> = f4; let _: *const bool = f5; let _: *const u64 = f6; let _: *const u64 = f7; let _: *const u64 = f8; let _: *const u64 = f9; let _: *const u64 = f10; let _: *const u64 = f11; let _: *const i64 = f12; let _: *const i64 = f13; let _: *const u32 = f14; let _: *const u32 = f15; let _: *const Vec<protocol::body::RaftPeer> = f16; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Eq + Default + serde::ser::Serialize + protocol::fastjson::JsonBody>() {} fn f() { is::<client::types::RaftStatus>() } };
const _: () = { fn is<'de, It: serde::de::Deserialize<'de>>() where client::types::RaftStatus: Default {} fn f<'de>() where client::types::RaftStatus: Default { is::<client::types::RaftStatus>() } };
const _: () = { fn f(v: &client::types::RecordError) { match v { client::types::RecordError::Truncated { needed: f0, available: f1 } => { let _: *const usize = f0; let _: *const usize = f1; } client::types::RecordError::BadMagic { found: f0 } => { let _: *const i32 = f0; } client::types::RecordError::BadLength { field: f0, length: f1 } => { let _: *const &'static str = f0; let _: *const i64 = f1; } client::types::RecordError::TopicTooLong { 0: f0 } => { let _: *const usize = f0; } client::types::RecordError::PropertiesTooLong { 0: f0 } => { let _: *const usize = f0; } client::types::RecordError::BodyTooLong { 0: f0 } => { let _: *const usize = f0; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Eq + std::error::Error + std::fmt::Display>() {} fn f() { is::<client::types::RecordError>() } };
const _: () = { fn f(v: &client::types::Secret) { match v { client::types::Secret { .. } => { } } } };
const _: () = { fn is<It: Send + Sync + Unpin + Clone + PartialEq + Eq + Default + serde::ser::Serialize + std::fmt::Debug>() {} fn f() { is::<client::types::Secret>() } };
const _: () = { fn is<'de, It: serde::de::Deserialize<'de>>() {} fn f<'de>() { is::<client::types::Secret>() } };
const _: () = { const C: &'static str = <client::types::Secret>::MASK; };
const _: () = { fn f(a0: impl Into<String>) -> client::types::Secret { <client::types::Secret>::new(a0) } };
const _: () = { fn f<'this>(a0: &'this client::types::Secret) -> &'this str { <client::types::Secret>::expose(a0) } };
const _: () = { fn f(v: &client::types::SubscriptionGroupConfig) { match v { client::types::SubscriptionGroupConfig { attributes: f0, broker_id: f1, consume_broadcast_enable: f2, consume_enable: f3, consume_from_min_enable: f4, consume_message_orderly: f5, consume_timeout_minute: f6, group_name: f7, group_retry_policy: f8, group_sys_flag: f9, notify_consumer_ids_changed_enable: f10, retry_max_times: f11, retry_queue_nums: f12, subscription_data_set: f13, which_broker_when_consume_slowly: f14 } => { let _: *const std::collections::BTreeMap<String, String> = f0; let _: *const i64 = f1; let _: *const bool = f2; let _: *const bool = f3; let _: *const bool = f4; let _: *const bool = f5; let _: *const i32 = f6; let _: *const String = f7; let _: *const protocol::group::GroupRetryPolicy = f8; let _: *const i32 = f9; let _: *const bool = f10; let _: *const i32 = f11; let _: *const i32 = f12; let _: *const Option<Vec<protocol::group::SimpleSubscription>> = f13; let _: *const i64 = f14; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Eq + serde::ser::Serialize + Default + protocol::fastjson::JsonBody>() {} fn f() { is::<client::types::SubscriptionGroupConfig>() } };
const _: () = { fn is<'de, It: serde::de::Deserialize<'de>>() where client::types::SubscriptionGroupConfig: Default {} fn f<'de>() where client::types::SubscriptionGroupConfig: Default { is::<client::types::SubscriptionGroupConfig>() } };
const _: () = { fn f(a0: impl Into<String>) -> client::types::SubscriptionGroupConfig { <client::types::SubscriptionGroupConfig>::new(a0) } };
const _: () = { fn f<'this>(a0: &'this client::types::SubscriptionGroupConfig) -> Option<&'this str> { <client::types::SubscriptionGroupConfig>::lite_bind_topic(a0) } };
const _: () = { fn f<'this>(a0: &'this client::types::SubscriptionGroupConfig) -> usize { <client::types::SubscriptionGroupConfig>::lite_subscriptions_max(a0) } };
const _: () = { fn f<'this>(a0: &'this client::types::SubscriptionGroupConfig) -> u32 { <client::types::SubscriptionGroupConfig>::priority_percent(a0) } };
const _: () = { fn f<'this>(a0: &'this client::types::SubscriptionGroupConfig) -> bool { <client::types::SubscriptionGroupConfig>::shares_no_lite_topic(a0) } };
const _: () = { fn f(v: &client::types::SubscriptionGroupWrapper) { match v { client::types::SubscriptionGroupWrapper { data_version: f0, forbidden_table: f1, subscription_group_table: f2 } => { let _: *const protocol::data_version::DataVersion = f0; let _: *const std::collections::BTreeMap<String, std::collections::BTreeMap<String, i32>> = f1; let _: *const std::collections::BTreeMap<String, client::types::SubscriptionGroupConfig> = f2; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Eq + Default + serde::ser::Serialize + protocol::fastjson::JsonBody>() {} fn f() { is::<client::types::SubscriptionGroupWrapper>() } };
const _: () = { fn is<'de, It: serde::de::Deserialize<'de>>() where client::types::SubscriptionGroupWrapper: Default {} fn f<'de>() where client::types::SubscriptionGroupWrapper: Default { is::<client::types::SubscriptionGroupWrapper>() } };
const _: () = { fn f(v: &client::types::TopicConfig) { match v { client::types::TopicConfig { attributes: f0, order: f1, perm: f2, read_queue_nums: f3, topic_filter_type: f4, topic_name: f5, topic_sys_flag: f6, write_queue_nums: f7 } => { let _: *const std::collections::BTreeMap<String, String> = f0; let _: *const bool = f1; let _: *const i32 = f2; let _: *const i32 = f3; let _: *const protocol::topic::TopicFilterType = f4; let _: *const String = f5; let _: *const i32 = f6; let _: *const i32 = f7; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Eq + serde::ser::Serialize + Default + protocol::fastjson::JsonBody>() {} fn f() { is::<client::types::TopicConfig>() } };
const _: () = { fn is<'de, It: serde::de::Deserialize<'de>>() where client::types::TopicConfig: Default {} fn f<'de>() where client::types::TopicConfig: Default { is::<client::types::TopicConfig>() } };
const _: () = { fn f<'this>(a0: &'this client::types::TopicConfig) -> Option<i64> { <client::types::TopicConfig>::reserve_ms(a0) } };
const _: () = { fn f<'this>(a0: &'this client::types::TopicConfig) -> bool { <client::types::TopicConfig>::is_compacted(a0) } };
const _: () = { fn f(a0: impl Into<String>, a1: i32, a2: i32) -> client::types::TopicConfig { <client::types::TopicConfig>::new(a0, a1, a2) } };
const _: () = { fn f<'this>(a0: &'this client::types::TopicConfig) -> bool { <client::types::TopicConfig>::has_priorities(a0) } };
const _: () = { fn f<'this>(a0: &'this client::types::TopicConfig) -> bool { <client::types::TopicConfig>::has_lite_topics(a0) } };
const _: () = { fn f<'this>(a0: &'this client::types::TopicConfig) -> i32 { <client::types::TopicConfig>::queue_nums(a0) } };
const _: () = { fn f(v: &client::types::TopicConfigList) { match v { client::types::TopicConfigList { topic_config_list: f0 } => { let _: *const Vec<client::types::TopicConfig> = f0; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Default + serde::ser::Serialize + protocol::fastjson::JsonBody>() {} fn f() { is::<client::types::TopicConfigList>() } };
const _: () = { fn is<'de, It: serde::de::Deserialize<'de>>() where client::types::TopicConfigList: Default {} fn f<'de>() where client::types::TopicConfigList: Default { is::<client::types::TopicConfigList>() } };
const _: () = { fn f(v: &client::types::TopicConfigSerializeWrapper) { match v { client::types::TopicConfigSerializeWrapper { data_version: f0, mapping_data_version: f1, topic_config_table: f2, topic_queue_mapping_detail_map: f3, topic_queue_mapping_info_map: f4 } => { let _: *const protocol::data_version::DataVersion = f0; let _: *const protocol::data_version::DataVersion = f1; let _: *const std::collections::BTreeMap<String, client::types::TopicConfig> = f2; let _: *const std::collections::BTreeMap<String, serde_json::Value> = f3; let _: *const std::collections::BTreeMap<String, serde_json::Value> = f4; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Default + serde::ser::Serialize + protocol::fastjson::JsonBody>() {} fn f() { is::<client::types::TopicConfigSerializeWrapper>() } };
const _: () = { fn is<'de, It: serde::de::Deserialize<'de>>() where client::types::TopicConfigSerializeWrapper: Default {} fn f<'de>() where client::types::TopicConfigSerializeWrapper: Default { is::<client::types::TopicConfigSerializeWrapper>() } };
const _: () = { fn f(v: &client::types::TopicList) { match v { client::types::TopicList { broker_addr: f0, topic_list: f1 } => { let _: *const Option<String> = f0; let _: *const std::collections::BTreeSet<String> = f1; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Eq + Default + serde::ser::Serialize + protocol::fastjson::JsonBody>() {} fn f() { is::<client::types::TopicList>() } };
const _: () = { fn is<'de, It: serde::de::Deserialize<'de>>() where client::types::TopicList: Default {} fn f<'de>() where client::types::TopicList: Default { is::<client::types::TopicList>() } };
const _: () = { fn f(v: &client::types::TopicRouteData) { match v { client::types::TopicRouteData { broker_datas: f0, filter_server_table: f1, order_topic_conf: f2, queue_datas: f3 } => { let _: *const Vec<protocol::route::BrokerData> = f0; let _: *const std::collections::BTreeMap<String, Vec<String>> = f1; let _: *const Option<String> = f2; let _: *const Vec<protocol::route::QueueData> = f3; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Eq + Default + serde::ser::Serialize + protocol::fastjson::JsonBody>() {} fn f() { is::<client::types::TopicRouteData>() } };
const _: () = { fn is<'de, It: serde::de::Deserialize<'de>>() where client::types::TopicRouteData: Default {} fn f<'de>() where client::types::TopicRouteData: Default { is::<client::types::TopicRouteData>() } };
const _: () = { fn f<'this>(a0: &'this client::types::TopicRouteData) -> impl Iterator<Item = &'this str> { <client::types::TopicRouteData>::masters(a0) } };
const _: () = { fn f<'this>(a0: &'this client::types::TopicRouteData, a1: &str) -> Vec<client::types::MessageQueue> { <client::types::TopicRouteData>::readable_queues(a0, a1) } };
const _: () = { fn f(v: &client::types::TopicStatsTable) { match v { client::types::TopicStatsTable { offset_table: f0, topic_put_tps: f1 } => { let _: *const protocol::queue::QueueMap<protocol::body::TopicOffset> = f0; let _: *const f64 = f1; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Default>() {} fn f() { is::<client::types::TopicStatsTable>() } };
const _: () = { fn is<'de, It: serde::de::Deserialize<'de>>() where client::types::TopicStatsTable: Default {} fn f<'de>() where client::types::TopicStatsTable: Default { is::<client::types::TopicStatsTable>() } };
const _: () = { fn f<'this>(a0: &'this client::types::TopicStatsTable) -> bytes::Bytes { <client::types::TopicStatsTable>::encode(a0) } };
const _: () = { fn f(a0: &[u8]) -> std::result::Result<client::types::TopicStatsTable, client::types::BodyError> { <client::types::TopicStatsTable>::decode(a0) } };
const _: () = { fn f(v: &client::types::UserInfo) { match v { client::types::UserInfo { password: f0, user_status: f1, user_type: f2, username: f3 } => { let _: *const Option<client::types::Secret> = f0; let _: *const Option<String> = f1; let _: *const Option<String> = f2; let _: *const String = f3; } } } };
const _: () = { fn is<It: Send + Sync + Unpin + std::fmt::Debug + Clone + PartialEq + Eq + Default + serde::ser::Serialize + protocol::fastjson::JsonBody>() {} fn f() { is::<client::types::UserInfo>() } };
const _: () = { fn is<'de, It: serde::de::Deserialize<'de>>() where client::types::UserInfo: Default {} fn f<'de>() where client::types::UserInfo: Default { is::<client::types::UserInfo>() } };
const _: () = { fn f(v: *const client::types::UserList) -> *const (Vec<client::types::UserInfo>) { v } };
const _: () = { fn f(v: &protocol::body::AssignedQueue) { match v { protocol::body::AssignedQueue { message_queue: f0, mode: f1 } => { let _: *const client::types::MessageQueue = f0; let _: *const String = f1; } } } };
const _: () = { fn f(a0: &[u8]) -> std::result::Result<protocol::body::ConsumerStatusBody, client::types::BodyError> { <protocol::body::ConsumerStatusBody>::decode(a0) } };
const _: () = { fn f(v: &protocol::body::FrontEndClients) { match v { protocol::body::FrontEndClients { consumers: f0, producers: f1 } => { let _: *const std::collections::BTreeMap<String, client::types::ConsumerConnection> = f0; let _: *const std::collections::BTreeMap<String, client::types::ProducerConnection> = f1; } } } };
const _: () = { fn f(v: &protocol::body::LockBatchRequest) { match v { protocol::body::LockBatchRequest { client_id: f0, consumer_group: f1, mq_set: f2, only_this_broker: f3 } => { let _: *const String = f0; let _: *const String = f1; let _: *const std::collections::BTreeSet<client::types::MessageQueue> = f2; let _: *const bool = f3; } } } };
const _: () = { fn f(v: &protocol::body::LockBatchResponse) { match v { protocol::body::LockBatchResponse { locked: f0 } => { let _: *const std::collections::BTreeSet<client::types::MessageQueue> = f0; } } } };
const _: () = { fn f(v: &protocol::body::QueueTimeSpan) { match v { protocol::body::QueueTimeSpan { consume_time_stamp: f0, delay_time: f1, max_time_stamp: f2, message_queue: f3, min_time_stamp: f4 } => { let _: *const i64 = f0; let _: *const i64 = f1; let _: *const i64 = f2; let _: *const client::types::MessageQueue = f3; let _: *const i64 = f4; } } } };
const _: () = { fn f(v: &protocol::body::RegisterBrokerBody) { match v { protocol::body::RegisterBrokerBody { filter_server_list: f0, topic_config_serialize_wrapper: f1 } => { let _: *const Vec<String> = f0; let _: *const client::types::TopicConfigSerializeWrapper = f1; } } } };
const _: () = { fn f(a0: &[u8], a1: bool) -> std::result::Result<protocol::body::RegisterBrokerBody, client::types::BodyError> { <protocol::body::RegisterBrokerBody>::decode_any(a0, a1) } };
const _: () = { fn f(a0: &[u8]) -> std::result::Result<protocol::body::ResetOffsetBody, client::types::BodyError> { <protocol::body::ResetOffsetBody>::decode(a0) } };
const _: () = { fn f<It: protocol::fastjson::JsonBody>(a0: &[u8]) -> std::result::Result<It, client::types::BodyError> { <It as protocol::fastjson::JsonBody>::decode(a0) } };
const _: () = { fn f<T: serde::de::DeserializeOwned>(a0: &[u8], a1: &'static str) -> std::result::Result<T, client::types::BodyError> { protocol::fastjson::decode::<T>(a0, a1) } };
const _: () = { fn f<V>(v: &protocol::queue::QueueMap<V>) { match v { protocol::queue::QueueMap { 0: f0 } => { let _: *const std::collections::BTreeMap<client::types::MessageQueue, V> = f0; } } } };
const _: () = { fn f<'this, 'own>(a0: &'this protocol::record::RecordParts<'own>) -> std::result::Result<(), client::types::RecordError> { <protocol::record::RecordParts<'own>>::check(a0) } };
const _: () = { fn f<'a>(a0: &'a [u8]) -> std::result::Result<protocol::record::RecordView<'a>, client::types::RecordError> { <protocol::record::RecordView<'a>>::parse(a0) } };
const _: () = { fn is<'a, It: Send + Sync + Unpin + std::fmt::Debug + Clone + Iterator<Item = std::result::Result<protocol::record::RecordView<'a>, client::types::RecordError>>>() {} fn f<'a>() { is::<protocol::record::Records<'a>>() } };
const _: () = { fn f(a0: &client::types::TopicConfig, a1: &str) -> protocol::route::QueueData { <protocol::route::QueueData>::of(a0, a1) } };
const _: () = { fn f<'a>(a0: impl IntoIterator<Item = &'a u64>) -> String { <replication::MemberName>::list(a0) } };
const _: () = { async fn f<'this, P>(a0: &'this replication::ReplicaHandle<P>) { <replication::ReplicaHandle<P>>::give_up_leading(a0).await } };
// Not checked: <replication::Replica>::start_as (raftmq_replication::history::Founding)
// Not checked: <replication::ReplicaHandle<P>>::lineage (raftmq_replication::history::Lineage)
// Not checked: replication::machine::Machine (raftmq_replication::machine::FormerKeys)
const _: () = { async fn f(a0: broker::Broker) { <broker::Broker>::drain_and_shutdown(a0).await } };
const _: () = { fn f<'this>(a0: &'this broker::Broker) -> bool { <broker::Broker>::is_fenced(a0) } };
const _: () = { fn f(v: &config::BrokerConfig) { match v { config::BrokerConfig { broker_cluster_name: f0, broker_name: f1, broker_ip1: f2, listen_port: f3, vip_channel_enable: f4, bind_address: f5, namesrv_addr: f6, register_name_server_period_ms: f7, register_broker_timeout_ms: f8, broker_permission: f9, server_channel_max_idle_time_seconds: f10, server_connections_max: f11, client_connections_max: f12, grpc_server_port: f13, tls_cert_path: f14, tls_key_path: f15, tls_key_password: f16, authentication_enabled: f17, authorization_enabled: f18, init_authentication_user: f19, inner_client_authentication_credentials: f20, authentication_whitelist: f21, authorization_whitelist: f22, client_requests_per_second: f23, client_bytes_per_second: f24, enable_dleger_commit_log: f25, dleger_group: f26, dleger_peers: f27, dleger_self_id: f28, raft_joins_group: f29, preferred_leader_id: f30, raft_election_timeout_ms: f31, raft_heartbeat_interval_ms: f32, raft_slow_sync_ms: f33, raft_doubt_wait_ms: f34, feature_level_raise_after_ms: f35, watchdog_timeout_ms: f36, raft_entry_bytes_max: f37, tls_peer_mode: f38, tls_peer_cert_path: f39, tls_peer_key_path: f40, tls_peer_key_password: f41, tls_peer_trust_cert_path: f42, tls_peer_auth_server_name: f43, store_path_root_dir: f44, store_path_dledger_commit_log: f45, mapped_file_size_commit_log: f46, extent_bytes: f47, flush_disk_type: f48, log_scrub_bytes_per_second: f49, log_scrub_interval_ms: f50, memory_budget_bytes: f51, delete_when: f52, file_reserved_time_hours: f53, disk_max_used_space_ratio: f54, disk_space_clean_forcibly_ratio: f55, disk_space_warning_level_ratio: f56, clean_resource_interval_ms: f57, auto_create_topic_enable: f58, default_topic_queue_nums: f59, auto_create_subscription_group: f60, trace_topic_enable: f61, msg_trace_topic_name: f62, max_message_size: f63, send_queue_capacity: f64, send_queue_bytes_max: f65, dedup_window_ms: f66, dedup_keys_max: f67, message_delay_level: f68, timer_wheel_enable: f69, timer_max_delay_sec: f70, recall_message_enable: f71, allow_recall_when_broker_not_writeable: f72, enable_lmq: f73, enable_multi_dispatch: f74, max_lmq_consume_queue_num: f75, reject_transaction_message: f76, transaction_time_out_ms: f77, transaction_check_interval_ms: f78, transaction_check_max: f79, metrics_exporter_type: f80, metrics_prom_exporter_port: f81, metrics_prom_exporter_host: f82, console_port: f83, console_bind_address: f84, max_transfer_bytes: f85, max_transfer_count: f86, catch_up_bytes_per_second: f87, enable_property_filter: f88, long_polling_enable: f89, short_polling_time_ms: f90, long_polling_requests_max: f91, pop_polling_size: f92, max_pop_polling_size: f93, pop_in_flight_max: f94, consumer_offset_propose_interval_ms: f95, queue_lock_return_ms: f96, log_dir: f97, log_files_max: f98, tls_server_mode: f99, tls_server_cert_path: f100, tls_server_key_path: f101, tls_server_key_password: f102, tls_server_need_client_auth: f103, tls_server_trust_cert_path: f104, tls_protocols: f105, tls_ciphers: f106, tls_enable: f107, tls_client_trust_cert_path: f108, tls_client_auth_server: f109, tls_client_auth_server_name: f110, tls_client_cert_path: f111, tls_client_key_path: f112, tls_client_key_password: f113 } => { let _: *const String = f0; let _: *const String = f1; let _: *const String = f2; let _: *const u16 = f3; let _: *const bool = f4; let _: *const std::net::IpAddr = f5; let _: *const Vec<String> = f6; let _: *const u64 = f7; let _: *const u64 = f8; let _: *const i32 = f9; let _: *const u64 = f10; let _: *const usize = f11; let _: *const usize = f12; let _: *const Option<u16> = f13; let _: *const std::path::PathBuf = f14; let _: *const std::path::PathBuf = f15; let _: *const client::types::Secret = f16; let _: *const bool = f17; let _: *const bool = f18; let _: *const Option<client::types::Credentials> = f19; let _: *const Option<client::types::Credentials> = f20; let _: *const std::collections::BTreeSet<i32> = f21; let _: *const std::collections::BTreeSet<i32> = f22; let _: *const u64 = f23; let _: *const u64 = f24; let _: *const bool = f25; let _: *const String = f26; let _: *const Vec<config::PeerAddress> = f27; let _: *const String = f28; let _: *const bool = f29; let _: *const config::MemberIds = f30; let _: *const u64 = f31; let _: *const u64 = f32; let _: *const u64 = f33; let _: *const u64 = f34; let _: *const u64 = f35; let _: *const u64 = f36; let _: *const usize = f37; let _: *const config::TlsMode = f38; let _: *const std::path::PathBuf = f39; let _: *const std::path::PathBuf = f40; let _: *const client::types::Secret = f41; let _: *const std::path::PathBuf = f42; let _: *const bool = f43; let _: *const std::path::PathBuf = f44; let _: *const std::path::PathBuf = f45; let _: *const u64 = f46; let _: *const u64 = f47; let _: *const config::FlushDiskType = f48; let _: *const u64 = f49; let _: *const u64 = f50; let _: *const usize = f51; let _: *const config::Hours = f52; let _: *const u64 = f53; let _: *const u8 = f54; let _: *const u8 = f55; let _: *const u8 = f56; let _: *const u64 = f57; let _: *const bool = f58; let _: *const i32 = f59; let _: *const bool = f60; let _: *const bool = f61; let _: *const String = f62; let _: *const usize = f63; let _: *const usize = f64; let _: *const usize = f65; let _: *const i64 = f66; let _: *const usize = f67; let _: *const config::DelayLevels = f68; let _: *const bool = f69; let _: *const i64 = f70; let _: *const bool = f71; let _: *const bool = f72; let _: *const bool = f73; let _: *const bool = f74; let _: *const usize = f75; let _: *const bool = f76; let _: *const i64 = f77; let _: *const i64 = f78; let _: *const u32 = f79; let _: *const config::MetricsExporterType = f80; let _: *const u16 = f81; let _: *const String = f82; let _: *const u16 = f83; let _: *const std::net::IpAddr = f84; let _: *const usize = f85; let _: *const usize = f86; let _: *const u64 = f87; let _: *const bool = f88; let _: *const bool = f89; let _: *const u64 = f90; let _: *const usize = f91; let _: *const usize = f92; let _: *const usize = f93; let _: *const usize = f94; let _: *const u64 = f95; let _: *const u64 = f96; let _: *const std::path::PathBuf = f97; let _: *const usize = f98; let _: *const config::TlsMode = f99; let _: *const std::path::PathBuf = f100; let _: *const std::path::PathBuf = f101; let _: *const client::types::Secret = f102; let _: *const config::ClientAuth = f103; let _: *const std::path::PathBuf = f104; let _: *const config::TlsProtocols = f105; let _: *const String = f106; let _: *const Option<bool> = f107; let _: *const std::path::PathBuf = f108; let _: *const Option<bool> = f109; let _: *const bool = f110; let _: *const std::path::PathBuf = f111; let _: *const std::path::PathBuf = f112; let _: *const client::types::Secret = f113; } } } };
const _: () = { fn f(v: &config::NamesrvConfig) { match v { config::NamesrvConfig { listen_port: f0, bind_address: f1, server_channel_max_idle_time_seconds: f2, server_connections_max: f3, client_connections_max: f4, broker_expired_timeout_ms: f5, scan_not_active_broker_interval_ms: f6, delete_topic_with_broker_registration: f7, route_grace_ms: f8, route_settle_ms: f9, need_wait_for_service: f10, wait_seconds_for_service: f11, order_message_enable: f12, return_order_topic_config_to_broker: f13, enable_all_topic_list: f14, enable_topic_list: f15, kv_config_path: f16, authentication_enabled: f17, init_authentication_user: f18, inner_client_authentication_credentials: f19, authentication_whitelist: f20, log_dir: f21, log_files_max: f22, tls_server_mode: f23, tls_server_cert_path: f24, tls_server_key_path: f25, tls_server_key_password: f26, tls_server_need_client_auth: f27, tls_server_trust_cert_path: f28, tls_protocols: f29, tls_ciphers: f30, tls_enable: f31, tls_client_trust_cert_path: f32, tls_client_auth_server: f33, tls_client_auth_server_name: f34, tls_client_cert_path: f35, tls_client_key_path: f36, tls_client_key_password: f37 } => { let _: *const u16 = f0; let _: *const std::net::IpAddr = f1; let _: *const u64 = f2; let _: *const usize = f3; let _: *const usize = f4; let _: *const u64 = f5; let _: *const u64 = f6; let _: *const bool = f7; let _: *const u64 = f8; let _: *const u64 = f9; let _: *const bool = f10; let _: *const u64 = f11; let _: *const bool = f12; let _: *const bool = f13; let _: *const bool = f14; let _: *const bool = f15; let _: *const std::path::PathBuf = f16; let _: *const bool = f17; let _: *const Option<client::types::Credentials> = f18; let _: *const Option<client::types::Credentials> = f19; let _: *const std::collections::BTreeSet<i32> = f20; let _: *const std::path::PathBuf = f21; let _: *const usize = f22; let _: *const config::TlsMode = f23; let _: *const std::path::PathBuf = f24; let _: *const std::path::PathBuf = f25; let _: *const client::types::Secret = f26; let _: *const config::ClientAuth = f27; let _: *const std::path::PathBuf = f28; let _: *const config::TlsProtocols = f29; let _: *const String = f30; let _: *const Option<bool> = f31; let _: *const std::path::PathBuf = f32; let _: *const Option<bool> = f33; let _: *const bool = f34; let _: *const std::path::PathBuf = f35; let _: *const std::path::PathBuf = f36; let _: *const client::types::Secret = f37; } } } };
const _: () = { fn f(v: &config::ProxyConfig) { match v { config::ProxyConfig { namesrv_addr: f0, grpc_server_port: f1, bind_address: f2, server_connections_max: f3, client_connections_max: f4, tls_cert_path: f5, tls_key_path: f6, tls_key_password: f7, authentication_enabled: f8, inner_client_authentication_credentials: f9, max_message_size: f10, log_dir: f11, log_files_max: f12, tls_server_mode: f13, tls_server_cert_path: f14, tls_server_key_path: f15, tls_server_key_password: f16, tls_server_need_client_auth: f17, tls_server_trust_cert_path: f18, tls_protocols: f19, tls_ciphers: f20, tls_enable: f21, tls_client_trust_cert_path: f22, tls_client_auth_server: f23, tls_client_auth_server_name: f24, tls_client_cert_path: f25, tls_client_key_path: f26, tls_client_key_password: f27 } => { let _: *const Vec<String> = f0; let _: *const u16 = f1; let _: *const std::net::IpAddr = f2; let _: *const usize = f3; let _: *const usize = f4; let _: *const std::path::PathBuf = f5; let _: *const std::path::PathBuf = f6; let _: *const client::types::Secret = f7; let _: *const bool = f8; let _: *const Option<client::types::Credentials> = f9; let _: *const usize = f10; let _: *const std::path::PathBuf = f11; let _: *const usize = f12; let _: *const config::TlsMode = f13; let _: *const std::path::PathBuf = f14; let _: *const std::path::PathBuf = f15; let _: *const client::types::Secret = f16; let _: *const config::ClientAuth = f17; let _: *const std::path::PathBuf = f18; let _: *const config::TlsProtocols = f19; let _: *const String = f20; let _: *const Option<bool> = f21; let _: *const std::path::PathBuf = f22; let _: *const Option<bool> = f23; let _: *const bool = f24; let _: *const std::path::PathBuf = f25; let _: *const std::path::PathBuf = f26; let _: *const client::types::Secret = f27; } } } };
const _: () = { fn f(v: &config::Remark) { match v { config::Remark::Finding { 0: f0 } => { let _: *const config::Finding = f0; } config::Remark::Alone => {} config::Remark::CountsAs { key: f0, value: f1, counts_as: f2 } => { let _: *const String = f0; let _: *const String = f1; let _: *const String = f2; } config::Remark::TakenWhole { key: f0, value: f1 } => { let _: *const String = f0; let _: *const String = f1; } config::Remark::MessageExceedsFrame { max_message_size: f0 } => { let _: *const usize = f0; } config::Remark::OneDirectory { used: f0 } => { let _: *const String = f0; } _ => {} } } };
const _: () = { fn f(v: &front::grpc::Signatures) { match v { front::grpc::Signatures { are_required: f0, checked_by: f1, own: f2 } => { let _: *const bool = f0; let _: *const Option<String> = f1; let _: *const Option<client::types::Credentials> = f2; } } } };
const _: () = { fn f(a0: namesrv::Registration, a1: client::types::TopicConfigSerializeWrapper) -> namesrv::Registration { <namesrv::Registration>::with_topics(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this namesrv::RouteTable, a1: &str) -> Option<client::types::TopicRouteData> { <namesrv::RouteTable>::route(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this namesrv::RouteTable) -> client::types::ClusterInfo { <namesrv::RouteTable>::cluster_info(a0) } };
const _: () = { fn f<'this>(a0: &'this namesrv::RouteTable) -> client::types::TopicList { <namesrv::RouteTable>::topics(a0) } };
const _: () = { fn f<'this>(a0: &'this namesrv::RouteTable, a1: &str) -> client::types::TopicList { <namesrv::RouteTable>::topics_of_cluster(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this namesrv::RouteTable, a1: namesrv::UnitTopics) -> client::types::TopicList { <namesrv::RouteTable>::unit_topics(a0, a1) } };
const _: () = { fn f<'this>(a0: &'this namesrv::RouteTable) -> client::types::TopicList { <namesrv::RouteTable>::system_topics(a0) } };
// Not checked: <broker::Broker>::start_as_set (raftmq_server::config::settings::BrokerSettings)
// Not checked: the traits of config::BrokerConfig (raftmq_server::config::settings::BrokerSettings)
// Not checked: <config::Finding>::of_keys (raftmq_server::config::ignored::IgnoredKeys)
const _: () = { fn f() -> std::result::Result<Option<client::types::Credentials>, sign_in::SignInError> { sign_in::credentials() } };
const _: () = { fn f(v: &tls::TlsArgs) { match v { tls::TlsArgs { enable: f0, trust: f1, checks_name: f2, certificate: f3, key: f4, key_password: f5 } => { let _: *const bool = f0; let _: *const Option<std::path::PathBuf> = f1; let _: *const bool = f2; let _: *const Option<std::path::PathBuf> = f3; let _: *const Option<std::path::PathBuf> = f4; let _: *const Option<client::types::Secret> = f5; } } } };
// Not checked: the type of admin::AdminCommand::ClusterList.0 (raftmq_tools::admin::arguments::ClusterListArgs)
// Not checked: the type of admin::AdminCommand::TopicList.0 (raftmq_tools::admin::arguments::TopicListArgs)
// Not checked: the type of admin::AdminCommand::TopicRoute.0 (raftmq_tools::admin::arguments::TopicRouteArgs)
// Not checked: the type of admin::AdminCommand::TopicStatus.0 (raftmq_tools::admin::arguments::TopicStatusArgs)
// Not checked: the type of admin::AdminCommand::UpdateTopic.0 (raftmq_tools::admin::arguments::UpdateTopicArgs)
// Not checked: the type of admin::AdminCommand::UpdateTopicPerm.0 (raftmq_tools::admin::arguments::operate::TopicPermissionArgs)
// Not checked: the type of admin::AdminCommand::DeleteTopic.0 (raftmq_tools::admin::arguments::DeleteTopicArgs)
// Not checked: the type of admin::AdminCommand::ConsumerProgress.0 (raftmq_tools::admin::arguments::ConsumerProgressArgs)
// Not checked: the type of admin::AdminCommand::TopicClusterList.0 (raftmq_tools::admin::arguments::TopicArgs)
// Not checked: the type of admin::AdminCommand::StatsAll.0 (raftmq_tools::admin::arguments::messages::StatsAllArgs)
// Not checked: the type of admin::AdminCommand::BrokerConsumeStats.0 (raftmq_tools::admin::arguments::operate::BrokerConsumeStatsArgs)
// Not checked: the type of admin::AdminCommand::UpdateSubGroup.0 (raftmq_tools::admin::arguments::settings::UpdateSubGroupArgs)
// Not checked: the type of admin::AdminCommand::DeleteSubGroup.0 (raftmq_tools::admin::arguments::settings::DeleteSubGroupArgs)
// Not checked: the type of admin::AdminCommand::ConsumerConnection.0 (raftmq_tools::admin::arguments::messages::ConsumerConnectionArgs)
// Not checked: the type of admin::AdminCommand::ConsumerStatus.0 (raftmq_tools::admin::arguments::messages::ConsumerStatusArgs)
// Not checked: the type of admin::AdminCommand::ProducerConnection.0 (raftmq_tools::admin::arguments::messages::ProducerConnectionArgs)
// Not checked: the type of admin::AdminCommand::ResetOffsetByTime.0 (raftmq_tools::admin::arguments::settings::ResetOffsetArgs)
// Not checked: the type of admin::AdminCommand::SkipAccumulatedMessage.0 (raftmq_tools::admin::arguments::settings::SkipArgs)
// Not checked: the type of admin::AdminCommand::CloneGroupOffset.0 (raftmq_tools::admin::arguments::settings::CloneOffsetArgs)
// Not checked: the type of admin::AdminCommand::BrokerStatus.0 (raftmq_tools::admin::arguments::settings::BrokersArgs)
// Not checked: the type of admin::AdminCommand::HaStatus.0 (raftmq_tools::admin::arguments::operate::HaStatusArgs)
// Not checked: the type of admin::AdminCommand::GetBrokerConfig.0 (raftmq_tools::admin::arguments::settings::BrokersArgs)
// Not checked: the type of admin::AdminCommand::UpdateBrokerConfig.0 (raftmq_tools::admin::arguments::settings::UpdateBrokerConfigArgs)
// Not checked: the type of admin::AdminCommand::WipeWritePerm.0 (raftmq_tools::admin::arguments::settings::BrokerNameArgs)
// Not checked: the type of admin::AdminCommand::AddWritePerm.0 (raftmq_tools::admin::arguments::settings::BrokerNameArgs)
// Not checked: the type of admin::AdminCommand::GetNamesrvConfig.0 (raftmq_tools::admin::arguments::operate::NameServersArgs)
// Not checked: the type of admin::AdminCommand::UpdateNamesrvConfig.0 (raftmq_tools::admin::arguments::operate::KeyValueArgs)
// Not checked: the type of admin::AdminCommand::UpdateKvConfig.0 (raftmq_tools::admin::arguments::operate::UpdateKvArgs)
// Not checked: the type of admin::AdminCommand::DeleteKvConfig.0 (raftmq_tools::admin::arguments::operate::DeleteKvArgs)
// Not checked: the type of admin::AdminCommand::SendMessage.0 (raftmq_tools::admin::arguments::messages::SendMessageArgs)
// Not checked: the type of admin::AdminCommand::PrintMsg.0 (raftmq_tools::admin::arguments::messages::PrintMsgArgs)
// Not checked: the type of admin::AdminCommand::PrintMsgByQueue.0 (raftmq_tools::admin::arguments::messages::PrintMsgByQueueArgs)
// Not checked: the type of admin::AdminCommand::QueryMsgById.0 (raftmq_tools::admin::arguments::messages::QueryMsgByIdArgs)
// Not checked: the type of admin::AdminCommand::QueryMsgByKey.0 (raftmq_tools::admin::arguments::messages::QueryMsgByKeyArgs)
// Not checked: the type of admin::AdminCommand::QueryMsgByUniqueKey.0 (raftmq_tools::admin::arguments::messages::QueryMsgByUniqueKeyArgs)
// Not checked: the type of admin::AdminCommand::QueryMsgByOffset.0 (raftmq_tools::admin::arguments::messages::QueryMsgByOffsetArgs)
// Not checked: the type of admin::AdminCommand::QueryMsgTraceById.0 (raftmq_tools::admin::arguments::messages::QueryMsgTraceByIdArgs)
// Not checked: the type of admin::AdminCommand::ResumeCheckHalfMessage.0 (raftmq_tools::admin::arguments::messages::ResumeCheckHalfMessageArgs)
// Not checked: the type of admin::AdminCommand::GetSyncStateSet.0 (raftmq_tools::admin::arguments::controller::SyncStateSetArgs)
// Not checked: the type of admin::AdminCommand::ElectMaster.0 (raftmq_tools::admin::arguments::controller::ElectMasterArgs)
// Not checked: the type of admin::AdminCommand::GetControllerMetaData.0 (raftmq_tools::admin::arguments::controller::ControllerArgs)
// Not checked: the type of admin::AdminCommand::GetControllerConfig.0 (raftmq_tools::admin::arguments::controller::ControllersArgs)
// Not checked: the type of admin::AdminCommand::UpdateControllerConfig.0 (raftmq_tools::admin::arguments::controller::UpdateControllerArgs)
// Not checked: the type of admin::AdminCommand::GetBrokerEpoch.0 (raftmq_tools::admin::arguments::controller::BrokerEpochArgs)
// Not checked: the type of admin::AdminCommand::CheckMsgSendRt.0 (raftmq_tools::admin::arguments::messages::CheckMsgSendRtArgs)
// Not checked: the type of admin::AdminCommand::ClusterRt.0 (raftmq_tools::admin::arguments::messages::ClusterRtArgs)
// Not checked: the type of admin::AdminCommand::SendMsgStatus.0 (raftmq_tools::admin::arguments::messages::SendMsgStatusArgs)
// Not checked: the type of admin::AdminCommand::ConsumeMessage.0 (raftmq_tools::admin::arguments::messages::ConsumeMessageArgs)
// Not checked: the type of admin::AdminCommand::UpdateOrderConf.0 (raftmq_tools::admin::arguments::operate::OrderConfArgs)
// Not checked: the type of admin::AdminCommand::AllocateMq.0 (raftmq_tools::admin::arguments::operate::AllocateMqArgs)
// Not checked: the type of admin::AdminCommand::GetConsumerConfig.0 (raftmq_tools::admin::arguments::operate::ConsumerConfigArgs)
// Not checked: the type of admin::AdminCommand::SetConsumeMode.0 (raftmq_tools::admin::arguments::operate::ConsumeModeArgs)
// Not checked: the type of admin::AdminCommand::Producer.0 (raftmq_tools::admin::arguments::operate::ProducerArgs)
// Not checked: the type of admin::AdminCommand::QueryCq.0 (raftmq_tools::admin::arguments::operate::QueryCqArgs)
// Not checked: the type of admin::AdminCommand::CleanExpiredCq.0 (raftmq_tools::admin::arguments::operate::UpkeepArgs)
// Not checked: the type of admin::AdminCommand::CleanUnusedTopic.0 (raftmq_tools::admin::arguments::operate::UpkeepArgs)
// Not checked: the type of admin::AdminCommand::DeleteExpiredCommitLog.0 (raftmq_tools::admin::arguments::operate::UpkeepArgs)
// Not checked: the type of admin::AdminCommand::UpdateTopicList.0 (raftmq_tools::admin::arguments::operate::ListFileArgs)
// Not checked: the type of admin::AdminCommand::UpdateSubGroupList.0 (raftmq_tools::admin::arguments::operate::ListFileArgs)
// Not checked: the type of admin::AdminCommand::ExportMetadata.0 (raftmq_tools::admin::arguments::operate::ExportMetadataArgs)
// Not checked: the type of admin::AdminCommand::ExportConfigs.0 (raftmq_tools::admin::arguments::operate::ExportConfigsArgs)
// Not checked: the type of admin::AdminCommand::RaftStatus.0 (raftmq_tools::admin::arguments::RaftStatusArgs)
// Not checked: the type of admin::AdminCommand::TransferLeader.0 (raftmq_tools::admin::arguments::TransferLeaderArgs)
// Not checked: the type of admin::AdminCommand::RaiseFeatureLevel.0 (raftmq_tools::admin::arguments::RaiseFeatureLevelArgs)
// Not checked: the type of admin::AdminCommand::AddMember.0 (raftmq_tools::admin::arguments::members::AddMemberArgs)
// Not checked: the type of admin::AdminCommand::RemoveMember.0 (raftmq_tools::admin::arguments::members::RemoveMemberArgs)
// Not checked: the type of admin::AdminCommand::ReplaceMember.0 (raftmq_tools::admin::arguments::members::ReplaceMemberArgs)
// Not checked: the type of admin::AdminCommand::CreateUser.0 (raftmq_tools::admin::arguments::access::CreateUserArgs)
// Not checked: the type of admin::AdminCommand::UpdateUser.0 (raftmq_tools::admin::arguments::access::UpdateUserArgs)
// Not checked: the type of admin::AdminCommand::DeleteUser.0 (raftmq_tools::admin::arguments::access::UserArgs)
// Not checked: the type of admin::AdminCommand::GetUser.0 (raftmq_tools::admin::arguments::access::UserArgs)
// Not checked: the type of admin::AdminCommand::ListUser.0 (raftmq_tools::admin::arguments::access::ListUserArgs)
// Not checked: the type of admin::AdminCommand::CopyUser.0 (raftmq_tools::admin::arguments::access::CopyUserArgs)
// Not checked: the type of admin::AdminCommand::CreateAcl.0 (raftmq_tools::admin::arguments::access::UpdateAclArgs)
// Not checked: the type of admin::AdminCommand::UpdateAcl.0 (raftmq_tools::admin::arguments::access::UpdateAclArgs)
// Not checked: the type of admin::AdminCommand::DeleteAcl.0 (raftmq_tools::admin::arguments::access::DeleteAclArgs)
// Not checked: the type of admin::AdminCommand::GetAcl.0 (raftmq_tools::admin::arguments::access::GetAclArgs)
// Not checked: the type of admin::AdminCommand::ListAcl.0 (raftmq_tools::admin::arguments::access::ListAclArgs)
// Not checked: the type of admin::AdminCommand::CopyAcl.0 (raftmq_tools::admin::arguments::access::CopyAclArgs)
// Not checked: the type of admin::AdminCommand::ImportAcl.0 (raftmq_tools::admin::arguments::access::ImportAclArgs)
// Not checked: the type of admin::AdminCommand::AuditLog.0 (raftmq_tools::admin::arguments::access::AuditLogArgs)
// Not checked: the type of admin::AdminCommand::Status.0 (raftmq_tools::admin::arguments::StatusArgs)
// Not checked: the type of admin::AdminCommand::Doctor.0 (raftmq_tools::admin::arguments::DoctorArgs)
// Not checked: the type of bench::BenchCommand::Produce.0 (raftmq_tools::bench::arguments::ProduceArgs)
// Not checked: the type of bench::BenchCommand::Push.0 (raftmq_tools::bench::arguments::PushArgs)
// Not checked: the type of bench::BenchCommand::Consume.0 (raftmq_tools::bench::arguments::ConsumeArgs)
// Not checked: the type of bench::BenchCommand::Latency.0 (raftmq_tools::bench::arguments::LatencyArgs)
// Not checked: the type of bench::BenchCommand::Failover.0 (raftmq_tools::bench::arguments::FailoverArgs)
