import java.nio.charset.StandardCharsets;
import java.util.Map;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientException;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;

/** The Java clients of gRPC with all their defaults: Grpc ENDPOINTS TOPIC. */
public final class Grpc {
    public static void main(String[] arguments) throws ClientException {
        String topic = arguments[1];
        var clients = ClientServiceProvider.loadService();
        var settings = ClientConfiguration.newBuilder().setEndpoints(arguments[0]);
        if (Events.USER != null) {
            settings.setCredentialProvider(new StaticSessionCredentialsProvider(Events.USER, Events.PASSWORD));
        }
        var endpoints = settings.build();
        var producer = clients.newProducerBuilder().setClientConfiguration(endpoints).setTopics(topic).build();
        clients.newPushConsumerBuilder()
            .setClientConfiguration(endpoints)
            .setConsumerGroup(topic + "-consumer")
            .setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL))
            .setMessageListener(message -> {
                Events.delivered(topic, StandardCharsets.UTF_8.decode(message.getBody()).toString());
                return ConsumeResult.SUCCESS;
            })
            .build();
        Events.produce(topic, (number, body) ->
            producer.send(clients.newMessageBuilder().setTopic(topic).setBody(body).build()));
    }
}
