import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Kafka's client with its defaults: acks=all, and batches that wait for 5 ms. It makes and deletes its topic. */
final class KafkaPipe implements Pipe {
    /**
     * Keeps the logs on one disk. Only a consumer that is far too late misses a message. A limit on time would make
     * Kafka roll the segments of all quiet partitions again and again.
     */
    private static final Map<String, String> RETENTION =
        Map.of("segment.bytes", "" + (64 << 20), "retention.bytes", "" + (32 << 20));

    private final Map<String, Object> settings;
    private final String topic;
    private final KafkaProducer<byte[], byte[]> producer;
    private final List<Thread> consumers = new ArrayList<>();
    private volatile boolean isClosed;

    KafkaPipe(String servers, String topic, int queues) throws Exception {
        this.settings = Map.of("bootstrap.servers", servers);
        this.topic = topic;
        try (Admin admin = Admin.create(settings)) {
            admin.createTopics(List.of(new NewTopic(topic, queues, (short) 3).configs(RETENTION))).all().get();
        }
        producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
    }

    @Override
    public void send(byte[] body) {
        producer.send(new ProducerRecord<>(topic, body));
    }

    @Override
    public void subscribe(String group, Consumer<ByteBuffer> listener) {
        Map<String, Object> own = Map.of("bootstrap.servers", settings.get("bootstrap.servers"), "group.id", group,
            "auto.offset.reset", "earliest");
        Thread thread = new Thread(() -> {
            try (var consumer = new KafkaConsumer<>(own, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
                consumer.subscribe(List.of(topic));
                while (!isClosed) {
                    consumer.poll(Duration.ofMillis(Client.POLL_TIMEOUT_MS))
                        .forEach(record -> listener.accept(ByteBuffer.wrap(record.value())));
                }
            }
        });
        consumers.add(thread);
        thread.start();
    }

    @Override
    public void close() throws Exception {
        isClosed = true;
        producer.close();
        for (Thread consumer : consumers) {
            consumer.join();
        }
        try (Admin admin = Admin.create(settings)) {
            admin.deleteTopics(List.of(topic)).all().get();
        }
    }
}
