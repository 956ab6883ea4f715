package org.raftmq.official;

import static org.raftmq.official.Cases.equal;

import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.Address;
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.ConnectionFactory;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.eclipse.paho.mqttv5.client.IMqttMessageListener;
import org.eclipse.paho.mqttv5.client.MqttAsyncClient;
import org.eclipse.paho.mqttv5.client.persist.MemoryPersistence;
import org.eclipse.paho.mqttv5.common.MqttMessage;
import org.eclipse.paho.mqttv5.common.MqttSubscription;
import org.eclipse.paho.mqttv5.common.packet.MqttProperties;
import org.eclipse.paho.mqttv5.common.packet.UserProperty;

/** A message of each protocol reaches a consumer of each protocol, with its body and its properties. */
final class Crossing {
    private static final String TOPIC = "Crossing";
    private static final String MQTT_TOPIC = TOPIC + "/line/7";
    private static final Map<String, String> PROPERTIES = Map.of("colour", "gr\u00fcn \u7eff", "size", "a=b; c");
    /** So large that the remoting client compresses it. */
    private static final int BODY_BYTES = 200_000;

    private record Received(ByteBuffer body, Map<String, ?> properties) { }

    private interface Sender {
        void send(byte[] body) throws Exception;
    }

    private interface Receiver {
        Received next() throws Exception;
    }

    private record Client(Sender sender, Receiver receiver) { }

    private Crossing() { }

    private static Client remoting(String nameServer) throws Exception {
        DefaultMQProducer producer = new DefaultMQProducer("crossing");
        producer.setNamesrvAddr(nameServer);
        producer.setMqClientApiTimeout((int) Gateways.LIMIT_MS);
        producer.setSendMsgTimeout((int) Gateways.LIMIT_MS);
        producer.start();
        DefaultLitePullConsumer consumer = new DefaultLitePullConsumer("remoting");
        consumer.setNamesrvAddr(nameServer);
        consumer.setMqClientApiTimeout((int) Gateways.LIMIT_MS);
        consumer.start();
        var queues = consumer.fetchMessageQueues(TOPIC);
        consumer.assign(queues);
        consumer.seek(queues.iterator().next(), 0);
        return new Client(body -> {
            Message message = new Message(TOPIC, body);
            PROPERTIES.forEach(message::putUserProperty);
            message.putUserProperty("originMqttTopic", MQTT_TOPIC);
            producer.send(message);
        }, () -> {
            Message message = consumer.poll(Gateways.LIMIT_MS).getFirst();
            equal(MQTT_TOPIC, message.getProperty("originMqttTopic"), "the topic");
            return new Received(ByteBuffer.wrap(message.getBody()), message.getProperties());
        });
    }

    private static Client grpc(String endpoints) throws Exception {
        ClientServiceProvider provider = ClientServiceProvider.loadService();
        Duration limit = Duration.ofSeconds(20);
        var configuration = ClientConfiguration.newBuilder().setEndpoints(endpoints.replace(',', ';'))
            .enableSsl(false).setRequestTimeout(limit).build();
        var producer = provider.newProducerBuilder().setClientConfiguration(configuration).setTopics(TOPIC).build();
        var consumer = provider.newSimpleConsumerBuilder().setClientConfiguration(configuration)
            .setConsumerGroup("grpc").setAwaitDuration(Duration.ofSeconds(5))
            .setSubscriptionExpressions(Map.of(TOPIC, FilterExpression.SUB_ALL)).build();
        // A new group begins where its first call finds the end.
        equal(0, consumer.receive(1, limit).size(), "messages before the first");
        return new Client(body -> {
            var builder = provider.newMessageBuilder().setTopic(TOPIC).setBody(body);
            PROPERTIES.forEach(builder::addProperty);
            producer.send(builder.addProperty("originMqttTopic", MQTT_TOPIC).build());
        }, () -> {
            var message = consumer.receive(1, limit).getFirst();
            consumer.ack(message);
            equal(MQTT_TOPIC, message.getProperties().get("originMqttTopic"), "the topic");
            return new Received(message.getBody(), message.getProperties());
        });
    }

    private static Client mqtt(String address) throws Exception {
        MqttAsyncClient client = new MqttAsyncClient("tcp://" + address, "crossing", new MemoryPersistence());
        client.connect().waitForCompletion(Gateways.LIMIT_MS);
        BlockingQueue<Received> received = new LinkedBlockingQueue<>();
        IMqttMessageListener listener = (_, message) -> {
            Map<String, String> properties = new HashMap<>();
            message.getProperties().getUserProperties().forEach(it -> properties.put(it.getKey(), it.getValue()));
            received.add(new Received(ByteBuffer.wrap(message.getPayload()), properties));
        };
        MqttProperties identified = new MqttProperties();
        // The client finds a listener by this.
        identified.setSubscriptionIdentifiers(new ArrayList<>(List.of(0)));
        client.subscribe(new MqttSubscription("+/line/7", 2), null, null, listener, identified)
            .waitForCompletion(Gateways.LIMIT_MS);
        return new Client(body -> {
            MqttProperties properties = new MqttProperties();
            PROPERTIES.forEach((name, value) -> properties.getUserProperties().add(new UserProperty(name, value)));
            client.publish(MQTT_TOPIC, new MqttMessage(body, 2, false, properties)).waitForCompletion(Gateways.LIMIT_MS);
        }, () -> Gateways.next(received));
    }

    private static Client amqp(String addresses) throws Exception {
        Channel channel = new ConnectionFactory().newConnection(Address.parseAddresses(addresses)).createChannel();
        String queue = channel.queueDeclare().getQueue();
        channel.queueBind(queue, "amq.topic", "*.line.7");
        BlockingQueue<Received> received = new LinkedBlockingQueue<>();
        channel.basicConsume(queue, true, (_, delivery) -> received.add(
            new Received(ByteBuffer.wrap(delivery.getBody()), delivery.getProperties().getHeaders())), _ -> { });
        var properties = new AMQP.BasicProperties.Builder().headers(new HashMap<>(PROPERTIES)).build();
        return new Client(body -> channel.basicPublish("amq.topic", MQTT_TOPIC.replace('/', '.'), properties, body),
            () -> Gateways.next(received));
    }

    static void run(Cases cases, String nameServer, String grpc, String mqtt, String amqp) throws Exception {
        Map<String, Client> clients = new LinkedHashMap<>();
        clients.put("remoting", remoting(nameServer));
        clients.put("grpc", grpc(grpc));
        clients.put("mqtt", mqtt(mqtt));
        clients.put("amqp", amqp(amqp));
        for (var from : clients.entrySet()) {
            byte[] body = new byte[BODY_BYTES];
            new Random(from.getKey().hashCode()).nextBytes(body);
            from.getValue().sender().send(body.clone());
            clients.forEach((to, client) -> cases.run("from_" + from.getKey() + "_to_" + to, () -> {
                Received received = client.receiver().next();
                equal(ByteBuffer.wrap(body), received.body(), "the body");
                PROPERTIES.forEach((name, value) -> equal(value, String.valueOf(received.properties().get(name)), name));
            }));
        }
    }
}
