package org.raftmq.official;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.concurrent.CountDownLatch;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.message.Message;

/**
 * {@code AutoBatch <name servers> <topic> <count>}: sends numbers as the OpenMessaging benchmark does, and prints
 * {@code SENT number queue offset} or {@code FAILED} for each.
 */
final class AutoBatch {
    public static void main(String[] arguments) throws Exception {
        DefaultMQProducer producer = new DefaultMQProducer("AutoBatch");
        producer.setSendMsgTimeout(Cluster.ANSWER_MS);
        // Version 4 does not have the method.
        producer.getClass().getMethod("setAutoBatch", boolean.class).invoke(producer, true);
        new Cluster(arguments[0]).started(producer);
        int count = Integer.parseInt(arguments[2]);
        CountDownLatch answered = new CountDownLatch(count);
        for (int number = 0; number < count; number++) {
            String body = Integer.toString(number);
            producer.send(new Message(arguments[1], body.getBytes(UTF_8)), new SendCallback() {
                @Override
                public void onSuccess(SendResult sent) {
                    System.out.println(
                        "SENT " + body + " " + sent.getMessageQueue().getQueueId() + " " + sent.getQueueOffset());
                    answered.countDown();
                }

                @Override
                public void onException(Throwable problem) {
                    System.out.println("FAILED " + problem);
                    answered.countDown();
                }
            });
        }
        answered.await();
        Runtime.getRuntime().halt(0);
    }
}
