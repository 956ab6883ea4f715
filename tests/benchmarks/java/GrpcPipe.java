import java.io.Closeable;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Semaphore;
import java.util.function.Consumer;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.producer.Producer;

/** RocketMQ's 5.x client with its defaults, except TLS. Its push consumers pop, and acknowledge each message. */
final class GrpcPipe implements Pipe {
    /** The client has no limit of its own, and would fill the heap. */
    private static final int SENDS_IN_FLIGHT_MAX = 1_000;

    private final ClientServiceProvider provider = ClientServiceProvider.loadService();
    private final Semaphore window = new Semaphore(SENDS_IN_FLIGHT_MAX);
    private final List<Closeable> clients = new ArrayList<>();
    private final ClientConfiguration configuration;
    private final Producer producer;
    private final String topic;

    GrpcPipe(String endpoints, String topic) throws Exception {
        this.topic = topic;
        configuration = ClientConfiguration.newBuilder().setEndpoints(endpoints).enableSsl(false).build();
        producer = provider.newProducerBuilder().setClientConfiguration(configuration).setTopics(topic).build();
        clients.add(producer);
    }

    @Override
    public void send(byte[] body) throws InterruptedException {
        window.acquire();
        producer.sendAsync(provider.newMessageBuilder().setTopic(topic).setBody(body).build())
            .whenComplete((_, _) -> window.release());
    }

    @Override
    public void subscribe(String group, Consumer<ByteBuffer> listener) throws Exception {
        clients.add(provider.newPushConsumerBuilder().setClientConfiguration(configuration).setConsumerGroup(group)
            .setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL))
            .setMessageListener(message -> {
                listener.accept(message.getBody());
                return ConsumeResult.SUCCESS;
            })
            .build());
    }

    /** A consumer's close waits for its long poll, so nobody waits for the close. */
    @Override
    public void close() {
        for (Closeable client : clients) {
            new Thread(() -> {
                try {
                    client.close();
                } catch (IOException failure) {
                    failure.printStackTrace();
                }
            }).start();
        }
    }
}
