package org.raftmq.official;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.client.producer.selector.SelectMessageQueueByHash;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.RPCHook;

/**
 * {@code Steady <name servers> <topic>}: a producer and a consumer at work while the runner operates the
 * cluster. tests/support/steady_clients.rs has its commands.
 *
 * <p>Every fifth message is a transaction, unless STEADY_PLAIN is set. STEADY_ROUTE_MS replaces the client's period for
 * routes. STEADY_SEND_MS replaces its time for a send, and lengthens that for other requests. Without these two the
 * clients are stock: all time limits, periods and retries are the defaults. A failed send is counted, never repeated.
 */
final class Steady {
    private static final long LIMIT_MS = 120_000;
    private static final long PAUSE_MS = 20;
    private static final int START_MS = 60_000;
    private static final int TRANSACTION_EVERY = 5;
    private static final int RATE_PAIRS = 7;
    private static final int RATE_SECONDS = 5;
    private static final int RATE_THREADS = 32;

    private final String nameServers;
    private final String topic;
    private final Set<String> acknowledged = ConcurrentHashMap.newKeySet();
    /** Where each message was stored, by its body. */
    private final Map<String, Set<String>> places = new ConcurrentHashMap<>();
    private final AtomicLong failed = new AtomicLong();
    private final AtomicLong deliveredAgain = new AtomicLong();
    private final AtomicLong sendPauseMs = new AtomicLong();
    private final AtomicLong consumeWaitMs = new AtomicLong();
    private RPCHook signer;
    private boolean usesTls;
    private int instances;
    private TransactionMQProducer producer;
    private DefaultMQPushConsumer consumer;
    private Thread sender;
    private volatile boolean isStopped;

    private Steady(String nameServers, String topic) {
        this.nameServers = nameServers;
        this.topic = topic;
    }

    public static void main(String[] arguments) throws Exception {
        Steady steady = new Steady(arguments[0], arguments[1]);
        BufferedReader commands = new BufferedReader(new InputStreamReader(System.in));
        try {
            for (String line; (line = commands.readLine()) != null; ) {
                System.out.println("DONE " + steady.carryOut(line.split(" ")));
                System.out.flush();
            }
        } catch (Exception | AssertionError problem) {
            problem.printStackTrace();
        }
        Runtime.getRuntime().halt(0);
    }

    private String carryOut(String[] words) throws Exception {
        switch (words[0]) {
            case "sign" -> signer = new AclClientRPCHook(new SessionCredentials(words[1], words[2]));
            case "tls" -> usesTls = true;
            case "start" -> start();
            case "flow" -> awaitSends();
            case "drain" -> awaitDeliveries();
            case "anew" -> sendAndConsumeOnce();
            case "queues" -> {
                return queuesOfKeys();
            }
            case "rates" -> {
                return rates();
            }
            case "stop" -> {
                return stop();
            }
            default -> throw new IllegalArgumentException(words[0]);
        }
        return "";
    }

    private void configure(ClientConfig client) {
        client.setNamesrvAddr(nameServers);
        client.setInstanceName("steady-" + ++instances);
        client.setUseTLS(usesTls);
        if (System.getenv("STEADY_SEND_MS") != null) {
            // A client whose first question takes 3 s, as on a busy machine, does not start.
            client.setMqClientApiTimeout(START_MS);
        }
        client.setPollNameServerInterval(setting("STEADY_ROUTE_MS", client.getPollNameServerInterval()));
    }

    private static int setting(String name, int shipped) {
        return System.getenv(name) == null ? shipped : Integer.parseInt(System.getenv(name));
    }

    private TransactionMQProducer startProducer() throws Exception {
        TransactionMQProducer started = new TransactionMQProducer("orders-" + topic, signer);
        configure(started);
        started.setSendMsgTimeout(setting("STEADY_SEND_MS", started.getSendMsgTimeout()));
        started.setTransactionListener(new TransactionListener() {
            @Override
            public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
                return LocalTransactionState.COMMIT_MESSAGE;
            }

            @Override
            public LocalTransactionState checkLocalTransaction(MessageExt message) {
                return LocalTransactionState.COMMIT_MESSAGE;
            }
        });
        started.start();
        return started;
    }

    private DefaultMQPushConsumer startConsumer(String of, Consumer<MessageExt> take) throws Exception {
        var started = new DefaultMQPushConsumer("orders-" + of, signer, new AllocateMessageQueueAveragely());
        configure(started);
        started.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        started.setAwaitTerminationMillisWhenShutdown(LIMIT_MS);
        started.subscribe(of, "*");
        started.registerMessageListener((MessageListenerConcurrently) (messages, _) -> {
            messages.forEach(take);
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        started.start();
        return started;
    }

    private void start() throws Exception {
        isStopped = false;
        int before = places.size();
        consumer = startConsumer(topic, this::take);
        producer = startProducer();
        sender = new Thread(this::send);
        sender.start();
        Cases.await(LIMIT_MS, "the first messages", () -> places.size() > before + 20);
    }

    private void awaitSends() throws Exception {
        int before = acknowledged.size();
        Cases.await(LIMIT_MS, "more sends", () -> acknowledged.size() > before + 20);
    }

    private void awaitDeliveries() throws Exception {
        Set<String> sent = Set.copyOf(acknowledged);
        Cases.await(LIMIT_MS, "the acknowledged messages", () -> places.keySet().containsAll(sent));
    }

    private void take(MessageExt message) {
        String body = new String(message.getBody(), UTF_8);
        String place = message.getBrokerName() + "/" + message.getQueueId() + "/" + message.getQueueOffset();
        if (!places.computeIfAbsent(body, _ -> ConcurrentHashMap.newKeySet()).add(place)) {
            deliveredAgain.incrementAndGet();
        } else if (body.endsWith("plain")) {
            consumeWaitMs.accumulateAndGet(System.currentTimeMillis() - message.getBornTimestamp(), Math::max);
        }
    }

    private void send() {
        long lastMs = 0;
        for (long count = 0; !isStopped; count++) {
            boolean isTransaction = count % TRANSACTION_EVERY == 0 && System.getenv("STEADY_PLAIN") == null;
            String body = instances + "-" + System.nanoTime() + (isTransaction ? "" : "-plain");
            Message message = new Message(topic, body.getBytes(UTF_8));
            try {
                Thread.sleep(PAUSE_MS);
                SendResult result =
                        isTransaction ? producer.sendMessageInTransaction(message, null) : producer.send(message);
                Cases.equal(SendStatus.SEND_OK, result.getSendStatus(), "status");
                acknowledged.add(body);
                long nowMs = System.currentTimeMillis();
                sendPauseMs.accumulateAndGet(lastMs == 0 ? 0 : nowMs - lastMs, Math::max);
                lastMs = nowMs;
            } catch (Exception | AssertionError problem) {
                failed.incrementAndGet();
                problem.printStackTrace();
            }
        }
    }

    /** The producer stays until all has arrived, because a broker may have to ask it about a transaction. */
    private String stop() throws Exception {
        isStopped = true;
        sender.join();
        long endMs = System.currentTimeMillis() + LIMIT_MS;
        while (!places.keySet().containsAll(acknowledged) && System.currentTimeMillis() < endMs) {
            Thread.sleep(PAUSE_MS);
        }
        producer.shutdown();
        consumer.shutdown();
        return "acknowledged=" + acknowledged.size() + " failed=" + failed
                + " lost=" + acknowledged.stream().filter(body -> !places.containsKey(body)).count()
                + " stored_twice=" + places.values().stream().filter(all -> all.size() > 1).count()
                + " delivered_again=" + deliveredAgain + " send_pause_ms=" + sendPauseMs
                + " consume_wait_ms=" + consumeWaitMs;
    }

    /** Clients that know nothing yet. */
    private void sendAndConsumeOnce() throws Exception {
        Set<String> got = ConcurrentHashMap.newKeySet();
        DefaultMQProducer fresh = startProducer();
        String id = fresh.send(new Message(topic + "Anew", "anew".getBytes(UTF_8))).getMsgId();
        DefaultMQPushConsumer reader = startConsumer(topic + "Anew", message -> got.add(message.getMsgId()));
        Cases.await(LIMIT_MS, "the message of new clients", () -> got.contains(id));
        reader.shutdown();
        fresh.shutdown();
    }

    /** Sends a second with and without aliases, in turn. The first pair warms up. */
    private String rates() throws Exception {
        DefaultMQProducer fresh = startProducer();
        List<MessageQueue> all = fresh.fetchPublishMessageQueues(topic);
        List<MessageQueue> direct = all.stream().filter(queue -> !queue.getBrokerName().contains("@")).toList();
        StringBuilder pairs = new StringBuilder();
        for (int pair = 0; pair < RATE_PAIRS; pair++) {
            pairs.append(rate(fresh, all)).append('/').append(rate(fresh, direct)).append(' ');
        }
        fresh.shutdown();
        return pairs.toString();
    }

    private long rate(DefaultMQProducer through, List<MessageQueue> queues) throws Exception {
        AtomicLong sent = new AtomicLong();
        long endMs = System.currentTimeMillis() + RATE_SECONDS * 1_000;
        Callable<Void> sending = () -> {
            while (System.currentTimeMillis() < endMs) {
                MessageQueue queue = queues.get((int) (sent.getAndIncrement() % queues.size()));
                through.send(new Message(topic, new byte[1_024]), queue);
            }
            return null;
        };
        try (ExecutorService threads = Executors.newFixedThreadPool(RATE_THREADS)) {
            for (Future<Void> thread : threads.invokeAll(Collections.nCopies(RATE_THREADS, sending))) {
                thread.get();
            }
        }
        return sent.get() / RATE_SECONDS;
    }

    /** The queue ids that a new producer's selector gives twenty keys. */
    private String queuesOfKeys() throws Exception {
        DefaultMQProducer fresh = startProducer();
        StringBuilder ids = new StringBuilder();
        for (int key = 0; key < 20; key++) {
            Message message = new Message(topic + "Anew", "keyed".getBytes(UTF_8));
            ids.append(fresh.send(message, new SelectMessageQueueByHash(), key).getMessageQueue().getQueueId());
        }
        fresh.shutdown();
        return ids.toString();
    }
}
