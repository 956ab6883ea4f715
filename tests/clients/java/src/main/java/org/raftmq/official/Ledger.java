package org.raftmq.official;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.List;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyContext;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.common.message.MessageExt;

/**
 * The example of docs/applications/exactly-once.md: a listener that adds each message's amount to a balance in
 * PostgreSQL, once.
 * A message's key is the account, and its body the amount in cents.
 */
public final class Ledger implements MessageListenerConcurrently {
    private static final String MARK =
        "INSERT INTO consumed (consumer_group, message_id) VALUES (?, ?) ON CONFLICT DO NOTHING";
    private static final String BOOK = "INSERT INTO balances (account, cents) VALUES (?, ?)"
        + " ON CONFLICT (account) DO UPDATE SET cents = balances.cents + excluded.cents";

    private final String url;
    private final String group;
    /** An application would use its connection pool. */
    private final ThreadLocal<Connection> connections = new ThreadLocal<>();

    public Ledger(String url, String group) {
        this.url = url;
        this.group = group;
    }

    @Override
    public ConsumeConcurrentlyStatus consumeMessage(List<MessageExt> messages, ConsumeConcurrentlyContext context) {
        try {
            for (MessageExt message : messages) {
                book(connection(), message);
            }
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        } catch (SQLException problem) {
            // The commit may have succeeded. The next attempt then finds the mark.
            problem.printStackTrace();
            return ConsumeConcurrentlyStatus.RECONSUME_LATER;
        }
    }

    private void book(Connection database, MessageExt message) throws SQLException {
        try (PreparedStatement mark = database.prepareStatement(MARK);
                PreparedStatement book = database.prepareStatement(BOOK)) {
            mark.setString(1, group);
            mark.setString(2, message.getMsgId());
            // A rival's insert waits here until the first transaction has ended.
            if (mark.executeUpdate() == 1) {
                book.setString(1, message.getKeys());
                book.setLong(2, Long.parseLong(new String(message.getBody(), UTF_8)));
                book.executeUpdate();
            }
            database.commit();
        } catch (SQLException | RuntimeException problem) {
            // Closing rolls back, so no mark stays without its booking.
            database.close();
            throw problem;
        }
    }

    private Connection connection() throws SQLException {
        if (connections.get() == null || connections.get().isClosed()) {
            Connection opened = DriverManager.getConnection(url);
            opened.setAutoCommit(false);
            connections.set(opened);
        }
        return connections.get();
    }
}
