//! What `doctor` has found. The Chinese is model-written.

texts! {
    closes_connections():
        "closes new connections at once: it has no room for more clients, or takes only TLS",
        "新连接被立即关闭：无法容纳更多客户端，或只接受 TLS";
    tls_fails(why):
        "runs, but TLS fails: {why}",
        "正在运行，但 TLS 失败：{why}";
    refuses_address(why):
        "runs, but refuses this machine: {why}",
        "正在运行，但拒绝本机：{why}";
    refuses_user(why):
        "runs, but refuses this user: {why}",
        "正在运行，但拒绝此用户：{why}";
    cannot_check_signatures():
        "runs, but has no broker that can check a signature: none is registered, or a majority is missing",
        "正在运行，但没有可校验签名的 Broker：没有 Broker 注册，或缺少多数成员";
    member_down(left, all, quorum):
        "does not answer: {left} of {all} members are left, and a majority needs {quorum}",
        "无响应：{all} 个成员中还剩 {left} 个，至少需要 {quorum} 个";
    majority_down():
        "does not answer, and a majority is missing: sends are refused",
        "无响应，且缺少多数成员：发送会被拒绝";
    no_answer(why):
        "does not answer: {why}",
        "无响应：{why}";
    group_gone():
        "no member is left, and not all have stopped in order: its queues are out of the routes",
        "已没有任何成员，且并非都是正常停止：其队列已不在路由中";
    no_brokers():
        "no broker is registered",
        "没有 Broker 注册";
    one_member():
        "the group has one member that votes: when its machine is lost, so are acknowledged messages",
        "该组只有一个有投票权的成员：机器丢失时已确认的消息也会丢失";
    retired():
        "is retired: it takes no new messages",
        "已退役：不再接收新消息";
    stopping():
        "is stopping: it serves its clients until they have a new route",
        "正在停止：会继续服务客户端，直到它们获得新路由";
    unfit_to_lead():
        "it is not asked to lead: its disk was slow, or it has just started",
        "不会被指定为主节点：其磁盘曾经较慢，或刚刚启动";
    link_down(one, other):
        "{one} and {other} run, but do not reach each other",
        "{one} 和 {other} 都在运行，但彼此无法连接";
    no_leader():
        "no member leads: the group's queues can be neither written nor read",
        "没有主节点：该组的队列无法读写";
    several_leaders(serving, newest):
        "{serving} members say that they lead in term {newest}",
        "有 {serving} 个成员自称是任期 {newest} 的主节点";
    recovering():
        "it may have lost votes or entries, so it does not vote yet",
        "它可能丢失了投票或日志条目，因此暂不投票";
    behind(lag):
        "is {lag} entries behind what its group has committed",
        "比组内已提交的进度落后 {lag} 个条目";
    clock_ahead_of_group(apart_ms):
        "its clock is {apart_ms} ms ahead of what most members' clocks show",
        "其时钟比多数成员快 {apart_ms} 毫秒";
    clock_behind_group(apart_ms):
        "its clock is {apart_ms} ms behind what most members' clocks show",
        "其时钟比多数成员慢 {apart_ms} 毫秒";
    clock_ahead_of_here(apart_ms):
        "its clock is {apart_ms} ms ahead of this machine's",
        "其时钟比本机快 {apart_ms} 毫秒";
    clock_behind_here(apart_ms):
        "its clock is {apart_ms} ms behind this machine's",
        "其时钟比本机慢 {apart_ms} 毫秒";
    disk_full(used):
        "its disk is {used} % full: sends are refused while it leads",
        "其磁盘已用 {used}%：它作为主节点时会拒绝发送";
    disk_filling(used):
        "its disk is {used} % full: expired segments are deleted at any hour",
        "其磁盘已用 {used}%：过期的段会随时被删除";
    clients_refused(ago_s, total, files):
        "it has no room for more clients: it refused the last one {ago_s} s ago, and {total} since its start; it \
         may have {files} files open",
        "无法容纳更多客户端：最近一次拒绝在 {ago_s} 秒前，启动以来共 {total} 次；最多可打开 {files} 个文件";
    subscriptions_differ(group):
        "members of consumer group {group} subscribe to different topics or tags",
        "消费组 {group} 的成员订阅了不同的主题或标签";
    dedup_window_short(now_s, wanted_s):
        "it recognises copies of a message for {now_s} s only, and not for {wanted_s} s (dedupWindowMs): it has \
         too many keys",
        "只能在 {now_s} 秒内识别重复消息，而不是 {wanted_s} 秒（dedupWindowMs）：键太多";
    budgets_exceed_cgroup(budgets_mib, limit_mib):
        "its members' memory budgets are {budgets_mib} MiB, but their cgroup allows {limit_mib} MiB",
        "其成员的内存预算共 {budgets_mib} MiB，但所在 cgroup 只允许 {limit_mib} MiB";
    files_differ(values):
        "members are configured differently: {values}",
        "成员的配置不一致：{values}";
    retention_held(holding):
        "its disk fills, because the oldest segment stays for {holding}",
        "磁盘即将写满，因为最旧的段仍被占用：{holding}";
    retention_hold(hours):
        "after a restore or rewindTime, messages do not expire for {hours} more hours",
        "恢复或 rewindTime 之后，消息在 {hours} 小时内不会过期";
    segments_missing(mib):
        "it lacks the first {mib} MiB of the log, and cannot serve their messages",
        "它缺少日志开头的 {mib} MiB，无法提供其中的消息";
    segments_lost(mib):
        "no member and no archive had the first {mib} MiB of the log: their messages are lost, and consumers skip them",
        "所有成员和归档都没有日志开头的 {mib} MiB：其中的消息已丢失，消费者会跳过它们";
    log_time_ahead(seconds):
        "the log's time is {seconds} s ahead of the clocks, so timers that would come late are refused",
        "日志时间比时钟快 {seconds} 秒，因此会迟到的定时消息将被拒绝";
    archive_not_set():
        "its file names no archive, so the backup stops while it leads",
        "它的配置文件未指定归档，因此它担任主节点期间备份会停止";
    can_roll_back(newest, group_level):
        "all members know feature level {newest}, and the group is at {group_level}: it can still go back to the \
         earlier version",
        "所有成员都支持特性级别 {newest}，该组目前为 {group_level}：仍可回退到较早的版本";
    earlier_version(members):
        "an earlier version runs on {members}",
        "{members} 上运行的是较早的版本";
    addresses_refused(addresses):
        "it has refused clients from outside trustedNetworks within the last hour: {addresses}",
        "最近一小时内拒绝过 trustedNetworks 之外的客户端：{addresses}";
    secret_unproved(leader):
        "has not proved the servers' secret to {leader}: the feature level cannot rise, and until it does, the ports \
         in dLegerPeers ask for no secret",
        "未向 {leader} 证明持有服务器密钥：特性级别无法提升，在此之前 dLegerPeers 中的端口不要求密钥";
    no_accounts(networks):
        "clients need no account: whoever connects from {networks} may read and change everything",
        "客户端无需账号：任何来自 {networks} 的连接都可以读取和修改一切";
    no_accounts_anywhere():
        "clients need no account: whoever reaches the ports may read and change everything",
        "客户端无需账号：任何能访问端口的人都可以读取和修改一切";
    certificate_ended(key):
        "the certificate in {key} has ended",
        "{key} 中的证书已过期";
    certificate_ends(key, days):
        "the certificate in {key} ends in {days} days",
        "{key} 中的证书将在 {days} 天后过期";
    unused_users(users, days):
        "nobody has signed as {users} for at least {days} days",
        "至少 {days} 天没有人以 {users} 的身份签名";
    standby_behind(behind_s):
        "is a standby, and lacks the last {behind_s} s of the log",
        "是备用成员，缺少最近 {behind_s} 秒的日志";
    standby_down():
        "is a standby, and does not answer",
        "是备用成员，没有响应";
    members_changing(goal):
        "its members are changing to {goal}",
        "其成员正在变更为 {goal}";
    fenced():
        "is fenced: its log belongs to another history than the group in the routes",
        "已被隔离：其日志与路由中的组属于不同的历史";
    several_histories(first, others):
        "has the histories {first} and {others}",
        "同时存在历史 {first} 和 {others}";
    other_history(members):
        "refuses {members}, whose log belongs to another history",
        "拒绝 {members}，其日志属于另一个历史";
    ignored_keys(keys):
        "its file has keys about storing messages that are not in force: {keys}",
        "其配置文件中有关消息存储的配置项未生效：{keys}";
    ignored_attributes(attributes):
        "topics have attributes without effect: {attributes}",
        "主题带有不起作用的属性：{attributes}";
    consumer_stuck(group, offset, topic, queue_id, stood_s):
        "consumer group {group} has not got past the message at offset {offset} of {topic}, queue {queue_id}, for \
         {stood_s} s: the later ones wait",
        "消费组 {group} 在 {topic} 队列 {queue_id} 位点 {offset} 的消息上已停留 {stood_s} 秒：后续消息都在等待";
    unreadable(topic, queue_id, why):
        "cannot read the newest message of {topic}, queue {queue_id}: {why}",
        "无法读取 {topic} 队列 {queue_id} 的最新消息：{why}";
    unchecked(why):
        "its topics and users were not looked at: {why}",
        "未检查其主题和用户：{why}";
    lacks_users(group, names):
        "lacks users that {group} has, and refuses them: {names}",
        "缺少 {group} 拥有的用户，并会拒绝他们：{names}";
    lacks_groups(group, names):
        "lacks consumer groups that {group} has, and does not create them: {names}",
        "缺少 {group} 拥有的消费组，且不会自动创建：{names}";
    second_gateway(group):
        "serves MQTT or AMQP beside {group}, and shares no queue or session with it",
        "与 {group} 同时提供 MQTT 或 AMQP 服务，两者的队列和会话互不相通";
    lacks_topics(group, names):
        "lacks topics that {group} has: {names}",
        "缺少 {group} 拥有的主题：{names}";
    users_differ(group, names):
        "users or their rights differ from those in {group}: {names}",
        "用户或其权限与 {group} 中的不一致：{names}";
    groups_differ(group, names):
        "the settings of consumer groups differ from those in {group}: {names}",
        "消费组的设置与 {group} 中的不一致：{names}";
    topics_differ(group, names):
        "the attributes of topics differ from those in {group}: {names}",
        "主题的属性与 {group} 中的不一致：{names}";
    unwritable(directories):
        "it cannot write to {directories}",
        "无法写入 {directories}";
    archive_fails(failure):
        "it cannot use the archive: {failure}",
        "无法使用归档：{failure}";
    archive_behind(behind_s, behind_mib):
        "the archive is {behind_s} s and {behind_mib} MiB behind",
        "归档落后 {behind_s} 秒、{behind_mib} MiB";
    archive_unreadable(failure):
        "it cannot read archived messages: {failure}",
        "无法读取已归档的消息：{failure}";
    archive_unindexed(size_mib):
        "it still has to index {size_mib} MiB of the archive",
        "还需为 {size_mib} MiB 的归档建立索引";
    offload_blocked(obstacle):
        "archived segments stay on the disks: {obstacle}",
        "已归档的日志段仍留在磁盘上：{obstacle}";
    key_exposed(key):
        "the retired key {key} opens the key in use",
        "已停用的密钥 {key} 能解开正在使用的密钥";
    rehearsal():
        "it is a rehearsal of a restore, so nothing that it takes is archived",
        "这是一次恢复演练，其接收的内容不会被归档";
    archive_unseen(unseen_s):
        "it has not read from the archive for {unseen_s} s",
        "已有 {unseen_s} 秒未能读取归档";
    archive_damaged(flaw):
        "an archived object is lost, and the log no longer has it: {flaw}",
        "归档对象已丢失，日志中也不再有其内容：{flaw}";
    key_file_fails(failure):
        "it cannot renew its keys: {failure}",
        "无法更新密钥：{failure}";
    encryption_blocked(obstacle):
        "the group does not encrypt as its leader is configured: {obstacle}",
        "该组未按其主节点的配置加密：{obstacle}";
    unused_key(key):
        "its key file begins with key {key}, which the group does not use",
        "其密钥文件的第一个密钥是 {key}，该组并未使用它";
    other_archive(run):
        "it has another archive than the leader: run {run} is not there",
        "它的归档与主节点的不同：其中没有 run {run}";
    file_overridden(key, value, file):
        "{key}={value} is in effect, and the leader's file has {file}",
        "当前生效的是 {key}={value}，而主节点的配置文件中是 {file}";
    file_lacks_key(key, value, default):
        "{key}={value} stays in effect; the leader's file has {default} only by default, because it lacks the key",
        "{key}={value} 继续生效；主节点的配置文件缺少该配置项，{default} 只是默认值";
    keeps_less(key, own, longer):
        "keeps less than a group with the same topics: {key}={own} instead of {longer}",
        "保留的消息少于拥有相同主题的另一个组：{key}={own}，而非 {longer}";
    stalled(stalled_s):
        "has stored or applied nothing for {stalled_s} s, although entries wait",
        "有日志条目在等待，但已 {stalled_s} 秒没有写入或应用任何条目";
    getting_state(seconds):
        "is getting the group's state from the leader, and has applied nothing for {seconds} s",
        "正在从 leader 获取组的状态，已 {seconds} 秒没有应用任何条目";
    state_nearly_full(mib, mib_max):
        "its state has {mib} MiB; at {mib_max} MiB (stateBytesMax) nothing new can be created",
        "其状态已有 {mib} MiB；达到 {mib_max} MiB（stateBytesMax）后将无法新建任何对象";
    state_full(mib, mib_max):
        "refuses new topics, groups and sessions: its state has {mib} MiB, and stateBytesMax is {mib_max} MiB",
        "拒绝新建主题、消费组和会话：其状态已有 {mib} MiB，而 stateBytesMax 为 {mib_max} MiB";
    address_shared(address, other):
        "shares groupAddress {address} with {other}",
        "与 {other} 共用 groupAddress {address}";
    address_not_held(address, obstacle):
        "its leader cannot hold groupAddress {address}: {obstacle}",
        "其 Leader 无法持有 groupAddress {address}：{obstacle}";
    router_unreached(router):
        "loses pings or ARP requests to its router {router}",
        "发往网关 {router} 的 ping 或 ARP 请求有丢失";
    address_unreached(address, whom, why):
        "groupAddress {address} does not lead to it from {whom}: {why}",
        "从 {whom} 无法经 groupAddress {address} 访问该组：{why}";
    this_machine():
        "this machine",
        "本机";
    here_or_members():
        "here or from its members",
        "本机及组内节点";
    other_group_answers(group):
        "the group {group} answers there",
        "在该地址应答的是 {group} 组";
    out_of_reach():
        "runs, and its peers hear it, but this machine does not reach it",
        "正在运行，其他节点能收到它的消息，但本机无法访问它";
    misread_switches(keys):
        "its file seems to switch these on, but they count as false: {keys}",
        "配置文件似乎要开启这些配置项，但它们被当作 false：{keys}";
    producers():
        "producers",
        "生产者";
    consumers():
        "consumers",
        "消费者";
    group_closed(clients, perm):
        "is closed to {clients}: brokerPermission={perm}",
        "已对{clients}关闭：brokerPermission={perm}";
    topics_closed(clients, topics):
        "topics are closed to {clients}: {topics}",
        "这些主题已对{clients}关闭：{topics}";
    two_voters():
        "the group has two voters: it takes no sends when either is down",
        "该组只有两个投票成员：任何一个宕机都会停止接收消息";
    pool_full(pool, protocol, percent):
        "the {pool} pool of {protocol} is {percent} % full",
        "{protocol} 的 {pool} 资源池已用 {percent} %";
    pool_held(pool, protocol, percent, user, used, share):
        "the {pool} pool of {protocol} is {percent} % full; {user} holds {used} %, and may hold {share} %",
        "{protocol} 的 {pool} 资源池已用 {percent} %；{user} 占用 {used} %，最多可占用 {share} %";
    queue_stopped(queue, count):
        "the queue {queue} has stopped: {count} messages are unacked or wait to be dead-lettered",
        "队列 {queue} 已停止投递：{count} 条消息未确认或等待转入死信";
    group_absent():
        "it belongs to the cluster, and no member is registered: its queues are out of the routes",
        "它属于本集群，但没有任何成员注册：其队列已不在路由中";
    decommissioned():
        "it was closed and then stopped, so commands for the cluster leave it out",
        "它已关闭写入并正常停止，面向集群的命令会跳过它";
    lacks_broker_groups(names):
        "its routes lack broker groups that another name server has: {names}",
        "其路由缺少其他 NameServer 拥有的 Broker 组：{names}";
    remembers_no_groups():
        "it is RocketMQ's, and cannot say whether a group is down",
        "它来自 RocketMQ，无法告知是否有 Broker 组已停机";
    keeps_deleted(names):
        "still has what another group has deleted: {names}",
        "仍保留其他组已删除的内容：{names}";
}
