import static java.nio.charset.StandardCharsets.UTF_8;
import static java.nio.file.StandardOpenOption.APPEND;
import static java.nio.file.StandardOpenOption.CREATE;

import module java.base;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/**
 * Takes five payments a second in transactions, and declines every fourth. A consumer sends a receipt for each one that
 * is paid. Files stand for its tables. Each argument plants a bug: check-rolls-back, check-commits or marks-first.
 */
public class Payments implements TransactionListener {
    static final Path DIRECTORY = Path.of(System.getenv("RAFTMQ_CHAOS_DIR"));
    static List<String> bugs;

    public static void main(String[] arguments) throws Exception {
        bugs = List.of(arguments);
        List.of("paid", "seen", "receipts").forEach(table -> append(table, ""));
        var receipts = new DefaultMQProducer("receipts");
        receipts.start();
        while (!startConsumer(receipts)) {
            Thread.sleep(500);
        }
        var till = new TransactionMQProducer("till");
        till.setTransactionListener(new Payments());
        till.start();
        for (int count = 1; ; count++) {
            try {
                till.sendMessageInTransaction(message("Payments", "payment-" + UUID.randomUUID()), count % 4 == 0);
            } catch (MQClientException _) {
                // No local transaction has run, so the customer is told to pay again.
            }
            Thread.sleep(200);
        }
    }

    @Override
    public LocalTransactionState executeLocalTransaction(Message payment, Object isDeclined) {
        if (isDeclined.equals(true)) {
            return LocalTransactionState.ROLLBACK_MESSAGE;
        }
        append("paid", payment.getKeys() + "\n");
        return LocalTransactionState.COMMIT_MESSAGE;
    }

    @Override
    public LocalTransactionState checkLocalTransaction(MessageExt payment) {
        boolean isPaid = has("paid", payment.getKeys());
        boolean commits = isPaid ? !bugs.contains("check-rolls-back") : bugs.contains("check-commits");
        return commits ? LocalTransactionState.COMMIT_MESSAGE : LocalTransactionState.ROLLBACK_MESSAGE;
    }

    static boolean startConsumer(DefaultMQProducer receipts) throws MQClientException {
        var consumer = new DefaultMQPushConsumer("receipts");
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe("Payments", "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, _) ->
            sendReceipt(receipts, messages.getFirst().getKeys())
                ? ConsumeConcurrentlyStatus.CONSUME_SUCCESS
                : ConsumeConcurrentlyStatus.RECONSUME_LATER);
        try {
            consumer.start();
            return true;
        } catch (IllegalStateException _) {
            // No name server has answered within 3 s.
            return false;
        }
    }

    static boolean sendReceipt(DefaultMQProducer receipts, String payment) {
        if (has(bugs.contains("marks-first") ? "seen" : "receipts", payment)) {
            return true;
        }
        append("seen", payment + "\n");
        try {
            // Stands for rendering the receipt.
            Thread.sleep(100);
            receipts.send(message("Receipts", payment));
        } catch (Exception _) {
            return false;
        }
        append("receipts", payment + "\n");
        return true;
    }

    static Message message(String topic, String payment) {
        return new Message(topic, "card", payment, payment.getBytes(UTF_8));
    }

    static synchronized boolean has(String table, String payment) {
        try {
            return Files.readString(DIRECTORY.resolve(table)).contains(payment);
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    static synchronized void append(String table, String text) {
        try {
            Files.writeString(DIRECTORY.resolve(table), text, CREATE, APPEND);
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }
}
