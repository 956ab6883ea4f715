import java.util.Arrays;
import java.util.Collections;
import java.util.Map;
import java.util.Random;
import java.util.Scanner;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.LongAdder;
import java.util.stream.Collectors;
import java.util.stream.LongStream;

/**
 * {@code Loads rocketmq|kafka|nats ADDRESS TOPIC [TOPIC_SETTING...]} runs the same loops on each client. It stays
 * alive, and so warm, between loads. Each input line is {@code send SECONDS THREADS}, {@code batches SECONDS MESSAGES}
 * or {@code read SECONDS MESSAGES}. Its answer is {@code RESULT MESSAGES NANOSECONDS [P50_NS P99_NS]}.
 */
public final class Loads {
    private static final long SECOND_NS = 1_000_000_000L;
    private static final long FIRST_MESSAGE_TIMEOUT_NS = 60 * SECOND_NS;

    private final ExecutorService threads = Executors.newCachedThreadPool();
    private final byte[] body = new byte[Client.BODY_BYTES];
    private final Client client;

    private Loads(Client client) {
        this.client = client;
        new Random(1).nextBytes(body);
    }

    public static void main(String[] arguments) {
        // The clients' threads would keep the process alive.
        try {
            new Loads(connect(arguments)).serve();
            Runtime.getRuntime().halt(0);
        } catch (Throwable failure) {
            failure.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
    }

    private static Client connect(String[] arguments) throws Exception {
        String address = arguments[1];
        String topic = arguments[2];
        Map<String, String> settings = Arrays.stream(arguments, 3, arguments.length)
            .map(setting -> setting.split("=", 2))
            .collect(Collectors.toMap(pair -> pair[0], pair -> pair[1]));
        return switch (arguments[0]) {
            case "rocketmq" -> new RocketMqClient(address, topic);
            case "kafka" -> new KafkaClient(address, topic, settings);
            case "nats" -> new NatsClient(address, topic, settings);
            default -> throw new IllegalArgumentException("unknown client " + arguments[0]);
        };
    }

    private void serve() throws Exception {
        Scanner input = new Scanner(System.in);
        while (input.hasNext()) {
            String load = input.next();
            long durationNs = input.nextLong() * SECOND_NS;
            int count = input.nextInt();
            System.out.println("RESULT " + switch (load) {
                case "send" -> send(durationNs, count);
                case "batches" -> batches(durationNs, count);
                case "read" -> read(durationNs, count);
                default -> throw new IllegalArgumentException("unknown load " + load);
            });
        }
    }

    private String send(long durationNs, int senders) throws Exception {
        long beganNs = System.nanoTime();
        Callable<LongStream> sender = () -> {
            LongStream.Builder latenciesNs = LongStream.builder();
            do {
                long sentNs = System.nanoTime();
                client.send(body, senders == 1);
                latenciesNs.add(System.nanoTime() - sentNs);
            } while (System.nanoTime() - beganNs < durationNs);
            return latenciesNs.build();
        };
        LongStream all = LongStream.empty();
        for (Future<LongStream> done : threads.invokeAll(Collections.nCopies(senders, sender))) {
            all = LongStream.concat(all, done.get());
        }
        long tookNs = System.nanoTime() - beganNs;
        long[] sortedNs = all.sorted().toArray();
        int count = sortedNs.length;
        return count + " " + tookNs + " " + sortedNs[count / 2] + " " + sortedNs[(int) (count * 0.99)];
    }

    private String batches(long durationNs, int messagesMax) throws Exception {
        long beganNs = System.nanoTime();
        LongAdder acknowledged = new LongAdder();
        Callable<Void> sender = () -> {
            while (System.nanoTime() - beganNs < durationNs && acknowledged.sum() < messagesMax) {
                client.sendBatch(body, acknowledged::add);
            }
            return null;
        };
        for (Future<Void> done : threads.invokeAll(Collections.nCopies(client.batchThreads(), sender))) {
            done.get();
        }
        client.flush();
        return acknowledged.sum() + " " + (System.nanoTime() - beganNs);
    }

    /** The time counts from the first message, because the clients take different times to find their queues. */
    private String read(long durationNs, int messagesMax) throws Exception {
        Client.Reader reader = client.reader();
        long startedNs = System.nanoTime();
        long count;
        while ((count = reader.poll()) == 0) {
            if (System.nanoTime() - startedNs > FIRST_MESSAGE_TIMEOUT_NS) {
                throw new IllegalStateException("the consumer gets no message");
            }
        }
        long beganNs = System.nanoTime();
        while (count < messagesMax && System.nanoTime() - beganNs < durationNs) {
            count += reader.poll();
        }
        long tookNs = System.nanoTime() - beganNs;
        reader.close();
        return count + " " + tookNs;
    }
}
