import java.nio.charset.StandardCharsets;
import java.util.Map;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientException;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;

/** The Java clients of gRPC with all their defaults: Grpc ENDPOINTS TOPIC [ORDERED_TOPIC KEYS]. */
public final class Grpc {
    private static final ClientServiceProvider CLIENTS = ClientServiceProvider.loadService();

    public static void main(String[] arguments) throws ClientException {
        var settings = ClientConfiguration.newBuilder().setEndpoints(arguments[0]);
        if (Events.USER != null) {
            settings.setCredentialProvider(new StaticSessionCredentialsProvider(Events.USER, Events.PASSWORD));
        }
        start(settings.build(), arguments[1], 0);
        if (arguments.length > 2) {
            start(settings.build(), arguments[2], Integer.parseInt(arguments[3]));
        }
    }

    /** A topic with keys is ordered. */
    private static void start(ClientConfiguration endpoints, String topic, int keys) throws ClientException {
        var producer = CLIENTS.newProducerBuilder().setClientConfiguration(endpoints).setTopics(topic).build();
        CLIENTS.newPushConsumerBuilder()
            .setClientConfiguration(endpoints)
            .setConsumerGroup(topic + "-consumer")
            .setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL))
            .setMessageListener(message -> {
                String body = StandardCharsets.UTF_8.decode(message.getBody()).toString();
                if (keys > 0) {
                    Events.deliveredInOrder(topic, body, keys);
                } else {
                    Events.delivered(topic, body);
                }
                return ConsumeResult.SUCCESS;
            })
            .build();
        Events.produce(topic, (number, body) -> {
            var message = CLIENTS.newMessageBuilder().setTopic(topic).setBody(body);
            if (keys > 0) {
                message.setMessageGroup("key-" + number % keys);
            }
            producer.send(message.build());
        });
    }
}
