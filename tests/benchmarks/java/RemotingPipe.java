import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Semaphore;
import java.util.function.Consumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;

/**
 * RocketMQ's classic client, with push consumers. By default it sends and delivers each message alone. With
 * {@code isBatching} it does both in batches, with the limits of Kafka's client.
 */
final class RemotingPipe implements Pipe {
    private static final int LINGER_MS = 5;
    /** As in the buffer of Kafka's client. This client limits only its requests, so batches would fill the heap. */
    private static final int SENDS_IN_FLIGHT_MAX = 30_000;

    private final Semaphore window = new Semaphore(SENDS_IN_FLIGHT_MAX);
    private final SendCallback answered = new SendCallback() {
        @Override
        public void onSuccess(SendResult result) {
            window.release();
        }

        @Override
        public void onException(Throwable failure) {
            window.release();
        }
    };
    private final DefaultMQProducer producer;
    private final String topic;
    private final boolean isBatching;
    private final List<DefaultMQPushConsumer> consumers = new ArrayList<>();

    RemotingPipe(String nameServers, String topic, boolean isBatching) throws Exception {
        this.topic = topic;
        this.isBatching = isBatching;
        producer = new DefaultMQProducer("together");
        producer.setNamesrvAddr(nameServers);
        producer.setInstanceName(topic);
        producer.setAutoBatch(isBatching);
        producer.batchMaxDelayMs(LINGER_MS);
        producer.start();
    }

    @Override
    public void send(byte[] body) throws Exception {
        window.acquire();
        producer.send(new Message(topic, body), answered);
    }

    @Override
    public void subscribe(String group, Consumer<ByteBuffer> listener) throws Exception {
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(group);
        consumer.setNamesrvAddr(producer.getNamesrvAddr());
        consumer.setInstanceName(group);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        if (isBatching) {
            consumer.setPullBatchSize(Client.POLL_MESSAGES);
            consumer.setConsumeMessageBatchMaxSize(Client.POLL_MESSAGES);
        }
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, _) -> {
            messages.forEach(message -> listener.accept(ByteBuffer.wrap(message.getBody())));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        consumers.add(consumer);
    }

    @Override
    public void close() {
        consumers.forEach(DefaultMQPushConsumer::shutdown);
        producer.shutdown();
    }
}
