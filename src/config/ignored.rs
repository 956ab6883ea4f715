//! RocketMQ keys that raftmq ignores, with the reason, so that they are not reported as typos.
//!
//! Invariant: no key is listed as both ignored and supported. A test checks this.

use super::{BrokerConfig, KeySpec, NamesrvConfig, Properties, ProxyConfig, Warning};

/// Keys that have no effect for the same reason.
#[derive(Debug, Clone, Copy)]
pub struct IgnoredKeys {
    /// Why the keys have no effect.
    pub reason: &'static str,
    /// Whether a user may rely on these keys, which warrants a warning.
    pub missed: bool,
    pub keys: &'static [&'static str],
}

/// Whether any server of raftmq reads this key, or knows it from RocketMQ.
pub(super) fn is_known(key: &str) -> bool {
    let read = [BrokerConfig::KEYS, NamesrvConfig::KEYS, ProxyConfig::KEYS].into_iter().flatten();
    let mut ignored = [BROKER_KEYS, NAMESRV_KEYS, PROXY_KEYS].into_iter().flatten();
    read.flat_map(KeySpec::names).any(|name| name == key)
        || ignored.any(|it| it.keys.contains(&key))
}

const TLS_FIXED_KEYS: IgnoredKeys = IgnoredKeys {
    reason: "a certificate is generated if none is configured, and client certificates are always verified",
    missed: false,
    keys: &["tls.test.mode.enable", "tls.server.authClient"],
};

const TLS_FILE: IgnoredKeys = IgnoredKeys {
    reason: "TLS settings belong in this file",
    missed: true,
    keys: &["tls.config.file"],
};

/// Ignored keys in proxy configuration files.
pub const PROXY_KEYS: &[IgnoredKeys] = &[TLS_FIXED_KEYS, TLS_FILE];

/// RocketMQ feature flags that are always enabled in raftmq.
const ALWAYS_ON: &[&str] = &[
    "brokerTopicEnable",
    "clusterTopicEnable",
    "enableCompaction",
    "litePullMessageEnable",
    "messageIndexEnable",
    "notifyConsumerIdsChangedEnable",
    "realTimeNotifyConsumerChange",
    "useServerSideResetOffset",
    "validateSystemTopicWhenUpdateTopic",
];

/// Decides from their values whether certain ignored broker keys warrant a warning.
pub(super) fn flag_relevant_keys(properties: &Properties, warnings: &mut [Warning]) {
    for warning in warnings {
        let Warning::NoEffect { key, missed, .. } = warning else { continue };
        let value = properties.get(key).unwrap_or_default();
        let is_off = !value.eq_ignore_ascii_case("true");
        match &**key {
            _ if value.is_empty() => *missed = false,
            "messageStorePlugIn" => {
                let is_tiered =
                    properties.get("tieredStorageLevel").is_some_and(|it| !it.is_empty());
                *missed = !(is_tiered && value.ends_with(".TieredMessageStore"));
            }
            key if ALWAYS_ON.contains(&key) => *missed = is_off,
            _ => {}
        }
    }
}

/// Ignored keys in broker configuration files.
pub const BROKER_KEYS: &[IgnoredKeys] = &[
    TLS_FIXED_KEYS,
    TLS_FILE,
    IgnoredKeys {
        reason: "no plug-in is loaded; tieredStorageLevel=NOT_IN_DISK turns tiered storage on",
        missed: true,
        keys: &["messageStorePlugIn"],
    },
    IgnoredKeys {
        reason: "the elected leader is the master, roles are not configured",
        missed: false,
        keys: &[
            "brokerId",
            "brokerRole",
            "brokerIP2",
            "haListenPort",
            "haMasterAddress",
            "haSendHeartbeatInterval",
            "haHousekeepingInterval",
            "haTransferBatchSize",
            "haMaxGapNotInSync",
            "haSlaveFallbehindMax",
            "slaveTimeout",
            "slaveReadEnable",
            "totalReplicas",
            "inSyncReplicas",
            "minInSyncReplicas",
            "allAckInSyncStateSet",
            "enableAutoInSyncReplicas",
            "offsetCheckInSlave",
            "duplicationEnable",
            "enableSlaveActingMaster",
            "enableRemoteEscape",
            "skipPreOnline",
            "brokerHeartbeatInterval",
            "brokerNotActiveTimeoutMillis",
            "sendHeartbeatTimeoutMillis",
            "enableControllerMode",
            "controllerAddr",
            "syncBrokerMetadataPeriod",
            "checkSyncStateSetPeriod",
            "syncControllerMetadataPeriod",
            "isEnableBatchPush",
            "enableBatchPush",
        ],
    },
    IgnoredKeys {
        reason: "work is spread over the runtime's own threads",
        missed: false,
        keys: &[
            "sendMessageThreadPoolNums",
            "putMessageFutureThreadPoolNums",
            "pullMessageThreadPoolNums",
            "litePullMessageThreadPoolNums",
            "ackMessageThreadPoolNums",
            "processReplyMessageThreadPoolNums",
            "queryMessageThreadPoolNums",
            "adminBrokerThreadPoolNums",
            "clientManageThreadPoolNums",
            "consumerManageThreadPoolNums",
            "heartbeatThreadPoolNums",
            "endTransactionThreadPoolNums",
            "loadBalanceProcessorThreadPoolNums",
            "recoverThreadPoolNums",
            "serverWorkerThreads",
            "serverSelectorThreads",
            "serverCallbackExecutorThreads",
            "useEpollNativeSelector",
            "serverPooledByteBufAllocatorEnable",
            "clientWorkerThreads",
            "useReentrantLockWhenPutMessage",
            "useABSLock",
            "topicQueueLockNum",
            "asyncSendEnable",
        ],
    },
    IgnoredKeys {
        reason: "requests are bounded by connection and by memory instead",
        missed: false,
        keys: &[
            "putThreadPoolQueueCapacity",
            "litePullThreadPoolQueueCapacity",
            "ackThreadPoolQueueCapacity",
            "replyThreadPoolQueueCapacity",
            "queryThreadPoolQueueCapacity",
            "clientManagerThreadPoolQueueCapacity",
            "consumerManagerThreadPoolQueueCapacity",
            "heartbeatThreadPoolQueueCapacity",
            "endTransactionPoolQueueCapacity",
            "adminBrokerThreadPoolQueueCapacity",
            "loadBalanceThreadPoolQueueCapacity",
            "waitTimeMillsInSendQueue",
            "waitTimeMillsInPullQueue",
            "waitTimeMillsInLitePullQueue",
            "waitTimeMillsInHeartbeatQueue",
            "waitTimeMillsInTransactionQueue",
            "waitTimeMillsInAckQueue",
            "brokerFastFailureEnable",
            "osPageCacheBusyTimeOutMills",
            "serverOnewaySemaphoreValue",
            "serverAsyncSemaphoreValue",
            "serverSocketSndBufSize",
            "serverSocketRcvBufSize",
            "serverSocketBacklog",
        ],
    },
    IgnoredKeys {
        reason: "the replicated log has storage rules of its own",
        missed: false,
        keys: &[
            "storePathConsumeQueue",
            "storePathIndex",
            "storeCheckpoint",
            "abortFile",
            "storeType",
            "mappedFileSizeConsumeQueue",
            "mapedFileSizeConsumeQueue",
            "flushIntervalCommitLog",
            "flushCommitLogTimed",
            "flushCommitLogLeastPages",
            "flushCommitLogThoroughInterval",
            "commitIntervalCommitLog",
            "commitCommitLogLeastPages",
            "commitCommitLogThoroughInterval",
            "flushIntervalConsumeQueue",
            "flushConsumeQueueLeastPages",
            "flushConsumeQueueThoroughInterval",
            "flushConsumerOffsetInterval",
            "flushConsumerOffsetHistoryInterval",
            "flushDelayOffsetInterval",
            "consumerOffsetUpdateVersionStep",
            "delayOffsetUpdateVersionStep",
            "configManagerVersion",
            "syncFlushTimeout",
            "putMessageTimeout",
            "transientStorePoolEnable",
            "transientStorePoolSize",
            "fastFailIfNoBufferInStorePool",
            "warmMapedFileEnable",
            "flushLeastPagesWhenWarmMapedFile",
            "deleteCommitLogFilesInterval",
            "deleteConsumeQueueFilesInterval",
            "deleteFileBatchMax",
            "destroyMapedFileIntervalForcibly",
            "redeleteHangedFileInterval",
            "replicasPerDiskPartition",
            "checkCRCOnRecover",
            "enabledAppendPropCRC",
            "forceVerifyPropCRC",
            "recoverConcurrently",
            "dispatchCqThreads",
            "enableAsyncReput",
            "enableBuildConsumeQueueConcurrently",
            "messageIndexEnable",
            "maxHashSlotNum",
            "maxIndexNum",
            "messageIndexSafe",
            "transferMsgByHeap",
            "dataReadAheadEnable",
            "diskFallRecorded",
        ],
    },
    IgnoredKeys {
        reason: "pulls are limited the same way from memory and from disk",
        missed: false,
        keys: &[
            "maxTransferBytesOnMessageInDisk",
            "maxTransferCountOnMessageInDisk",
            "maxFilterMessageSize",
            "travelCqFileNumWhenGetMessage",
        ],
    },
    IgnoredKeys {
        reason: "a registration is always complete and uncompressed",
        missed: false,
        keys: &[
            "compressedRegister",
            "forceRegister",
            "enableSingleTopicRegister",
            "enableSplitRegistration",
            "splitRegistrationSize",
            "compatibleWithOldNameSrv",
            "updateNameServerAddrPeriod",
        ],
    },
    IgnoredKeys {
        reason: "this behaviour is fixed in raftmq",
        missed: false,
        keys: &[
            "clusterTopicEnable",
            "brokerTopicEnable",
            "enableCompaction",
            "notifyConsumerIdsChangedEnable",
            "realTimeNotifyConsumerChange",
            "litePullMessageEnable",
            "useServerSideResetOffset",
            "validateSystemTopicWhenUpdateTopic",
            "maxTopicLength",
            "rocketmqHome",
            "regionId",
            "brokerConfigPath",
            "configBlackList",
        ],
    },
    IgnoredKeys {
        reason: "messages are delivered at the millisecond that they name",
        missed: false,
        keys: &["timerPrecisionMs"],
    },
    IgnoredKeys {
        reason: "raftmq does not store transaction outcomes as messages",
        missed: false,
        keys: &["transactionOpMsgMaxSize", "transactionOpBatchInterval"],
    },
    IgnoredKeys {
        reason: "this timeout is fixed in raftmq",
        missed: true,
        keys: &["channelExpiredTimeout", "subscriptionExpiredTimeout", "forwardTimeout"],
    },
    IgnoredKeys {
        reason: "this broker does not support it",
        missed: true,
        keys: &[
            "fetchNamesrvAddrByAddressServer",
            "fetchNameSrvAddrByDnsLookup",
            "enableCalcFilterBitMap",
            "expectConsumerNumUseFilter",
            "maxErrorRateOfBloomFilter",
            "filterDataCleanTimeSpan",
            "filterSupportRetry",
            "enableScheduleMessageStats",
            "enableScheduleAsyncDeliver",
            "storeReplyMessageEnable",
            "rejectPullConsumerEnable",
            "disableConsumeIfConsumerReadSlowly",
            "consumerFallbehindThreshold",
            "lockInStrictMode",
            "enableMixedMessageType",
            "startAcceptSendRequestTimeStamp",
            "serverLoadBalancerEnable",
            "defaultMessageRequestMode",
            "defaultPopShareQueueNum",
            "defaultQueryMaxNum",
            "maxMsgsNumBatch",
            "enableConsumeQueueExt",
            "bitMapLengthConsumeQueueExt",
            "compactionScheduleInternal",
            "compactionThreadNum",
            "maxOffsetMapSize",
            "coldDataFlowControlEnable",
            "cgColdReadThreshold",
            "globalColdReadThreshold",
            "metricsGrpcExporterTarget",
            "metricsGrpcExporterHeader",
            "metricGrpcExporterTimeOutInMills",
            "metricGrpcExporterIntervalInMills",
            "metricLoggingExporterIntervalInMills",
            "metricsLabel",
            "metricsInDelta",
            "metricsOtelCardinalityLimit",
            "aclEnable",
            "authenticationProvider",
            "authenticationMetadataProvider",
            "authenticationStrategy",
            "authorizationProvider",
            "authorizationMetadataProvider",
            "authorizationStrategy",
            "authConfigPath",
            "migrateAuthFromV1Enabled",
        ],
    },
];

/// Ignored keys in name server configuration files.
pub const NAMESRV_KEYS: &[IgnoredKeys] = &[
    TLS_FIXED_KEYS,
    TLS_FILE,
    IgnoredKeys {
        reason: "work is spread over the runtime's own threads",
        missed: false,
        keys: &[
            "clientRequestThreadPoolNums",
            "defaultThreadPoolNums",
            "clientRequestThreadPoolQueueCapacity",
            "defaultThreadPoolQueueCapacity",
            "unRegisterBrokerQueueCapacity",
            "serverWorkerThreads",
            "serverSelectorThreads",
            "serverCallbackExecutorThreads",
            "serverOnewaySemaphoreValue",
            "serverAsyncSemaphoreValue",
            "useEpollNativeSelector",
            "serverSocketSndBufSize",
            "serverSocketRcvBufSize",
            "serverSocketBacklog",
        ],
    },
    IgnoredKeys {
        reason: "groups elect their leader themselves",
        missed: false,
        keys: &["supportActingMaster", "notifyMinBrokerIdChanged", "enableControllerInNamesrv"],
    },
    IgnoredKeys {
        reason: "this name server does not support it",
        missed: true,
        keys: &["clusterTest", "productEnvName"],
    },
    IgnoredKeys {
        reason: "this behaviour is fixed in raftmq",
        missed: false,
        keys: &["rocketmqHome", "configStorePath", "configBlackList"],
    },
    IgnoredKeys {
        reason: "the brokers decide what users may do",
        missed: false,
        keys: &["authorizationEnabled", "authorizationWhitelist"],
    },
];
