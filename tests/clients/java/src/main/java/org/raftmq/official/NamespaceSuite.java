package org.raftmq.official;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.RequestCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.client.utils.MessageUtil;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/** Clients of two namespaces that use the same names for topics and groups. */
@SuppressWarnings("deprecation")
final class NamespaceSuite {
    private static final String OURS = "tenant-a";
    private static final String THEIRS = "tenant-b";
    private static final long LIMIT_MS = 60_000;

    private final Cluster cluster;
    private final String topic;
    private final String group;
    private DefaultMQProducer producer;

    NamespaceSuite(Cluster cluster, String suffix) {
        this.cluster = cluster;
        this.topic = "OfficialNamespaced_" + suffix;
        this.group = "OfficialNamespacedGroup_" + suffix;
    }

    void run(Cases cases) throws Exception {
        producer = cluster.started(within(OURS, producer()));
        cases.run("namespaces-keep-messages-apart", this::apart);
        cases.run("namespace-retries-and-dead-letters", this::retried);
        cases.run("namespace-transaction-is-checked", this::checked);
        cases.run("namespace-reply-arrives", this::replied);
        producer.shutdown();
    }

    /** Of 5.x clients the new kind of namespace as well, which adds fields to each request. */
    private static <C extends ClientConfig> C within(String namespace, C client) throws Exception {
        client.setNamespace(namespace);
        for (var method : ClientConfig.class.getMethods()) {
            if (method.getName().equals("setNamespaceV2")) {
                method.invoke(client, namespace);
            }
        }
        return client;
    }

    private DefaultMQProducer producer() {
        return new DefaultMQProducer(group, Cluster.signer());
    }

    private Message message(String tag) {
        return new Message(topic, tag, tag.getBytes(UTF_8));
    }

    private void apart() throws Exception {
        DefaultMQProducer other = cluster.started(within(THEIRS, producer()));
        SendResult ours = producer.send(message("Ours"));
        SendResult theirs = other.send(message("Theirs"));
        DefaultMQPushConsumer ourConsumer = within(OURS, cluster.consumer(group));
        DefaultMQPushConsumer theirConsumer = within(THEIRS, cluster.consumer(group));
        Received byUs = Received.start(ourConsumer, topic, "*");
        Received byThem = Received.start(theirConsumer, topic, "*");
        byUs.awaitAll(Set.of(ours.getMsgId()), LIMIT_MS);
        byThem.awaitAll(Set.of(theirs.getMsgId()), LIMIT_MS);
        Cases.equal(1, byUs.byId.size(), "our messages");
        Cases.equal(1, byThem.byId.size(), "their messages");
        Cases.equal(topic, byUs.byId.get(ours.getMsgId()).getTopic(), "topic");
        ourConsumer.shutdown();
        theirConsumer.shutdown();
        other.shutdown();
    }

    private void retried() throws Exception {
        String failing = group + "_failing";
        DefaultMQPushConsumer consumer = within(OURS, cluster.consumer(failing));
        consumer.setMaxReconsumeTimes(1);
        // The client changes the message when it sends it back.
        Map<Integer, String> topics = new ConcurrentHashMap<>();
        consumer.subscribe(topic, "Fails");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, _) -> {
            topics.put(messages.getFirst().getReconsumeTimes(), messages.getFirst().getTopic());
            return ConsumeConcurrentlyStatus.RECONSUME_LATER;
        });
        consumer.start();
        SendResult sent = producer.send(message("Fails"));
        Cases.await(LIMIT_MS, "the second attempt", () -> topics.containsKey(1));
        DefaultMQPushConsumer reader = within(OURS, cluster.consumer(failing + "_dead"));
        Received dead = Received.start(reader, "%DLQ%" + failing, "*");
        dead.awaitAll(Set.of(sent.getMsgId()), LIMIT_MS);
        Cases.equal(Map.of(0, topic, 1, topic), topics, "topics of both attempts");
        reader.shutdown();
        consumer.shutdown();
    }

    private void checked() throws Exception {
        TransactionMQProducer sender =
                new TransactionMQProducer(group + "_transactions", Cluster.signer());
        sender.setTransactionListener(new TransactionListener() {
            @Override
            public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
                return LocalTransactionState.UNKNOW;
            }

            @Override
            public LocalTransactionState checkLocalTransaction(MessageExt message) {
                boolean known = message.getTopic().equals(topic);
                return known ? LocalTransactionState.COMMIT_MESSAGE : LocalTransactionState.UNKNOW;
            }
        });
        sender.setHeartbeatBrokerInterval(1_000);
        cluster.started(within(OURS, sender));
        String id = sender.sendMessageInTransaction(message("Checked"), null).getMsgId();
        DefaultMQPushConsumer consumer = within(OURS, cluster.consumer(group + "_checked"));
        Received received = Received.start(consumer, topic, "Checked");
        received.awaitAll(Set.of(id), LIMIT_MS);
        consumer.shutdown();
        sender.shutdown();
    }

    private void replied() throws Exception {
        DefaultMQPushConsumer consumer = within(OURS, cluster.consumer(group + "_answering"));
        consumer.subscribe(topic, "Question");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, _) -> {
            try {
                producer.send(MessageUtil.createReplyMessage(messages.getFirst(), "yes".getBytes(UTF_8)));
            } catch (Exception problem) {
                problem.printStackTrace();
            }
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        CompletableFuture<Message> replied = new CompletableFuture<>();
        producer.request(message("Question"), new RequestCallback() {
            @Override
            public void onSuccess(Message reply) {
                // The client tells of the send, too, and has no reply yet.
                if (reply != null) {
                    replied.complete(reply);
                }
            }

            @Override
            public void onException(Throwable problem) {
                replied.completeExceptionally(problem);
            }
        }, LIMIT_MS);
        Message reply = replied.get(LIMIT_MS, TimeUnit.MILLISECONDS);
        Cases.equal("yes", new String(reply.getBody(), UTF_8), "reply");
        consumer.shutdown();
    }
}
