package org.raftmq.official;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.ArrayList;
import java.util.List;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.PullResult;
import org.apache.rocketmq.client.consumer.PullStatus;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/** Light queues: a message enters those that a property names. Clients pull from them, as the MQTT proxy does. */
final class LightQueueSuite {
    private static final int MESSAGES = 20;
    private static final String PREFIX = "%LMQ%";

    private final Cluster cluster;
    private final String topic;
    private final String suffix;

    LightQueueSuite(Cluster cluster, String suffix) {
        this.cluster = cluster;
        this.suffix = suffix;
        this.topic = "OfficialLight_" + suffix;
    }

    void run(Cases cases) throws Exception {
        DefaultMQAdminExt admin = cluster.admin();
        Cluster.createTopic(admin, topic, Cluster.GROUPS);
        admin.shutdown();
        cases.run("light-queue-pulled", this::pulled);
    }

    @SuppressWarnings("deprecation")
    private void pulled() throws Exception {
        DefaultMQProducer producer = cluster.producer("OfficialLightProducer_" + suffix);
        DefaultMQPullConsumer consumer = cluster.pullConsumer("OfficialLightConsumer_" + suffix);
        MessageQueue queue = consumer.fetchSubscribeMessageQueues(topic).iterator().next();
        // Light queues have no route. With this call the consumer learns the broker's address from the topic.
        Cases.equal(0L, consumer.minOffset(queue), "first offset of the topic's queue");
        String name = PREFIX + "home%lamp%" + suffix;
        MessageQueue light = new MessageQueue(name, queue.getBrokerName(), 0);
        Cases.equal(0L, consumer.minOffset(light), "first offset before the first message");
        List<String> sent = new ArrayList<>();
        for (int number = 0; number < MESSAGES; number++) {
            Message message = new Message(topic, "lamp", ("on " + number).getBytes(UTF_8));
            message.putUserProperty("INNER_MULTI_DISPATCH", PREFIX + "home%all%" + suffix + "," + name);
            SendResult result = producer.send(message, queue);
            sent.add(result.getMsgId());
        }
        Cases.equal((long) MESSAGES, consumer.maxOffset(light), "end");
        List<String> got = new ArrayList<>();
        long offset = 0;
        while (offset < MESSAGES) {
            PullResult result = consumer.pullBlockIfNotFound(light, "lamp", offset, 7);
            Cases.equal(PullStatus.FOUND, result.getPullStatus(), "status");
            for (MessageExt message : result.getMsgFoundList()) {
                Cases.equal(topic, message.getTopic(), "topic");
                String places = message.getProperty("INNER_MULTI_QUEUE_OFFSET");
                Cases.equal(got.size() + "," + got.size(), places, "offsets in the light queues");
                got.add(message.getMsgId());
            }
            offset = result.getNextBeginOffset();
        }
        Cases.equal(sent, got, "messages");
        consumer.updateConsumeOffset(light, offset);
        Cases.equal(offset, consumer.fetchConsumeOffset(light, false), "own progress");
        Cases.equal(PullStatus.NO_NEW_MSG, consumer.pull(light, "*", offset, 7).getPullStatus(), "status at the end");
        consumer.shutdown();
        producer.shutdown();
    }
}
