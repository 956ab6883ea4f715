package org.raftmq.official;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.trace.TraceView;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/** Clients with enableMsgTrace, and what operators then find out about a message. */
final class TraceSuite {
    private static final String TRACE_TOPIC = "RMQ_SYS_TRACE_TOPIC";
    private static final int MESSAGES = 30;
    /** Clients send traces after five seconds at the latest. */
    private static final long LIMIT_MS = 60_000;

    private final Cluster cluster;
    private final DefaultMQAdminExt admin;
    private final String topic;
    private final String producers;
    private final String consumers;
    private final Set<String> sent = new HashSet<>();

    TraceSuite(Cluster cluster, String suffix) throws Exception {
        this.cluster = cluster;
        this.admin = cluster.admin();
        this.topic = "OfficialTraced_" + suffix;
        this.producers = "OfficialTracedProducer_" + suffix;
        this.consumers = "OfficialTracedConsumer_" + suffix;
    }

    void run(Cases cases) throws Exception {
        Cluster.createTopic(admin, topic, Cluster.GROUPS);
        DefaultMQProducer producer =
                cluster.started(new DefaultMQProducer(producers, Cluster.signer(), true, null));
        DefaultMQPushConsumer consumer = cluster.configured(new DefaultMQPushConsumer(
                consumers, Cluster.signer(), new AllocateMessageQueueAveragely(), true, null));
        Received received = Received.start(consumer, topic, "*");
        for (int n = 0; n < MESSAGES; n++) {
            Message message = new Message(topic, "tag", "key" + n, "traced".getBytes(UTF_8));
            sent.add(producer.send(message).getMsgId());
        }
        received.awaitAll(sent, LIMIT_MS);
        cases.run("trace-shows-who-sent", () -> awaitTraces("Pub", producers));
        cases.run("trace-shows-who-consumed", () -> awaitTraces("SubAfter", consumers));
        consumer.shutdown();
        producer.shutdown();
    }

    void runAfterFailover(Cases cases) {
        cases.run("trace-outlives-a-leader", () -> {
            awaitTraces("Pub", producers);
            awaitTraces("SubAfter", consumers);
        });
        admin.shutdown();
    }

    private void awaitTraces(String type, String group) throws Exception {
        for (String id : sent) {
            Cases.await(LIMIT_MS, type + " of " + id, () -> tracesOf(id).stream().anyMatch(trace ->
                    trace.getMsgType().equals(type)
                            && group.equals(trace.getGroupName())
                            && trace.getStatus().equals("success")));
        }
    }

    private List<TraceView> tracesOf(String id) {
        List<TraceView> traces = new ArrayList<>();
        try {
            long end = System.currentTimeMillis() + LIMIT_MS;
            for (MessageExt stored : admin.queryMessage(TRACE_TOPIC, id, 64, 0, end).getMessageList()) {
                traces.addAll(TraceView.decodeFromTraceTransData(id, stored));
            }
        } catch (Exception notYet) {
            // Nothing is found until the client has sent it.
        }
        return traces;
    }
}
