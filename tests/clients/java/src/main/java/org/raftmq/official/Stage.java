package org.raftmq.official;

import java.util.List;
import java.util.concurrent.ThreadLocalRandom;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;

/**
 * {@code Stage <name servers> push|pop|lite|<JDBC URL> <group> <from> <to>}: a consumer of
 * tests/black-box/pipelines/stages.rs. With a URL it books into a database instead of sending to {@code <to>}.
 */
final class Stage {
    private static final int FAILS_ONE_IN = 50;
    private static final long INVISIBLE_MS = 8_000;

    private final DefaultMQProducer producer;
    private final String group;
    private final String to;

    private Stage(DefaultMQProducer producer, String group, String to) {
        this.producer = producer;
        this.group = group;
        this.to = to;
    }

    public static void main(String[] arguments) throws Exception {
        Cluster cluster = new Cluster(arguments[0]);
        String kind = arguments[1];
        Stage stage = new Stage(cluster.producer(arguments[2]), arguments[2], arguments[4]);
        if (kind.equals("lite")) {
            stage.poll(cluster.litePullConsumer(stage.group), arguments[3]);
        } else {
            stage.listen(cluster.consumer(stage.group), arguments[3], kind);
        }
    }

    private void listen(DefaultMQPushConsumer consumer, String from, String kind) throws Exception {
        if (kind.equals("pop")) {
            // Version 4 has neither method.
            consumer.getClass().getMethod("setClientRebalance", boolean.class).invoke(consumer, false);
            consumer.getClass().getMethod("setPopInvisibleTime", long.class).invoke(consumer, INVISIBLE_MS);
        }
        Ledger ledger = kind.startsWith("jdbc:") ? new Ledger(kind, group) : null;
        consumer.setConsumeThreadMax(16);
        consumer.setConsumeThreadMin(16);
        consumer.subscribe(from, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (inputs, context) -> {
            MessageExt input = inputs.getFirst();
            boolean isDone = ledger == null
                ? sendOutput(input)
                : ledger.consumeMessage(inputs, context) == ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            return isDone && sendPlain(input)
                ? ConsumeConcurrentlyStatus.CONSUME_SUCCESS
                : ConsumeConcurrentlyStatus.RECONSUME_LATER;
        });
        consumer.start();
        System.out.println("STARTED");
    }

    private void poll(DefaultLitePullConsumer consumer, String from) throws Exception {
        consumer.setHeartbeatBrokerInterval(1_000);
        consumer.setPollNameServerInterval(1_000);
        consumer.setAutoCommit(false);
        consumer.subscribe(from, "*");
        consumer.start();
        System.out.println("STARTED");
        for (;;) {
            for (MessageExt input : consumer.poll(1_000)) {
                while (!(sendOutput(input) && sendPlain(input))) {
                    Thread.sleep(10);
                }
            }
            consumer.commitSync();
        }
    }

    private boolean sendOutput(MessageExt input) {
        Message output = new Message(to, input.getBody());
        output.putUserProperty("RAFTMQ_OUTPUT_OF",
            group + ":" + input.getBrokerName() + ":" + input.getCommitLogOffset() + ":" + input.getMsgId());
        return send(output, input);
    }

    /** Sends the same without the property, and sometimes fails after it. */
    private boolean sendPlain(MessageExt input) {
        boolean fails = input.getReconsumeTimes() == 0 && ThreadLocalRandom.current().nextInt(FAILS_ONE_IN) == 0;
        return send(new Message(to + "Plain", input.getBody()), input) && !fails;
    }

    private boolean send(Message output, MessageExt input) {
        try {
            producer.send(output, (queues, _, _) -> beside(input, queues), null);
            return true;
        } catch (Exception problem) {
            System.err.println(problem);
            return false;
        }
    }

    private static MessageQueue beside(MessageExt input, List<MessageQueue> queues) {
        var here = queues.stream().filter(queue -> queue.getBrokerName().equals(input.getBrokerName())).toList();
        return here.get(input.getQueueId() % here.size());
    }
}
