package org.raftmq.official;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.Collections;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.producer.Producer;

/**
 * {@code V5Rates <endpoints> <topic to send to> <topic to receive from>}: the load of tests/benchmarks/bench. For each line
 * {@code send <seconds>} or {@code receive <seconds>} it prints how many messages a second were acknowledged.
 */
final class V5Rates {
    private static final int SENDERS = 64;
    private static final int RECEIVERS = 8;
    private static final int RECEIVED_AT_ONCE = 32;
    private static final Duration INVISIBLE = Duration.ofSeconds(60);

    public static void main(String[] arguments) throws Exception {
        ClientServiceProvider provider = ClientServiceProvider.loadService();
        ClientConfiguration configuration = ClientConfiguration.newBuilder().setEndpoints(arguments[0])
            .enableSsl(false).setRequestTimeout(Duration.ofSeconds(20)).build();
        Producer producer =
            provider.newProducerBuilder().setClientConfiguration(configuration).setTopics(arguments[1]).build();
        SimpleConsumer consumer = provider.newSimpleConsumerBuilder().setClientConfiguration(configuration)
            .setConsumerGroup("rates").setAwaitDuration(Duration.ofSeconds(5))
            .setSubscriptionExpressions(Map.of(arguments[2], FilterExpression.SUB_ALL)).build();
        byte[] body = new byte[1024];
        Callable<Integer> send = () -> {
            producer.send(provider.newMessageBuilder().setTopic(arguments[1]).setBody(body).build());
            return 1;
        };
        Callable<Integer> receive = () -> {
            var messages = consumer.receive(RECEIVED_AT_ONCE, INVISIBLE);
            CompletableFuture.allOf(messages.stream().map(consumer::ackAsync).toArray(CompletableFuture[]::new)).get();
            return messages.size();
        };
        BufferedReader commands = new BufferedReader(new InputStreamReader(System.in));
        try {
            for (String line; (line = commands.readLine()) != null;) {
                int seconds = Integer.parseInt(line.split(" ")[1]);
                boolean sends = line.startsWith("send ");
                System.out.println("RATE " + (sends ? rate(send, SENDERS, seconds) : rate(receive, RECEIVERS, seconds)));
            }
        } catch (Exception problem) {
            problem.printStackTrace();
        }
        // The client's own threads would keep the process alive.
        Runtime.getRuntime().halt(0);
    }

    private static double rate(Callable<Integer> step, int threads, int seconds) throws Exception {
        long beginNs = System.nanoTime();
        long endNs = beginNs + Duration.ofSeconds(seconds).toNanos();
        Callable<Long> repeated = () -> {
            long messages = 0;
            while (System.nanoTime() < endNs) {
                messages += step.call();
            }
            return messages;
        };
        long messages = 0;
        try (ExecutorService pool = Executors.newFixedThreadPool(threads)) {
            for (Future<Long> counted : pool.invokeAll(Collections.nCopies(threads, repeated))) {
                messages += counted.get();
            }
        }
        return messages * 1e9 / (System.nanoTime() - beginNs);
    }
}
