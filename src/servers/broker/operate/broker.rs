//! Admin requests about the broker itself: settings, statistics, Raft status and leadership transfer.

use raftmq_base::metrics::history::{Flow, SAMPLE_PERIOD_MS};
use raftmq_base::open_files::OpenFiles;
use raftmq_config::BrokerConfig;
use raftmq_net::remoting::ExtFields;
use raftmq_net::remoting::header::TransferLeaderHeader;
use raftmq_net::tls;
use raftmq_protocol::attributes::{Attributes, OF_TOPICS};
use raftmq_protocol::body::{KvTable, RaftPeer, RaftStatus, SecretMatch};
use raftmq_protocol::credentials::{Secret, ServerCredentials};
use raftmq_protocol::fastjson::JsonBody;
use raftmq_protocol::front_end::REFUSED_ADDRESSES;
use raftmq_protocol::group_address::ADDRESS;
use raftmq_protocol::names;
use raftmq_protocol::retention::{CLEANUP_POLICY, RESERVE_TIME};
use raftmq_protocol::route::MASTER_ID;
use raftmq_protocol::topic::permission;
use raftmq_protocol::topic_policy::TopicPolicy;
use raftmq_replication::machine::Refusal;
use raftmq_replication::{MemberName, ReplicaHandle, ReplicaStatus};
use raftmq_state_machine::state::LEVEL;
use raftmq_state_machine::{GroupView, Write};
use subtle::ConstantTimeEq as _;

use crate::clients::Clients;
use crate::consume::Consuming;
use crate::duties::registration::{history, name_server_list};
use crate::duties::role::{Leadership, candidate};
use crate::group_address;
use crate::member::Member;
use crate::member::counters::{BrokerStats, MidnightTotals, shown_rates};
use crate::member::settings::{ABSENT_KEYS, FILE_SETTINGS, LACKS_ARCHIVE};
use crate::parts::Parts;
use crate::policy::permissions::closed_topics;
use crate::policy::retirement::is_retired;
use crate::produce::delayed::queue_of_level;
use crate::request::answer::{Failure, Outcome, success, success_with};
use crate::stats::store;

/// The version of the broker that tools show: the RocketMQ release whose protocol it speaks.
const VERSION_DESCRIPTION: &str = "V5_3_3";

/// Maximum number of ignored topic attributes that are reported.
const IGNORED_ATTRIBUTES_MAX: usize = 10;

/// The settings in effect, one per line.
pub fn config(member: &Member) -> Outcome {
    let mut values = member.config.effective();
    let mut of_group = member.settings().texts();
    of_group.insert(name_server_list::KEY, name_server_list::in_effect(member).join(";"));
    for (spec, value) in &mut values {
        if let Some(now) = of_group.remove(spec.key) {
            *value = now;
        }
    }
    let mut text = raftmq_config::effective(&values, false);
    for (key, value) in facts(member) {
        text.push_str(&format!("{key}={value}\n"));
    }
    let version = member.view.topics_version().encode();
    let version_text = String::from_utf8_lossy(&version).into_owned();
    let mut answer = success_with(text);
    answer.ext_fields.insert("version", version_text);
    Ok(answer)
}

/// Values that are no settings here, but that RocketMQ's tools expect among a broker's settings. `exportConfigs`
/// fails if one is missing.
fn facts(member: &Member) -> [(&'static str, String); 5] {
    let leads = member.serving();
    let broker_id = if leads { MASTER_ID } else { member.config.follower_broker_id() };
    [
        ("brokerId", broker_id.to_string()),
        ("brokerRole", if leads { "SYNC_MASTER" } else { "SLAVE" }.to_owned()),
        ("filterServerNums", "0".to_owned()),
        ("slaveReadEnable", "false".to_owned()),
        ("useTLS", "false".to_owned()),
    ]
}

/// This member's view of its group.
pub fn raft_status(leadership: &Leadership, asked: &ExtFields) -> Outcome {
    let status = leadership.member.status.borrow().clone();
    let peers = status.peers.iter().map(|peer| RaftPeer {
        member: peer.id,
        matched: peer.matched.0,
        state: format!("{:?}", peer.state),
        connected: peer.connected,
        client_addr: peer.client_addr.clone(),
        known_feature_level: peer.level,
        has_proved_secret: peer.has_proved_secret,
    });
    let members = leadership.member.members();
    let role = match status.member {
        _ if leadership.member.replica.lineage().is_fenced() => "Fenced".to_owned(),
        own if members.votes(own) => format!("{:?}", status.role),
        own if members.is_standby(own) => "Standby".to_owned(),
        own if members.is_member(own) => "Learner".to_owned(),
        own if members.has_removed(own) => "Removed".to_owned(),
        _ => "Joining".to_owned(),
    };
    let body = RaftStatus {
        broker_name: leadership.member.config.broker_name.clone(),
        member: status.member,
        role,
        term: status.term.0,
        leader: status.leader,
        serving: status.serving,
        commit: status.commit.0,
        applied: status.applied.0,
        first_index: status.first_index.0,
        last_index: status.last_index.0,
        first_position: status.first_position.0,
        last_position: status.last_position.0,
        timestamp_ms: raftmq_base::clock::now_ms(),
        clock_ahead_ms: leadership.member.replica.clock_ahead_ms(),
        feature_level: leadership.member.view.level(),
        known_feature_level: LEVEL,
        peers: peers.collect(),
        secret_match: compare_secrets(&leadership.member.config, asked),
    };
    let mut answer = success_with(body.encode());
    answer.ext_fields.insert("members", members.encode().as_str());
    answer.ext_fields.insert(FILE_SETTINGS, file_settings(&leadership.member).as_str());
    answer.ext_fields.insert(ABSENT_KEYS, leadership.member.absent_keys().as_str());
    candidate::describe(leadership, &mut answer.ext_fields);
    history::describe(&leadership.member.replica, &mut answer);
    leadership.member.group_address().inspect(|it| answer.ext_fields.insert(ADDRESS, *it));
    Ok(answer)
}

/// Compares this member's secrets with those of a new config file, if the request has their digests.
fn compare_secrets(config: &BrokerConfig, asked: &ExtFields) -> Option<SecretMatch> {
    let (salt, signing) = (asked.get(SecretMatch::SALT)?, asked.get(SecretMatch::SIGNING)?);
    let is = |secret: &Secret, digest: &str| {
        bool::from(SecretMatch::digest(salt, secret).as_bytes().ct_eq(digest.as_bytes()))
    };
    let own = config.inner_client_authentication_credentials.as_ref();
    let mut of_file = [signing].into_iter().chain(asked.get(SecretMatch::ACCEPTED));
    Some(SecretMatch {
        has_accounts: config.authentication_enabled,
        has_secret: own.is_some(),
        accepts_file: own
            .into_iter()
            .flat_map(ServerCredentials::secrets)
            .any(|it| is(it, signing)),
        file_accepts: own.is_some_and(|own| of_file.any(|it| is(&own.signing.secret_key, it))),
    })
}

/// Transfers leadership to another member. If the named member already leads, it keeps leadership.
pub async fn transfer_leader(consuming: &Consuming, asked: &TransferLeaderHeader) -> Outcome {
    let member = &consuming.member;
    let target = asked.target.map(u64::try_from).transpose();
    let target =
        target.map_err(|_| Failure::invalid("the target is not the Raft id of a member"))?;
    let status = member.status.borrow().clone();
    if status.serving && target == Some(status.member) {
        let mut answer = success();
        answer.ext_fields.insert("target", status.member);
        return Ok(answer);
    }
    let members = member.members();
    if let Some(standby) = target.filter(|id| members.is_standby(*id)) {
        return Err(Failure::invalid(format!(
            "{} is a standby: run raftmq admin switchSite",
            MemberName(standby)
        )));
    }
    if let Some(learner) = target.filter(|id| members.is_member(*id) && !members.votes(*id)) {
        let name = MemberName(learner);
        return Err(Failure::unavailable(format!(
            "{name} is a learner: wait until it has the log"
        )));
    }
    if let Some(full) = target.filter(|id| member.replica.is_fuller(*id)).map(MemberName) {
        return Err(Failure::invalid(format!(
            "the disk of {full} is full, so it would refuse sends: free space there first"
        )));
    }
    consuming.commits.settled(None).await;
    let leader =
        member.replica.transfer_leader(target).await.map_err(|refusal| match transfer_obstacle(
            &status, target,
        )
        .filter(|_| refusal == Refusal::Overloaded)
        {
            Some(why) => Failure::unavailable(why),
            None => refusal.into(),
        })?;
    tracing::info!(leader = %MemberName(leader), "leadership handed over on request");
    let mut answer = success();
    answer.ext_fields.insert("target", leader);
    Ok(answer)
}

/// Why no member, or not the named one, can take over leadership.
fn transfer_obstacle(status: &ReplicaStatus, target: Option<u64>) -> Option<String> {
    let Some(target) = target else {
        let alone = !status.peers.iter().any(|peer| peer.connected);
        return alone.then(|| {
            "no other member is connected to the leader, so nobody can take over: start one"
                .to_owned()
        });
    };
    let name = MemberName(target);
    match status.peers.iter().find(|peer| peer.id == target) {
        None => {
            let mut members: Vec<u64> = status.peers.iter().map(|peer| peer.id).collect();
            members.push(status.member);
            members.sort_unstable();
            let members: Vec<_> = members.iter().map(|id| MemberName(*id).to_string()).collect();
            Some(format!("the group has no member {name}: it has {}", members.join(", ")))
        }
        Some(peer) if !peer.connected => {
            Some(format!("{name} is not connected to the leader: start it, or name another member"))
        }
        Some(_) => None,
    }
}

/// Returns runtime statistics under the names that tools expect. Some do not apply here and are zero, because tools
/// fail if one is missing.
pub async fn runtime_info(parts: &Parts, names_users: bool) -> Outcome {
    let member = &parts.member;
    let certificates = certificate_expiries(&member.config).await;
    let mut table = super::replication::members_info(member);
    table.extend(crate::duties::storage::report::runtime_info(&parts.storage));
    table.extend(group_address::runtime_info(&parts.group_address));
    let mut put = |key: &str, value: String| {
        table.insert(key.to_owned(), value);
    };
    identity_stats(&parts.clients, &mut put);
    traffic_stats(parts, &mut put);
    queue_stats(&member.config, &member.replica, &mut put);
    schedule_stats(&member.view, &member.config, &mut put);
    timer_stats(&member.view, &member.stats, &mut put);
    log_stats(member, &mut put);
    #[cfg(not(madsim))]
    memory_stats(&member.config, &mut put);
    put(FILE_SETTINGS, file_settings(member));
    put(ABSENT_KEYS, member.absent_keys());
    put(LACKS_ARCHIVE, member.lacks_archive().to_string());
    put("retired", is_retired(&member.view).to_string());
    put("unwritableTopics", closed_topics(member, permission::WRITE));
    put("unreadableTopics", closed_topics(member, permission::READ));
    put("misreadSwitches", member.config.misread_switches.join(","));
    put("costlyIgnoredKeys", member.config.costly_keys.join(","));
    put("ignoredTopicAttributes", ignored_attributes(&member.view));
    put("certificatesEndMs", certificates);
    let unseen = match names_users && parts.access.authorizer.authenticates() {
        true => parts.access.seen_users.missing(&member.accounts()).join(","),
        false => String::new(),
    };
    put("usersNeverSeen", unseen);
    Ok(success_with(KvTable { table }.encode()))
}

fn file_settings(member: &Member) -> String {
    let mut texts = member.live.own().texts();
    texts.insert(name_server_list::KEY, name_server_list::of_file(&member.config));
    let held = Some(group_address::offered(member)).filter(|it| !it.is_empty());
    texts.extend(held.map(|it| (group_address::HELD_KEY, it.to_owned())));
    serde_json::json!(texts).to_string()
}

/// Lists the first few ignored attributes that topics got from an earlier release or an import, as `topic:key`.
fn ignored_attributes(view: &GroupView) -> String {
    let rules = view.all_rules();
    view.with_state(|state| {
        let unconfirmed = state.topics().iter().flat_map(|(name, topic)| {
            let rules = rules.get(name);
            let TopicPolicy {
                reserve_ms,
                is_compacted,
                message_type: _,
                deduplicates: _,
                has_batch_queues: _,
            } = TopicPolicy::of(&topic.config);
            let time = reserve_ms != rules.and_then(|rules| rules.reserve_ms);
            let policy = is_compacted != rules.is_some_and(|rules| rules.is_compacted);
            let keys = [time.then_some(RESERVE_TIME), policy.then_some(CLEANUP_POLICY)];
            keys.into_iter().flatten().map(move |key| format!("{name}:{key}"))
        });
        let ignored = state.topics().iter().flat_map(|(name, topic)| {
            let attributes = topic.config.attributes.iter();
            let ignored = attributes.filter(|(key, value)| {
                OF_TOPICS.check(key, value).is_err() && !Attributes::is_label(key, value)
            });
            ignored.map(move |(key, _)| format!("{name}:{key}"))
        });
        Vec::from_iter(unconfirmed.chain(ignored).take(IGNORED_ATTRIBUTES_MAX)).join(",")
    })
}

/// Lists the config key and expiry time of each certificate.
async fn certificate_expiries(config: &BrokerConfig) -> String {
    let files = [
        ("tls.server.certPath", &config.tls_server_cert_path),
        ("tls.peer.certPath", &config.tls_peer_cert_path),
        ("tlsCertPath", &config.tls_cert_path),
    ];
    let (keys, files): (Vec<&str>, Vec<_>) =
        files.into_iter().filter(|(_, file)| !file.as_os_str().is_empty()).unzip();
    if files.is_empty() {
        return String::new();
    }
    let ends = tls::ends_at_ms(files.into_iter().cloned().collect()).await;
    let known =
        keys.iter().zip(ends).filter_map(|(key, ends_ms)| Some(format!("{key}={}", ends_ms?)));
    known.collect::<Vec<_>>().join(",")
}

type Put<'a> = &'a mut dyn FnMut(&str, String);

fn identity_stats(clients: &Clients, put: Put<'_>) {
    let member = &clients.member;
    put("brokerVersionDesc", VERSION_DESCRIPTION.to_owned());
    put("brokerVersion", raftmq_net::remoting::command::VERSION.to_string());
    put("bootTimestamp", member.identity.started_at_ms.to_string());
    put("startAcceptSendRequestTimeStamp", "0".to_owned());
    put("brokerActive", (!member.is_stopping() && !clients.drain.has_begun()).to_string());
    let up_s = (raftmq_base::clock::now_ms() - member.identity.started_at_ms).max(0) / 1000;
    let (days, hours, minutes) = (up_s / 86_400, up_s / 3_600 % 24, up_s / 60 % 60);
    let text = format!("[ {days} days, {hours} hours, {minutes} minutes, {} seconds ]", up_s % 60);
    put("runtime", text);
    put("stateBytes", member.view.state_bytes().to_string());
    put("stateBytesMax", member.settings().state_bytes_max.to_string());
}

#[cfg(not(madsim))]
fn memory_stats(config: &BrokerConfig, put: Put<'_>) {
    let is_tiered = config.tiered_storage_level != raftmq_config::TieredStorageLevel::Disable;
    let cache_bytes = if is_tiered { config.tiered_store_cache_bytes } else { 0 };
    let budgets_bytes = config.memory_budget_bytes + config.answers_bytes_max() + cache_bytes;
    put("memoryBudgetsBytes", budgets_bytes.to_string());
    let limit = crate::stats::cgroup::memory_limit();
    put("cgroupMemoryLimitBytes", limit.map_or(0, |it| it.bytes).to_string());
    put("cgroupId", limit.map_or(0, |it| it.cgroup_id).to_string());
}

fn traffic_stats(parts: &Parts, put: Put<'_>) {
    let member = &parts.member;
    let (stats, traffic) = (&member.stats, member.view.traffic());
    let now_ms = raftmq_base::clock::now_ms();
    let (stored, handed_out) = (traffic.put.totals(), traffic.get.totals());
    stats.observe_day(now_ms, (stored.messages, handed_out.messages));
    let MidnightTotals { yesterday, today } = stats.mornings();
    // The totals of past days are lost at a restart.
    for (name, yesterday, today, now) in [
        ("msgPutTotal", yesterday.0, today.0, stored.messages),
        ("msgGetTotal", yesterday.1, today.1, handed_out.messages),
    ] {
        put(&format!("{name}YesterdayMorning"), yesterday.to_string());
        put(&format!("{name}TodayMorning"), today.to_string());
        put(&format!("{name}TodayNow"), now.to_string());
    }
    put("putTps", shown_rates(&traffic.put, now_ms));
    // Tools use either name, because RocketMQ 4.x wrote it with one r.
    for name in ["getTransferredTps", "getTransferedTps"] {
        put(name, shown_rates(&traffic.get, now_ms));
    }
    put("getFoundTps", shown_rates(&stats.get_found, now_ms));
    put("getMissTps", shown_rates(&stats.get_missed, now_ms));
    put("getTotalTps", stats.get_rates(now_ms));
    put("putMessageTimesTotal", stored.messages.to_string());
    put("putMessageFailedTimes", stats.put_failed.totals().messages.to_string());
    put("putMessageSizeTotal", stored.bytes.to_string());
    let average = stored.bytes.checked_div(stored.messages).unwrap_or(0);
    put("putMessageAverageSize", average.to_string());
    for zero in
        ["putMessageEntireTimeMax", "getMessageEntireTimeMax", "putLatency99", "putLatency999"]
    {
        put(zero, "0".to_owned());
    }
    let commits_us = member.replica.metrics().commit_us.snapshot();
    put("putMessageDistributeTime", store::distribution(&commits_us));
    let (admission, files) = (&parts.admission, OpenFiles::now());
    let clients = parts.clients.manager.connected(|id| !parts.clients.front_ends.has(id));
    put(
        "clientsConnected",
        (clients + parts.clients.front_ends.clients() + parts.gateways.connections()).to_string(),
    );
    put("clientsRefusedTotal", admission.refused().to_string());
    let ago = admission.last_refused().map_or_else(String::new, |ago| ago.as_secs().to_string());
    put("clientsRefusedSecondsAgo", ago);
    let refused = parts.trusted_networks.refused_lately();
    put(REFUSED_ADDRESSES, Vec::from_iter(refused.iter().map(ToString::to_string)).join(","));
    put("openFilesLimit", files.limit().to_string());
    put("groupsThatDisagree", parts.clients.manager.groups_that_disagree().join(","));
    put("forwardedTotal", stats.forwarded.totals().messages.to_string());
    put("parkedPulls", parts.consuming.long_polling.parked().to_string());
    let open = member.view.with_state(|state| state.transactions().count());
    put("transactionsOpen", open.to_string());
    let dedup = member.view.dedup();
    put("dedupCopiesTotal", dedup.copies.to_string());
    put("dedupKeys", dedup.keys.to_string());
    put("dedupWindowNowMs", dedup.window_ms.to_string());
}

fn timer_stats(view: &GroupView, stats: &BrokerStats, put: Put<'_>) {
    let now_ms = raftmq_base::clock::now_ms();
    let rate = |flow: &Flow| {
        let window = flow.recent(SAMPLE_PERIOD_MS, now_ms);
        format!("{:.2}", window.per_second(window.counted.messages))
    };
    let waited = view.traffic().known(names::TIMER_TOPIC);
    put("timerCongestNum", view.timers_waiting().to_string());
    put("timerEnqueueTps", waited.map_or_else(|| "0".to_owned(), |topic| rate(&topic.put)));
    put("timerDequeueTps", rate(&stats.timers_delivered));
}

/// The delivered offset of each delay level, and the end of its queue.
fn schedule_stats(view: &GroupView, config: &BrokerConfig, put: Put<'_>) {
    for level in 1..=config.message_delay_level.max() {
        let queue_id = queue_of_level(level);
        let next = view.schedule_next(queue_id);
        let max = view.max_offset(names::SCHEDULE_TOPIC, queue_id);
        put(&format!("scheduleMessageOffset_{level}"), format!("{next},{max}"));
    }
}

fn queue_stats(config: &BrokerConfig, replica: &ReplicaHandle<Write>, put: Put<'_>) {
    let queues = [
        ("send", replica.waiting(), config.send_queue_capacity),
        ("pull", 0, config.long_polling_requests_max),
        ("query", 0, 0),
        ("litePull", 0, config.long_polling_requests_max),
        ("ack", 0, 0),
    ];
    for (name, size, capacity) in queues {
        put(&format!("{name}ThreadPoolQueueSize"), size.to_string());
        put(&format!("{name}ThreadPoolQueueCapacity"), capacity.to_string());
        put(&format!("{name}ThreadPoolQueueHeadWaitTimeMills"), "0".to_owned());
    }
    for zero in [
        "EndTransactionQueueSize",
        "EndTransactionThreadPoolQueueCapacity",
        "pageCacheLockTimeMills",
        "timerReadBehind",
        "timerOffsetBehind",
        "dispatchBehindBytes",
        "dispatchMaxBuffer",
        "remainTransientStoreBufferNumbs",
    ] {
        put(zero, "0".to_owned());
    }
    for nothing in ["remainHowManyDataToCommit", "remainHowManyDataToFlush"] {
        put(nothing, store::size(0));
    }
}

fn log_stats(member: &Member, put: Put<'_>) {
    let status = member.status.borrow().clone();
    let lead_ms = crate::produce::timers::lead_ms(member);
    if lead_ms > crate::produce::timers::LATE_MS_MAX {
        put("logTimeAheadSeconds", (lead_ms / 1_000).to_string());
    }
    put("commitLogMinOffset", member.view.min_position().to_string());
    put("commitLogMaxOffset", member.view.max_position().to_string());
    let ratio = f64::from(member.disk.used_percent()) / 100.0;
    put("commitLogDiskRatio", ratio.to_string());
    put("consumeQueueDiskRatio", ratio.to_string());
    let space = member.disk.space(&member.config.store_path_dledger_commit_log);
    put("commitLogDirCapacity", store::capacity(space));
    put("earliestMessageTimeStamp", member.disk.earliest_stored_ms().to_string());
    put("raftRole", format!("{:?}", status.role));
    put("raftTerm", status.term.to_string());
    put("raftServing", status.serving.to_string());
    put(
        "metricsAddress",
        member.identity.metrics_address.map_or_else(String::new, |at| at.to_string()),
    );
    put("flushDiskType", member.config.flush_disk_type.to_string());
}

#[cfg(test)]
mod tests {
    use raftmq_replication::PeerStatus;

    use super::*;

    #[test]
    fn an_impossible_leadership_transfer_reports_the_reason() {
        let peer = |id, connected| PeerStatus { id, connected, ..PeerStatus::default() };
        let status = |connected| ReplicaStatus {
            member: 2,
            peers: vec![peer(1, connected), peer(3, false)],
            ..ReplicaStatus::default()
        };
        let why =
            |connected, target| transfer_obstacle(&status(connected), target).unwrap_or_default();
        assert!(why(true, Some(8)).ends_with("no member n7: it has n0, n1, n2"));
        assert!(why(true, Some(3)).starts_with("n2 is not connected"));
        assert!(why(false, None).contains("nobody can take over"));
        assert_eq!((why(true, None), why(true, Some(1))), (String::new(), String::new()));
    }
}
