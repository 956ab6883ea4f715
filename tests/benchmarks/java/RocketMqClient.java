import java.util.UUID;
import java.util.function.IntConsumer;
import java.util.stream.Stream;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;

/** RocketMQ's classic client. Only pullBatchSize is tuned. */
final class RocketMqClient implements Client {
    private static final int BATCH_MESSAGES = 128;

    private final DefaultMQProducer producer = new DefaultMQProducer("loads");
    private final String topic;

    RocketMqClient(String nameServers, String topic) throws Exception {
        this.topic = topic;
        producer.setNamesrvAddr(nameServers);
        producer.start();
    }

    @Override
    public void send(byte[] body, boolean isAlone) throws Exception {
        check(producer.send(new Message(topic, body)));
    }

    @Override
    public void sendBatch(byte[] body, IntConsumer acknowledged) throws Exception {
        check(producer.send(Stream.generate(() -> new Message(topic, body)).limit(BATCH_MESSAGES).toList()));
        acknowledged.accept(BATCH_MESSAGES);
    }

    private static void check(SendResult result) {
        if (result.getSendStatus() != SendStatus.SEND_OK) {
            throw new IllegalStateException(result.toString());
        }
    }

    @Override
    public int batchThreads() {
        return 16;
    }

    @Override
    public Reader reader() throws Exception {
        DefaultLitePullConsumer consumer = new DefaultLitePullConsumer(UUID.randomUUID().toString());
        consumer.setNamesrvAddr(producer.getNamesrvAddr());
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setPullBatchSize(POLL_MESSAGES);
        consumer.start();
        consumer.assign(consumer.fetchMessageQueues(topic));
        return new Reader() {
            @Override
            public int poll() {
                return consumer.poll(POLL_TIMEOUT_MS).size();
            }

            @Override
            public void close() {
                consumer.shutdown();
            }
        };
    }
}
