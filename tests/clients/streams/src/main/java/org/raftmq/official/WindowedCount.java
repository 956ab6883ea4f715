package org.raftmq.official;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.Properties;
import org.apache.rocketmq.common.MixAll;
import org.apache.rocketmq.streams.core.RocketMQStream;
import org.apache.rocketmq.streams.core.metadata.StreamConfig;
import org.apache.rocketmq.streams.core.rstream.StreamBuilder;
import org.apache.rocketmq.streams.core.util.Pair;
import org.apache.rocketmq.streams.core.window.Time;
import org.apache.rocketmq.streams.core.window.TimeType;
import org.apache.rocketmq.streams.core.window.WindowBuilder;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/**
 * {@code WindowedCount <name servers> <job>}: reads {@code word time_ms} from the topic Words, and sends
 * {@code word count} to Counts for each hour that is over.
 */
final class WindowedCount {
    private static final long PATIENCE_MS = 30_000;

    public static void main(String[] arguments) throws Exception {
        loadClient(arguments[0]);
        StreamBuilder builder = new StreamBuilder(arguments[1]);
        builder.source("Words", body -> new Pair<Void, String>(null, new String(body, UTF_8)))
            .selectTimestamp(line -> Long.parseLong(line.split(" ")[1]))
            .keyBy(line -> line.split(" ")[0])
            .window(WindowBuilder.tumblingWindow(Time.minutes(60)))
            .count()
            .sink("Counts", (word, count) -> (word + " " + count).getBytes(UTF_8));
        Properties properties = new Properties();
        properties.put(MixAll.NAMESRV_ADDR_PROPERTY, arguments[0]);
        properties.put(StreamConfig.TIME_TYPE, TimeType.EVENT_TIME);
        new RocketMQStream(builder.build(), properties).start();
    }

    /** The library ends if its first request takes a second, which includes loading the client's classes. */
    private static void loadClient(String nameServers) throws Exception {
        DefaultMQAdminExt admin = new DefaultMQAdminExt(PATIENCE_MS);
        admin.setNamesrvAddr(nameServers);
        admin.start();
        admin.examineTopicRouteInfo("Words");
        admin.examineBrokerClusterInfo();
        admin.shutdown();
    }
}
