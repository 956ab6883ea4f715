package org.raftmq.official;

import static java.nio.charset.StandardCharsets.UTF_8;

import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;

/** Clients whose secret key is wrong. */
final class SecretSuite {
    private static final String WRONG = "wrong";

    private final Cluster cluster;
    private final String topic;
    private final String group;

    SecretSuite(Cluster cluster, String suffix) {
        this.cluster = cluster;
        // The first suite has created it.
        this.topic = "Official_" + suffix;
        this.group = "OfficialWrongSecret_" + suffix;
    }

    void run(Cases cases) {
        cases.run("wrong-secret-of-a-producer-is-refused", this::producer);
        cases.run("wrong-secret-of-a-consumer-is-refused", this::consumer);
    }

    private void producer() throws Exception {
        DefaultMQProducer producer =
                cluster.started(new DefaultMQProducer(group, Cluster.signer(WRONG)));
        refused("producer", () -> producer.send(new Message(topic, "x".getBytes(UTF_8))));
        producer.shutdown();
    }

    /** A push consumer starts nevertheless, and tries again and again. */
    private void consumer() throws Exception {
        DefaultMQPullConsumer consumer = cluster.pullConsumer(group, Cluster.signer(WRONG));
        refused("consumer", () -> consumer.fetchSubscribeMessageQueues(topic));
        consumer.shutdown();
    }

    private static void refused(String who, Cases.Case attempt) {
        try {
            attempt.run();
        } catch (Exception refusal) {
            Cases.info("refusal_" + who, refusal.toString().replace('\n', ' '));
            return;
        }
        throw new AssertionError("the " + who + " was let in");
    }
}
