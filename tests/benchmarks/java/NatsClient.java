import io.nats.client.Connection;
import io.nats.client.IterableConsumer;
import io.nats.client.JetStream;
import io.nats.client.Nats;
import io.nats.client.api.OrderedConsumerConfiguration;
import io.nats.client.api.StreamConfiguration;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.function.IntConsumer;
import java.util.stream.Stream;

/** The client of NATS on one replicated file stream. Asynchronous publishes stand in for batches. */
final class NatsClient implements Client {
    private static final int BATCH_MESSAGES = 128;

    private final JetStream jetStream;
    private final String topic;

    NatsClient(String server, String topic, Map<String, String> topicSettings) throws Exception {
        this.topic = topic;
        Connection connection = Nats.connect(server);
        var stream = StreamConfiguration.builder().name(topic).subjects(topic).replicas(3);
        stream.maxBytes(Long.parseLong(topicSettings.getOrDefault("max_bytes", "-1")));
        connection.jetStreamManagement().addStream(stream.build());
        jetStream = connection.jetStream();
    }

    @Override
    public void send(byte[] body, boolean isAlone) throws Exception {
        jetStream.publish(topic, body);
    }

    @Override
    public void sendBatch(byte[] body, IntConsumer acknowledged) {
        var inFlight = Stream.generate(() -> jetStream.publishAsync(topic, body)).limit(BATCH_MESSAGES).toList();
        inFlight.forEach(CompletableFuture::join);
        acknowledged.accept(BATCH_MESSAGES);
    }

    @Override
    public int batchThreads() {
        return 16;
    }

    @Override
    public Reader reader() throws Exception {
        IterableConsumer consumer =
            jetStream.getStreamContext(topic).createOrderedConsumer(new OrderedConsumerConfiguration()).iterate();
        return new Reader() {
            @Override
            public int poll() throws Exception {
                return consumer.nextMessage(POLL_TIMEOUT_MS) == null ? 0 : 1;
            }

            @Override
            public void close() throws Exception {
                consumer.close();
            }
        };
    }
}
