package org.raftmq.official;

import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.IntStream;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.FilterExpressionType;
import org.apache.rocketmq.client.apis.consumer.LitePushConsumer;
import org.apache.rocketmq.client.apis.consumer.LiteSimpleConsumer;
import org.apache.rocketmq.client.apis.consumer.MessageListener;
import org.apache.rocketmq.client.apis.consumer.OffsetOption;
import org.apache.rocketmq.client.apis.consumer.PushConsumer;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.Message;
import org.apache.rocketmq.client.apis.message.MessageBuilder;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.apis.producer.SendReceipt;
import org.apache.rocketmq.client.apis.producer.Transaction;
import org.apache.rocketmq.client.apis.producer.TransactionResolution;

/**
 * The official gRPC client for Java. It uses TLS, which is its default, except in the first case.
 *
 * <p>Usage: V5Suite HOST:PORT;HOST:PORT;...
 */
final class V5Suite {
    private static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();
    private static final String SUFFIX = String.valueOf(System.currentTimeMillis());
    private static final String TOPIC = "V5Java" + SUFFIX;
    private static final long LIMIT_MS = 120_000;
    private static final int MESSAGES_EACH_SIDE = 200;
    private static final Duration INVISIBLE = Duration.ofSeconds(10);
    /** The client's own 3 s are few on a machine that runs many tests at once. */
    private static final Duration REQUEST_LIMIT = Duration.ofSeconds(30);
    /** What clients sign with, if the cluster has accounts. */
    private static final String ACCESS_KEY = System.getenv("RAFTMQ_ACCESS_KEY");
    private static final String SECRET_KEY = System.getenv("RAFTMQ_SECRET_KEY");

    private final String endpoints;
    private final Set<String> acknowledged = ConcurrentHashMap.newKeySet();
    private Producer producer;
    /** A consumer of lite topics, and the messages that it consumed. */
    private LitePushConsumer lite;
    private final List<String> liteBodies = new CopyOnWriteArrayList<>();
    /** The attempts of each message at the push consumer. */
    private final Map<String, List<Integer>> attempts = new ConcurrentHashMap<>();

    private V5Suite(String endpoints) {
        this.endpoints = endpoints;
    }

    public static void main(String[] arguments) throws Exception {
        Cases cases = new Cases();
        V5Suite suite = new V5Suite(arguments[0]);
        for (String[] topic : new String[][] {
            {TOPIC, "NORMAL"}, {TOPIC + "Fifo", "FIFO"}, {TOPIC + "Delay", "DELAY"}, {TOPIC + "Transaction", "TRANSACTION"},
            {TOPIC + "Lite", "LITE"}
        }) {
            Cases.ask("CREATE-TOPIC " + topic[0] + " 4 " + topic[1]);
        }
        cases.run("sends-in-plain-text", suite::sendsInPlainText);
        suite.producer = suite.producer(TOPIC);
        cases.run("sends-and-receives", suite::sendsAndReceives);
        if (ACCESS_KEY != null) {
            cases.run("wrong-secret-is-refused", suite::wrongSecretIsRefused);
        }
        cases.run("messages-of-a-group-stay-in-order", suite::messagesOfAGroupStayInOrder);
        cases.run("delayed-messages-come-in-time-or-never", suite::delayedMessagesComeInTimeOrNever);
        cases.run("transactions-have-their-outcome", suite::transactionsHaveTheirOutcome);
        cases.run("push-consumer-keeps-the-order", suite::pushConsumerKeepsTheOrder);
        cases.run("lite-topics-begin-where-the-client-wants", suite::liteTopicsBeginWhereTheClientWants);
        cases.run("an-exclusive-lite-topic-changes-hands", suite::anExclusiveLiteTopicChangesHands);
        cases.run("lite-topics-stay-in-order", suite::liteTopicsStayInOrder);
        PushConsumer push = suite.startPush();
        cases.run("push-consumer-repeats-what-failed", suite::pushConsumerRepeatsWhatFailed);
        cases.run("sends-go-on-after-a-kill", suite::sendsGoOnAfterAKill);
        cases.run("nothing-acknowledged-is-lost", suite::nothingAcknowledgedIsLost);
        cases.run("lite-topics-go-on-after-a-kill", suite::liteTopicsGoOn);
        cases.run("clients-close", () -> {
            suite.lite.close();
            push.close();
            suite.producer.close();
        });
        System.exit(cases.failed() == 0 ? 0 : 1);
    }

    private ClientConfiguration configuration(boolean tls) {
        return configuration(tls, SECRET_KEY);
    }

    private ClientConfiguration configuration(boolean tls, String secretKey) {
        var builder = ClientConfiguration.newBuilder().setEndpoints(endpoints).enableSsl(tls)
            .setRequestTimeout(REQUEST_LIMIT);
        if (ACCESS_KEY != null) {
            builder.setCredentialProvider(new StaticSessionCredentialsProvider(ACCESS_KEY, secretKey));
        }
        return builder.build();
    }

    private Producer producer(String topic) throws Exception {
        return producer(topic, configuration(true));
    }

    private static Producer producer(String topic, ClientConfiguration configuration) throws Exception {
        return PROVIDER.newProducerBuilder().setClientConfiguration(configuration).setTopics(topic).build();
    }

    private static MessageBuilder message(String topic, String body) {
        return PROVIDER.newMessageBuilder().setTopic(topic).setBody(body.getBytes(StandardCharsets.UTF_8));
    }

    private static String body(MessageView message) {
        ByteBuffer body = message.getBody();
        byte[] bytes = new byte[body.remaining()];
        body.get(bytes);
        return new String(bytes, StandardCharsets.UTF_8);
    }

    /** A consumer of a new group, after it has received everything that is there. */
    private SimpleConsumer consumer(String group, String topic) throws Exception {
        SimpleConsumer consumer = PROVIDER.newSimpleConsumerBuilder()
            .setClientConfiguration(configuration(true))
            .setConsumerGroup(group + SUFFIX)
            .setAwaitDuration(Duration.ofSeconds(5))
            .setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL))
            .build();
        List<MessageView> earlier;
        do {
            earlier = consumer.receive(32, INVISIBLE);
            for (MessageView message : earlier) {
                consumer.ack(message);
            }
        } while (!earlier.isEmpty());
        return consumer;
    }

    /** Receives and acknowledges until all wanted ids came. */
    private static List<MessageView> receiveAll(SimpleConsumer consumer, Set<String> wanted) throws Exception {
        List<MessageView> received = new ArrayList<>();
        Set<String> missing = new HashSet<>(wanted);
        long end = System.nanoTime() + LIMIT_MS * 1_000_000L;
        while (!missing.isEmpty()) {
            Cases.check(System.nanoTime() < end, missing.size() + " messages did not come");
            for (MessageView message : consumer.receive(32, INVISIBLE)) {
                consumer.ack(message);
                received.add(message);
                missing.remove(message.getMessageId().toString());
            }
        }
        return received;
    }

    private void sendsInPlainText() throws Exception {
        Producer plain = producer(TOPIC, configuration(false));
        plain.send(message(TOPIC, "plain").build());
        plain.close();
    }

    private void wrongSecretIsRefused() throws Exception {
        try (Producer stranger = producer(TOPIC, configuration(true, "wrong"))) {
            stranger.send(message(TOPIC, "x").build());
        } catch (Exception refusal) {
            Throwable cause = refusal;
            while (cause.getCause() != null) {
                cause = cause.getCause();
            }
            Cases.info("refusal", cause.toString().replace('\n', ' '));
            return;
        }
        throw new AssertionError("accepted");
    }

    private void sendsAndReceives() throws Exception {
        SimpleConsumer consumer = consumer("All", TOPIC);
        Map<String, Integer> sent = new ConcurrentHashMap<>();
        for (int number = 0; number < 40; number++) {
            Message message = message(TOPIC, "body " + number)
                .setTag("TagA").setKeys("key" + number).addProperty("number", String.valueOf(number)).build();
            sent.put(producer.send(message).getMessageId().toString(), number);
        }
        Cases.equal(40, sent.size(), "unique ids");
        for (MessageView message : receiveAll(consumer, sent.keySet())) {
            int number = sent.get(message.getMessageId().toString());
            Cases.equal("body " + number, body(message), "body");
            Cases.equal("TagA", message.getTag().orElse(""), "tag");
            Cases.equal(List.of("key" + number), new ArrayList<>(message.getKeys()), "keys");
            Cases.equal(Map.of("number", String.valueOf(number)), message.getProperties(), "properties");
            Cases.equal(1, message.getDeliveryAttempt(), "attempt");
        }
        consumer.close();
    }

    private void messagesOfAGroupStayInOrder() throws Exception {
        String topic = TOPIC + "Fifo";
        SimpleConsumer consumer = consumer("Fifo", topic);
        Producer fifo = producer(topic);
        Set<String> sent = new HashSet<>();
        for (int number = 0; number < 20; number++) {
            Message message = message(topic, String.valueOf(number)).setMessageGroup("one customer").build();
            sent.add(fifo.send(message).getMessageId().toString());
        }
        List<String> bodies = receiveAll(consumer, sent).stream().map(V5Suite::body).toList();
        for (int number = 0; number < 20; number++) {
            Cases.equal(String.valueOf(number), bodies.get(number), "order");
        }
        fifo.close();
        consumer.close();
    }

    private void delayedMessagesComeInTimeOrNever() throws Exception {
        String topic = TOPIC + "Delay";
        SimpleConsumer consumer = consumer("Delay", topic);
        Producer delaying = producer(topic);
        long due = System.currentTimeMillis() + 4_000;
        SendReceipt comes = delaying.send(message(topic, "comes").setDeliveryTimestamp(due).build());
        SendReceipt recalled = delaying.send(message(topic, "recalled").setDeliveryTimestamp(due).build());
        delaying.recallMessage(topic, recalled.getRecallHandle());
        List<MessageView> received = receiveAll(consumer, Set.of(comes.getMessageId().toString()));
        long late = System.currentTimeMillis() - due;
        Cases.info("delayed_late_ms", late);
        Cases.check(late >= 0 && received.size() == 1, "late by " + late + " ms: " + received);
        Cases.equal(0, consumer.receive(32, INVISIBLE).size(), "recalled messages");
        delaying.close();
        consumer.close();
    }

    private void transactionsHaveTheirOutcome() throws Exception {
        String topic = TOPIC + "Transaction";
        SimpleConsumer consumer = consumer("Transaction", topic);
        Set<String> asked = ConcurrentHashMap.newKeySet();
        Producer sender = PROVIDER.newProducerBuilder()
            .setClientConfiguration(configuration(true))
            .setTopics(topic)
            .setTransactionChecker(half -> {
                asked.add(half.getMessageId().toString());
                return TransactionResolution.COMMIT;
            })
            .build();
        Transaction committed = sender.beginTransaction();
        String commit = sender.send(message(topic, "commit").build(), committed).getMessageId().toString();
        committed.commit();
        Transaction rolledBack = sender.beginTransaction();
        sender.send(message(topic, "rollback").build(), rolledBack);
        rolledBack.rollback();
        Transaction forgotten = sender.beginTransaction();
        String forget = sender.send(message(topic, "forget").build(), forgotten).getMessageId().toString();
        Set<String> wanted = Set.of(commit, forget);
        Cases.equal(2, receiveAll(consumer, wanted).size(), "committed messages");
        Cases.equal(Set.of(forget), asked, "transactions in question");
        sender.close();
        consumer.close();
    }

    /** One message fails once. Those behind it in its message group wait for its second attempt. */
    private void pushConsumerKeepsTheOrder() throws Exception {
        String topic = TOPIC + "Fifo";
        String group = "InOrder" + SUFFIX;
        Cases.ask("ADMIN updateSubGroup -c RaftCluster -g " + group + " -o true");
        List<String> consumed = new CopyOnWriteArrayList<>();
        AtomicInteger failures = new AtomicInteger();
        PushConsumer consumer = PROVIDER.newPushConsumerBuilder()
            .setClientConfiguration(configuration(true))
            .setConsumerGroup(group)
            .setSubscriptionExpressions(Map.of(topic, new FilterExpression("TAGS = 'InOrder'", FilterExpressionType.SQL92)))
            .setMessageListener(message -> {
                if (body(message).equals("7") && failures.getAndIncrement() == 0) {
                    return ConsumeResult.FAILURE;
                }
                consumed.add(body(message));
                return ConsumeResult.SUCCESS;
            })
            .build();
        Producer fifo = producer(topic);
        long end = System.nanoTime() + LIMIT_MS * 1_000_000L;
        while (consumed.isEmpty()) {
            Cases.check(System.nanoTime() < end, "a consumer in order gets a message");
            fifo.send(message(topic, "probe").setTag("InOrder").setMessageGroup("one customer").build());
            Thread.sleep(100);
        }
        List<String> wanted = new ArrayList<>();
        for (int number = 0; number < 20; number++) {
            String body = String.valueOf(number);
            wanted.add(body);
            fifo.send(message(topic, body).setTag("InOrder").setMessageGroup("one customer").build());
        }
        Cases.await(LIMIT_MS, "all messages", () -> consumed.contains("19"));
        Cases.equal(wanted, consumed.stream().filter(body -> !body.equals("probe")).toList(), "order");
        Cases.equal(2, failures.get(), "attempts of the message that failed");
        fifo.close();
        consumer.close();
    }

    private static Message lite(String name, String body) {
        return message(TOPIC + "Lite", body).setLiteTopic(name).build();
    }

    private void liteTopicsBeginWhereTheClientWants() throws Exception {
        String topic = TOPIC + "Lite";
        Producer sender = producer(topic);
        Set<String> sent = new HashSet<>();
        for (int number = 0; number < 3; number++) {
            sent.add(sender.send(lite("early", String.valueOf(number))).getMessageId().toString());
            sender.send(lite("unwanted", String.valueOf(number)));
        }
        LiteSimpleConsumer consumer = PROVIDER.newLiteSimpleConsumerBuilder()
            .setClientConfiguration(configuration(true))
            .setConsumerGroup("LiteSimple" + SUFFIX)
            .setAwaitDuration(Duration.ofSeconds(5))
            .bindTopic(topic)
            .build();
        consumer.subscribeLite("early", OffsetOption.MIN_OFFSET);
        List<String> received = new ArrayList<>();
        long end = System.nanoTime() + LIMIT_MS * 1_000_000L;
        while (received.size() < 3) {
            Cases.check(System.nanoTime() < end, "received only " + received);
            for (MessageView message : consumer.receive(32, INVISIBLE)) {
                Cases.equal("early", message.getLiteTopic().orElse(""), "lite topic");
                Cases.check(sent.contains(message.getMessageId().toString()), "an unknown id");
                received.add(body(message));
                consumer.ack(message);
            }
        }
        Cases.equal(List.of("0", "1", "2"), received, "order");
        Cases.equal(0, consumer.receive(32, INVISIBLE).size(), "further messages");
        sender.close();
        consumer.close();
    }

    private LitePushConsumer litePush(String group, MessageListener listener) throws Exception {
        return PROVIDER.newLitePushConsumerBuilder()
            .setClientConfiguration(configuration(true))
            .setConsumerGroup(group)
            .bindTopic(TOPIC + "Lite")
            .setMessageListener(listener)
            .build();
    }

    private void anExclusiveLiteTopicChangesHands() throws Exception {
        String group = "LiteExclusive" + SUFFIX;
        Cases.ask("ADMIN updateSubGroup -c RaftCluster -g " + group + " --attributes +lite.sub.model=Exclusive");
        LitePushConsumer first = litePush(group, _ -> ConsumeResult.SUCCESS);
        LitePushConsumer second = litePush(group, _ -> ConsumeResult.SUCCESS);
        first.subscribeLite("session");
        first.subscribeLite("another");
        second.subscribeLite("session");
        Cases.await(LIMIT_MS, "the first consumer hears of it", () -> first.getLiteTopicSet().equals(Set.of("another")));
        Cases.equal(Set.of("session"), second.getLiteTopicSet(), "the second consumer's lite topics");
        first.close();
        second.close();
    }

    /** One message fails once. Those behind it in its lite topic wait for its second attempt. */
    private void liteTopicsStayInOrder() throws Exception {
        String group = "LitePush" + SUFFIX;
        Cases.ask("ADMIN updateSubGroup -c RaftCluster -g " + group + " -o true");
        AtomicInteger failures = new AtomicInteger();
        lite = litePush(group, message -> {
            if (body(message).equals("7") && failures.getAndIncrement() == 0) {
                return ConsumeResult.FAILURE;
            }
            liteBodies.add(message.getLiteTopic().orElse("") + " " + body(message));
            return ConsumeResult.SUCCESS;
        });
        lite.subscribeLite("a");
        lite.subscribeLite("b");
        Producer sender = producer(TOPIC + "Lite");
        for (int number = 0; number < 20; number++) {
            for (String name : List.of("a", "b", "unwanted")) {
                sender.send(lite(name, name.equals("a") ? String.valueOf(number) : "x" + number));
            }
        }
        Cases.await(LIMIT_MS, "all messages", () -> liteBodies.size() >= 40);
        for (String start : List.of("a ", "b x")) {
            List<String> wanted = IntStream.range(0, 20).mapToObj(number -> start + number).toList();
            Cases.equal(wanted, liteBodies.stream().filter(body -> body.startsWith(start)).toList(), "order");
        }
        Cases.equal(40, liteBodies.size(), "messages");
        sender.close();
    }

    private void liteTopicsGoOn() throws Exception {
        Producer sender = producer(TOPIC + "Lite");
        liteBodies.clear();
        long began = System.nanoTime();
        sender.send(lite("a", "after"));
        Cases.await(LIMIT_MS, "a message after the kill", () -> liteBodies.contains("a after"));
        Cases.info("lite_after_kill_ms", (System.nanoTime() - began) / 1_000_000);
        sender.close();
    }

    private PushConsumer startPush() throws Exception {
        PushConsumer consumer = PROVIDER.newPushConsumerBuilder()
            .setClientConfiguration(configuration(true))
            .setConsumerGroup("Push" + SUFFIX)
            .setSubscriptionExpressions(Map.of(TOPIC, FilterExpression.SUB_ALL))
            .setMessageListener(message -> {
                int attempt = message.getDeliveryAttempt();
                attempts.computeIfAbsent(message.getMessageId().toString(), _ -> new CopyOnWriteArrayList<>()).add(attempt);
                boolean fails = attempt == 1 && message.getTag().orElse("").equals("Fails");
                return fails ? ConsumeResult.FAILURE : ConsumeResult.SUCCESS;
            })
            .build();
        long end = System.nanoTime() + LIMIT_MS * 1_000_000L;
        while (attempts.isEmpty()) {
            Cases.check(System.nanoTime() < end, "a push consumer gets a message");
            producer.send(message(TOPIC, "probe").build());
            Thread.sleep(100);
        }
        return consumer;
    }

    private void pushConsumerRepeatsWhatFailed() throws Exception {
        List<String> fail = new ArrayList<>();
        List<String> work = new ArrayList<>();
        for (int number = 0; number < 30; number++) {
            boolean fails = number < 3;
            Message message = message(TOPIC, "push " + number).setTag(fails ? "Fails" : "Works").build();
            (fails ? fail : work).add(producer.send(message).getMessageId().toString());
        }
        Cases.await(LIMIT_MS, "all messages", () -> attempts.keySet().containsAll(work));
        Cases.await(LIMIT_MS, "second attempts", () -> fail.stream().allMatch(id -> List.of(1, 2).equals(attempts.get(id))));
        Cases.check(work.stream().allMatch(id -> attempts.get(id).equals(List.of(1))), "others come once");
    }

    private void sendsGoOnAfterAKill() throws Exception {
        AtomicBoolean stop = new AtomicBoolean();
        AtomicInteger refused = new AtomicInteger();
        AtomicLong longest = new AtomicLong();
        Thread sending = new Thread(() -> {
            long last = System.nanoTime();
            while (!stop.get()) {
                try {
                    acknowledged.add(producer.send(message(TOPIC, "failover").build()).getMessageId().toString());
                    long now = System.nanoTime();
                    longest.accumulateAndGet(now - last, Math::max);
                    last = now;
                } catch (Exception _) {
                    refused.incrementAndGet();
                }
            }
        });
        sending.start();
        try {
            Cases.await(LIMIT_MS, "sends before the kill", () -> acknowledged.size() >= MESSAGES_EACH_SIDE);
            Cases.killLeader();
            int enough = acknowledged.size() + MESSAGES_EACH_SIDE;
            Cases.await(LIMIT_MS, "sends after the kill", () -> acknowledged.size() >= enough);
        } finally {
            stop.set(true);
            sending.join();
        }
        Cases.info("failover_gap_ms", longest.get() / 1_000_000);
        Cases.info("failover_sends_failed", refused);
    }

    private void nothingAcknowledgedIsLost() throws Exception {
        Cases.await(LIMIT_MS, "every acknowledged message", () -> attempts.keySet().containsAll(acknowledged));
        Cases.info("failover_acknowledged", acknowledged.size());
    }
}
