package org.raftmq.official;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.lang.reflect.Method;
import java.util.Set;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/** Messages with a delivery time. Only 5.x has calls for it, but any client may set the property. */
final class TimerSuite {
    private static final long DELAY_MS = 3_000;
    private static final long LIMIT_MS = 60_000;

    private final Cluster cluster;
    private final DefaultMQProducer producer;
    private final DefaultMQPushConsumer consumer;
    private final String topic;
    private Received received;

    TimerSuite(Cluster cluster, String suffix) throws Exception {
        this.cluster = cluster;
        this.topic = "OfficialTimed_" + suffix;
        this.producer = cluster.producer("OfficialTimedProducer_" + suffix);
        this.consumer = cluster.consumer("OfficialTimedConsumer_" + suffix);
    }

    void run(Cases cases) throws Exception {
        DefaultMQAdminExt admin = cluster.admin();
        Cluster.createTopic(admin, topic, Cluster.GROUPS);
        admin.shutdown();
        received = Received.start(consumer, topic, "*");
        cases.run("timed-message-comes-in-time", this::inTime);
        Method recall = method(DefaultMQProducer.class, "recallMessage");
        if (recall == null) {
            Cases.lacks("recalled-message-never-comes", "it has no call that recalls a message");
        } else {
            cases.run("recalled-message-never-comes", () -> recalled(recall));
        }
        consumer.shutdown();
        producer.shutdown();
    }

    private static Method method(Class<?> type, String name) {
        for (Method method : type.getMethods()) {
            if (method.getName().equals(name)) {
                return method;
            }
        }
        return null;
    }

    private SendResult sendFor(long timeMs) throws Exception {
        Message message = new Message(topic, "timed".getBytes(UTF_8));
        Method deliver = method(Message.class, "setDeliverTimeMs");
        if (deliver == null) {
            message.putUserProperty("TIMER_DELIVER_MS", Long.toString(timeMs));
        } else {
            deliver.invoke(message, timeMs);
        }
        return producer.send(message);
    }

    private void inTime() throws Exception {
        long timeMs = System.currentTimeMillis() + DELAY_MS;
        SendResult sent = sendFor(timeMs);
        received.awaitAll(Set.of(sent.getMsgId()), LIMIT_MS);
        long lateMs = System.currentTimeMillis() - timeMs;
        Cases.info("timed_late_ms", lateMs);
        Cases.check(lateMs >= 0, "early by " + -lateMs + " ms");
        Cases.equal(topic, received.byId.get(sent.getMsgId()).getTopic(), "topic");
    }

    /** What is due behind it comes, so it would have come too. */
    private void recalled(Method recall) throws Exception {
        long timeMs = System.currentTimeMillis() + DELAY_MS;
        SendResult first = sendFor(timeMs);
        Object handle = method(SendResult.class, "getRecallHandle").invoke(first);
        Cases.equal(first.getMsgId(), recall.invoke(producer, topic, handle), "recalled message");
        String broker = first.getMessageQueue().getBrokerName();
        SendResult last = sendFor(timeMs + 1);
        while (!last.getMessageQueue().getBrokerName().equals(broker)) {
            last = sendFor(timeMs + 1);
        }
        received.awaitAll(Set.of(last.getMsgId()), LIMIT_MS);
        Cases.check(!received.byId.containsKey(first.getMsgId()), "nobody sees it");
    }
}
