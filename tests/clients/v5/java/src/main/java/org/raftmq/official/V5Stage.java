package org.raftmq.official;

import java.time.Duration;
import java.util.Map;
import java.util.concurrent.ThreadLocalRandom;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;

/** {@code V5Stage <endpoints> <group> <from> <to>}: a consumer of tests/black-box/pipelines/stages.rs. */
final class V5Stage {
    private static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();
    private static final int FAILS_ONE_IN = 50;
    private static final int THREADS = 12;
    private static final Duration INVISIBLE = Duration.ofSeconds(10);

    public static void main(String[] arguments) throws Exception {
        String to = arguments[3];
        ClientConfiguration configuration = ClientConfiguration.newBuilder().setEndpoints(arguments[0])
            .setRequestTimeout(Duration.ofSeconds(20)).build();
        Producer producer =
            PROVIDER.newProducerBuilder().setClientConfiguration(configuration).setTopics(to, to + "Plain").build();
        SimpleConsumer consumer = PROVIDER.newSimpleConsumerBuilder().setClientConfiguration(configuration)
            .setConsumerGroup(arguments[1]).setAwaitDuration(Duration.ofSeconds(5))
            .setSubscriptionExpressions(Map.of(arguments[2], FilterExpression.SUB_ALL)).build();
        for (int thread = 0; thread < THREADS; thread++) {
            new Thread(() -> work(consumer, producer, to)).start();
        }
        System.out.println("STARTED");
    }

    private static void work(SimpleConsumer consumer, Producer producer, String to) {
        for (;;) {
            try {
                for (MessageView input : consumer.receive(8, INVISIBLE)) {
                    byte[] body = new byte[input.getBody().remaining()];
                    input.getBody().get(body);
                    producer.send(PROVIDER.newMessageBuilder().setTopic(to).setBody(body)
                        .addProperty("RAFTMQ_OUTPUT_OF", input.getProperties().get("RAFTMQ_INPUT")).build());
                    producer.send(PROVIDER.newMessageBuilder().setTopic(to + "Plain").setBody(body).build());
                    if (input.getDeliveryAttempt() > 1 || ThreadLocalRandom.current().nextInt(FAILS_ONE_IN) > 0) {
                        consumer.ack(input);
                    }
                }
            } catch (Exception problem) {
                System.err.println(problem);
            }
        }
    }
}
