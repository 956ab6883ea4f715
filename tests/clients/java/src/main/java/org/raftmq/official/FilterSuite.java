package org.raftmq.official;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.HashSet;
import java.util.Set;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.MessageSelector;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/** Consumers that select messages by their properties. */
final class FilterSuite {
    private static final int QUEUES = 6;
    private static final int MESSAGES = 100;
    private static final String WANTED = "(number BETWEEN 10 AND 19 OR color = 'red') AND TAGS <> 'Old'";

    private final Cluster cluster;
    private final DefaultMQAdminExt admin;
    private final DefaultMQProducer producer;
    private final String topic;
    private final String group;
    private final Set<String> wanted = new HashSet<>();

    FilterSuite(Cluster cluster, String suffix) throws Exception {
        this.cluster = cluster;
        this.topic = "OfficialFilter_" + suffix;
        this.group = "OfficialFilterConsumer_" + suffix;
        this.admin = cluster.admin();
        this.producer = cluster.producer("OfficialFilterProducer_" + suffix);
    }

    void run(Cases cases) throws Exception {
        Cluster.createTopic(admin, topic, QUEUES);
        for (int n = 0; n < MESSAGES; n++) {
            boolean red = n % 5 == 0;
            boolean old = n % 3 == 0;
            Message message = new Message(topic, old ? "Old" : "New", ("filter " + n).getBytes(UTF_8));
            message.putUserProperty("number", Integer.toString(n));
            message.putUserProperty("color", red ? "red" : "blue");
            String id = producer.send(message).getMsgId();
            if ((n >= 10 && n <= 19 || red) && !old) {
                wanted.add(id);
            }
        }
        cases.run("sql-push-consumer-gets-what-it-selects", this::push);
        cases.run("sql-lite-pull-gets-what-it-selects", this::litePull);
        cases.run("sql-that-is-wrong-is-refused-at-start", this::wrong);
        producer.shutdown();
        admin.shutdown();
    }

    private void push() throws Exception {
        DefaultMQPushConsumer consumer = cluster.consumer(group);
        Received received = new Received();
        consumer.subscribe(topic, MessageSelector.bySql(WANTED));
        consumer.registerMessageListener(received);
        consumer.start();
        received.awaitAll(wanted, 120_000);
        Cluster.awaitNothingLeft(120_000, admin, group, topic, QUEUES);
        Cases.equal(wanted, received.byId.keySet(), "messages");
        consumer.shutdown();
    }

    private void litePull() throws Exception {
        DefaultLitePullConsumer consumer = cluster.litePullConsumer(group + "_lite");
        consumer.subscribe(topic, MessageSelector.bySql(WANTED));
        consumer.start();
        Set<String> got = new HashSet<>();
        Cases.await(120_000, "all polled", () -> {
            consumer.poll(1_000).forEach(message -> got.add(message.getMsgId()));
            return got.size() >= wanted.size();
        });
        Cases.equal(wanted, got, "messages");
        consumer.shutdown();
    }

    private void wrong() throws Exception {
        DefaultMQPushConsumer consumer = cluster.consumer(group + "_wrong");
        consumer.subscribe(topic, MessageSelector.bySql("number > 'many'"));
        consumer.registerMessageListener(new Received());
        try {
            consumer.start();
        } catch (MQClientException refused) {
            Cases.equal(23, refused.getResponseCode(), "code");
            Cases.check(refused.getErrorMessage().contains("at character 10"), refused.getErrorMessage());
            return;
        } finally {
            consumer.shutdown();
        }
        throw new AssertionError("it started");
    }
}
