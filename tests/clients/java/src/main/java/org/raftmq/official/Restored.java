package org.raftmq.official;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.function.Consumer;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.PullResult;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;

/**
 * {@code Restored <name servers> <topic>}: sends plain messages, transactions and timers, notes what it sees, and
 * compares a restored broker group with that. Each command is answered with a line that begins with DONE.
 *
 * <p>Commands: {@code start}; {@code moment}, which answers with a time as text and as milliseconds; {@code halt}, when
 * the group is gone; {@code compare TIME}, when it is restored to that time.
 */
@SuppressWarnings("deprecation")
final class Restored {
    private static final long LIMIT_MS = 150_000;
    private static final int SENDS_PER_MOMENT = 400;
    private static final int FRESH_MESSAGES = 4;
    /** The group's clock is the median of those of its members, as each knows them. */
    private static final long CLOCK_SLACK_MS = 250;
    private static final String PADDING = " " + ".".repeat(600);
    private static final String[] KINDS = {"plain", "commit", "timer", "plain", "rollback", "checked"};

    /** A send took effect between these times, if it did. */
    private record Sent(long beganMs, long acknowledgedMs) {}

    private record Seen(String name, long storedMs) {}

    private record Offsets(long beganMs, long endedMs, Map<Integer, Long> byQueue) {}

    private final String nameServers;
    private final String topic;
    private final Map<String, Sent> sent = new ConcurrentHashMap<>();
    /** By queue and offset. */
    private final Map<String, Seen> seen = new ConcurrentHashMap<>();
    private final Map<String, Long> poppedAtMs = new ConcurrentHashMap<>();
    private final Map<Long, Offsets> commits = new ConcurrentSkipListMap<>();
    private final Set<String> ofCluster = ConcurrentHashMap.newKeySet();
    private final Set<String> ofBroadcast = ConcurrentHashMap.newKeySet();
    private final List<Thread> workers = new ArrayList<>();
    private int instances;
    private TransactionMQProducer producer;
    private DefaultMQPullConsumer reader;
    /** Its group has no offsets, so a restore does not reset it. */
    private DefaultMQPullConsumer auditor;
    private DefaultMQPushConsumer popper;
    private List<MessageQueue> queues;
    private volatile boolean isHalted;

    private Restored(String nameServers, String topic) {
        this.nameServers = nameServers;
        this.topic = topic;
    }

    public static void main(String[] arguments) throws Exception {
        Restored clients = new Restored(arguments[0], arguments[1]);
        BufferedReader commands = new BufferedReader(new InputStreamReader(System.in));
        try {
            for (String line; (line = commands.readLine()) != null; ) {
                System.out.println("DONE " + clients.carryOut(line.split(" ")));
                System.out.flush();
            }
        } catch (Exception | AssertionError problem) {
            problem.printStackTrace();
        }
        Runtime.getRuntime().halt(0);
    }

    private String carryOut(String[] words) throws Exception {
        switch (words[0]) {
            case "start" -> start();
            case "moment" -> {
                int before = sent.size();
                Cases.await(LIMIT_MS, "more sends", () -> sent.size() > before + SENDS_PER_MOMENT);
                long nowMs = System.currentTimeMillis();
                return Instant.ofEpochMilli(nowMs) + " " + nowMs;
            }
            case "halt" -> {
                isHalted = true;
                for (Thread worker : workers) {
                    worker.join();
                }
                popper.shutdown();
            }
            case "compare" -> {
                return compare(Instant.parse(words[1]).toEpochMilli());
            }
            default -> throw new IllegalArgumentException(words[0]);
        }
        return "";
    }

    private void configure(ClientConfig client) {
        client.setNamesrvAddr(nameServers);
        client.setInstanceName("restored-" + ++instances);
        client.setMqClientApiTimeout(60_000);
        client.setPollNameServerInterval(500);
        client.setHeartbeatBrokerInterval(1_000);
    }

    private static String nameOf(Message message) {
        return new String(message.getBody(), UTF_8).split(" ")[0];
    }

    private static String placeOf(MessageExt message) {
        return message.getQueueId() + "/" + message.getQueueOffset();
    }

    private DefaultMQPushConsumer consumer(String group, Consumer<MessageExt> take) throws Exception {
        var consumer = new DefaultMQPushConsumer(group);
        configure(consumer);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, _) -> {
            messages.forEach(take);
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        return consumer;
    }

    /** Older clients compile this file too, and lack these calls or have their types in another package. */
    private static void set(Object client, String setter, String value) throws Exception {
        for (var method : client.getClass().getMethods()) {
            if (method.getName().equals(setter)) {
                Class<?> type = method.getParameterTypes()[0];
                Object parsed = type == boolean.class ? Boolean.valueOf(value)
                        : type == long.class ? (Object) Long.valueOf(value)
                        : type.getField(value).get(null);
                method.invoke(client, parsed);
                return;
            }
        }
        throw new NoSuchMethodException(setter);
    }

    private DefaultMQPushConsumer startPopper(Consumer<MessageExt> take) throws Exception {
        DefaultMQPushConsumer started = consumer("poppers", take);
        set(started, "setClientRebalance", "false");
        set(started, "setPopInvisibleTime", "5000");
        started.start();
        return started;
    }

    private void start() throws Exception {
        producer = new TransactionMQProducer("payers");
        configure(producer);
        producer.setSendMsgTimeout(20_000);
        producer.setRetryTimesWhenSendFailed(0);
        producer.setTransactionListener(new TransactionListener() {
            @Override
            public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
                return nameOf(message).startsWith("checked")
                        ? LocalTransactionState.UNKNOW : checkLocalTransaction(message);
            }

            @Override
            public LocalTransactionState checkLocalTransaction(MessageExt message) {
                return checkLocalTransaction((Message) message);
            }

            private LocalTransactionState checkLocalTransaction(Message message) {
                return nameOf(message).startsWith("rollback")
                        ? LocalTransactionState.ROLLBACK_MESSAGE : LocalTransactionState.COMMIT_MESSAGE;
            }
        });
        producer.start();
        reader = new DefaultMQPullConsumer("readers");
        configure(reader);
        reader.start();
        auditor = new DefaultMQPullConsumer("auditors");
        configure(auditor);
        auditor.start();
        Cases.retry(LIMIT_MS, () -> queues = List.copyOf(reader.fetchSubscribeMessageQueues(topic)));
        // These two run through all restores.
        consumer("cluster", message -> {
            ofCluster.add(nameOf(message));
            if (!isHalted) {
                seen.put(placeOf(message), new Seen(nameOf(message), message.getStoreTimestamp()));
            }
        }).start();
        DefaultMQPushConsumer broadcast = consumer("broadcast", message -> ofBroadcast.add(nameOf(message)));
        set(broadcast, "setMessageModel", "BROADCASTING");
        broadcast.start();
        popper = startPopper(message -> poppedAtMs.putIfAbsent(nameOf(message), System.currentTimeMillis()));
        work(this::send, 5);
        work(this::commit, 50);
        Cases.await(LIMIT_MS, "all consumers",
                () -> !ofCluster.isEmpty() && !ofBroadcast.isEmpty() && !poppedAtMs.isEmpty() && !commits.isEmpty());
    }

    private interface Step {
        void take(int number) throws Exception;
    }

    private void work(Step step, long pauseMs) {
        Thread worker = new Thread(() -> {
            for (int number = 0; !isHalted; number++) {
                try {
                    Thread.sleep(pauseMs);
                    step.take(number);
                } catch (Exception problem) {
                    System.err.println("the outcome is unknown: " + problem);
                }
            }
        });
        worker.start();
        workers.add(worker);
    }

    private void send(int number) throws Exception {
        String kind = KINDS[number % KINDS.length];
        String name = kind + number;
        Message message = new Message(topic, (name + PADDING).getBytes(UTF_8));
        long beganMs = System.currentTimeMillis();
        sent.put(name, new Sent(beganMs, Long.MAX_VALUE));
        switch (kind) {
            case "plain" -> producer.send(message);
            case "timer" -> {
                set(message, "setDeliverTimeMs", Long.toString(beganMs + 1_500));
                producer.send(message);
            }
            default -> producer.sendMessageInTransaction(message, null);
        }
        sent.put(name, new Sent(beganMs, System.currentTimeMillis()));
    }

    /** Commits the ends of the queues, and waits for the answers. */
    private void commit(int number) throws Exception {
        long beganMs = System.currentTimeMillis();
        Map<Integer, Long> offsets = new HashMap<>();
        for (MessageQueue queue : queues) {
            offsets.put(queue.getQueueId(), reader.maxOffset(queue));
        }
        commits.put(beganMs, new Offsets(beganMs, Long.MAX_VALUE, offsets));
        for (MessageQueue queue : queues) {
            reader.getOffsetStore().updateConsumeOffsetToBroker(queue, offsets.get(queue.getQueueId()), false);
        }
        commits.put(beganMs, new Offsets(beganMs, System.currentTimeMillis(), offsets));
    }

    private List<MessageExt> readAll() throws Exception {
        List<MessageExt> all = new ArrayList<>();
        for (MessageQueue queue : queues) {
            for (long next = 0, end = reader.maxOffset(queue); next < end; ) {
                PullResult pulled = auditor.pull(queue, "*", next, 256);
                all.addAll(pulled.getMsgFoundList());
                next = pulled.getNextBeginOffset();
            }
        }
        return all;
    }

    private String compare(long momentMs) throws Exception {
        List<String> differences = new ArrayList<>();
        Cases.retry(LIMIT_MS, () -> compareOffsets(momentMs, differences));
        Set<String> fresh = ConcurrentHashMap.newKeySet();
        Set<String> popped = ConcurrentHashMap.newKeySet();
        DefaultMQPushConsumer again = startPopper(message -> popped.add(nameOf(message)));
        for (int number = 0; number < FRESH_MESSAGES; number++) {
            Message message = new Message(topic, ("fresh" + momentMs + "-" + number).getBytes(UTF_8));
            MessageQueue queue = queues.get(number % queues.size());
            Cases.retry(LIMIT_MS, () -> producer.send(message, queue));
            fresh.add(nameOf(message));
        }
        // All that was accepted by then has its outcome, sooner or later.
        List<String> due = sent.entrySet().stream()
                .filter(send -> send.getValue().acknowledgedMs < momentMs - CLOCK_SLACK_MS)
                .map(Map.Entry::getKey).filter(name -> !name.startsWith("rollback")).toList();
        Cases.retry(LIMIT_MS, () -> {
            Set<String> names = Set.copyOf(readAll().stream().map(Restored::nameOf).toList());
            Cases.equal(List.of(), due.stream().filter(name -> !names.contains(name)).toList(), "missing");
        });
        List<MessageExt> all = readAll();
        int compared = compareMessages(momentMs, all, differences);
        // A message that was popped only after the moment was not acknowledged by then.
        List<String> unacknowledged = all.stream().map(Restored::nameOf)
                .filter(name -> poppedAtMs.getOrDefault(name, Long.MAX_VALUE) > momentMs + CLOCK_SLACK_MS).toList();
        Cases.await(LIMIT_MS, "what was not acknowledged", () -> popped.containsAll(unacknowledged));
        again.shutdown();
        Cases.await(LIMIT_MS, "the running consumers",
                () -> ofCluster.containsAll(fresh) && ofBroadcast.containsAll(fresh));
        long lastMs = sent.values().stream().mapToLong(Sent::acknowledgedMs).filter(ms -> ms < Long.MAX_VALUE).max()
                .orElseThrow();
        return "differences=" + differences.size() + " messages=" + all.size() + " seen_then=" + compared
                + " outcomes=" + due.size() + " popped_again=" + popped.size() + " of_them_due=" + unacknowledged.size()
                + " lacked_ms=" + (lastMs - momentMs) + " " + differences;
    }

    private void compareOffsets(long momentMs, List<String> differences) throws Exception {
        for (MessageQueue queue : queues) {
            long least = -1;
            long most = -1;
            for (Offsets commit : commits.values()) {
                long offset = commit.byQueue.get(queue.getQueueId());
                least = commit.endedMs < momentMs - CLOCK_SLACK_MS ? offset : least;
                most = commit.beganMs <= momentMs + CLOCK_SLACK_MS ? offset : most;
            }
            long offset = reader.fetchConsumeOffset(queue, true);
            Cases.check(offset >= 0, "the group has an offset");
            if (offset < least || offset > most) {
                differences.add("offset " + offset + " is not within " + least + " and " + most);
            }
        }
    }

    private int compareMessages(long momentMs, List<MessageExt> all, List<String> differences) {
        Map<String, Seen> restored = new HashMap<>();
        Set<String> names = ConcurrentHashMap.newKeySet();
        for (MessageExt message : all) {
            String name = nameOf(message);
            restored.put(placeOf(message), new Seen(name, message.getStoreTimestamp()));
            Sent send = sent.get(name);
            boolean isLater = send == null
                    ? !name.startsWith("fresh" + momentMs) : send.beganMs > momentMs + CLOCK_SLACK_MS;
            if (isLater || name.startsWith("rollback") || !names.add(name)) {
                differences.add(name + " is there, or is there twice");
            }
        }
        int compared = 0;
        for (var then : seen.entrySet()) {
            boolean isKept = then.getValue().equals(restored.get(then.getKey()));
            // The last moment may lie between two entries of one millisecond.
            if (then.getValue().storedMs != momentMs && isKept != then.getValue().storedMs < momentMs) {
                differences.add(then + " is now " + restored.get(then.getKey()));
            }
            compared += isKept ? 1 : 0;
        }
        return compared;
    }
}
