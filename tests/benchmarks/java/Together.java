import java.nio.ByteBuffer;
import java.util.Random;
import java.util.Scanner;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicLongArray;
import java.util.concurrent.atomic.LongAdder;
import java.util.concurrent.locks.LockSupport;

/**
 * A producer at a fixed rate, and consumer groups, in one process that stays warm between steps. A latency runs from a
 * send's planned time to the listener, so a producer that falls behind counts too. The input lines are:
 *
 * <ul>
 *   <li>{@code open remoting|batching|grpc|kafka ADDRESS TOPIC QUEUES GROUPS}. The groups are TOPIC-0 and so on.
 *   <li>{@code step MILLISECONDS RATE LIMIT_MS}, answered by {@code RESULT SENT P50_MS P99_MS}. A step ends early once
 *       its p99 must exceed the limit.
 *   <li>{@code close}.
 * </ul>
 */
public final class Together {
    private static final long MILLISECOND_NS = 1_000_000L;
    private static final int LATENCY_MS_MAX = 10_000;
    /** Messages that have not come after such a pause are lost. */
    private static final long QUIET_NS = 2_000 * MILLISECOND_NS;
    private static final long READY_TIMEOUT_NS = 120_000 * MILLISECOND_NS;
    private static final int PROBES_PER_SECOND = 200;

    /** The deliveries of the messages that were planned from one moment on. */
    private static final class Step {
        final long beganNs = System.nanoTime();
        final AtomicLongArray byLatencyMs = new AtomicLongArray(LATENCY_MS_MAX + 1);
        final LongAdder delivered = new LongAdder();
        final LongAdder late = new LongAdder();
        final int limitMs;

        Step(int limitMs) {
            this.limitMs = limitMs;
        }

        void deliver(long plannedNs) {
            if (plannedNs - beganNs >= 0) {
                int latencyMs = (int) Math.min(LATENCY_MS_MAX, (System.nanoTime() - plannedNs) / MILLISECOND_NS);
                byLatencyMs.incrementAndGet(latencyMs);
                if (latencyMs >= limitMs) {
                    late.increment();
                }
                delivered.increment();
            }
        }

        /** Rounds up. A message that has not come has the greatest latency. */
        int percentileMs(double share, long expected) {
            long count = 0;
            int ms = 0;
            while (ms < LATENCY_MS_MAX && count < share * expected) {
                count += byLatencyMs.get(ms++);
            }
            return ms;
        }
    }

    private final byte[] template = new byte[Client.BODY_BYTES];
    private volatile Step step = new Step(0);
    private Pipe pipe;
    private int groups;

    public static void main(String[] arguments) {
        // The clients' threads would keep the process alive.
        try {
            new Together().serve();
            Runtime.getRuntime().halt(0);
        } catch (Throwable failure) {
            failure.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
    }

    private void serve() throws Exception {
        new Random(1).nextBytes(template);
        Scanner input = new Scanner(System.in);
        while (input.hasNext()) {
            String command = input.next();
            System.out.println("RESULT " + switch (command) {
                case "open" -> open(input.next(), input.next(), input.next(), input.nextInt(), input.nextInt());
                case "step" -> step(input.nextLong(), input.nextLong(), input.nextInt());
                case "close" -> {
                    pipe.close();
                    yield "";
                }
                default -> throw new IllegalArgumentException("unknown command " + command);
            });
        }
    }

    /** Returns when every group gets messages. */
    private String open(String kind, String address, String topic, int queues, int groupCount) throws Exception {
        pipe = switch (kind) {
            case "remoting", "batching" -> new RemotingPipe(address, topic, kind.equals("batching"));
            case "grpc" -> new GrpcPipe(address, topic);
            case "kafka" -> new KafkaPipe(address, topic, queues);
            default -> throw new IllegalArgumentException("unknown client " + kind);
        };
        groups = groupCount;
        Set<String> waiting = ConcurrentHashMap.newKeySet();
        for (int number = 0; number < groups; number++) {
            String group = topic + "-" + number;
            waiting.add(group);
            pipe.subscribe(group, body -> {
                if (!waiting.isEmpty()) {
                    waiting.remove(group);
                }
                step.deliver(body.getLong(body.position()));
            });
        }
        for (long beganNs = System.nanoTime(); !waiting.isEmpty(); step(500, PROBES_PER_SECOND, LATENCY_MS_MAX)) {
            if (System.nanoTime() - beganNs > READY_TIMEOUT_NS) {
                throw new IllegalStateException("these groups get no message: " + waiting);
            }
        }
        return "";
    }

    private String step(long durationMs, long rate, int limitMs) throws Exception {
        Step now = new Step(limitMs);
        step = now;
        long planned = rate * durationMs / 1_000;
        long sent = 0;
        while (sent < planned && 100 * now.late.sum() <= planned * groups) {
            long plannedNs = now.beganNs + sent * 1_000 * MILLISECOND_NS / rate;
            if (plannedNs - System.nanoTime() > 0) {
                // Sleeping for less would cost the shared cores more than the sends do.
                LockSupport.parkNanos(Math.max(MILLISECOND_NS, plannedNs - System.nanoTime()));
            }
            pipe.send(ByteBuffer.wrap(template.clone()).putLong(plannedNs).array());
            sent++;
        }
        long expected = sent * groups;
        long progressNs = System.nanoTime();
        for (long seen = 0; seen < expected && System.nanoTime() - progressNs < QUIET_NS; Thread.sleep(5)) {
            if (now.delivered.sum() > seen) {
                seen = now.delivered.sum();
                progressNs = System.nanoTime();
            }
        }
        return sent + " " + now.percentileMs(0.5, expected) + " " + now.percentileMs(0.99, expected);
    }
}
