package org.raftmq.official;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.client.producer.TransactionSendResult;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/** Transactions. The test's cluster asks producers about them after a second, and then every second. */
final class TransactionSuite {
    private static final int QUEUES = 3;
    private static final long LIMIT_MS = 60_000;

    private final Cluster cluster;
    private final String topic;
    private final String group;
    private final DefaultMQPushConsumer consumer;
    private Received received;

    TransactionSuite(Cluster cluster, String suffix) {
        this.cluster = cluster;
        this.topic = "OfficialTransactions_" + suffix;
        this.group = "OfficialTransactionProducer_" + suffix;
        this.consumer = cluster.consumer("OfficialTransactionConsumer_" + suffix);
    }

    /** Reports the outcome of a transaction at once or when the broker asks, and counts the questions. */
    private static final class Local implements TransactionListener {
        final Map<String, Integer> checks = new ConcurrentHashMap<>();
        private final LocalTransactionState atOnce;
        private final LocalTransactionState later;

        Local(LocalTransactionState atOnce, LocalTransactionState later) {
            this.atOnce = atOnce;
            this.later = later;
        }

        @Override
        public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
            return atOnce;
        }

        @Override
        public LocalTransactionState checkLocalTransaction(MessageExt message) {
            checks.merge(message.getTransactionId(), 1, Integer::sum);
            return later;
        }
    }

    void run(Cases cases) throws Exception {
        DefaultMQAdminExt admin = cluster.admin();
        Cluster.createTopic(admin, topic, QUEUES);
        admin.shutdown();
        received = Received.start(consumer, topic, "*");
        cases.run("transaction-commits", this::commits);
        cases.run("transaction-rolls-back", this::rollsBack);
        cases.run("transaction-is-checked", this::isChecked);
        cases.run("transaction-is-checked-after-its-sender-died", this::outlivesItsSender);
        consumer.shutdown();
    }

    private TransactionSendResult send(TransactionMQProducer producer, String body)
            throws Exception {
        Message message = new Message(topic, "tag", "key-" + body, body.getBytes(UTF_8));
        TransactionSendResult sent = producer.sendMessageInTransaction(message, null);
        Cases.equal(SendStatus.SEND_OK, sent.getSendStatus(), "status");
        Cases.equal(sent.getMsgId(), sent.getTransactionId(), "transaction id");
        return sent;
    }

    private void commits() throws Exception {
        Local local = new Local(LocalTransactionState.COMMIT_MESSAGE, LocalTransactionState.UNKNOW);
        TransactionMQProducer producer = cluster.transactionProducer(group, local);
        TransactionSendResult sent = send(producer, "committed");
        awaitOnly(sent);
        MessageExt message = received.byId.get(sent.getMsgId());
        Cases.equal("committed", new String(message.getBody(), UTF_8), "body");
        Cases.equal("key-committed", message.getKeys(), "keys");
        Cases.equal("tag", message.getTags(), "tags");
        Cases.equal(sent.getTransactionId(), message.getTransactionId(), "transaction id");
        producer.shutdown();
    }

    /** A message that is committed later arrives, so an earlier one would have arrived too. */
    private void rollsBack() throws Exception {
        LocalTransactionState rollback = LocalTransactionState.ROLLBACK_MESSAGE;
        TransactionMQProducer producer =
                cluster.transactionProducer(group, new Local(rollback, rollback));
        TransactionSendResult sent = send(producer, "rolled back");
        producer.shutdown();
        commits();
        Cases.check(!received.byId.containsKey(sent.getMsgId()), "nobody sees it");
    }

    private void isChecked() throws Exception {
        Local local = new Local(LocalTransactionState.UNKNOW, LocalTransactionState.COMMIT_MESSAGE);
        TransactionMQProducer producer = cluster.transactionProducer(group, local);
        TransactionSendResult sent = send(producer, "checked");
        awaitOnly(sent);
        Cases.check(local.checks.getOrDefault(sent.getTransactionId(), 0) > 0, "it was asked");
        producer.shutdown();
    }

    private void outlivesItsSender() throws Exception {
        LocalTransactionState unknown = LocalTransactionState.UNKNOW;
        TransactionMQProducer first =
                cluster.transactionProducer(group, new Local(unknown, unknown));
        TransactionSendResult sent = send(first, "orphaned");
        first.shutdown();
        Local local = new Local(unknown, LocalTransactionState.COMMIT_MESSAGE);
        TransactionMQProducer second = cluster.transactionProducer(group, local);
        // A producer sends heartbeats only to the brokers of topics to which it has sent something.
        second.send(new Message(topic, "of the second".getBytes(UTF_8)));
        awaitOnly(sent);
        Cases.check(local.checks.getOrDefault(sent.getTransactionId(), 0) > 0, "it was asked");
        second.shutdown();
    }

    private void awaitOnly(TransactionSendResult sent) throws Exception {
        received.awaitAll(Set.of(sent.getMsgId()), LIMIT_MS);
        Cases.equal(received.byId.size(), received.deliveries.get(), "each comes once");
    }
}
