//! What `doctor` advises. The Chinese is model-written.

texts! {
    or_recover(advice):
        "{advice}. If a majority is lost for good, see raftmq recover",
        "{advice}。如果多数成员已永久丢失，请参阅 raftmq recover";
    ended(exit_code, cause):
        "it ended with exit code {exit_code}, because {cause}",
        "进程以退出码 {exit_code} 结束，原因是{cause}";
    start_it():
        "start it; its own log says why it ended",
        "请启动它；它的日志记录了结束的原因";
    look_for_freeze():
        "its process is frozen or overloaded, or the network drops its packets: look at its machine, and kill a \
         frozen process",
        "进程已冻结或过载，或者网络在丢包：请检查该机器，并终止冻结的进程";
    sign():
        "set RAFTMQ_ACCESS_KEY and RAFTMQ_SECRET_KEY to a user with the right Get on the cluster",
        "请将 RAFTMQ_ACCESS_KEY 和 RAFTMQ_SECRET_KEY 设为拥有集群 Get 权限的用户";
    run_from_trusted():
        "run this on the server's machine, sign as a user if the site has accounts, or add this machine to \
         trustedNetworks in the server's file and restart it",
        "请在服务器所在的机器上运行；若已启用账号，请以用户身份签名；或将本机加入该服务器配置文件的 trustedNetworks 并重启";
    check_trust():
        "see that --tls and --tlsTrustCertPath fit its keys tls.server.*, and that its certificate is valid",
        "请确认 --tls 和 --tlsTrustCertPath 与其 tls.server.* 配置相符，且证书有效";
    add_tls_or_room():
        "with tls.server.mode=enforcing, add --tls; otherwise raise the hard limit on open files (LimitNOFILE of \
         systemd, ulimit -Hn) or serverConnectionsMax",
        "若设置了 tls.server.mode=enforcing，请加上 --tls；否则请提高打开文件数的硬限制（systemd 的 LimitNOFILE、ulimit -Hn）或 \
         serverConnectionsMax";
    start_brokers_or_sign():
        "start the brokers. To see more, sign with the keys of innerClientAuthenticationCredentials",
        "请启动 Broker。如需更多信息，请使用 innerClientAuthenticationCredentials 的密钥签名";
    start_name_server():
        "start it, or name the other name servers with -n: clients need one to find brokers",
        "请启动它，或用 -n 指定其他 NameServer：没有 NameServer，客户端找不到 Broker";
    start_or_remove_name_server():
        "start it or the broker that hosts it, or take it out of namesrvAddr everywhere",
        "请启动它或内置它的 Broker，或将它从所有 namesrvAddr 中移除";
    start_brokers():
        "start the brokers, and see that their namesrvAddr names these name servers",
        "请启动 Broker，并确认其 namesrvAddr 指向这些 NameServer";
    run_three():
        "for data that must survive, run groups of three (addMember; docs/start/master-slave.md)",
        "对不能丢失的数据，请使用三个成员的组（addMember；docs/start/master-slave.md）";
    finish_retirement(group):
        "raftmq admin retireBrokerGroup -g {group} says when it may go",
        "raftmq admin retireBrokerGroup -g {group} 会告知何时可以下线";
    wait_for_drain():
        "wait for drainTimeoutMs, or send a second signal",
        "请等待 drainTimeoutMs，或再发送一次信号";
    watch_syncs():
        "if this lasts, look at its disk and at raftmq_log_sync_seconds",
        "若持续如此，请检查其磁盘和 raftmq_log_sync_seconds";
    check_peer_network():
        "check the network between their ports in dLegerPeers, and their keys tls.peer.*, trustedNetworks and \
         innerClientAuthenticationCredentials; their logs say what fails",
        "请检查 dLegerPeers 中各端口之间的网络，以及 tls.peer.*、trustedNetworks 和 innerClientAuthenticationCredentials \
         配置；日志记录了失败的原因";
    wait_for_election():
        "an election takes about a second; if there is still no leader, run raftStatus and check that the members \
         reach each other on the ports in dLegerPeers",
        "选举约需一秒；若仍没有主节点，请运行 raftStatus，并检查成员之间能否通过 dLegerPeers 中的端口连接";
    report_bug():
        "this must never happen: stop the clients, keep the members' directories, and report it",
        "这种情况绝不应发生：请停止客户端，保留各成员的目录，并报告此问题";
    start_other_members():
        "start all other members: it needs an answer from each of them",
        "请启动其他所有成员：它需要每个成员的答复";
    recover_or_restore():
        "all voters run. If this lasts, too many have lost their logs: bring back a lost directory, or stop them and \
         run raftmq recover on the best log, or raftmq restore if none has one (docs/recover/recovery.md)",
        "所有投票成员都在运行。若持续如此，说明丢失日志的成员过多：请找回丢失的目录，或停止各成员后对最新的日志运行 raftmq recover；若都没有日志，请运行 \
         raftmq restore（docs/recover/recovery.md）";
    watch_lag():
        "it is catching up, or its disk or network is too slow: run this again, the number must fall",
        "它正在追赶，或其磁盘或网络太慢：请再次运行，该数字应当下降";
    synchronize_clock():
        "synchronize it with NTP: the group uses the other members' clocks, until one more is wrong",
        "请用 NTP 同步：在另一个时钟也出错之前，该组使用其他成员的时钟";
    synchronize_both_clocks():
        "synchronize both clocks with NTP: delays and retention depend on the clocks of most members",
        "请用 NTP 同步这两个时钟：延时和保留期取决于多数成员的时钟";
    free_space():
        "free space; only if du shows that the store fills the disk, lower fileReservedTime or \
         diskMaxUsedSpaceRatio: see docs/operate/disks.md",
        "请释放空间；仅当 du 显示磁盘被存储目录占满时，才调低 fileReservedTime 或 diskMaxUsedSpaceRatio：参见 docs/operate/disks.md";
    enlarge_disk():
        "free space or enlarge the disk; if du shows that the store fills it, lower fileReservedTime",
        "请释放空间或扩容磁盘；若 du 显示磁盘被存储目录占满，请调低 fileReservedTime";
    raise_connection_limit():
        "raise the hard limit on open files (LimitNOFILE of systemd, ulimit -Hn) or serverConnectionsMax, or \
         spread the clients over more groups",
        "请提高打开文件数的硬限制（systemd 的 LimitNOFILE、ulimit -Hn）或 serverConnectionsMax，或将客户端分散到更多的组";
    align_subscriptions():
        "give all members the same subscriptions, or those with others another group: until then each member skips \
         messages that only the others want",
        "请让所有成员的订阅一致，或为订阅不同的成员使用另一个消费组：在此之前，每个成员都会跳过只有其他成员需要的消息";
    raise_dedup_keys():
        "raise dedupKeysMax, about 80 bytes of memory each, or lower dedupWindowMs",
        "请调高 dedupKeysMax（每个约占 80 字节内存），或调低 dedupWindowMs";
    raise_memory_limit():
        "raise the container's memory limit or the unit's MemoryMax, or lower memoryBudgetBytes",
        "请调高容器的内存限制或服务的 MemoryMax，或调低 memoryBudgetBytes";
    align_files():
        "make their files equal and restart the members one after the other",
        "请使配置文件一致，并逐个重启成员";
    release_or_enlarge():
        "do that, or enlarge the disk",
        "请按上述提示处理，或扩大磁盘";
    end_hold():
        "raftmq admin endRetentionHold lets them expire by their own timestamps",
        "raftmq admin endRetentionHold 可让消息按自身的时间戳过期";
    supply_segments():
        "it fetches them by itself once a member or the archive that has them answers; remove a member that is gone",
        "拥有这些段的成员或归档一旦响应，它会自行获取；请移除不再返回的成员";
    see_lost_segments():
        "raftmq admin auditLog names the consumer groups that had not read them; find out who deleted the files",
        "raftmq admin auditLog 会列出尚未读取这些消息的消费组；请查明是谁删除了文件";
    rewind_time():
        "correct the clocks, or if they are right, run raftmq admin rewindTime",
        "请校正时钟；若时钟正确，请运行 raftmq admin rewindTime";
    set_archive():
        "give it the tieredStoreFilePath or objectStoreBucket of the others, and restart it",
        "请为它配置与其他成员相同的 tieredStoreFilePath 或 objectStoreBucket，然后重启";
    raise_level():
        "the leader raises it after featureLevelRaiseAfterMs; raftmq admin raiseFeatureLevel does so at once",
        "主节点会在 featureLevelRaiseAfterMs 之后提升级别；raftmq admin raiseFeatureLevel 可立即提升";
    finish_upgrade():
        "upgrade the other members too: features of the newer version wait for them",
        "请同时升级其他成员：新版本的特性要等它们升级后才可用";
    restrict_access():
        "list only networks that you trust in trustedNetworks, or switch accounts on with authenticationEnabled and \
         authorizationEnabled (docs/deploy/security.md)",
        "请在 trustedNetworks 中只列出可信的网络，或通过 authenticationEnabled 和 authorizationEnabled \
         启用账号（docs/deploy/security.md）";
    trust_or_use_accounts():
        "if they are yours, add their networks to trustedNetworks and restart the servers, or give them accounts; \
         /metrics always needs trustedNetworks (docs/deploy/security.md)",
        "若这些客户端是你的，请将其网络加入 trustedNetworks 并重启服务器，或为其分配账号；/metrics 始终需要 \
         trustedNetworks（docs/deploy/security.md）";
    align_secrets():
        "give all members the same innerClientAuthenticationCredentials, and restart those that differ; without that \
         key, the secret is the password in initAuthenticationUser",
        "请为所有成员配置相同的 innerClientAuthenticationCredentials，并重启配置不同的成员；未设置该项时，密钥为 \
         initAuthenticationUser 中的密码";
    renew_certificate():
        "write a new certificate over the old file: the member uses it within a second, without a restart",
        "请用新证书覆盖旧文件：成员会在一秒内启用，无需重启";
    delete_users():
        "delete the users that are not needed (raftmq admin deleteUser): nobody notices when such a secret is stolen",
        "请删除不需要的用户（raftmq admin deleteUser）：这类密钥被盗时无人察觉";
    accept_standby_lag():
        "so much would be lost with the voters' site",
        "如果投票成员所在的站点丢失，这部分数据将会丢失";
    check_standby():
        "check the standby, and the network between the sites",
        "请检查该备用成员以及站点之间的网络";
    watch_learners():
        "raftStatus shows how far the learners are; removeMember with a learner's name takes the change back",
        "raftStatus 显示学习者的进度；对学习者执行 removeMember 可撤销变更";
    replace_member(minutes, new, group, name):
        "it has been gone for {minutes} minutes; if its machine is lost, start {new} with raftJoinsGroup=true and \
         run raftmq admin replaceMember -g {group} -m {name} --with {new}-HOST:PORT",
        "它已离线 {minutes} 分钟；若机器已丢失，请以 raftJoinsGroup=true 启动 {new}，并运行 raftmq admin replaceMember -g {group} -m \
         {name} --with {new}-HOST:PORT";
    keep_fenced_directory():
        "keep its directory: it may be the last copy. raftmq inspect --lost-after exports its messages. If the \
         other history was abandoned, run forgetHistory and restart it, or raftmq recover --unfence",
        "请保留其目录：它可能是最后一份副本。raftmq inspect --lost-after 可导出其消息。若另一历史已被放弃，请运行 forgetHistory 后重启它，或运行 raftmq recover \
         --unfence";
    choose_history():
        "compare the directories with raftmq inspect, stop the members that are not wanted, and move their \
         directories aside",
        "请用 raftmq inspect 比较各目录，停止不需要的成员，并将其目录移到别处保留";
    correct_keys():
        "its log says why at each start: correct or remove the keys, and see that its disk holds the messages of \
         fileReservedTime",
        "每次启动时日志都会说明原因：请更正或删除这些配置项，并确认磁盘能容纳 fileReservedTime 内的消息";
    set_attributes_again():
        "reserve.time and cleanup.policy count once they are set again with raftmq admin updateTopic -a \
         +KEY=VALUE; remove an attribute with -a -KEY",
        "用 raftmq admin updateTopic -a +KEY=VALUE 重新设置后，reserve.time 和 cleanup.policy 才会生效；可用 -a -KEY 删除属性";
    look_at_message(topic, name, queue_id, offset):
        "look at it with raftmq admin queryMsgByOffset -t {topic} -b {name} -i {queue_id} -o {offset}, and mend \
         the consumer; resetOffsetByTime with a queue and an offset passes it",
        "请用 raftmq admin queryMsgByOffset -t {topic} -b {name} -i {queue_id} -o {offset} 查看该消息并修复消费者；用 \
         resetOffsetByTime 指定队列和位点可跳过它";
    wait_for_repair():
        "the member now asks its peers for a sound copy: run this again. If it stays, start the other members, or \
         see raftmq inspect",
        "该成员正在向其他成员请求完好的副本：请再次运行。若问题仍在，请启动其他成员，或参阅 raftmq inspect";
    grant_list():
        "that takes the right List on the cluster, and on all topics and groups",
        "这需要集群以及所有主题和消费组的 List 权限";
    copy_catalog(group, other):
        "raftmq admin addBrokerGroup -g {group} --from {other} copies what it lacks",
        "raftmq admin addBrokerGroup -g {group} --from {other} 可复制缺少的内容";
    keep_one_gateway():
        "set mqttPort and amqpPort in one broker group only",
        "请只在一个 Broker 组中设置 mqttPort 和 amqpPort";
    set_for_cluster(commands):
        "run syncBrokerGroup for the group that missed a change, or set them with -c: {commands}",
        "请对错过变更的组运行 syncBrokerGroup，或用 -c 统一设置：{commands}";
    mount_disk():
        "mount the disk or correct its permissions, and restart the member",
        "请挂载该磁盘或修正其权限，然后重启该成员";
    repair_archive():
        "mend the store or the keys objectStore* and tieredStoreFilePath: until then a restore lacks the newest \
         entries",
        "请修复存储，或修正配置项 objectStore* 与 tieredStoreFilePath：在此之前，恢复时会缺少最新的条目";
    allow_writes():
        "let the broker's user write there; under systemd, add the directory to ReadWritePaths: see \
         docs/deploy/deployment.md",
        "请允许 Broker 的用户写入该目录；使用 systemd 时，请将其加入 ReadWritePaths：参见 docs/deploy/deployment.md";
    speed_up_archive():
        "see that the store takes data as fast as it is sent: segments stay on the disks meanwhile",
        "请确保存储的写入速度跟得上发送速度：其间日志段会留在磁盘上";
    repair_archive_reads():
        "mend the store or this member's settings: consumers of those messages wait",
        "请修复存储或该成员的配置：这些消息的消费者正在等待";
    lead_elsewhere():
        "let another member lead until then: this one cannot serve those messages",
        "在此之前请让其他成员担任主节点：该成员无法提供这些消息";
    allow_offload():
        "give all members the same archive and the newest feature level, before the disks fill",
        "请在磁盘写满之前，让所有成员使用同一归档和最新的特性级别";
    replace_master_key():
        "replace the master key, and then the passwords of all users (docs/deploy/encryption.md)",
        "请更换主密钥，然后更换所有用户的密码（docs/deploy/encryption.md）";
    restore_for_real():
        "for real use, restore again without --rehearse",
        "如需正式使用，请去掉 --rehearse 重新恢复";
    check_archive_mount():
        "see whether the store or its mount hangs",
        "请检查存储或其挂载是否无响应";
    verify_backup():
        "raftmq backup verify names all such objects and their messages",
        "raftmq backup verify 会列出所有此类对象及其消息";
    correct_key_file():
        "correct the file: the member will not start with it",
        "请修正该文件：否则该成员将无法启动";
    align_key_files():
        "give all members the same key file and the newest feature level",
        "请让所有成员使用同一密钥文件和最新的特性级别";
    align_archives():
        "give all members the same tieredStoreFilePath or objectStoreBucket, and check their mounts",
        "请让所有成员使用相同的 tieredStoreFilePath 或 objectStoreBucket，并检查挂载";
    write_setting():
        "write the value into all files, or change it with updateBrokerConfig",
        "请将该值写入所有配置文件，或用 updateBrokerConfig 修改";
    align_retention():
        "set it for the whole cluster with updateBrokerConfig -c",
        "请用 updateBrokerConfig -c 为整个集群设置";
    look_at_disk():
        "its disk hangs or is full: look at dmesg, iostat and df on its machine",
        "其磁盘卡住或已满：请在该机器上查看 dmesg、iostat 和 df";
    await_state():
        "wait as long as the link needs for raftmq_state_bytes; if it takes longer, the leader's log says why",
        "请等待链路传完 raftmq_state_bytes 的数据量；若耗时更长，leader 的日志会说明原因";
    shrink_state():
        "delete unused topics, groups and retained messages, or raise stateBytesMax; see docs/deploy/limits.md",
        "请删除不再使用的主题、消费组和保留消息，或调高 stateBytesMax；参见 docs/deploy/limits.md";
    reach_address():
        "check the address, the firewalls and any load balancer. If only clients can reach it, set \
         groupAddressCheckEnable=false",
        "请检查该地址、防火墙和负载均衡器。如果只有客户端能访问它，请设置 groupAddressCheckEnable=false";
    separate_addresses():
        "give each group its own groupAddress",
        "请为每个组设置独立的 groupAddress";
    free_address():
        "start all voters with the same file, and an address that nobody else uses",
        "请用相同的配置文件启动所有投票节点，并使用未被占用的地址";
    allow_pings():
        "check its link and MTU, and allow pings: without them, a leader that a firewall cuts off from its \
         clients keeps leading",
        "请检查链路和 MTU，并放通 ping：否则被防火墙与客户端隔断的 Leader 不会让位";
    check_client_network():
        "check the network between this machine and its listenPort, and its brokerIP1",
        "请检查本机到其 listenPort 的网络，以及它的 brokerIP1";
    write_true():
        "write only true after the equals sign, without quotes or a comment, and restart it",
        "等号后只写 true，不加引号或注释，然后重启该成员";
    open_group(address):
        "raftmq admin updateBrokerConfig -b {address} -k brokerPermission -v 6 opens it",
        "可用 raftmq admin updateBrokerConfig -b {address} -k brokerPermission -v 6 重新开放";
    open_topics():
        "raftmq admin updateTopicPerm -p 6 opens them",
        "可用 raftmq admin updateTopicPerm -p 6 重新开放";
    free_pool():
        "delete what is unused, or for state and memory raise gatewayStateBytesMax; see docs/deploy/limits.md",
        "删除不再使用的内容；对于 state 和 memory 可调高 gatewayStateBytesMax；参见 docs/deploy/limits.md";
    settle_deliveries():
        "have its consumers ack, or free its dead-letter target; purgeQueue drops waiting messages and dead \
         letters",
        "让消费者确认消息，或疏通其死信目标；purgeQueue 会丢弃等待中的消息和死信";
    forget_group(group):
        "raftmq admin forgetHistory -g {group} removes it from the name servers",
        "raftmq admin forgetHistory -g {group} 可将其从 NameServer 中移除";
    start_or_forget_group(group):
        "start its members; if it is gone for good, run raftmq admin forgetHistory -g {group}",
        "请启动它的成员；若它已永久下线，请运行 raftmq admin forgetHistory -g {group}";
    list_name_server():
        "add it to namesrvAddr of those groups, and check that their members reach it",
        "请把它加入这些组的 namesrvAddr，并确认其成员能够访问它";
    count_groups():
        "check that clusterList shows every group before you change the cluster with -c",
        "用 -c 修改集群之前，请确认 clusterList 列出了所有组";
    sync_group(group):
        "raftmq admin syncBrokerGroup -g {group} shows the changes that it has missed",
        "raftmq admin syncBrokerGroup -g {group} 可列出它错过的变更";
}
