package org.raftmq.official;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.raftmq.official.Cases.equal;

import com.rabbitmq.client.Address;
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.MessageProperties;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicIntegerArray;
import java.util.stream.IntStream;

/** Messages with confirms, while leaders are killed and both clients move to other members. */
final class Confirms {
    private static final int COUNT = 100_000;
    private static final int WINDOW = 250;
    private static final int KILLS = 3;
    private static final String QUEUE = "confirms";

    private final Address[] members;
    private final AtomicIntegerArray sent = new AtomicIntegerArray(COUNT + 1);
    private final AtomicIntegerArray unmarked = new AtomicIntegerArray(COUNT + 1);
    private final AtomicIntegerArray received = new AtomicIntegerArray(COUNT + 1);
    private final AtomicInteger confirmed = new AtomicInteger();
    private final AtomicInteger kills = new AtomicInteger();
    private final AtomicInteger connections = new AtomicInteger();

    Confirms(String addresses) {
        members = Address.parseAddresses(addresses);
    }

    private Connection connect() throws Exception {
        ConnectionFactory factory = new ConnectionFactory();
        factory.setAutomaticRecoveryEnabled(false);
        return factory.newConnection(new Address[] {members[connections.getAndIncrement() % members.length]});
    }

    /** Publishes up to a number, and publishes again what a connection has not confirmed. */
    private void publishUntil(int end) throws Exception {
        Cases.retry(10 * Gateways.LIMIT_MS, () -> {
            try (Connection connection = connect()) {
                Channel channel = connection.createChannel();
                channel.queueDeclare(QUEUE, true, false, false, null);
                channel.confirmSelect();
                while (confirmed.get() < end) {
                    int until = Math.min(confirmed.get() + WINDOW, end);
                    for (int number = confirmed.get(); number < until; number++) {
                        sent.incrementAndGet(number);
                        byte[] body = Integer.toString(number).getBytes(UTF_8);
                        channel.basicPublish("", QUEUE, MessageProperties.PERSISTENT_BASIC, body);
                    }
                    channel.waitForConfirmsOrDie(Gateways.LIMIT_MS);
                    confirmed.set(until);
                }
            }
        });
    }

    /** Consumes until the message behind all others has come. */
    private Void consume() throws Exception {
        Cases.retry(10 * Gateways.LIMIT_MS, () -> {
            try (Connection connection = connect()) {
                CompletableFuture<Void> end = new CompletableFuture<>();
                Channel channel = connection.createChannel();
                channel.basicQos(WINDOW);
                channel.basicConsume(QUEUE, (_, delivery) -> {
                    int number = Integer.parseInt(new String(delivery.getBody(), UTF_8));
                    received.incrementAndGet(number);
                    unmarked.addAndGet(number, delivery.getEnvelope().isRedeliver() ? 0 : 1);
                    channel.basicAck(delivery.getEnvelope().getDeliveryTag(), false);
                    if (number == COUNT) {
                        end.complete(null);
                    }
                }, (_, cause) -> end.completeExceptionally(cause));
                end.get();
            }
        });
        return null;
    }

    private Void kill() throws Exception {
        while (kills.get() < KILLS) {
            int due = (kills.get() + 1) * COUNT / (KILLS + 2);
            Cases.await(10 * Gateways.LIMIT_MS, "progress", () -> confirmed.get() >= due);
            Cases.killLeader();
            kills.incrementAndGet();
        }
        return null;
    }

    private static FutureTask<Void> beside(FutureTask<Void> task) {
        new Thread(task).start();
        return task;
    }

    void run() throws Exception {
        publishUntil(1);
        FutureTask<Void> consuming = beside(new FutureTask<>(this::consume));
        FutureTask<Void> killing = beside(new FutureTask<>(this::kill));
        publishUntil(COUNT);
        killing.get();
        publishUntil(COUNT + 1);
        consuming.get();
        long lost = IntStream.range(0, COUNT).filter(n -> received.get(n) == 0).count();
        long unexplained = IntStream.range(0, COUNT).filter(n -> unmarked.get(n) > sent.get(n)).count();
        Cases.info("confirms", String.format("%d messages, %d kills, %d sent again, %d lost, %d twice, %d unexplained",
            COUNT, KILLS, IntStream.range(0, COUNT).filter(n -> sent.get(n) > 1).count(), lost,
            IntStream.range(0, COUNT).filter(n -> received.get(n) > 1).count(), unexplained));
        equal(0L, lost, "lost");
        equal(0L, unexplained, "twice, without the mark and without being sent again");
    }
}
