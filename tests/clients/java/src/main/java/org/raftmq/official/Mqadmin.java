package org.raftmq.official;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.tools.command.MQAdminStartup;

/**
 * {@code Mqadmin <name servers>}: runs mqadmin once for each line of standard input, whose words are
 * separated by tabs, and prints {@code END} after its output. One process runs all commands, because
 * Java takes longer to start than most of them. {@code CONSUME group topic} starts a consumer.
 */
public final class Mqadmin {
    public static void main(String[] arguments) throws Exception {
        System.setProperty("rocketmq.namesrv.addr", arguments[0]);
        warmUp(new Cluster(arguments[0]));
        var input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split("\t");
            if (words[0].equals("CONSUME")) {
                consume(new Cluster(arguments[0]), words[1], words[2]);
            } else {
                MQAdminStartup.main0(words, null);
            }
            // Some commands do not end their last line.
            System.out.printf("%nEND%n");
            System.out.flush();
        }
        Runtime.getRuntime().halt(0);
    }

    /** A first request loads many classes. On a busy machine that takes longer than mqadmin waits. */
    private static void warmUp(Cluster cluster) throws Exception {
        var admin = cluster.admin();
        admin.examineBrokerClusterInfo();
        admin.shutdown();
    }

    /** Starts a consumer for the commands that need one. It runs until the process ends. */
    private static void consume(Cluster cluster, String group, String topic) throws Exception {
        DefaultMQPushConsumer consumer = cluster.consumer(group);
        Received.start(consumer, topic, "*");
    }
}
