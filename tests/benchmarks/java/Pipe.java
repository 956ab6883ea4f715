import java.nio.ByteBuffer;
import java.util.function.Consumer;

/** A producer and the consumer groups of one topic, through a system's official client. */
interface Pipe {
    /** Begins a send. It may block while the client's buffers are full. A send that fails is never delivered. */
    void send(byte[] body) throws Exception;

    /** Starts one consumer of a group, which acknowledges or commits as its client does by default. */
    void subscribe(String group, Consumer<ByteBuffer> listener) throws Exception;

    void close() throws Exception;
}
