package org.raftmq.official;

import java.nio.charset.StandardCharsets;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;

/**
 * {@code VipChannel <name servers>}: a producer and a consumer with the client's defaults. With them, clients up to
 * 4.4 connect to the port two below a broker's own. This class uses only what those clients have.
 */
public final class VipChannel {
    private static final int MESSAGES = 20;
    private static final String TOPIC = "VipChannel";

    public static void main(String[] arguments) {
        String nameServers = arguments[0];
        Set<String> received = ConcurrentHashMap.newKeySet();
        Cases cases = new Cases();
        cases.run("a producer with the VIP channel sends", () -> {
            DefaultMQProducer producer = new DefaultMQProducer("vip-producers");
            producer.setNamesrvAddr(nameServers);
            Cases.check(producer.isVipChannelEnabled(), "this client's VIP channel is on by default");
            producer.start();
            for (int number = 0; number < MESSAGES; number++) {
                Message message = new Message(TOPIC, ("message " + number).getBytes(StandardCharsets.UTF_8));
                Cases.equal(SendStatus.SEND_OK, producer.send(message).getSendStatus(), "status");
            }
        });
        cases.run("a consumer with the VIP channel gets it all", () -> {
            DefaultMQPushConsumer consumer = new DefaultMQPushConsumer("vip-consumers");
            consumer.setNamesrvAddr(nameServers);
            consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
            consumer.subscribe(TOPIC, "*");
            MessageListenerConcurrently listener = (messages, _) -> {
                messages.forEach(message -> received.add(new String(message.getBody(), StandardCharsets.UTF_8)));
                return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            };
            consumer.registerMessageListener(listener);
            consumer.start();
            Cases.await(60_000, "all messages arrived", () -> received.size() == MESSAGES);
        });
        System.out.flush();
        Runtime.getRuntime().halt(cases.failed() == 0 ? 0 : 1);
    }
}
