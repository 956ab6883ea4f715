package org.raftmq.official;

import java.nio.charset.StandardCharsets;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.message.Message;

/** {@code Tls <name servers>}: a producer and a consumer in a JVM with {@code -Dtls.enable=true}. */
public final class Tls {
    private static final int MESSAGES = 20;
    private static final String TOPIC = "Secured";

    public static void main(String[] arguments) {
        Set<String> received = ConcurrentHashMap.newKeySet();
        Cluster cluster = new Cluster(arguments[0]);
        Cases cases = new Cases();
        cases.run("a producer sends over TLS", () -> {
            DefaultMQProducer producer = cluster.producer("secured-producers");
            Cases.check(producer.isUseTLS(), "this client speaks TLS");
            producer.setSendMsgTimeout(Cluster.ANSWER_MS);
            for (int number = 0; number < MESSAGES; number++) {
                // Large enough for several TLS records.
                String body = number + "x".repeat(100_000);
                Message message = new Message(TOPIC, body.getBytes(StandardCharsets.UTF_8));
                Cases.equal(SendStatus.SEND_OK, producer.send(message).getSendStatus(), "status");
            }
        });
        cases.run("a consumer gets it all over TLS", () -> {
            DefaultMQPushConsumer consumer = cluster.consumer("secured-consumers");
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
