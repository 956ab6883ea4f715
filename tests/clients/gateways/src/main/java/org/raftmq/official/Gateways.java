package org.raftmq.official;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.raftmq.official.Cases.check;
import static org.raftmq.official.Cases.equal;

import java.util.Collections;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.springframework.amqp.AmqpRejectAndDontRequeueException;
import org.springframework.amqp.core.AnonymousQueue;
import org.springframework.amqp.core.BindingBuilder;
import org.springframework.amqp.core.Message;
import org.springframework.amqp.core.MessageListener;
import org.springframework.amqp.core.Queue;
import org.springframework.amqp.core.QueueBuilder;
import org.springframework.amqp.core.TopicExchange;
import org.springframework.amqp.rabbit.connection.CachingConnectionFactory;
import org.springframework.amqp.rabbit.connection.CorrelationData;
import org.springframework.amqp.rabbit.core.RabbitAdmin;
import org.springframework.amqp.rabbit.core.RabbitTemplate;
import org.springframework.amqp.rabbit.listener.SimpleMessageListenerContainer;
import org.springframework.amqp.rabbit.retry.RepublishMessageRecoverer;

/**
 * Spring AMQP, and the cases of {@link Crossing} and {@link Confirms}.
 *
 * <p>Arguments: the name server, and the members' addresses for gRPC, MQTT and AMQP, with commas between.
 */
public final class Gateways {
    static final long LIMIT_MS = 60_000;

    private final CachingConnectionFactory factory = new CachingConnectionFactory();
    private final RabbitAdmin admin = new RabbitAdmin(factory);
    private final RabbitTemplate template = new RabbitTemplate(factory);

    private Gateways(String addresses) {
        factory.setAddresses(addresses);
        factory.setPublisherConfirmType(CachingConnectionFactory.ConfirmType.CORRELATED);
        factory.setPublisherReturns(true);
        template.setMandatory(true);
        template.setReplyTimeout(LIMIT_MS);
    }

    static <T> T next(BlockingQueue<T> queue) throws InterruptedException {
        T next = queue.poll(LIMIT_MS, TimeUnit.MILLISECONDS);
        check(next != null, "no message came");
        return next;
    }

    private static String text(Message message) {
        return new String(message.getBody(), UTF_8);
    }

    private SimpleMessageListenerContainer listen(Queue queue, MessageListener listener) {
        SimpleMessageListenerContainer container = new SimpleMessageListenerContainer(factory);
        container.setQueues(queue);
        container.setMessageListener(listener);
        container.setRecoveryInterval(200);
        container.start();
        return container;
    }

    private Queue declare(Queue queue) {
        admin.declareQueue(queue);
        return queue;
    }

    private CorrelationData sendConfirmed(String exchange, String key, String text) throws Exception {
        CorrelationData sent = new CorrelationData();
        template.convertAndSend(exchange, key, text, sent);
        check(sent.getFuture().get(LIMIT_MS, TimeUnit.MILLISECONDS).ack(), "confirmed");
        return sent;
    }

    private void confirmsAndReturns() throws Exception {
        TopicExchange exchange = new TopicExchange("spring.events");
        Queue queue = declare(new AnonymousQueue());
        admin.declareExchange(exchange);
        admin.declareBinding(BindingBuilder.bind(queue).to(exchange).with("order.*"));
        check(sendConfirmed("spring.events", "order.paid", "paid").getReturned() == null, "routed");
        equal(312, sendConfirmed("spring.events", "other", "nowhere").getReturned().getReplyCode(), "returned");
        equal("paid", template.receiveAndConvert(queue.getName(), LIMIT_MS), "received");
    }

    private void retryByDeadLetters() throws Exception {
        Queue work = declare(QueueBuilder.durable("work").deadLetterExchange("").deadLetterRoutingKey("wait").build());
        declare(QueueBuilder.durable("wait").ttl(100).deadLetterExchange("").deadLetterRoutingKey("work").build());
        BlockingQueue<Message> seen = new LinkedBlockingQueue<>();
        SimpleMessageListenerContainer container = listen(work, message -> {
            if (message.getMessageProperties().getXDeathHeader() == null) {
                throw new AmqpRejectAndDontRequeueException("later");
            }
            seen.add(message);
        });
        sendConfirmed("", "work", "job");
        var deaths = next(seen).getMessageProperties().getXDeathHeader();
        equal(List.of("expired", "rejected"), deaths.stream().map(it -> it.get("reason").toString()).toList(), "why");
        container.stop();
    }

    private void recoverer() throws Exception {
        declare(new Queue("failed"));
        var recoverer = new RepublishMessageRecoverer(template, "", "failed").includeStackTrace(true);
        Exception failure = new IllegalStateException("deep");
        // More than a frame holds, so that the recoverer cuts the trace to the frame_max that was offered.
        failure.setStackTrace(Collections.nCopies(5_000, failure.getStackTrace()[0]).toArray(StackTraceElement[]::new));
        var container = listen(declare(new Queue("failing")), message -> recoverer.recover(message, failure));
        sendConfirmed("", "failing", "job");
        Message failed = template.receive("failed", LIMIT_MS);
        equal("job", text(failed), "the message");
        Object trace = failed.getMessageProperties().getHeader(RepublishMessageRecoverer.X_EXCEPTION_STACKTRACE);
        check(trace.toString().length() > 100_000, "the trace fills the frame");
        container.stop();
    }

    private void requestAndReply() {
        SimpleMessageListenerContainer container = listen(declare(new Queue("upper")), request -> template.send(
            request.getMessageProperties().getReplyTo(),
            new Message(text(request).toUpperCase().getBytes(UTF_8), request.getMessageProperties())));
        equal("HELLO", template.convertSendAndReceive("upper", "hello"), "the reply");
        container.stop();
    }

    private void listenerThroughFailover() throws Exception {
        BlockingQueue<String> seen = new LinkedBlockingQueue<>();
        Queue queue = declare(QueueBuilder.durable("lasting").quorum().build());
        SimpleMessageListenerContainer container = listen(queue, message -> seen.add(text(message)));
        Cases.killLeader();
        Cases.retry(LIMIT_MS, () -> {
            CorrelationData sent = new CorrelationData();
            template.convertAndSend("", "lasting", "after", sent);
            if (!sent.getFuture().get(LIMIT_MS, TimeUnit.MILLISECONDS).ack()) {
                throw new IllegalStateException("the connection has ended");
            }
        });
        equal("after", next(seen), "the message");
        container.stop();
    }

    public static void main(String[] arguments) throws Exception {
        // After a failure outside a case, the clients' threads would keep the process alive until the suite's limit.
        Thread.currentThread().setUncaughtExceptionHandler((_, failure) -> {
            failure.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        Cases cases = new Cases();
        Crossing.run(cases, arguments[0], arguments[1], arguments[2].split(",")[1], arguments[3]);
        Gateways spring = new Gateways(arguments[3]);
        cases.run("spring_confirms_and_returns", spring::confirmsAndReturns);
        cases.run("spring_retries_by_dead_letters", spring::retryByDeadLetters);
        cases.run("spring_republishes_with_a_stack_trace", spring::recoverer);
        cases.run("spring_request_and_reply", spring::requestAndReply);
        cases.run("spring_listener_through_a_failover", spring::listenerThroughFailover);
        cases.run("confirmed_messages_through_failovers", new Confirms(arguments[3])::run);
        // The clients' threads would keep the process alive.
        Runtime.getRuntime().halt(cases.failed());
    }
}
