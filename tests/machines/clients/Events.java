import java.nio.charset.StandardCharsets;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;

/** Paces the sends of the Java clients, and prints the lines that flows.py reads. */
final class Events {
    private static final long SEND_PAUSE_MS = 200;
    private static final String PADDED = "%-2000s";

    /** Null unless the site has accounts. */
    static final String USER = System.getenv("CLIENT_USER");
    static final String PASSWORD = System.getenv("CLIENT_PASSWORD");

    /** The distance between the keys of an ordered topic, so that a few of them reach many queues. */
    static final int KEY_STEP = Integer.getInteger("keyStep", 1);
    /** How long a consumer in order works on some messages. Their queues get a backlog meanwhile. */
    private static final int STALL_MS = Integer.getInteger("stallMs", 0);
    private static final int STALL_EVERY = 25;

    interface Sender {
        void send(int number, byte[] body) throws Exception;
    }

    /** Sends 0, 1, 2 and so on, each once, whatever becomes of it. */
    static void produce(String topic, Sender sender) {
        var next = new AtomicInteger();
        Executors.newSingleThreadScheduledExecutor().scheduleWithFixedDelay(() -> {
            int number = next.getAndIncrement();
            String body = Integer.toString(number);
            try {
                sender.send(number, String.format(PADDED, body).getBytes(StandardCharsets.UTF_8));
                print("acknowledged", topic, body);
            } catch (Exception problem) {
                print("failed", topic, body + " " + problem.toString().replace('\n', ' '));
            }
        }, 0, SEND_PAUSE_MS, TimeUnit.MILLISECONDS);
    }

    static void delivered(String topic, String body) {
        print("delivered", topic, body.trim());
    }

    static void deliveredInOrder(String topic, String body, int keys) {
        if (Integer.parseInt(body.trim()) / keys % STALL_EVERY == 0) {
            try {
                Thread.sleep(STALL_MS);
            } catch (InterruptedException interrupted) {
                throw new IllegalStateException(interrupted);
            }
        }
        delivered(topic, body);
    }

    private static void print(String event, String topic, String rest) {
        System.out.println(event + " " + topic + " " + System.currentTimeMillis() + " " + rest);
    }
}
