import java.nio.charset.StandardCharsets;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.client.producer.selector.SelectMessageQueueByHash;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/** The classic Java clients with all their defaults: Remoting NAME_SERVERS TOPIC ORDERED_TOPIC KEYS. */
public final class Remoting {
    public static void main(String[] arguments) throws MQClientException {
        startPlain(arguments[0], arguments[1]);
        startOrdered(arguments[0], arguments[2], Integer.parseInt(arguments[3]));
    }

    private static void startPlain(String nameServers, String topic) throws MQClientException {
        var consumer = subscribe(nameServers, topic);
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, _) -> {
            messages.forEach(message -> Events.delivered(topic, bodyOf(message)));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        var producer = startProducer(nameServers, topic);
        Events.produce(topic, (_, body) -> requireOk(producer.send(new Message(topic, body))));
    }

    private static void startOrdered(String nameServers, String topic, int keys) throws MQClientException {
        var consumer = subscribe(nameServers, topic);
        consumer.registerMessageListener((MessageListenerOrderly) (messages, _) -> {
            messages.forEach(message -> Events.deliveredInOrder(topic, bodyOf(message), keys));
            return ConsumeOrderlyStatus.SUCCESS;
        });
        consumer.start();
        var producer = startProducer(nameServers, topic);
        var byKey = new SelectMessageQueueByHash();
        Events.produce(topic, (number, body) ->
            requireOk(producer.send(new Message(topic, body), byKey, number % keys * Events.KEY_STEP)));
    }

    private static DefaultMQPushConsumer subscribe(String nameServers, String topic) throws MQClientException {
        var consumer = new DefaultMQPushConsumer(topic + "-consumer", signer(), new AllocateMessageQueueAveragely());
        consumer.setNamesrvAddr(nameServers);
        consumer.subscribe(topic, "*");
        return consumer;
    }

    private static DefaultMQProducer startProducer(String nameServers, String topic) throws MQClientException {
        var producer = new DefaultMQProducer(topic + "-producer", signer());
        producer.setNamesrvAddr(nameServers);
        producer.start();
        return producer;
    }

    private static AclClientRPCHook signer() {
        return Events.USER == null ? null : new AclClientRPCHook(new SessionCredentials(Events.USER, Events.PASSWORD));
    }

    private static String bodyOf(MessageExt message) {
        return new String(message.getBody(), StandardCharsets.UTF_8);
    }

    private static void requireOk(SendResult result) {
        if (result.getSendStatus() != SendStatus.SEND_OK) {
            throw new IllegalStateException(result.toString());
        }
    }
}
