package org.raftmq.official;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.IntStream;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.message.Message;

/**
 * {@code AutoBatch <name servers> <topic> <count>}: sends numbers as the OpenMessaging benchmark does, and prints
 * {@code SENT number queue offset} for each. A send that fails, as on a busy machine, prints {@code AGAIN}
 * and is repeated.
 */
final class AutoBatch {
    public static void main(String[] arguments) throws Exception {
        DefaultMQProducer producer = new DefaultMQProducer("AutoBatch");
        producer.setSendMsgTimeout(Cluster.ANSWER_MS);
        // Version 4 does not have the method.
        producer.getClass().getMethod("setAutoBatch", boolean.class).invoke(producer, true);
        new Cluster(arguments[0]).started(producer);
        int count = Integer.parseInt(arguments[2]);
        BlockingQueue<Integer> unsent = new LinkedBlockingQueue<>(IntStream.range(0, count).boxed().toList());
        AtomicInteger stored = new AtomicInteger();
        for (;;) {
            int number = unsent.take();
            producer.send(new Message(arguments[1], Integer.toString(number).getBytes(UTF_8)), new SendCallback() {
                @Override
                public void onSuccess(SendResult sent) {
                    System.out.println(
                        "SENT " + number + " " + sent.getMessageQueue().getQueueId() + " " + sent.getQueueOffset());
                    if (stored.incrementAndGet() == count) {
                        Runtime.getRuntime().halt(0);
                    }
                }

                @Override
                public void onException(Throwable problem) {
                    System.out.println("AGAIN " + problem + ", caused by " + problem.getCause());
                    unsent.add(number);
                }
            });
        }
    }
}
