import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.PullStatus;
import org.apache.rocketmq.client.exception.MQBrokerException;
import org.apache.rocketmq.client.exception.OffsetNotFoundException;
import org.apache.rocketmq.client.impl.CommunicationMode;
import org.apache.rocketmq.client.impl.MQClientAPIImpl;
import org.apache.rocketmq.client.impl.consumer.PullResultExt;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.TopicConfig;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageAccessor;
import org.apache.rocketmq.common.message.MessageClientIDSetter;
import org.apache.rocketmq.common.message.MessageConst;
import org.apache.rocketmq.common.message.MessageDecoder;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.common.sysflag.MessageSysFlag;
import org.apache.rocketmq.common.sysflag.PullSysFlag;
import org.apache.rocketmq.remoting.exception.RemotingConnectException;
import org.apache.rocketmq.remoting.netty.NettyClientConfig;
import org.apache.rocketmq.remoting.protocol.RemotingCommand;
import org.apache.rocketmq.remoting.protocol.RequestCode;
import org.apache.rocketmq.remoting.protocol.ResponseCode;
import org.apache.rocketmq.remoting.protocol.body.ClusterInfo;
import org.apache.rocketmq.remoting.protocol.body.LockBatchRequestBody;
import org.apache.rocketmq.remoting.protocol.body.UnlockBatchRequestBody;
import org.apache.rocketmq.remoting.protocol.header.EndTransactionRequestHeader;
import org.apache.rocketmq.remoting.protocol.header.PullMessageRequestHeader;
import org.apache.rocketmq.remoting.protocol.header.QueryConsumerOffsetRequestHeader;
import org.apache.rocketmq.remoting.protocol.header.SendMessageRequestHeader;
import org.apache.rocketmq.remoting.protocol.header.UpdateConsumerOffsetRequestHeader;
import org.apache.rocketmq.remoting.protocol.subscription.SubscriptionGroupConfig;

/**
 * Makes calls with Apache's Java client. It uses the layer below producers and consumers, because there a call goes to
 * the member that the caller names, and is never repeated.
 *
 * <p>Reads lines {@code ID VERB ADDRESS TOPIC QUEUE NUMBER...} and carries them out concurrently. For each it prints
 * {@code ID answered NUMBER...}, {@code ID unsent REASON} or {@code ID unknown REASON}.
 */
public final class Client {
    private static final String BROKER = "Linearizable";
    private static final String GROUP = "Linearizable";
    private static final String TEMPLATE_TOPIC = "TBW102";
    /** Longer than a member is usually frozen, so that the answers which it gives afterwards are seen. */
    private static final long TIMEOUT_MS = 6_000;
    private static final int PULL_MESSAGES_MAX = 32;

    private static final MQClientAPIImpl API =
        new MQClientAPIImpl(new NettyClientConfig(), null, null, new ClientConfig());

    private final String address;
    private final MessageQueue queue;

    private Client(String address, MessageQueue queue) {
        this.address = address;
        this.queue = queue;
    }

    public static void main(String[] arguments) throws Exception {
        API.start();
        ExecutorService calls = Executors.newCachedThreadPool();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split(" ");
            calls.execute(() -> System.out.println(words[0] + " " + outcome(words)));
        }
        System.exit(0);
    }

    private static String outcome(String[] words) {
        try {
            Client client = new Client(words[2], new MessageQueue(words[3], BROKER, Integer.parseInt(words[4])));
            long[] numbers = Arrays.stream(words).skip(5).mapToLong(Long::parseLong).toArray();
            StringBuilder line = new StringBuilder("answered");
            client.call(words[1], numbers).forEach(number -> line.append(' ').append(number));
            return line.toString();
        } catch (RemotingConnectException problem) {
            return "unsent " + problem.getMessage();
        } catch (Throwable problem) {
            return "unknown " + problem.toString().lines().findFirst().orElse("");
        }
    }

    private List<Long> call(String verb, long[] numbers) throws Exception {
        return switch (verb) {
            case "leader" -> leader();
            case "create" -> create((int) numbers[0]);
            case "send" -> List.of(send(message(numbers[0]), 0).getQueueOffset());
            case "maxOffset" -> List.of(API.getMaxOffset(address, queue, TIMEOUT_MS));
            case "pull" -> pull(numbers[0]);
            case "commitOffset" -> commitOffset(numbers[0]);
            case "queryOffset" -> queryOffset();
            case "begin" -> begin();
            case "commit" -> end(MessageSysFlag.TRANSACTION_COMMIT_TYPE, numbers[0], numbers[1]);
            case "rollback" -> end(MessageSysFlag.TRANSACTION_ROLLBACK_TYPE, numbers[0], numbers[1]);
            case "lock" -> lock(numbers[0]);
            case "unlock" -> unlock(numbers[0]);
            default -> throw new IllegalArgumentException("no verb " + verb);
        };
    }

    /** The port of the leader. Each cluster has its own name server, so the request names its address. */
    private List<Long> leader() throws Exception {
        RemotingCommand request = RemotingCommand.createRequestCommand(RequestCode.GET_BROKER_CLUSTER_INFO, null);
        RemotingCommand response = API.getRemotingClient().invokeSync(address, request, TIMEOUT_MS);
        ClusterInfo cluster = ClusterInfo.decode(response.getBody(), ClusterInfo.class);
        String leader = cluster.getBrokerAddrTable().get(BROKER).getBrokerAddrs().get(0L);
        return List.of(Long.parseLong(leader.substring(leader.indexOf(':') + 1)));
    }

    private List<Long> create(int queues) throws Exception {
        SubscriptionGroupConfig group = new SubscriptionGroupConfig();
        group.setGroupName(GROUP);
        API.createSubscriptionGroup(address, group, TIMEOUT_MS);
        API.createTopic(address, TEMPLATE_TOPIC, new TopicConfig(queue.getTopic(), queues, queues), TIMEOUT_MS);
        return List.of();
    }

    private Message message(long body) {
        Message message = new Message(queue.getTopic(), Long.toString(body).getBytes(StandardCharsets.UTF_8));
        MessageClientIDSetter.setUniqID(message);
        return message;
    }

    private SendResult send(Message message, int sysFlag) throws Exception {
        SendMessageRequestHeader header = new SendMessageRequestHeader();
        header.setProducerGroup(GROUP);
        header.setTopic(queue.getTopic());
        header.setDefaultTopic(TEMPLATE_TOPIC);
        header.setDefaultTopicQueueNums(1);
        header.setQueueId(queue.getQueueId());
        header.setSysFlag(sysFlag);
        header.setBornTimestamp(System.currentTimeMillis());
        header.setFlag(0);
        header.setProperties(MessageDecoder.messageProperties2String(message.getProperties()));
        SendResult result =
            API.sendMessage(address, BROKER, message, header, TIMEOUT_MS, CommunicationMode.SYNC, null, null);
        if (result.getSendStatus() != SendStatus.SEND_OK) {
            throw new IllegalStateException(result.getSendStatus().name());
        }
        return result;
    }

    /** 1 if the offset is called illegal, else 0; the maximum offset; then offset and body of each message. */
    private List<Long> pull(long offset) throws Exception {
        PullMessageRequestHeader header = new PullMessageRequestHeader();
        header.setConsumerGroup(GROUP);
        header.setTopic(queue.getTopic());
        header.setQueueId(queue.getQueueId());
        header.setQueueOffset(offset);
        header.setMaxMsgNums(PULL_MESSAGES_MAX);
        header.setSysFlag(PullSysFlag.buildSysFlag(false, false, true, false));
        header.setCommitOffset(0L);
        header.setSuspendTimeoutMillis(0L);
        header.setSubscription("*");
        header.setSubVersion(0L);
        header.setExpressionType("TAG");
        var result = (PullResultExt) API.pullMessage(address, header, TIMEOUT_MS, CommunicationMode.SYNC, null);
        List<Long> numbers = new ArrayList<>();
        numbers.add(result.getPullStatus() == PullStatus.OFFSET_ILLEGAL ? 1L : 0L);
        numbers.add(result.getMaxOffset());
        if (result.getPullStatus() == PullStatus.FOUND) {
            for (MessageExt message : MessageDecoder.decodes(ByteBuffer.wrap(result.getMessageBinary()))) {
                numbers.add(message.getQueueOffset());
                numbers.add(Long.parseLong(new String(message.getBody(), StandardCharsets.UTF_8)));
            }
        }
        return numbers;
    }

    private List<Long> commitOffset(long offset) throws Exception {
        UpdateConsumerOffsetRequestHeader header = new UpdateConsumerOffsetRequestHeader();
        header.setConsumerGroup(GROUP);
        header.setTopic(queue.getTopic());
        header.setQueueId(queue.getQueueId());
        header.setCommitOffset(offset);
        API.updateConsumerOffset(address, header, TIMEOUT_MS);
        return List.of();
    }

    /** The group's offset; -1 if it has none. */
    private List<Long> queryOffset() throws Exception {
        QueryConsumerOffsetRequestHeader header = new QueryConsumerOffsetRequestHeader();
        header.setConsumerGroup(GROUP);
        header.setTopic(queue.getTopic());
        header.setQueueId(queue.getQueueId());
        header.setSetZeroIfNotFound(false);
        try {
            return List.of(API.queryConsumerOffset(address, header, TIMEOUT_MS));
        } catch (OffsetNotFoundException none) {
            return List.of(-1L);
        }
    }

    /** Sends a half message. Returns the two numbers by which a decision names it. */
    private List<Long> begin() throws Exception {
        Message message = message(queue.getQueueId());
        MessageAccessor.putProperty(message, MessageConst.PROPERTY_TRANSACTION_PREPARED, "true");
        MessageAccessor.putProperty(message, MessageConst.PROPERTY_PRODUCER_GROUP, GROUP);
        SendResult result = send(message, MessageSysFlag.TRANSACTION_PREPARED_TYPE);
        return List.of(result.getQueueOffset(), MessageDecoder.decodeMessageId(result.getOffsetMsgId()).getOffset());
    }

    /** 1 if this decision ended the transaction, 0 if it had ended before. Producers send this request one way. */
    private List<Long> end(int decision, long transaction, long position) throws Exception {
        EndTransactionRequestHeader header = new EndTransactionRequestHeader();
        header.setTopic(queue.getTopic());
        header.setProducerGroup(GROUP);
        header.setTranStateTableOffset(transaction);
        header.setCommitLogOffset(position);
        header.setCommitOrRollback(decision);
        header.setMsgId("");
        RemotingCommand request = RemotingCommand.createRequestCommand(RequestCode.END_TRANSACTION, header);
        RemotingCommand response = API.getRemotingClient().invokeSync(address, request, TIMEOUT_MS);
        return switch (response.getCode()) {
            case ResponseCode.SUCCESS -> List.of(1L);
            case ResponseCode.ILLEGAL_OPERATION -> List.of(0L);
            default -> throw new MQBrokerException(response.getCode(), response.getRemark());
        };
    }

    /** 1 if the consumer has the lock now, else 0. */
    private List<Long> lock(long consumer) throws Exception {
        LockBatchRequestBody body = new LockBatchRequestBody();
        body.setConsumerGroup(GROUP);
        body.setClientId("consumer-" + consumer);
        body.setMqSet(Set.of(queue));
        return List.of(API.lockBatchMQ(address, body, TIMEOUT_MS).contains(queue) ? 1L : 0L);
    }

    private List<Long> unlock(long consumer) throws Exception {
        UnlockBatchRequestBody body = new UnlockBatchRequestBody();
        body.setConsumerGroup(GROUP);
        body.setClientId("consumer-" + consumer);
        body.setMqSet(Set.of(queue));
        API.unlockBatchMQ(address, body, TIMEOUT_MS, false);
        return List.of();
    }
}
