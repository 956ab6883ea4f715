package org.raftmq.official;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.producer.Producer;

/**
 * {@code V5Steady <endpoints> <topic>}: a producer and a consumer with the defaults of the gRPC client. It
 * knows the commands {@code start} and {@code stop} of tests/support/steady_clients.rs.
 */
final class V5Steady {
    private static final long LIMIT_MS = 120_000;
    private static final long PAUSE_MS = 20;

    public static void main(String[] arguments) throws Exception {
        String topic = arguments[1];
        BufferedReader commands = new BufferedReader(new InputStreamReader(System.in));
        commands.readLine();
        ClientServiceProvider provider = ClientServiceProvider.loadService();
        var builder = ClientConfiguration.newBuilder().setEndpoints(arguments[0]);
        String user = System.getenv("RAFTMQ_ACCESS_KEY");
        if (user != null) {
            builder.setCredentialProvider(
                new StaticSessionCredentialsProvider(user, System.getenv("RAFTMQ_SECRET_KEY")));
        }
        ClientConfiguration configuration = builder.build();
        Set<String> got = ConcurrentHashMap.newKeySet();
        AtomicLong again = new AtomicLong();
        AtomicLong waitMs = new AtomicLong();
        provider.newPushConsumerBuilder().setClientConfiguration(configuration).setConsumerGroup("orders-" + topic)
            .setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL))
            .setMessageListener(message -> {
                if (got.add(message.getMessageId().toString())) {
                    waitMs.accumulateAndGet(System.currentTimeMillis() - message.getBornTimestamp(), Math::max);
                } else {
                    again.incrementAndGet();
                }
                return ConsumeResult.SUCCESS;
            }).build();
        Producer producer =
            provider.newProducerBuilder().setClientConfiguration(configuration).setTopics(topic).build();
        Set<String> acknowledged = ConcurrentHashMap.newKeySet();
        byte[] body = "steady".getBytes(StandardCharsets.UTF_8);
        long failed = 0;
        long pauseMs = 0;
        boolean hasStarted = false;
        for (long lastMs = 0; !commands.ready(); Thread.sleep(PAUSE_MS)) {
            try {
                var message = provider.newMessageBuilder().setTopic(topic).setBody(body).build();
                acknowledged.add(producer.send(message).getMessageId().toString());
                long nowMs = System.currentTimeMillis();
                pauseMs = Math.max(pauseMs, lastMs == 0 ? 0 : nowMs - lastMs);
                lastMs = nowMs;
            } catch (Exception problem) {
                failed++;
                problem.printStackTrace();
            }
            if (!hasStarted && got.size() > 20) {
                hasStarted = true;
                waitMs.set(0);
                System.out.println("DONE ");
            }
        }
        long endMs = System.currentTimeMillis() + LIMIT_MS;
        while (!got.containsAll(acknowledged) && System.currentTimeMillis() < endMs) {
            Thread.sleep(PAUSE_MS);
        }
        System.out.println("DONE acknowledged=" + acknowledged.size() + " failed=" + failed
            + " lost=" + acknowledged.stream().filter(id -> !got.contains(id)).count()
            + " delivered_again=" + again + " send_pause_ms=" + pauseMs + " consume_wait_ms=" + waitMs);
        Runtime.getRuntime().halt(0);
    }
}
