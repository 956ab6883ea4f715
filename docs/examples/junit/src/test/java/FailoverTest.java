import static org.junit.jupiter.api.Assertions.*;
import java.util.Map;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.message.Message;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.*;

class Raftmq implements BeforeEachCallback, AfterEachCallback {
    Map<String, String> addresses;
    private Process cluster;

    @Override public void beforeEach(ExtensionContext context) throws Exception {
        var serve = new ProcessBuilder("raftmq", "chaos", "--serve", "--topic", "Orders");
        cluster = serve.redirectError(ProcessBuilder.Redirect.INHERIT).start();
        addresses = com.alibaba.fastjson2.JSON.parseObject(cluster.inputReader().readLine(), Map.class);
    }
    @Override public void afterEach(ExtensionContext context) { cluster.destroy(); }

    void inject(String fault) throws Exception {
        var command = new ProcessBuilder(("raftmq chaos do " + fault).split(" "));
        command.environment().putAll(addresses);
        assertEquals(0, command.redirectError(ProcessBuilder.Redirect.INHERIT).start().waitFor());
    }
}

class FailoverTest {
    @RegisterExtension final Raftmq raftmq = new Raftmq();

    @Test void aProducerSurvivesTheLeader() throws Exception {
        var producer = new DefaultMQProducer("checkout");
        producer.setNamesrvAddr(raftmq.addresses.get("NAMESRV_ADDR"));
        producer.start();
        producer.send(new Message("Orders", "before".getBytes()), 20_000);
        raftmq.inject("kill leader");
        assertEquals(SendStatus.SEND_OK, producer.send(new Message("Orders", "after".getBytes()), 20_000).getSendStatus());
        producer.shutdown();
    }
}
