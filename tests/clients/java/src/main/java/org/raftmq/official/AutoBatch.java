package org.raftmq.official;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.concurrent.CountDownLatch;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.message.Message;

/**
 * {@code AutoBatch <name servers> <topic> <count>}: sends numbers as the OpenMessaging benchmark does, and prints
 * {@code SENT number queue offset} for each. The producer is stock but for autoBatch, and the first send that fails
 * ends the program.
 */
final class AutoBatch {
    public static void main(String[] arguments) throws Exception {
        DefaultMQProducer producer = new DefaultMQProducer("AutoBatch");
        producer.setNamesrvAddr(arguments[0]);
        // Version 4 does not have the method.
        producer.getClass().getMethod("setAutoBatch", boolean.class).invoke(producer, true);
        producer.start();
        int count = Integer.parseInt(arguments[2]);
        CountDownLatch unanswered = new CountDownLatch(count);
        for (int next = 0; next < count; next++) {
            int number = next;
            producer.send(new Message(arguments[1], Integer.toString(number).getBytes(UTF_8)), new SendCallback() {
                @Override
                public void onSuccess(SendResult sent) {
                    System.out.println(
                        "SENT " + number + " " + sent.getMessageQueue().getQueueId() + " " + sent.getQueueOffset());
                    unanswered.countDown();
                }

                @Override
                public void onException(Throwable problem) {
                    problem.printStackTrace();
                    Runtime.getRuntime().halt(1);
                }
            });
        }
        unanswered.await();
        Runtime.getRuntime().halt(0);
    }
}
