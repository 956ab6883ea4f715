package org.raftmq.official;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentMap;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/** Push consumers that pop, because the brokers distribute the queues and an operator has said so. */
final class PopSuite {
    private static final int QUEUES = 6;
    private static final int MESSAGES = 200;
    /** Every one of so many messages fails at its first attempt. */
    private static final int FAILS_EACH = 20;

    private final Cluster cluster;
    private final String topic;
    private final String group;

    PopSuite(Cluster cluster, String suffix) {
        this.cluster = cluster;
        this.topic = "OfficialPop_" + suffix;
        this.group = "OfficialPopConsumer_" + suffix;
    }

    void run(Cases cases) {
        String name = "push-consumers-pop-and-retry";
        if (method(DefaultMQPushConsumer.class, "setClientRebalance") == null) {
            Cases.lacks(name, "this client only pulls");
            return;
        }
        cases.run(name, this::pop);
    }

    private void pop() throws Exception {
        DefaultMQAdminExt admin = cluster.admin();
        Cluster.createTopic(admin, topic, QUEUES);
        Method setMode = method(DefaultMQAdminExt.class, "setMessageRequestMode");
        Object pop = setMode.getParameterTypes()[3].getField("POP").get(null);
        for (String leader : Cluster.leaders(admin)) {
            setMode.invoke(admin, leader, topic, group, pop, 0, 10_000L);
        }
        ConcurrentMap<String, Integer> attempts = new ConcurrentHashMap<>();
        AtomicInteger pulled = new AtomicInteger();
        List<DefaultMQPushConsumer> consumers = new ArrayList<>();
        for (int n = 0; n < 2; n++) {
            DefaultMQPushConsumer consumer = cluster.consumer(group);
            method(DefaultMQPushConsumer.class, "setClientRebalance").invoke(consumer, false);
            consumer.subscribe(topic, "*");
            consumer.registerMessageListener((MessageListenerConcurrently) (messages, _) -> {
                boolean fails = false;
                for (MessageExt message : messages) {
                    String body = new String(message.getBody(), UTF_8);
                    int attempt = attempts.merge(body, 1, Integer::sum);
                    if (message.getProperty("POP_CK") == null || !message.getTopic().equals(topic)) {
                        pulled.incrementAndGet();
                    }
                    fails |= attempt == 1 && Integer.parseInt(body) % FAILS_EACH == 0;
                }
                return fails
                        ? ConsumeConcurrentlyStatus.RECONSUME_LATER
                        : ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            });
            consumer.start();
            consumers.add(consumer);
        }
        DefaultMQProducer producer = cluster.producer(group + "_producer");
        for (int n = 0; n < MESSAGES; n++) {
            producer.send(new Message(topic, "T", Integer.toString(n).getBytes(UTF_8)));
        }
        Cases.await(120_000, "all consumed", () -> attempts.size() == MESSAGES);
        Cases.await(120_000, "the failed ones come again", () ->
                attempts.values().stream().filter(count -> count == 2).count()
                        == MESSAGES / FAILS_EACH);
        Cases.equal(0, pulled.get(), "messages that were pulled");
        consumers.forEach(DefaultMQPushConsumer::shutdown);
        producer.shutdown();
        admin.shutdown();
    }

    private static Method method(Class<?> of, String name) {
        return Arrays.stream(of.getMethods())
                .filter(method -> method.getName().equals(name))
                .findFirst()
                .orElse(null);
    }
}
