import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.IntConsumer;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Kafka's client, whose default is acks=all. Its batching is tuned for a single sender and for large batches. */
final class KafkaClient implements Client {
    private final String servers;
    private final String topic;
    private final KafkaProducer<byte[], byte[]> stock;
    private final KafkaProducer<byte[], byte[]> withoutLinger;
    private final KafkaProducer<byte[], byte[]> batching;
    private volatile Exception failure;

    KafkaClient(String servers, String topic, Map<String, String> topicSettings) throws Exception {
        this.servers = servers;
        this.topic = topic;
        try (Admin admin = Admin.create(settings(Map.of()))) {
            admin.createTopics(List.of(new NewTopic(topic, QUEUES, (short) 3).configs(topicSettings))).all().get();
        }
        stock = producer(Map.of());
        withoutLinger = producer(Map.of("linger.ms", 0));
        batching = producer(Map.of("linger.ms", 10, "batch.size", 256 << 10));
    }

    private Map<String, Object> settings(Map<String, Object> tuned) {
        Map<String, Object> all = new HashMap<>(tuned);
        all.put("bootstrap.servers", servers);
        return all;
    }

    private KafkaProducer<byte[], byte[]> producer(Map<String, Object> tuned) {
        return new KafkaProducer<>(settings(tuned), new ByteArraySerializer(), new ByteArraySerializer());
    }

    @Override
    public void send(byte[] body, boolean isAlone) throws Exception {
        (isAlone ? withoutLinger : stock).send(new ProducerRecord<>(topic, body)).get();
    }

    @Override
    public void sendBatch(byte[] body, IntConsumer acknowledged) {
        batching.send(new ProducerRecord<>(topic, body), (_, error) -> {
            if (error == null) {
                acknowledged.accept(1);
            } else {
                failure = error;
            }
        });
    }

    @Override
    public int batchThreads() {
        return 1;
    }

    @Override
    public void flush() throws Exception {
        batching.flush();
        if (failure != null) {
            throw failure;
        }
    }

    @Override
    public Reader reader() {
        var bytes = new ByteArrayDeserializer();
        var consumer = new KafkaConsumer<>(settings(Map.of()), bytes, bytes);
        consumer.assign(IntStream.range(0, QUEUES).mapToObj(queue -> new TopicPartition(topic, queue)).toList());
        consumer.seekToBeginning(consumer.assignment());
        return new Reader() {
            @Override
            public int poll() {
                return consumer.poll(Duration.ofMillis(POLL_TIMEOUT_MS)).count();
            }

            @Override
            public void close() {
                consumer.close();
            }
        };
    }
}
