import java.util.function.IntConsumer;

/** One topic of one system, through that system's official client. A failed send throws. */
interface Client {
    int QUEUES = 8;
    int BODY_BYTES = 1024;
    /** Kafka's default for max.poll.records. The other consumers ask for as many. */
    int POLL_MESSAGES = 500;
    long POLL_TIMEOUT_MS = 100;

    /** Sends a message and awaits its acknowledgement. A sender that is alone has nobody to linger for. */
    void send(byte[] body, boolean isAlone) throws Exception;

    /** Sends some messages in the client's most efficient way, and reports those that are acknowledged. */
    void sendBatch(byte[] body, IntConsumer acknowledged) throws Exception;

    /** The number of threads that call {@link #sendBatch}. */
    int batchThreads();

    /** Awaits the batches that are still in flight. */
    default void flush() throws Exception {}

    /** Starts a new consumer at the topic's first message. */
    Reader reader() throws Exception;

    interface Reader {
        /** Returns the number of messages that have arrived. */
        int poll() throws Exception;

        void close() throws Exception;
    }
}
