import static java.nio.charset.StandardCharsets.UTF_8;
import static java.nio.file.StandardOpenOption.APPEND;
import static java.nio.file.StandardOpenOption.CREATE;

import module java.base;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;

/**
 * A shop that places five orders a second and books them. It keeps both in files.
 * Each argument plants a bug: ignores-errors, books-twice, commits-early or gives-up.
 */
public class Shop {
    static final Path DIRECTORY = Path.of(System.getenv("RAFTMQ_CHAOS_DIR"));
    static List<String> bugs;

    public static void main(String[] arguments) throws Exception {
        bugs = List.of(arguments);
        append("booked", "");
        while (!startBilling()) {
            Thread.sleep(500);
        }
        var producer = new DefaultMQProducer("checkout");
        producer.start();
        while (true) {
            String order = "order-" + UUID.randomUUID().toString().substring(24);
            while (!send(producer, order) && !bugs.contains("ignores-errors")) {
                if (bugs.contains("gives-up")) {
                    return;
                }
                Thread.sleep(500);
            }
            append("placed", order + "\n");
            Thread.sleep(200);
        }
    }

    static boolean send(DefaultMQProducer producer, String order) {
        try {
            producer.send(new Message("Orders", "placed", order, order.getBytes(UTF_8)));
            return true;
        } catch (Exception _) {
            return false;
        }
    }

    static boolean startBilling() throws Exception {
        var background = Executors.newCachedThreadPool();
        var consumer = new DefaultMQPushConsumer("billing");
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe("Orders", "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, _) -> {
            String order = messages.getFirst().getKeys();
            if (bugs.contains("commits-early")) {
                background.execute(() -> book(order));
            } else if (!book(order)) {
                return ConsumeConcurrentlyStatus.RECONSUME_LATER;
            }
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        try {
            consumer.start();
            return true;
        } catch (IllegalStateException error) {
            // No name server has answered within 3 s. The consumer has shut down, and cannot be started again.
            System.err.println("billing cannot start yet: " + error);
            return false;
        }
    }

    static boolean book(String order) {
        try {
            // Stands for a call to a payment service.
            Thread.sleep(50);
            synchronized (Shop.class) {
                if (bugs.contains("books-twice") || !Files.readString(DIRECTORY.resolve("booked")).contains(order)) {
                    append("booked", order + "\n");
                }
            }
            return true;
        } catch (IOException | InterruptedException _) {
            return false;
        }
    }

    static void append(String file, String text) throws IOException {
        Files.writeString(DIRECTORY.resolve(file), text, CREATE, APPEND);
    }
}
