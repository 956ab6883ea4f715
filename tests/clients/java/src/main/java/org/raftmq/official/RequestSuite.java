package org.raftmq.official;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.exception.RequestTimeoutException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.RequestCallback;
import org.apache.rocketmq.client.utils.MessageUtil;
import org.apache.rocketmq.common.TopicConfig;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/** Request and reply. */
final class RequestSuite {
    private final Cluster cluster;
    private final DefaultMQAdminExt admin;
    private final DefaultMQProducer requester;
    private final DefaultMQProducer replier;
    private final DefaultMQPushConsumer consumer;
    private final String topic;

    RequestSuite(Cluster cluster, String suffix) throws Exception {
        this.cluster = cluster;
        this.topic = "OfficialRequest_" + suffix;
        this.admin = cluster.admin();
        this.requester = cluster.producer("OfficialRequester_" + suffix);
        this.replier = cluster.producer("OfficialReplier_" + suffix);
        this.consumer = cluster.consumer("OfficialAnswering_" + suffix);
    }

    void run(Cases cases) throws Exception {
        // Only one group has the topic, and the requester is connected to that group only. Replies go to all groups.
        admin.createAndUpdateTopicConfig(Cluster.leaders(admin).getFirst(), new TopicConfig(topic, 2, 2, 6));
        consumer.subscribe(topic, "Question");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, _) -> {
            try {
                String body = "re: " + new String(messages.getFirst().getBody(), UTF_8);
                replier.send(MessageUtil.createReplyMessage(messages.getFirst(), body.getBytes(UTF_8)));
            } catch (Exception problem) {
                problem.printStackTrace();
            }
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        cases.run("request-gets-its-reply-through-any-group", this::replied);
        cases.run("request-without-a-reply-times-out", this::unanswered);
        consumer.shutdown();
        requester.shutdown();
        replier.shutdown();
        admin.shutdown();
    }

    /** With a callback, because without one 5.3.1 to 5.3.3 stop waiting when the message is sent. */
    private void replied() throws Exception {
        for (int n = 0; n < 3 * Cluster.GROUPS; n++) {
            Message question = new Message(topic, "Question", ("question " + n).getBytes(UTF_8));
            CompletableFuture<Message> replied = new CompletableFuture<>();
            requester.request(question, new RequestCallback() {
                @Override
                public void onSuccess(Message reply) {
                    // The client also calls this after the send, without a reply.
                    if (reply != null) {
                        replied.complete(reply);
                    }
                }

                @Override
                public void onException(Throwable problem) {
                    replied.completeExceptionally(problem);
                }
            }, 60_000);
            Message reply = replied.get(60, TimeUnit.SECONDS);
            Cases.equal("re: question " + n, new String(reply.getBody(), UTF_8), "reply");
        }
    }

    private void unanswered() throws Exception {
        try {
            requester.request(new Message(topic, "Other", "nobody reads it".getBytes(UTF_8)), 1_000);
        } catch (RequestTimeoutException expected) {
            return;
        }
        throw new AssertionError("there was a reply");
    }
}
