package org.raftmq.official;

import java.util.ArrayList;
import java.util.List;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.TopicConfig;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.remoting.RPCHook;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/** Clients of the cluster under test, with the settings that a failover test needs. */
final class Cluster {
    /** The number of broker groups. Each is led by another node. */
    static final int GROUPS = 3;
    /** For this time a client goes on sending to a dead leader. The default is 30 s. */
    private static final int ROUTE_POLL_MS = 1000;
    /** A client does not start if its first request for a route takes longer. The default is 3 s. */
    static final int ANSWER_MS = 30_000;

    /** What clients sign with, if the cluster has accounts. */
    static final String ACCESS_KEY = System.getenv("RAFTMQ_ACCESS_KEY");
    private static final String SECRET_KEY = System.getenv("RAFTMQ_SECRET_KEY");

    private final String nameServers;
    private int instances;

    Cluster(String nameServers) {
        this.nameServers = nameServers;
    }

    /** Signs a client's requests; null if the cluster has no accounts. */
    static RPCHook signer() {
        return ACCESS_KEY == null ? null : signer(SECRET_KEY);
    }

    static RPCHook signer(String secretKey) {
        return new AclClientRPCHook(new SessionCredentials(ACCESS_KEY, secretKey));
    }

    DefaultMQAdminExt admin() throws Exception {
        DefaultMQAdminExt admin = new DefaultMQAdminExt(signer(), ANSWER_MS);
        admin.setNamesrvAddr(nameServers);
        admin.setInstanceName("admin-" + instances++);
        admin.start();
        return admin;
    }

    DefaultMQProducer producer(String group) throws Exception {
        return started(new DefaultMQProducer(group, signer()));
    }

    TransactionMQProducer transactionProducer(String group, TransactionListener listener)
            throws Exception {
        TransactionMQProducer producer = new TransactionMQProducer(group, signer());
        producer.setTransactionListener(listener);
        // Brokers learn of a new producer from its heartbeat. The default is 30 s.
        producer.setHeartbeatBrokerInterval(ROUTE_POLL_MS);
        return started(producer);
    }

    /** Starts a producer with the settings that a failover test needs. */
    <P extends DefaultMQProducer> P started(P producer) throws Exception {
        producer.setNamesrvAddr(nameServers);
        producer.setInstanceName(producer.getProducerGroup() + "-" + instances++);
        producer.setPollNameServerInterval(ROUTE_POLL_MS);
        producer.setMqClientApiTimeout(ANSWER_MS);
        producer.setMaxMessageSize(16 << 20);
        producer.start();
        return producer;
    }

    /** A push consumer that begins at the first offset of each queue. The caller subscribes it. */
    DefaultMQPushConsumer consumer(String group) {
        return configured(new DefaultMQPushConsumer(
                group, signer(), new AllocateMessageQueueAveragely()));
    }

    DefaultMQPushConsumer configured(DefaultMQPushConsumer consumer) {
        consumer.setNamesrvAddr(nameServers);
        consumer.setInstanceName(consumer.getConsumerGroup() + "-" + instances++);
        consumer.setPollNameServerInterval(ROUTE_POLL_MS);
        consumer.setHeartbeatBrokerInterval(ROUTE_POLL_MS);
        consumer.setMqClientApiTimeout(ANSWER_MS);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setConsumeThreadMin(4);
        consumer.setConsumeThreadMax(4);
        return consumer;
    }

    /** Makes every consumer get all messages. The type's package differs between the versions. */
    static void broadcast(DefaultMQPushConsumer consumer) throws Exception {
        for (var method : DefaultMQPushConsumer.class.getMethods()) {
            if (method.getName().equals("setMessageModel")) {
                Class<?> model = method.getParameterTypes()[0];
                method.invoke(consumer, model.getEnumConstants()[0]);
                Cases.equal("BROADCASTING", consumer.getMessageModel().toString(), "model");
            }
        }
    }

    DefaultMQPullConsumer pullConsumer(String group) throws Exception {
        return pullConsumer(group, signer());
    }

    @SuppressWarnings("deprecation")
    DefaultMQPullConsumer pullConsumer(String group, RPCHook signer) throws Exception {
        DefaultMQPullConsumer consumer = new DefaultMQPullConsumer(group, signer);
        consumer.setNamesrvAddr(nameServers);
        consumer.setInstanceName(group + "-" + instances++);
        consumer.setMqClientApiTimeout(ANSWER_MS);
        consumer.start();
        return consumer;
    }

    /** A lite pull consumer. The caller subscribes or assigns queues, and starts it. */
    DefaultLitePullConsumer litePullConsumer(String group) {
        DefaultLitePullConsumer consumer = new DefaultLitePullConsumer(group, signer());
        consumer.setNamesrvAddr(nameServers);
        consumer.setInstanceName(group + "-" + instances++);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setMqClientApiTimeout(ANSWER_MS);
        // A pull without a message occupies a thread for as long as the broker holds it.
        consumer.setPullThreadNums(8);
        return consumer;
    }

    /** Creates a topic at the leader of each group, with this number of queues in all groups together. */
    static void createTopic(DefaultMQAdminExt admin, String topic, int queues) throws Exception {
        int each = queues / GROUPS;
        Cases.equal(queues, each * GROUPS, "queues");
        List<String> leaders = leaders(admin);
        Cases.equal(GROUPS, leaders.size(), "leaders");
        for (String leader : leaders) {
            admin.createAndUpdateTopicConfig(leader, new TopicConfig(topic, each, each, 6));
        }
    }

    static void awaitNothingLeft(
            long limitMs, DefaultMQAdminExt admin, String group, String topic, int queues)
            throws Exception {
        Cases.await(limitMs, "nothing left to consume", () -> {
            try {
                var progress = admin.examineConsumeStats(group, topic);
                return progress.getOffsetTable().size() == queues
                        && progress.computeTotalDiff() == 0;
            } catch (Exception notYet) {
                return false;
            }
        });
    }

    /** The addresses of the present leaders (broker id 0), as the name server knows them. */
    static List<String> leaders(DefaultMQAdminExt admin) throws Exception {
        List<String> leaders = new ArrayList<>();
        for (var broker : admin.examineBrokerClusterInfo().getBrokerAddrTable().values()) {
            String leader = broker.getBrokerAddrs().get(0L);
            if (leader != null) {
                leaders.add(leader);
            }
        }
        Cases.check(!leaders.isEmpty(), "the NameServer names a leader");
        return leaders;
    }
}
